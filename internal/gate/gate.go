// Package gate stands between a listening port and its server. It recognises TLS by the first byte,
// carries out the handshake, and passes on only the connections that its user admits. Until then, a
// connection can use only little time and memory, and cannot keep others out.
package gate

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/openfiles"
)

// Limits of strangers, which are connections that have not been admitted.
const (
	// MaxStrangers is their number at one port. Another one replaces the oldest stranger of the
	// host that has the most. A low limit of open files lowers it.
	MaxStrangers  = openfiles.MaxStrangers
	StrangerTime  = 5 * time.Second
	StrangerBytes = 128 << 10 // bytes that are read from one
)

const (
	tlsHandshake = 0x16                  // first byte of each TLS connection
	acceptPause  = 50 * time.Millisecond // after an error such as too many open files
)

// Peer is the other side of a connection. RemoteAddr returns it for the connections of a Gate.
type Peer struct {
	net.Addr
	Chain   []*x509.Certificate // the peer has the key of the first one; nil without TLS
	Refusal error               // error of Settings.Admit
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
}

// Gate is a listener whose connections have been admitted.
type Gate struct {
	inner             net.Listener
	config            Settings
	maxStrangers      int
	admitted, refused chan net.Conn
	ctx               context.Context
	cancel            context.CancelFunc
	goroutines        sync.WaitGroup

	mu        sync.Mutex
	strangers []*socket // oldest first
}

// New returns a gate that accepts the connections of l until it is closed.
func New(l net.Listener, c Settings) *Gate {
	g := newGate(l, c, openfiles.Current().Strangers())
	g.goroutines.Go(func() { g.run(g.examine) })
	return g
}

func newGate(l net.Listener, c Settings, maxStrangers int) *Gate {
	g := &Gate{inner: l, config: c, maxStrangers: maxStrangers, admitted: make(chan net.Conn), refused: make(chan net.Conn)}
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
func (g *Gate) Refused() net.Listener { return refusedListener{g} }

type refusedListener struct{ *Gate }

func (l refusedListener) Accept() (net.Conn, error) { return l.next(l.refused) }

func (g *Gate) next(from <-chan net.Conn) (net.Conn, error) {
	select {
	case c := <-from:
		return c, nil
	case <-g.ctx.Done():
		return nil, net.ErrClosed
	}
}

// run accepts connections. Each one is a stranger until handle returns.
func (g *Gate) run(handle func(context.Context, *socket)) {
	for g.ctx.Err() == nil {
		raw, err := g.inner.Accept()
		if err != nil {
			select {
			case <-g.ctx.Done():
			case <-time.After(acceptPause):
			}
			continue
		}
		ctx, cancel := context.WithCancel(g.ctx)
		s := &socket{Conn: raw, cancel: cancel}
		s.host, _, _ = net.SplitHostPort(raw.RemoteAddr().String())
		g.addStranger(s)
		g.goroutines.Go(func() {
			defer g.removeStranger(s)
			defer cancel()
			handle(ctx, s)
		})
	}
}

// examine decides on a stranger. It returns when the stranger is admitted or closed.
func (g *Gate) examine(ctx context.Context, s *socket) {
	ctx, cancel := context.WithTimeout(ctx, StrangerTime)
	defer cancel()
	keep := context.AfterFunc(ctx, func() { s.Conn.Close() })
	c, err := g.handshake(s)
	if err != nil {
		return
	}
	c.peer.Refusal = g.config.Admit(ctx, c.peer)
	switch {
	case c.peer.Refusal == nil && g.removeStranger(s) && keep():
		s.admitted.Store(true)
		g.pass(g.ctx, g.admitted, g.config.Admitted.Add(c, func() bool { return g.config.Valid(c.peer) }))
	case c.peer.Refusal != nil && g.config.Explain:
		g.pass(ctx, g.refused, c)
		<-ctx.Done()
	}
}

func (g *Gate) pass(ctx context.Context, to chan<- net.Conn, c net.Conn) {
	select {
	case to <- c:
	case <-ctx.Done():
		c.Close()
	}
}

func (g *Gate) handshake(s *socket) (*peerConn, error) {
	withTLS, err := s.beginsWithTLS()
	if err != nil {
		return nil, err
	}
	c := &peerConn{s, s, &Peer{Addr: s.RemoteAddr()}}
	if !withTLS {
		return c, nil
	}
	secured := tls.Server(s, g.config.TLS)
	err = secured.Handshake()
	c.Conn, c.peer.Chain = secured, secured.ConnectionState().PeerCertificates
	return c, err
}

func (g *Gate) addStranger(s *socket) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.strangers = append(g.strangers, s); len(g.strangers) <= g.maxStrangers {
		return
	}
	counts, most := map[string]int{}, 0
	for _, x := range g.strangers {
		counts[x.host]++
		most = max(most, counts[x.host])
	}
	i := slices.IndexFunc(g.strangers, func(x *socket) bool { return counts[x.host] == most })
	_ = g.strangers[i].Close()
	g.strangers = slices.Delete(g.strangers, i, i+1)
}

// removeStranger reports whether s was still a stranger.
func (g *Gate) removeStranger(s *socket) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(g.strangers, s)
	if i >= 0 {
		g.strangers = slices.Delete(g.strangers, i, i+1)
	}
	return i >= 0
}

// socket is an accepted connection below TLS.
type socket struct {
	net.Conn
	host     string
	cancel   context.CancelFunc // ends the examination
	unread   []byte             // the first byte, until Read returns it
	received int                // bytes before the admission
	admitted atomic.Bool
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
	n, err := s.Conn.Read(b[:min(len(b), StrangerBytes-s.received)])
	s.received += n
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
