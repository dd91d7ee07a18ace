package gate

import (
	"net"
	"sync"
)

// Set contains open connections that may lose their permission. The zero value is an empty set.
type Set struct {
	conns sync.Map // the keys are *setConn
}

// setConn is a connection that leaves its Set when it is closed.
type setConn struct {
	net.Conn
	set   *Set
	valid func() bool
}

// Add adds a connection to the set until the returned connection is closed. The function valid
// reports whether the connection may stay open. Add calls it too, because the connection may have
// missed a Recheck.
func (s *Set) Add(c net.Conn, valid func() bool) net.Conn {
	member := &setConn{Conn: c, set: s, valid: valid}
	s.conns.Store(member, nil)
	member.recheck()
	return member
}

// Recheck closes the connections that are no longer valid.
func (s *Set) Recheck() {
	for c := range s.conns.Range {
		c.(*setConn).recheck()
	}
}

func (c *setConn) recheck() {
	if !c.valid() {
		_ = c.Close()
	}
}

func (c *setConn) Close() error {
	c.set.conns.Delete(c)
	return c.Conn.Close()
}
