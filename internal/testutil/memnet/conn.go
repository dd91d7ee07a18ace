package memnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferBytes is the number of unread bytes in one direction at which Write waits.
const bufferBytes = 1 << 20

// conn is one end of a connection.
type conn struct {
	addr netip.AddrPort
	peer *conn

	changed       *sync.Cond   // both ends share it; its lock guards the fields below
	unread        bytes.Buffer // what the peer has written
	closed        bool
	readDeadline  time.Time
	writeDeadline time.Time
}

func newPair(from, to netip.AddrPort) (near, far *conn) {
	changed := sync.NewCond(new(sync.Mutex))
	near, far = &conn{addr: from, changed: changed}, &conn{addr: to, changed: changed}
	near.peer, far.peer = far, near
	return near, far
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.addr) }
func (c *conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

func (c *conn) Read(b []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.closed:
			return 0, opError("read", c.peer.addr, net.ErrClosed)
		case hasPassed(c.readDeadline):
			return 0, opError("read", c.peer.addr, os.ErrDeadlineExceeded)
		case c.unread.Len() > 0 || len(b) == 0:
			c.changed.Broadcast() // a Write of the peer may wait for room
			return c.unread.Read(b)
		case c.peer.closed:
			return 0, io.EOF
		}
		c.waitLocked(c.readDeadline)
	}
}

func (c *conn) Write(b []byte) (written int, err error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.closed:
			return written, opError("write", c.peer.addr, net.ErrClosed)
		case hasPassed(c.writeDeadline):
			return written, opError("write", c.peer.addr, os.ErrDeadlineExceeded)
		case c.peer.closed:
			return written, opError("write", c.peer.addr, os.NewSyscallError("write", syscall.EPIPE))
		}
		if n := min(len(b)-written, bufferBytes-c.peer.unread.Len()); n > 0 {
			c.peer.unread.Write(b[written : written+n])
			written += n
			c.changed.Broadcast()
		}
		if written == len(b) {
			return written, nil
		}
		c.waitLocked(c.writeDeadline)
	}
}

func hasPassed(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// waitLocked waits until one of the ends changes, or until the deadline.
func (c *conn) waitLocked(deadline time.Time) {
	if !deadline.IsZero() {
		timer := time.AfterFunc(time.Until(deadline), func() {
			c.changed.L.Lock() // the lock is free only after Wait has begun, so the wake-up is not lost
			defer c.changed.L.Unlock()
			c.changed.Broadcast()
		})
		defer timer.Stop()
	}
	c.changed.Wait()
}

// update calls change and wakes all waiting calls, unless this end is closed.
func (c *conn) update(op string, change func()) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if c.closed {
		return opError(op, c.addr, net.ErrClosed)
	}
	change()
	c.changed.Broadcast()
	return nil
}

// Close closes this end. The peer can still read the bytes that are on their way.
func (c *conn) Close() error {
	return c.update("close", func() { c.closed, c.unread = true, bytes.Buffer{} })
}

func (c *conn) SetDeadline(t time.Time) error {
	return c.update("set", func() { c.readDeadline, c.writeDeadline = t, t })
}

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.update("set", func() { c.readDeadline = t })
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.update("set", func() { c.writeDeadline = t })
}
