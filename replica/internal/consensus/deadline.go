package consensus

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"farm/internal/base/net/slowlink"
)

// scaledStream adds time for the size of a message to the deadlines of outbound connections. raft
// allows the same time for every message and then repeats it, so a follower behind a slow link
// would never receive a large one.
//
// A dead peer must not get that time. Heartbeats use another connection, so when one connection
// times out, all messages that are on the way to that peer lose their additional time.
type scaledStream struct {
	raft.StreamLayer
	conns sync.Map // set of the open *scaledConn
}

func (s *scaledStream) Dial(peer raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	inner, err := s.StreamLayer.Dial(peer, timeout)
	if err != nil {
		return nil, err
	}
	c := &scaledConn{Conn: inner, stream: s, peer: peer}
	s.conns.Store(c, nil)
	return c, nil
}

// withdrawAllowances restores raft's own deadlines on all connections to a peer.
func (s *scaledStream) withdrawAllowances(peer raft.ServerAddress) {
	for key := range s.conns.Range {
		if c := key.(*scaledConn); c.peer == peer {
			_ = c.update(func() { c.current, c.previous = 0, 0 }) // fails only if c is closed
		}
	}
}

// scaledConn is an outbound connection of a scaledStream. raft calls SetDeadline before a single
// message, and SetWriteDeadline before each message of a pipeline. A pipeline has at most two
// messages without an answer.
type scaledConn struct {
	net.Conn
	stream *scaledStream
	peer   raft.ServerAddress

	mu                sync.Mutex
	read, write       time.Time // deadlines that raft has set
	stuck             time.Time // end of the time for the newest call of Write
	current, previous int       // written bytes of the newest message and of the one before it
}

func (c *scaledConn) SetDeadline(t time.Time) error {
	return c.update(func() { c.read, c.write, c.current, c.previous = t, t, 0, 0 })
}

func (c *scaledConn) SetReadDeadline(t time.Time) error {
	return c.update(func() { c.read = t })
}

func (c *scaledConn) SetWriteDeadline(t time.Time) error {
	return c.update(func() { c.write, c.current, c.previous = t, 0, c.current })
}

// update runs the given function while it holds mu, and then sets the deadlines of the connection.
func (c *scaledConn) update(change func()) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	extend := func(t time.Time) time.Time {
		if t.IsZero() {
			return t
		}
		return t.Add(slowlink.Allowance(c.current + c.previous))
	}
	write := extend(c.write)
	if write.After(c.stuck) {
		write = c.stuck
	}
	return errors.Join(c.Conn.SetReadDeadline(extend(c.read)), c.Conn.SetWriteDeadline(write))
}

// Write fails if the peer takes no data. The deadline of a snapshot can be hours away, and raft
// sends no entries before it, even if the peer has restarted meanwhile.
func (c *scaledConn) Write(b []byte) (int, error) {
	err := c.update(func() {
		c.current += len(b)
		c.stuck = time.Now().Add(stuckAfter + slowlink.Allowance(len(b)))
	})
	if err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

func (c *scaledConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.stream.withdrawAllowances(c.peer)
	}
	return n, err
}

func (c *scaledConn) Close() error {
	c.stream.conns.Delete(c)
	return c.Conn.Close()
}
