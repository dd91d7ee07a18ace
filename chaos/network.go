package chaos

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// client is the name of the harness's clients in a link.
const client = "client"

// link is one direction of a connection. Each end is a node ID, the name of a machine, or the
// constant client.
type link struct{ from, to string }

// rule describes the faults of a link. When a rule ends, the delayed data arrives, as if a
// real network had sent it again.
type rule struct {
	cut    bool          // hold all data back
	refuse bool          // close existing and new connections
	delay  time.Duration // additional latency
	jitter time.Duration // maximum random addition to delay
	rate   int           // bytes per second; 0 means no limit
	loss   float64       // fraction of chunks that arrive late, by the duration retransmit
	reset  float64       // fraction of chunks that break the connection
}

const (
	retransmit = 200 * time.Millisecond
	chunkBytes = 32 << 10
	apiPort    = 7401
	raftPort   = 7400
	proxyFrom  = 100 // difference between the host numbers of a proxy and its node
	maxHosts   = 90
)

// network contains the proxies of a cluster and the rules of their links. Each node and each
// proxy has its own loopback address.
type network struct {
	prefix string               // first three bytes of all addresses: 127.A.B.
	owner  func(pid int) string // returns the node or machine with a process ID
	pids   func() []int         // returns the processes of all nodes and machines

	mu        sync.Mutex
	rules     map[link]rule
	changed   chan struct{} // closed and replaced when the rules change
	pipes     map[*pipe]bool
	closed    bool
	listeners []net.Listener
	running   sync.WaitGroup

	stalls, resets atomic.Int64 // chunks that rule.loss has delayed, and rule.reset has broken
}

// newNetwork reserves an unused part of the loopback network.
func newNetwork(pids func() []int, owner func(int) string) (*network, error) {
	for range 100 {
		prefix := fmt.Sprintf("127.%d.%d.", 1+rand.N(250), rand.N(250))
		l, err := net.Listen("tcp", prefix+"99:"+strconv.Itoa(apiPort)) // this listener reserves the prefix until close
		if err == nil {
			n := &network{prefix: prefix, owner: owner, pids: pids, rules: map[link]rule{}, changed: make(chan struct{}), pipes: map[*pipe]bool{}}
			n.listeners = append(n.listeners, l)
			return n, nil
		}
	}
	return nil, errors.New("all tried loopback networks are in use")
}

func (n *network) nodeAddr(host, port int) string {
	return fmt.Sprintf("%s%d:%d", n.prefix, host+1, port)
}
func (n *network) proxyAddr(host, port int) string { return n.nodeAddr(host+proxyFrom, port) }

// serve starts a proxy for one port of the node with the ID "to".
func (n *network) serve(to string, host, port int) error {
	l, err := net.Listen("tcp", n.proxyAddr(host, port))
	if err != nil {
		return err
	}
	n.mu.Lock()
	n.listeners = append(n.listeners, l)
	n.mu.Unlock()
	target := n.nodeAddr(host, port)
	n.running.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			n.running.Go(func() { n.connect(c.(*net.TCPConn), to, target) })
		}
	})
	return nil
}

// set applies a rule to links. The zero rule removes their present rule.
func (n *network) set(r rule, links ...link) {
	n.mu.Lock()
	for _, l := range links {
		n.rules[l] = r
		if r == (rule{}) {
			delete(n.rules, l)
		}
	}
	if r.refuse {
		for p := range n.pipes {
			for _, l := range links {
				if p.link == l {
					p.close()
				}
			}
		}
	}
	close(n.changed)
	n.changed = make(chan struct{})
	n.mu.Unlock()
}

// heal removes all rules.
func (n *network) heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rules = map[link]rule{}
	close(n.changed)
	n.changed = make(chan struct{})
}

func (n *network) rule(l link) (rule, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.rules[l], n.changed
}

func (n *network) close() {
	n.mu.Lock()
	n.closed = true
	for _, l := range n.listeners {
		l.Close()
	}
	for p := range n.pipes {
		p.close()
	}
	close(n.changed)
	n.changed = make(chan struct{})
	n.rules = map[link]rule{}
	n.mu.Unlock()
	n.running.Wait()
}

// pipe is one connection through a proxy.
type pipe struct {
	link
	in, out net.Conn
	once    sync.Once
	gone    chan struct{}
}

func (p *pipe) close() {
	p.once.Do(func() {
		close(p.gone)
		p.in.Close()
		if p.out != nil {
			p.out.Close()
		}
	})
}

func (n *network) connect(in *net.TCPConn, to, target string) {
	p := &pipe{link: link{n.openedBy(in), to}, in: in, gone: make(chan struct{})}
	defer p.close()
	back := link{p.to, p.from}
	if !n.pass(p, p.link, 0) || !n.pass(p, back, 0) { // the packets that open a connection obey the rules too
		return
	}
	out, err := net.DialTimeout("tcp", target, 2*time.Second)
	if err != nil {
		_ = in.SetLinger(0) // the node refused the connection, so reset this one too
		return
	}
	p.out = out
	n.mu.Lock()
	if n.closed {
		n.mu.Unlock()
		return
	}
	n.pipes[p] = true
	n.mu.Unlock()
	var both sync.WaitGroup
	both.Go(func() { n.copy(p, out, in, p.link) })
	both.Go(func() { n.copy(p, in, out, back) })
	both.Wait()
	n.mu.Lock()
	delete(n.pipes, p)
	n.mu.Unlock()
}

// copy forwards the data of one direction until a connection or the link breaks.
func (n *network) copy(p *pipe, to io.Writer, from io.Reader, l link) {
	defer p.close()
	b := make([]byte, chunkBytes)
	for {
		size, err := from.Read(b)
		if size > 0 {
			if !n.pass(p, l, size) {
				return
			}
			if _, err := to.Write(b[:size]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// pass delays a chunk, the data of one read from a connection, according to the rule of its link.
// It returns false if the connection is broken or must break.
func (n *network) pass(p *pipe, l link, size int) bool {
	r, changed := n.rule(l)
	for ; r.cut; r, changed = n.rule(l) {
		select {
		case <-changed:
		case <-p.gone:
			return false
		}
	}
	if r.refuse {
		return false
	}
	d := r.delay
	if r.jitter > 0 {
		d += rand.N(r.jitter)
	}
	if r.rate > 0 {
		d += time.Duration(size) * time.Second / time.Duration(r.rate)
	}
	if size > 0 && rand.Float64() < r.loss {
		n.stalls.Add(1)
		d += retransmit
	}
	if size > 0 && rand.Float64() < r.reset {
		n.resets.Add(1)
		return false
	}
	if d == 0 {
		return true
	}
	select {
	case <-time.After(d):
		return true
	case <-p.gone:
		return false
	}
}

// openedBy returns the node or machine that opened a connection to a proxy, or the constant client.
// It looks for the socket's inode among the open files of their processes.
func (n *network) openedBy(c *net.TCPConn) string {
	inode := socketInode(c.RemoteAddr().(*net.TCPAddr), c.LocalAddr().(*net.TCPAddr))
	if inode == "" {
		return client
	}
	want := "socket:[" + inode + "]"
	for _, pid := range n.pids() {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, f := range files {
			if to, err := os.Readlink(f); err == nil && to == want {
				return n.owner(pid)
			}
		}
	}
	return client
}
