package gate

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"farm/internal/base/process/openfiles"
)

// MaxWebConnections is the number of connections at the port of an HTTP server. Another one
// replaces the oldest connection of the host that has the most, so that probes always get through.
// A low limit of open files lowers it.
const MaxWebConnections = openfiles.MaxWeb

// NewWeb returns a listener for an HTTP server that answers with and without TLS at one port. It
// passes on every connection, because the server checks each request. The server must also limit
// the time of handshakes and requests.
func NewWeb(l net.Listener, config *tls.Config) net.Listener {
	g := newGate(l, Settings{TLS: config}, openfiles.Current().Web())
	g.goroutines.Go(func() { g.run(g.passWeb) })
	return g
}

// passWeb passes a connection on, and returns when it is closed.
func (g *Gate) passWeb(ctx context.Context, s *socket) {
	context.AfterFunc(ctx, func() { s.Conn.Close() })
	silent := time.AfterFunc(StrangerTime, s.cancel)
	secured, err := s.beginsWithTLS()
	if !silent.Stop() || err != nil { // the connection was silent for too long
		return
	}
	s.admitted.Store(true) // lifts the limit of bytes, although the connection still counts at the port
	var c net.Conn = s
	if secured {
		c = tls.Server(s, g.config.TLS)
	}
	g.pass(ctx, g.admitted, c)
	<-ctx.Done()
}
