package gate

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"farm/internal/base/process/openfiles"
)

// MaxWebConnections is the number of connections at the port of an HTTP server. Another one
// replaces the oldest connection of the host that has the most, so that health checks always get
// through. A low limit of open files lowers it.
const MaxWebConnections = openfiles.MaxWeb

// NewWeb returns a listener for an HTTP server that answers with and without TLS at one port. It
// passes on every connection, because the server checks each request. The server must also limit
// the time of handshakes and requests.
func NewWeb(l net.Listener, config *tls.Config) net.Listener {
	g := newGate(l, Settings{TLS: config}, openfiles.Current().Web())
	g.goroutines.Go(func() { g.acceptLoop(g.passWeb) })
	return g
}

// passWeb passes a connection to the HTTP server, unless its first byte takes longer than
// StrangerTime. It returns only when the connection is closed, so that the connection counts
// towards MaxWebConnections until then.
func (g *Gate) passWeb(ctx context.Context, s *socket) {
	context.AfterFunc(ctx, func() { s.Conn.Close() })
	silenceTimer := time.AfterFunc(StrangerTime, s.cancel)
	withTLS, err := s.beginsWithTLS()
	timedOut := !silenceTimer.Stop()
	if timedOut || err != nil {
		return
	}
	s.admitted.Store(true) // lifts the limit of StrangerBytes
	var c net.Conn = s
	if withTLS {
		c = tls.Server(s, g.settings.TLS)
	}
	g.pass(ctx, g.admitted, c)
	<-ctx.Done()
}
