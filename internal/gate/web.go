package gate

import (
	"context"
	"crypto/tls"
	"net"
	"syscall"
	"time"
)

// MaxWebConnections is the number of connections at the port of an HTTP server. Another one
// replaces the oldest connection of the host that has the most, so that probes always get through.
const MaxWebConnections = 512

// filesPerWebConnection limits these connections to an eighth of the files that the process may
// open. They need no token, and a node ends if it cannot open the next file of its log.
const filesPerWebConnection = 8

func webConnections() int {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return MaxWebConnections
	}
	return int(min(MaxWebConnections, max(files.Cur/filesPerWebConnection, 1)))
}

// NewWeb returns a listener for an HTTP server that answers with and without TLS at one port. It
// passes on every connection, because the server checks each request. The server must also limit
// the time of handshakes and requests.
func NewWeb(l net.Listener, config *tls.Config) net.Listener {
	g := newGate(l, Settings{TLS: config}, webConnections())
	g.goroutines.Go(func() { g.run(g.passWeb) })
	return g
}

// passWeb passes a connection on, and returns when it is closed.
func (g *Gate) passWeb(ctx context.Context, s *socket) {
	context.AfterFunc(ctx, func() { s.Conn.Close() })
	silent := time.AfterFunc(StrangerTime, s.cancel)
	secured, err := s.beginsWithTLS()
	if !silent.Stop() || err != nil {
		return
	}
	s.admitted.Store(true)
	var c net.Conn = s
	if secured {
		c = tls.Server(s, g.config.TLS)
	}
	g.pass(ctx, g.admitted, c)
	<-ctx.Done()
}
