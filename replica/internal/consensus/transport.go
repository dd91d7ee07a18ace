package consensus

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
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

// acks is the transport that raft uses. It records for each peer the newest read round that had
// begun when this node sent a message that the peer then accepted. So a read can ignore answers to
// messages that were sent before it began.
//
// acks counts only calls of AppendEntries and ignores replication pipelines. That is enough,
// because each round sends heartbeats, which are such calls. To observe pipelines would cost
// another goroutine for each answer.
type acks struct {
	transport
	address raft.ServerAddress // result of LocalAddr: see JoinAddress
	recheck func()             // called after each newer acknowledgement

	round atomic.Uint64 // number of the newest round

	mu         sync.Mutex
	peers      map[raft.ServerID]ack
	lastAnswer map[raft.ServerID]time.Time // time of each peer's last answer
	failed     map[raft.ServerID]bool      // peers whose last message has failed
}

type ack struct{ term, round uint64 }

// SetHeartbeatHandler ignores the handler, so that raft's main loop handles heartbeats. The handler
// would run on the goroutine of the connection and race with the main loop, and logs could diverge
// (hashicorp/raft #695). While that loop is busy, inbound answers heartbeats without changing
// anything.
func (a *acks) SetHeartbeatHandler(func(raft.RPC)) {}

func (a *acks) LocalAddr() raft.ServerAddress { return a.address }

func (a *acks) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	round := a.round.Load() // must happen before the message is sent; reads depend on this order
	err := a.transport.AppendEntries(id, to, req, resp)
	if err == nil {
		a.recordAnswer(id)
	} else {
		a.recordFailure(id)
	}
	if err == nil && resp.Success && resp.Term == req.Term {
		a.recordAccepted(id, ack{req.Term, round})
	}
	return err
}

func (a *acks) recordAnswer(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lastAnswer == nil {
		a.lastAnswer = map[raft.ServerID]time.Time{}
	}
	a.lastAnswer[id] = time.Now()
	delete(a.failed, id)
}

func (a *acks) recordFailure(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.failed == nil {
		a.failed = map[raft.ServerID]bool{}
	}
	a.failed[id] = true
}

func (a *acks) recordAccepted(id raft.ServerID, got ack) {
	a.mu.Lock()
	had := a.peers[id]
	newer := got.term > had.term || got.term == had.term && got.round > had.round
	if newer {
		a.peers[id] = got
	}
	a.mu.Unlock()
	if newer {
		a.recheck()
	}
}

// beginRound starts a round. All messages that are sent from now on belong to this round or a later
// one.
func (a *acks) beginRound() uint64 { return a.round.Add(1) }

// majority reports whether a majority of the voters has accepted a message of the term that was
// sent after the round began. If this node votes, it counts as well.
func (a *acks) majority(servers []raft.Server, self raft.ServerID, term, round uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return isMajority(servers, func(id raft.ServerID) bool {
		p := a.peers[id]
		return id == self || p.term == term && p.round >= round
	})
}

// isMajority reports whether the given function returns true for most voters.
func isMajority(servers []raft.Server, counts func(raft.ServerID) bool) bool {
	voters, have := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if counts(s.ID) {
			have++
		}
	}
	return have > voters/2
}

// newTransport listens on bind for raft's TCP connections to this instance.
func newTransport(bind, instance string, guard Guard, moved *moved, log hclog.Logger) (*tcpTransport, error) {
	l, err := hosts.Listen(bind)
	if err != nil {
		return nil, err
	}
	stream := newStream(l, instance, moved, log)
	if guard != nil {
		stream.Listener, stream.guard = guard.Protect(l), guard
	}
	incoming := newReceiver(&scaledStream{StreamLayer: stream}, log)
	outgoing := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:                  incoming,
		MaxPool:                 maxPooled,
		Timeout:                 rpcTimeout,
		Logger:                  log,
		MsgpackUseNewTimeFormat: true,
	})
	return &tcpTransport{outgoing, incoming}, nil
}

// peerStream opens and accepts the connections of a transport. It keeps a list of them, because
// raft's transport does not close them when it is closed.
type peerStream struct {
	net.Listener
	instance string
	guard    Guard // can be nil
	moved    *moved
	log      hclog.Logger
	// maxInbound is the greatest number of open connections from peers.
	maxInbound int

	mu      sync.Mutex
	conns   map[*conn]struct{}
	inbound int
	closed  bool
	refused string // reason of the last refusal, so that repetitions are not logged
}

func newStream(l net.Listener, instance string, moved *moved, log hclog.Logger) *peerStream {
	return &peerStream{Listener: l, instance: instance, moved: moved, log: log, maxInbound: openfiles.Current().Peers(), conns: map[*conn]struct{}{}}
}

// conn is a connection of a stream. An inbound connection must begin with a hello for this node.
type conn struct {
	net.Conn
	stream    *peerStream
	inbound   bool
	helloRead bool // the hello was correct; only the reading goroutine uses this field
}

// Read verifies the hello of an inbound connection before it returns any data. Only one
// goroutine reads a connection.
func (c *conn) Read(b []byte) (int, error) {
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

func (s *peerStream) refuse(err error) {
	s.mu.Lock()
	again := s.refused == err.Error()
	s.refused = err.Error()
	s.mu.Unlock()
	if !again {
		s.log.Warn("refused a connection", "error", err)
	}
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
	return s.add(c, false)
}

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

// Accept closes new connections at once while maxInbound connections are open.
func (s *peerStream) Accept() (net.Conn, error) {
	for {
		c, err := s.Listener.Accept()
		if err != nil {
			return nil, err
		}
		added, err := s.add(c, true)
		if errors.Is(err, net.ErrClosed) {
			return nil, err
		}
		if err == nil {
			return added, nil
		}
	}
}

var errTooManyConnections = errors.New("consensus: too many connections from peers")

func (s *peerStream) add(c net.Conn, inbound bool) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		_ = c.Close()
		return nil, net.ErrClosed
	case inbound && s.inbound >= s.maxInbound:
		_ = c.Close()
		return nil, errTooManyConnections
	}
	if inbound {
		s.inbound++
	}
	known := &conn{Conn: c, stream: s, inbound: inbound}
	s.conns[known] = struct{}{}
	return known, nil
}

func (c *conn) Close() error {
	c.stream.mu.Lock()
	if _, ok := c.stream.conns[c]; ok {
		delete(c.stream.conns, c)
		if c.inbound {
			c.stream.inbound--
		}
	}
	c.stream.mu.Unlock()
	return c.Conn.Close()
}

// Close closes the listener and all connections.
func (s *peerStream) Close() error {
	err := s.Listener.Close()
	s.mu.Lock()
	s.closed = true
	open := make([]*conn, 0, len(s.conns))
	for c := range s.conns {
		open = append(open, c)
	}
	s.mu.Unlock()
	for _, c := range open {
		_ = c.Close()
	}
	return err
}
