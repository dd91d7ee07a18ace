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

// scaledStream extends the deadlines of outbound connections by an allowance for the size of each
// message. raft allows the same time for every message and then repeats it, so a follower behind a
// slow link would never receive a large one.
//
// A dead peer must get no allowance. Heartbeats use another connection, so when one connection
// times out, all messages that are on the way to that peer lose their allowance.
type scaledStream struct {
	raft.StreamLayer
	conns sync.Map // set of the open *scaledConn
}

// Dial implements raft.StreamLayer.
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
			_ = c.update(func() { c.currentBytes, c.previousBytes = 0, 0 }) // fails only if c is closed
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

	mu                          sync.Mutex
	readDeadline, writeDeadline time.Time // deadlines that raft has set, without the allowance
	stuckDeadline               time.Time // time at which the newest call of Write counts as stuck
	currentBytes, previousBytes int       // written bytes of the last two messages, which determine the allowance
}

// SetDeadline begins a single message. No earlier message is on its way.
func (c *scaledConn) SetDeadline(t time.Time) error {
	return c.update(func() {
		c.readDeadline, c.writeDeadline = t, t
		c.currentBytes, c.previousBytes = 0, 0
	})
}

func (c *scaledConn) SetReadDeadline(t time.Time) error {
	return c.update(func() { c.readDeadline = t })
}

// SetWriteDeadline begins a message of a pipeline. The previous message can still be on its way.
func (c *scaledConn) SetWriteDeadline(t time.Time) error {
	return c.update(func() {
		c.writeDeadline = t
		c.previousBytes = c.currentBytes
		c.currentBytes = 0
	})
}

// update calls change while it holds mu, and then sets the extended deadlines on the underlying
// connection.
func (c *scaledConn) update(change func()) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	extend := func(t time.Time) time.Time {
		if t.IsZero() { // no deadline
			return t
		}
		return t.Add(slowlink.Allowance(c.currentBytes + c.previousBytes))
	}
	writeDeadline := extend(c.writeDeadline)
	if writeDeadline.After(c.stuckDeadline) {
		writeDeadline = c.stuckDeadline
	}
	return errors.Join(c.Conn.SetReadDeadline(extend(c.readDeadline)), c.Conn.SetWriteDeadline(writeDeadline))
}

// Write adds to the allowance, but fails if the peer takes no data for about stuckAfter. The
// extended deadline of a snapshot can be hours away, and raft would send the peer no entries until
// then, even if the peer has restarted meanwhile.
func (c *scaledConn) Write(b []byte) (int, error) {
	err := c.update(func() {
		c.currentBytes += len(b)
		c.stuckDeadline = time.Now().Add(stuckAfter + slowlink.Allowance(len(b)))
	})
	if err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// Read withdraws the allowances of the peer if its answer does not come in time.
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
