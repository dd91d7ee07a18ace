// Package gate stands between a listening port and its server. It recognises TLS by the first byte,
// carries out the handshake, and passes on only the connections that its user admits. Until then, a
// connection can use only little time and memory, and cannot keep others out.
//
// Handshakes take turns on the processors, so that many of them at once do not delay the server. A
// connection has a turn only while it has sent something to work on, so a silent one delays nobody.
package gate

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/base/process/openfiles"
)

// Limits of strangers, which are connections that have not been admitted.
const (
	// MaxStrangers is the number of strangers at one port. A further connection replaces the oldest
	// stranger of the host that has the most. A low limit of open files lowers it.
	MaxStrangers = openfiles.MaxStrangers
	// MaxHandshakes is the number of strangers at a port with Settings.Crowds. MaxStrangers still
	// applies to those that were refused, or have sent more than a handshake needs.
	MaxHandshakes = openfiles.MaxHandshakes
	StrangerTime  = 5 * time.Second
	StrangerBytes = 128 << 10 // bytes that are read from one stranger
	// HandshakeTime is the time for a TLS handshake, which does not count in StrangerTime. It
	// allows for overloaded machines on both sides.
	HandshakeTime = 30 * time.Second
)

const (
	tlsHandshake   = 0x16                  // first byte of each TLS connection
	acceptPause    = 50 * time.Millisecond // after an error such as too many open files
	handshakeBytes = 8 << 10               // more than a client sends in a handshake
	// admittingFor is the time after an admission in which a full gate lets new connections wait.
	admittingFor = 100 * time.Millisecond
)

// Peer is the other side of a connection. RemoteAddr returns it for the connections of a Gate.
type Peer struct {
	net.Addr
	Chain   []*x509.Certificate // the peer has the key of the first one; nil without TLS
	Refusal error               // error of Settings.Admit
	Self    bool                // the call comes from this process, without a connection or an address
}

// Settings configures a Gate.
type Settings struct {
	TLS *tls.Config // must require a certificate from clients
	// Admit decides on a new connection. It may wait until ctx ends.
	Admit func(ctx context.Context, p *Peer) error
	// Valid reports whether an admitted connection may stay in Admitted.
	Valid    func(p *Peer) bool
	Admitted *Set
	// Explain passes refused connections to Gate.Refused. Otherwise the gate closes them.
	Explain bool
	// Apart reports whether an admitted connection goes to Gate.Apart. It can be nil.
	Apart func(p *Peer) bool
	// Crowds means that thousands of callers can arrive at once. The limit of strangers is then
	// MaxHandshakes.
	Crowds bool

	strangerTime time.Duration // 0: StrangerTime; tests change it
}

// Gate is a listener whose connections have been admitted.
type Gate struct {
	inner             net.Listener
	config            Settings
	turns             *turns
	left              chan struct{} // signalled when a stranger has left
	admitted, refused chan net.Conn
	apart             chan net.Conn
	ctx               context.Context
	cancel            context.CancelFunc
	goroutines        sync.WaitGroup

	mu            sync.Mutex
	strangers     crowd
	costly        crowd // the strangers that were refused or have sent much
	lastAdmission time.Time
}

// New returns a gate that accepts the connections of l until it is closed.
func New(l net.Listener, c Settings) *Gate {
	files := openfiles.Current()
	g := newGate(l, c, files.Strangers())
	if c.Crowds {
		g.strangers.limit = files.Handshakes()
	}
	g.goroutines.Go(func() { g.run(g.examine) })
	return g
}

func newGate(l net.Listener, c Settings, maxStrangers int) *Gate {
	g := &Gate{inner: l, config: c, admitted: make(chan net.Conn), refused: make(chan net.Conn), apart: make(chan net.Conn), left: make(chan struct{}, 1),
		turns: newTurns(runtime.GOMAXPROCS(0)), strangers: newCrowd(maxStrangers), costly: newCrowd(maxStrangers)}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	return g
}

// Accept implements net.Listener.
func (g *Gate) Accept() (net.Conn, error) { return g.next(g.admitted) }

// Addr implements net.Listener.
func (g *Gate) Addr() net.Addr { return g.inner.Addr() }

// Close closes the port and all strangers.
func (g *Gate) Close() error {
	g.cancel()
	err := g.inner.Close()
	g.goroutines.Wait()
	return err
}

// Refused returns a listener for a server that explains refusals. Its connections stay strangers.
// Closing it closes the gate.
func (g *Gate) Refused() net.Listener { return sideListener{g, g.refused} }

// Apart returns a listener for the connections that Settings.Apart selects. Closing it closes the
// gate.
func (g *Gate) Apart() net.Listener { return sideListener{g, g.apart} }

type sideListener struct {
	*Gate
	conns <-chan net.Conn
}

func (l sideListener) Accept() (net.Conn, error) { return l.next(l.conns) }

func (g *Gate) next(from <-chan net.Conn) (net.Conn, error) {
	select {
	case c := <-from:
		return c, nil
	case <-g.ctx.Done():
		return nil, net.ErrClosed
	}
}

// run accepts connections. Each one is a stranger until handle admits it or returns.
func (g *Gate) run(handle func(context.Context, *socket)) {
	for number := uint64(0); g.ctx.Err() == nil; number++ {
		g.waitWhileFull()
		raw, err := g.inner.Accept()
		if err != nil {
			select {
			case <-g.ctx.Done():
			case <-time.After(acceptPause):
			}
			continue
		}
		ctx, cancel := context.WithCancel(g.ctx)
		s := &socket{Conn: raw, gate: g, number: number, ctx: ctx, cancel: cancel}
		s.host, _, _ = net.SplitHostPort(raw.RemoteAddr().String())
		g.addTo(&g.strangers, s)
		g.goroutines.Go(func() {
			defer g.removeStranger(s)
			defer cancel()
			handle(ctx, s)
		})
	}
}

// waitWhileFull leaves new connections in the queue of the operating system while the gate is full
// of callers that wait for their turns. It waits only while handshakes are queued, and a caller was
// admitted recently. So strangers that are silent or are all refused cannot block the port.
func (g *Gate) waitWhileFull() {
	for g.turns.queued() {
		g.mu.Lock()
		full, patience := g.strangers.full(), admittingFor-time.Since(g.lastAdmission)
		g.mu.Unlock()
		if !full || patience <= 0 {
			return
		}
		select {
		case <-g.left:
		case <-time.After(patience):
		}
	}
}

// examine decides on a stranger. It returns when the stranger is admitted or closed.
func (g *Gate) examine(ctx context.Context, s *socket) {
	limit := cmp.Or(g.config.strangerTime, StrangerTime)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(limit, cancel)
	defer timeout.Stop()
	// The end of ctx closes the connection. A call of keep prevents that, and fails if it is too
	// late.
	keep := context.AfterFunc(ctx, func() { _ = s.Close() })
	withTLS, err := s.beginsWithTLS()
	if err != nil {
		return
	}
	c := &peerConn{s, s, &Peer{Addr: s.RemoteAddr()}}
	if withTLS {
		timeout.Reset(max(limit, HandshakeTime))
		if err := g.handshake(c); err != nil {
			return
		}
		timeout.Reset(limit)
	}
	c.peer.Refusal = g.config.Admit(ctx, c.peer)
	switch {
	// The stranger is admitted, and was neither replaced nor timed out meanwhile.
	case c.peer.Refusal == nil && g.removeStranger(s) && keep():
		s.admitted.Store(true)
		g.mu.Lock()
		g.lastAdmission = time.Now()
		g.mu.Unlock()
		to := g.admitted
		if g.config.Apart != nil && g.config.Apart(c.peer) {
			to = g.apart
		}
		g.pass(g.ctx, to, g.config.Admitted.Add(c, func() bool { return g.config.Valid(c.peer) }))
	case c.peer.Refusal != nil && g.config.Explain:
		g.addTo(&g.costly, s)
		g.pass(ctx, g.refused, c)
		<-ctx.Done() // it stays a stranger until it is closed, or its time is over
	}
}

func (g *Gate) pass(ctx context.Context, to chan<- net.Conn, c net.Conn) {
	select {
	case to <- c:
	case <-ctx.Done():
		c.Close()
	}
}

// handshake secures a connection that begins with TLS.
func (g *Gate) handshake(c *peerConn) error {
	s := c.socket
	secured := tls.Server(s, g.config.TLS)
	s.shaking = true
	err := secured.Handshake()
	s.shaking = false
	g.turns.end(s)
	c.Conn, c.peer.Chain = secured, secured.ConnectionState().PeerCertificates
	return err
}

// addTo adds a stranger to one of the gate's crowds, and closes another one if that is full.
func (g *Gate) addTo(c *crowd, s *socket) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c == &g.costly && !g.strangers.has(s) { // it has been removed meanwhile
		return
	}
	c.add(s)
	if c.size > c.limit {
		oldest := c.oldestOfMost()
		_ = oldest.Close()
		g.strangers.remove(oldest)
		g.costly.remove(oldest)
	}
}

// removeStranger reports whether s was still a stranger.
func (g *Gate) removeStranger(s *socket) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case g.left <- struct{}{}:
	default:
	}
	g.costly.remove(s)
	return g.strangers.remove(s)
}

// socket is an accepted connection below TLS.
type socket struct {
	net.Conn
	gate     *Gate
	number   uint64 // rises with each connection of the gate
	host     string
	ctx      context.Context    // of the examination
	cancel   context.CancelFunc // ends the examination
	unread   []byte             // the first byte, until Read returns it
	received int                // bytes before the admission
	admitted atomic.Bool
	shaking  bool          // the gate carries out the handshake, so Read takes turns
	turn     chan struct{} // closed when its turn begins; nil unless it has or awaits one
}

// beginsWithTLS waits for the first byte, and reports whether it begins a TLS handshake.
func (s *socket) beginsWithTLS() (bool, error) {
	s.unread = make([]byte, 1)
	_, err := io.ReadFull(s.Conn, s.unread)
	return s.unread[0] == tlsHandshake, err
}

var errTooManyBytes = errors.New("the connection has sent too much without being admitted")

func (s *socket) Read(b []byte) (int, error) {
	switch {
	case len(s.unread) > 0:
		n := copy(b, s.unread)
		s.unread = s.unread[n:]
		return n, nil
	case s.admitted.Load():
		return s.Conn.Read(b)
	case s.received >= StrangerBytes:
		return 0, errTooManyBytes
	}
	s.gate.turns.end(s) // no turn is held while the connection waits for data
	n, err := s.Conn.Read(b[:min(len(b), StrangerBytes-s.received)])
	s.received += n
	if s.received > handshakeBytes {
		s.gate.addTo(&s.gate.costly, s)
	}
	if s.shaking && err == nil {
		err = s.gate.turns.await(s)
	}
	return n, err
}

func (s *socket) Close() error {
	defer s.cancel()
	return s.Conn.Close()
}

// peerConn is a connection after the handshake.
type peerConn struct {
	net.Conn
	socket *socket
	peer   *Peer
}

func (c *peerConn) RemoteAddr() net.Addr { return c.peer }

// Close does not send the last message of TLS, which can wait for seconds if the peer hangs.
func (c *peerConn) Close() error { return c.socket.Close() }
