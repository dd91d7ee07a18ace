package consensus

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"farm/internal/base/net/hosts"
	"farm/internal/base/process/openfiles"
)

const (
	// rpcTimeout limits a message and its answer. For a snapshot it applies to each 256 KiB.
	// scaledStream adds time for the size of the message.
	rpcTimeout = 10 * time.Second

	// dialTimeout limits the time to open a connection.
	dialTimeout = 2 * time.Second

	// maxPooled is the greatest number of idle connections to each peer.
	maxPooled = 3
)

// transport contains the methods of the network that raft uses.
type transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// newTransport listens on bind for raft's TCP connections to this instance. guard can be nil.
//
// Three layers lie between raft's network transport and the sockets. A receiver serves the incoming
// connections, a scaledStream extends the deadlines of the outgoing connections, and a peerStream
// opens, accepts and tracks both kinds.
func newTransport(bind, instance string, guard Guard, moved *movedMembers, log hclog.Logger) (*tcpTransport, error) {
	l, err := hosts.Listen(bind)
	if err != nil {
		return nil, err
	}
	stream := newStream(l, instance, moved, log)
	if guard != nil {
		stream.Listener = guard.Protect(l)
		stream.guard = guard
	}
	incoming := newReceiver(&scaledStream{StreamLayer: stream}, log)
	outgoing := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:                  incoming,
		MaxPool:                 maxPooled,
		Timeout:                 rpcTimeout,
		Logger:                  log,
		MsgpackUseNewTimeFormat: true,
	})
	return &tcpTransport{NetworkTransport: outgoing, receiver: incoming}, nil
}

// peerStream opens and accepts the connections of a transport. It keeps a list of them, because
// raft's transport does not close them when it is closed.
type peerStream struct {
	net.Listener
	instance string // of this node; see Config.Instance
	guard    Guard  // can be nil
	moved    *movedMembers
	log      hclog.Logger
	// maxInbound is the greatest number of open connections from peers.
	maxInbound int

	mu           sync.Mutex
	conns        map[*peerConn]struct{}
	inboundCount int
	closed       bool
	lastRefusal  string // reason of the last refusal, so that repetitions are not logged
}

func newStream(l net.Listener, instance string, moved *movedMembers, log hclog.Logger) *peerStream {
	return &peerStream{Listener: l, instance: instance, moved: moved, log: log, maxInbound: openfiles.Current().Peers(), conns: map[*peerConn]struct{}{}}
}

// Dial connects to a member and sends a hello with the member's instance.
func (s *peerStream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	to, instance := s.moved.resolve(address)
	c, err := s.connect(to, min(timeout, dialTimeout))
	if err != nil {
		return nil, err
	}
	if err := writeHello(c, instance); err != nil {
		_ = c.Close()
		return nil, err
	}
	return s.track(&peerConn{Conn: c, stream: s})
}

// connect opens a connection and secures it. The timeout applies to each of the two steps.
func (s *peerStream) connect(to string, timeout time.Duration) (net.Conn, error) {
	dialing, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	raw, err := hosts.Dial(dialing, to)
	if err != nil || s.guard == nil {
		return raw, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := s.guard.Handshake(ctx, raw)
	if err != nil {
		raw.Close()
	}
	return c, err
}

// Accept returns the next inbound connection. It closes new connections at once while maxInbound
// connections are open.
func (s *peerStream) Accept() (net.Conn, error) {
	for {
		c, err := s.Listener.Accept()
		if err != nil {
			return nil, err
		}
		tracked, err := s.track(&peerConn{Conn: c, stream: s, inbound: true})
		if !errors.Is(err, errTooManyConnections) {
			return tracked, err
		}
	}
}

var errTooManyConnections = errors.New("consensus: too many connections from peers")

// track adds a connection to the list, and returns it. If the stream is closed or has too many
// inbound connections, track closes the connection and returns an error.
func (s *peerStream) track(c *peerConn) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		_ = c.Conn.Close()
		return nil, net.ErrClosed
	case c.inbound && s.inboundCount >= s.maxInbound:
		_ = c.Conn.Close()
		return nil, errTooManyConnections
	}
	if c.inbound {
		s.inboundCount++
	}
	s.conns[c] = struct{}{}
	return c, nil
}

// Close closes the listener and all connections.
func (s *peerStream) Close() error {
	err := s.Listener.Close()
	s.mu.Lock()
	s.closed = true
	open := make([]*peerConn, 0, len(s.conns))
	for c := range s.conns {
		open = append(open, c)
	}
	s.mu.Unlock()
	for _, c := range open {
		_ = c.Close()
	}
	return err
}

// peerConn is a connection of a peerStream. An inbound connection must begin with a hello for this
// node (see hello.go).
type peerConn struct {
	net.Conn
	stream    *peerStream
	inbound   bool
	helloRead bool // the hello was correct; only the reading goroutine uses this field
}

// Read verifies the hello of an inbound connection before it returns any data. Only one
// goroutine reads a connection.
func (c *peerConn) Read(b []byte) (int, error) {
	if c.inbound && !c.helloRead {
		err := readHello(c.Conn, c.stream.instance)
		if errors.Is(err, net.ErrClosed) {
			return 0, err
		}
		if err != nil {
			c.stream.refuse(err)
			return 0, io.EOF // the receiver would log any other error each time
		}
		c.helloRead = true
	}
	return c.Conn.Read(b)
}

func (c *peerConn) Close() error {
	c.stream.mu.Lock()
	if _, ok := c.stream.conns[c]; ok {
		delete(c.stream.conns, c)
		if c.inbound {
			c.stream.inboundCount--
		}
	}
	c.stream.mu.Unlock()
	return c.Conn.Close()
}

// refuse logs why a connection was refused, unless the previous refusal had the same reason.
func (s *peerStream) refuse(err error) {
	s.mu.Lock()
	repeated := s.lastRefusal == err.Error()
	s.lastRefusal = err.Error()
	s.mu.Unlock()
	if !repeated {
		s.log.Warn("refused a connection", "error", err)
	}
}
