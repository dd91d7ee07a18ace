// Package gate stands between a listening port and its server. It recognises TLS by the first byte,
// carries out the handshake, and passes on only the connections that Settings.Admit accepts. Until
// then, a connection is a "stranger": it can use only little time and memory, and cannot keep
// others out.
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
	// StrangerTime limits the wait for the first byte and for the admission.
	StrangerTime = 5 * time.Second
	// StrangerBytes is the most that is read from one stranger.
	StrangerBytes = 128 << 10
	// HandshakeTime is the time for a TLS handshake, which does not count in StrangerTime. It
	// allows for overloaded machines on both sides.
	HandshakeTime = 30 * time.Second
)

const (
	tlsFirstByte   = 0x16                  // first byte of each TLS connection
	acceptPause    = 50 * time.Millisecond // after an error such as too many open files
	handshakeBytes = 8 << 10               // more than a client sends in a handshake
	// admittingFor is the time after an admission in which a full gate lets new connections wait,
	// instead of replacing strangers (see waitWhileFull).
	admittingFor = 100 * time.Millisecond
)

// Peer is the other side of a connection. RemoteAddr returns it for the connections of a Gate.
type Peer struct {
	net.Addr
	Chain   []*x509.Certificate // its certificates, with its own first; nil without TLS
	Refusal error               // error of Settings.Admit
	Self    bool                // the call comes from this process, without a connection or an address
}

// Settings configures a Gate.
type Settings struct {
	TLS *tls.Config // must require a certificate from clients
	// Admit decides on a new connection. It may wait until ctx ends.
	Admit func(ctx context.Context, p *Peer) error
	// Valid reports whether an admitted connection may stay open.
	Valid func(p *Peer) bool
	// Admitted receives the admitted connections. Its method Recheck closes those that are no
	// longer valid.
	Admitted *Set
	// Explain passes refused connections to Gate.Refused, so that a server can tell them why.
	// Otherwise the gate closes them.
	Explain bool
	// Apart reports whether an admitted connection goes to the separate listener Gate.Apart,
	// instead of Gate.Accept. It can be nil.
	Apart func(p *Peer) bool
	// Crowds means that thousands of callers can arrive at once. The limit of strangers is then
	// MaxHandshakes.
	Crowds bool

	strangerTime time.Duration // 0: StrangerTime; tests change it
}

// Gate is a listener whose connections have been admitted.
type Gate struct {
	inner                    net.Listener
	settings                 Settings
	turns                    *handshakeTurns
	strangerLeft             chan struct{}   // signalled when a stranger is admitted or closed
	admitted, refused, apart chan net.Conn   // for the listeners Gate, Gate.Refused and Gate.Apart
	ctx                      context.Context // ends with Close
	cancel                   context.CancelFunc
	goroutines               sync.WaitGroup

	mu        sync.Mutex
	strangers socketGroup
	// costly has the strangers that were refused or have sent more than handshakeBytes. With
	// Settings.Crowds, its limit is lower than that of all strangers.
	costly        socketGroup
	lastAdmission time.Time
}

// New returns a gate that accepts the connections of l until it is closed.
func New(l net.Listener, settings Settings) *Gate {
	files := openfiles.Current()
	g := newGate(l, settings, files.Strangers())
	if settings.Crowds {
		g.strangers.limit = files.Handshakes()
	}
	g.goroutines.Go(func() { g.acceptLoop(g.admitOrRefuse) })
	return g
}

func newGate(l net.Listener, settings Settings, maxStrangers int) *Gate {
	g := &Gate{
		inner:        l,
		settings:     settings,
		turns:        newHandshakeTurns(runtime.GOMAXPROCS(0)),
		strangerLeft: make(chan struct{}, 1),
		admitted:     make(chan net.Conn),
		refused:      make(chan net.Conn),
		apart:        make(chan net.Conn),
		strangers:    newSocketGroup(maxStrangers),
		costly:       newSocketGroup(maxStrangers),
	}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	return g
}

// Accept implements net.Listener.
func (g *Gate) Accept() (net.Conn, error) { return g.acceptFrom(g.admitted) }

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

// sideListener accepts other connections of a gate than Gate.Accept does.
type sideListener struct {
	*Gate
	conns <-chan net.Conn
}

func (l sideListener) Accept() (net.Conn, error) { return l.acceptFrom(l.conns) }

func (g *Gate) acceptFrom(from <-chan net.Conn) (net.Conn, error) {
	select {
	case c := <-from:
		return c, nil
	case <-g.ctx.Done():
		return nil, net.ErrClosed
	}
}

// acceptLoop accepts connections until the gate is closed, and calls handle for each connection on
// a new goroutine. A connection is a stranger until handle admits it or returns.
func (g *Gate) acceptLoop(handle func(context.Context, *socket)) {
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
		g.addStranger(s)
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
	for g.turns.hasWaiting() {
		g.mu.Lock()
		full := g.strangers.full()
		maxWait := admittingFor - time.Since(g.lastAdmission)
		g.mu.Unlock()
		if !full || maxWait <= 0 {
			return
		}
		select {
		case <-g.strangerLeft:
		case <-time.After(maxWait):
		}
	}
}

// admitOrRefuse carries out the handshake with a stranger, and asks Settings.Admit about it. When
// it returns, the stranger is admitted or is being closed.
func (g *Gate) admitOrRefuse(ctx context.Context, s *socket) {
	// ctx ends after a timeout or when this function returns, and that closes the connection.
	// preventClose keeps the connection open, and returns false if it is too late for that.
	limit := cmp.Or(g.settings.strangerTime, StrangerTime)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(limit, cancel)
	defer timeout.Stop()
	preventClose := context.AfterFunc(ctx, func() { _ = s.Close() })

	withTLS, err := s.beginsWithTLS()
	if err != nil {
		return
	}
	conn := &peerConn{Conn: s, socket: s, peer: &Peer{Addr: s.RemoteAddr()}}
	if withTLS {
		timeout.Reset(max(limit, HandshakeTime))
		if err := g.handshake(conn); err != nil {
			return
		}
		timeout.Reset(limit)
	}
	conn.peer.Refusal = g.settings.Admit(ctx, conn.peer)
	if conn.peer.Refusal == nil {
		// Meanwhile, another stranger may have replaced this one, or its time may have ended.
		if g.removeStranger(s) && preventClose() {
			g.passAdmitted(conn)
		}
		return
	}
	if g.settings.Explain {
		g.markCostly(s)
		g.pass(ctx, g.refused, conn)
		<-ctx.Done() // the connection stays a stranger until it is closed, or its time is over
	}
}

// passAdmitted lifts the limits of an admitted connection, and passes it to its server.
func (g *Gate) passAdmitted(conn *peerConn) {
	conn.socket.admitted.Store(true)
	g.mu.Lock()
	g.lastAdmission = time.Now()
	g.mu.Unlock()
	to := g.admitted
	if g.settings.Apart != nil && g.settings.Apart(conn.peer) {
		to = g.apart
	}
	isValid := func() bool { return g.settings.Valid(conn.peer) }
	g.pass(g.ctx, to, g.settings.Admitted.Add(conn, isValid))
}

// pass hands a connection to a listener, or closes it if ctx ends first.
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
	secured := tls.Server(s, g.settings.TLS)
	s.inHandshake = true
	err := secured.Handshake()
	s.inHandshake = false
	g.turns.release(s) // socket.Read has acquired the turn
	c.Conn = secured
	c.peer.Chain = secured.ConnectionState().PeerCertificates
	return err
}

// addStranger counts a new connection as a stranger.
func (g *Gate) addStranger(s *socket) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.addAndEvict(&g.strangers, s)
}

// markCostly counts a stranger as costly, unless it is no longer a stranger.
func (g *Gate) markCostly(s *socket) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.strangers.has(s) {
		g.addAndEvict(&g.costly, s)
	}
}

// addAndEvict adds a stranger to a group. If that exceeds the group's limit, it closes the oldest
// stranger of the host that has the most. The caller must hold mu.
func (g *Gate) addAndEvict(group *socketGroup, s *socket) {
	group.add(s)
	if group.size > group.limit {
		oldest := group.oldestOfBusiestHost()
		_ = oldest.Close()
		g.strangers.remove(oldest)
		g.costly.remove(oldest)
	}
}

// removeStranger stops counting s as a stranger, and reports whether it was still counted.
func (g *Gate) removeStranger(s *socket) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case g.strangerLeft <- struct{}{}:
	default:
	}
	g.costly.remove(s)
	return g.strangers.remove(s)
}

// socket is an accepted connection below TLS.
type socket struct {
	net.Conn
	gate        *Gate
	number      uint64 // rises with each connection of the gate
	host        string
	ctx         context.Context    // ends when the socket is closed, or the gate has finished with it
	cancel      context.CancelFunc // ends ctx
	unread      []byte             // the byte that beginsWithTLS has read, until Read returns it
	received    int                // bytes before the admission
	admitted    atomic.Bool
	inHandshake bool          // the gate carries out the handshake, so Read takes turns
	turn        chan struct{} // closed when its turn begins; nil unless it has or awaits a turn
}

// beginsWithTLS waits for the first byte, and reports whether it begins a TLS handshake.
func (s *socket) beginsWithTLS() (bool, error) {
	s.unread = make([]byte, 1)
	_, err := io.ReadFull(s.Conn, s.unread)
	return s.unread[0] == tlsFirstByte, err
}

var errTooManyBytes = errors.New("the connection has sent too much without being admitted")

// Read limits the bytes of a stranger. During the handshake, it returns data only when the
// connection has its turn, because TLS then begins to compute. The turn lasts until the next Read.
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
	s.gate.turns.release(s) // no turn is held while the connection waits for data
	n, err := s.Conn.Read(b[:min(len(b), StrangerBytes-s.received)])
	s.received += n
	if s.received > handshakeBytes {
		s.gate.markCostly(s)
	}
	if s.inHandshake && err == nil {
		err = s.gate.turns.acquire(s)
	}
	return n, err
}

func (s *socket) Close() error {
	defer s.cancel()
	return s.Conn.Close()
}

// peerConn is the connection that a server gets. Conn is the TLS connection, or the socket itself
// without TLS.
type peerConn struct {
	net.Conn
	socket *socket
	peer   *Peer
}

func (c *peerConn) RemoteAddr() net.Addr { return c.peer }

// Close does not send the last message of TLS, which can wait for seconds if the peer hangs.
func (c *peerConn) Close() error { return c.socket.Close() }
