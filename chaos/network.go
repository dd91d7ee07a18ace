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

// This file has the TCP proxies in front of the nodes. A proxy finds out which process has opened a
// connection, and applies the rule of that link to each packet. A packet here is the data of one
// read from the connection.

// clientEndpoint is the name of the harness's clients in a link.
const clientEndpoint = "client"

// link is one direction of a connection. Each end is a node ID, the name of a machine, or the
// constant clientEndpoint.
type link struct{ from, to string }

// linkRule describes the faults of a link. When a rule ends, the delayed data arrives, as if a
// real network had sent it again.
type linkRule struct {
	cut    bool          // hold all data back
	refuse bool          // close existing and new connections
	delay  time.Duration // additional latency
	jitter time.Duration // maximum random addition to delay
	rate   int           // bytes per second; 0 means no limit
	loss   float64       // fraction of packets that arrive late, by retransmitDelay
	reset  float64       // fraction of packets that break the connection
}

// cutOrRefuse returns one of the two rules that disconnect a link, at random.
func cutOrRefuse(r *rand.Rand) linkRule {
	cut := r.IntN(2) == 0
	return linkRule{cut: cut, refuse: !cut}
}

const (
	retransmitDelay = 200 * time.Millisecond
	packetBytes     = 32 << 10
	apiPort         = 7401
	raftPort        = 7400
	proxyHostOffset = 100 // difference between the host numbers of a proxy and its node
	maxHosts        = 90  // the addresses of the nodes stay below 99, which newNetwork uses
)

// network contains the proxies of a cluster and the rules of their links. Each node and each
// proxy has its own loopback address.
type network struct {
	prefix string               // first three bytes of all addresses: 127.A.B.
	owner  func(pid int) string // returns the node or machine with a process ID
	pids   func() []int         // returns the processes of all nodes and machines

	mu        sync.Mutex
	rules     map[link]linkRule
	changed   chan struct{} // closed and replaced when the rules change
	pipes     map[*pipe]bool
	closed    bool
	listeners []net.Listener
	running   sync.WaitGroup

	stalls, resets atomic.Int64 // packets that linkRule.loss has delayed, and linkRule.reset has broken
}

// newNetwork reserves an unused part of the loopback network.
func newNetwork(pids func() []int, owner func(int) string) (*network, error) {
	for range 100 {
		prefix := fmt.Sprintf("127.%d.%d.", 1+rand.N(250), rand.N(250))
		l, err := net.Listen("tcp", prefix+"99:"+strconv.Itoa(apiPort)) // this listener reserves the prefix until close
		if err == nil {
			n := &network{prefix: prefix, owner: owner, pids: pids, rules: map[link]linkRule{}, changed: make(chan struct{}), pipes: map[*pipe]bool{}}
			n.listeners = append(n.listeners, l)
			return n, nil
		}
	}
	return nil, errors.New("all tried loopback networks are in use")
}

func (n *network) nodeAddr(host, port int) string {
	return fmt.Sprintf("%s%d:%d", n.prefix, host+1, port)
}

func (n *network) proxyAddr(host, port int) string { return n.nodeAddr(host+proxyHostOffset, port) }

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

// setRule applies a rule to links. The zero rule removes their present rule.
func (n *network) setRule(r linkRule, links ...link) {
	n.mu.Lock()
	for _, l := range links {
		n.rules[l] = r
		if r == (linkRule{}) {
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
	n.rules = map[link]linkRule{}
	close(n.changed)
	n.changed = make(chan struct{})
}

// rule returns the rule of a link, and a channel that is closed when any rule changes.
func (n *network) rule(l link) (linkRule, <-chan struct{}) {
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
	n.rules = map[link]linkRule{}
	n.mu.Unlock()
	n.running.Wait()
}

// pipe is one connection through a proxy.
type pipe struct {
	link
	in, out net.Conn // from the caller, and to the node
	once    sync.Once
	closed  chan struct{}
}

func (p *pipe) close() {
	p.once.Do(func() {
		close(p.closed)
		p.in.Close()
		if p.out != nil {
			p.out.Close()
		}
	})
}

// connect serves an accepted connection until it ends. It forwards the connection to the node with
// the ID "to", which listens at the address target.
func (n *network) connect(in *net.TCPConn, to, target string) {
	p := &pipe{link: link{n.openedBy(in), to}, in: in, closed: make(chan struct{})}
	defer p.close()
	back := link{p.to, p.from}
	if !n.applyRule(p, p.link, 0) || !n.applyRule(p, back, 0) { // the packets that open a connection obey the rules too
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
	both.Go(func() { n.forward(p, out, in, p.link) })
	both.Go(func() { n.forward(p, in, out, back) })
	both.Wait()
	n.mu.Lock()
	delete(n.pipes, p)
	n.mu.Unlock()
}

// forward forwards the data of one direction until a connection or the link breaks.
func (n *network) forward(p *pipe, to io.Writer, from io.Reader, l link) {
	defer p.close()
	b := make([]byte, packetBytes)
	for {
		size, err := from.Read(b)
		if size > 0 {
			if !n.applyRule(p, l, size) {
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

// applyRule delays a packet of the given size according to the rule of its link. It returns false
// if the connection is broken or must break. The size 0 stands for the opening of the connection.
func (n *network) applyRule(p *pipe, l link, size int) bool {
	r, changed := n.rule(l)
	for r.cut {
		select {
		case <-changed:
			r, changed = n.rule(l)
		case <-p.closed:
			return false
		}
	}
	if r.refuse {
		return false
	}
	delay := r.delay
	if r.jitter > 0 {
		delay += rand.N(r.jitter)
	}
	if r.rate > 0 {
		delay += time.Duration(size) * time.Second / time.Duration(r.rate)
	}
	if size > 0 && rand.Float64() < r.loss {
		n.stalls.Add(1)
		delay += retransmitDelay
	}
	if size > 0 && rand.Float64() < r.reset {
		n.resets.Add(1)
		return false
	}
	if delay == 0 {
		return true
	}
	select {
	case <-time.After(delay):
		return true
	case <-p.closed:
		return false
	}
}

// openedBy returns the node or machine that opened a connection to a proxy, or clientEndpoint. It
// looks for the socket's inode among the open files of their processes.
func (n *network) openedBy(c *net.TCPConn) string {
	inode := socketInode(c.RemoteAddr().(*net.TCPAddr), c.LocalAddr().(*net.TCPAddr))
	if inode == "" {
		return clientEndpoint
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
	return clientEndpoint
}
