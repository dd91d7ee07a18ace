// Package slowlink distinguishes a slow connection from a silent one. A sender knows the size of
// its message and adds an Allowance to its timeout. A receiver does not know the size, so it
// observes with a Probe whether bytes still arrive.
package slowlink

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc/peer"

	"farm/internal/base/net/hosts"
)

const (
	// MinRate is the speed of the slowest link that timeouts allow for, in bytes per second.
	MinRate = 64 << 10

	// minProgress is the smallest number of bytes that a Probe counts as progress. Pings and
	// heartbeats are smaller, and one full packet is larger.
	minProgress = 1 << 10
)

// Allowance returns the time that a number of bytes needs at MinRate.
func Allowance(bytes int) time.Duration { return time.Duration(bytes) * (time.Second / MinRate) }

// Dial opens a TCP connection that a Probe can observe. It suits grpc.WithContextDialer.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	return observableOrError(hosts.Dial(ctx, address))
}

// Observed returns a function like Dial that gets its connections from dial.
func Observed(dial func(context.Context, string) (net.Conn, error)) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		return observableOrError(dial(ctx, address))
	}
}

// Listener returns a listener whose connections a Probe can observe.
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) { return observableOrError(l.Listener.Accept()) }

func observableOrError(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return Observable(c), nil
}

// Observable returns a connection that a Probe can observe.
func Observable(c net.Conn) net.Conn { return &countingConn{Conn: c} }

type countingConn struct {
	net.Conn
	traffic
}

// traffic holds the observations of a connection.
type traffic struct {
	received atomic.Int64                  // bytes
	awaited  atomic.Pointer[chan struct{}] // closed at the next multiple of minProgress; nil if nobody waits
	hungUp   atomic.Bool
}

// addReceived counts bytes, and wakes the waiters if the sum passes a multiple of minProgress.
func (t *traffic) addReceived(n int64) {
	sum := t.received.Add(n)
	passesMultiple := sum/minProgress != (sum-n)/minProgress
	if passesMultiple && t.awaited.Load() != nil {
		if waiting := t.awaited.Swap(nil); waiting != nil {
			close(*waiting)
		}
	}
}

func (t *traffic) recordHangUp(err error) {
	if err != nil && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)) {
		t.hungUp.Store(true)
	}
}

func (c *countingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.recordHangUp(err)
	return n, err
}

func (c *countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.addReceived(int64(n))
	c.recordHangUp(err)
	return n, err
}

// LocalAddr attaches the counter to the address, because gRPC shows a stream the addresses of its
// connection, but not the connection itself.
func (c *countingConn) LocalAddr() net.Addr { return countingAddr{c.Conn.LocalAddr(), &c.traffic} }

type countingAddr struct {
	net.Addr
	*traffic
}

// Probe observes the bytes that a connection receives. It is safe for concurrent use.
type Probe struct {
	*traffic
	seen atomic.Int64 // value of received at the last call of Progressed
}

// NewProbe returns a probe for the connection of the gRPC stream with the given context. If the
// connection comes from none of Dial, Listener and Observable, the probe never reports progress.
func NewProbe(stream context.Context) *Probe {
	p := &Probe{traffic: new(traffic)}
	if ends, ok := peer.FromContext(stream); ok {
		if a, ok := ends.LocalAddr.(countingAddr); ok {
			p.traffic = a.traffic
		}
	}
	p.seen.Store(p.received.Load())
	return p
}

// Await waits until bytes arrive that may begin a large message, so that an idle connection needs
// no timer. Await returns false if ctx ends first.
func (p *Probe) Await(ctx context.Context) bool {
	arrived := make(chan struct{})
	// All waiters share one channel: install this one, or take the one that is there.
	for own := &arrived; !p.awaited.CompareAndSwap(nil, own); {
		if shared := p.awaited.Load(); shared != nil {
			arrived = *shared
			break
		}
	}
	select {
	case <-arrived:
		return true
	case <-ctx.Done():
		return false
	}
}

// Progressed reports whether more than pings and heartbeats has arrived since the last call.
func (p *Probe) Progressed() bool {
	n := p.received.Load()
	return n-p.seen.Swap(n) >= minProgress
}

// HungUp reports whether the other side has closed or reset the connection.
func (p *Probe) HungUp() bool { return p.hungUp.Load() }
