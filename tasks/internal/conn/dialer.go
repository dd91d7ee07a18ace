package conn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"farm/internal/base/net/slowlink"
	"farm/internal/credential"
)

// Dialer opens the connections of a client with its token.
type Dialer struct {
	// find returns the current token, or nil. Each connection asks again, so that a running program
	// notices a replaced token file and a farm that starts later.
	find func() (*credential.Token, error)
	last atomic.Pointer[credential.Token] // a client that has had a token never returns to plain text
}

// NewDialer returns a dialer whose token comes from find. That function returns nil if there is no
// token.
func NewDialer(find func() (*credential.Token, error)) (*Dialer, error) {
	t, err := find()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	d := &Dialer{find: find}
	d.last.Store(t)
	return d, nil
}

// Dial returns a channel to a node. The caller must close it.
func (d *Dialer) Dial(addr string, options ...grpc.DialOption) (*credential.Channel, error) {
	return credential.Dial(addr, d.handshake, slices.Concat(dialOptions, options)...)
}

// handshake secures a new connection with the newest token that find has returned.
func (d *Dialer) handshake(ctx context.Context, raw net.Conn) (net.Conn, error) {
	if t, err := d.find(); t != nil && err == nil {
		d.last.Store(t)
	}
	return d.last.Load().Handshake(ctx, raw)
}

// checkAdmitted returns an error unless a node has accepted a new connection. The error is
// ErrDenied if further attempts with the same token are pointless.
func (c *Conn) checkAdmitted(ctx context.Context, addr string, channel *credential.Channel) error {
	ctx, cancel := context.WithTimeout(c.WithCluster(ctx), c.connectLimit())
	defer cancel()
	_, err := healthpb.NewHealthClient(channel).Check(ctx, &healthpb.HealthCheckRequest{})
	err = channel.Explain(err)
	c.mu.Lock()
	// Only the first connection can prove that the token is wrong. Later, another farm may have
	// taken the port of a single node.
	isFirstContact := c.cluster == "" // no node has answered this client yet
	if !isFirstContact && slices.Contains(c.givenAddrs, addr) {
		// A successor is another farm that now answers at the addresses of this client's farm.
		c.successor.Record(addr, err)
		if c.successor.Err() != nil && c.session == nil {
			// The session stays nil, but setSession also wakes up all who wait for a session. So a
			// worker that waits in WorkerAddresses learns of the successor.
			c.setSession(nil)
		}
	}
	c.mu.Unlock()
	switch {
	case status.Code(err) == codes.Unimplemented: // a farm in memory has no health service
		return nil
	case isFirstContact && errors.Is(err, credential.ErrDates):
		return fmt.Errorf("%w: %w", ErrDenied, err)
	case isFirstContact && credential.Untrusted(err):
		return fmt.Errorf(`%w: the token is not for this farm: %w. Check the address, FARM_TOKEN and FARM_TOKEN_FILE, or run "farm logout ADDRESS"`, ErrDenied, err)
	case Denial(err) != nil:
		return Denial(err)
	}
	return err
}

// CheckSuccessor returns ErrDenied if another farm now answers at the addresses of the client's
// farm. A worker must end then.
func (c *Conn) CheckSuccessor() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.successorError()
}

// successorError is CheckSuccessor for a caller that holds mu.
func (c *Conn) successorError() error {
	if err := c.successor.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrDenied, err)
	}
	return nil
}

// connectLimit returns how long a node may take for the handshakes of a connection. The time
// doubles while all nodes exceed it, because an overloaded machine would otherwise never connect.
func (c *Conn) connectLimit() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return connectTimeout << c.slowDials
}

// recordDials records how the attempts to connect with all nodes have ended. fastest is the time of
// the shortest one.
func (c *Conn) recordDials(connected bool, fastest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if connected { // the client's farm has answered, so no other has replaced it
		c.successor = credential.Successor{}
	}
	neededLongerLimit := connected && fastest >= connectTimeout
	allTimedOut := fastest >= connectTimeout<<c.slowDials // the present connectLimit
	switch {
	case neededLongerLimit:
		// The longer limit stays. A worker opens a second connection after this one, which would
		// probably exceed the initial limit too.
	case allTimedOut:
		c.slowDials = min(c.slowDials+1, maxSlowDials)
	default:
		c.slowDials = 0
	}
}

// dialTCP opens a connection within connectTimeout. The operating system does that quickly, also
// under load.
func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	return slowlink.Dial(ctx, addr)
}

// setDenied records the result of an attempt to connect. If the farm has refused the client, all
// waiting calls end.
func (c *Conn) setDenied(err error) {
	err = Denial(err)
	var refused []*Call
	c.mu.Lock()
	c.denied = err
	if err != nil {
		refused = c.removeAllPending(func(*Call) bool { return true })
		c.queue = nil
		c.setSession(nil) // wakes up the callers of Current
	}
	c.mu.Unlock()
	for _, call := range refused {
		call.done(nil, err)
	}
}
