package tasks

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"farm/internal/credential"
)

// dialer opens the connections of a client with its token.
type dialer struct {
	// find returns the current token, or nil. Each connection asks again, so that a running program
	// notices a replaced token file and a farm that starts later.
	find func() (*credential.Token, error)
	last atomic.Pointer[credential.Token] // a client that has had a token never returns to plain text
}

func (o Options) newDialer(addrs []string) (*dialer, error) {
	d := &dialer{find: func() (*credential.Token, error) {
		var t credential.Token
		var err error
		switch {
		case o.Token != "" && o.TokenFile != "":
			err = errors.New("set either Token or TokenFile")
		case o.Token != "":
			t, err = credential.Parse(o.Token)
		case o.TokenFile != "":
			t, err = credential.ReadFile(o.TokenFile)
		case o.NoToken:
			return nil, nil
		default:
			return credential.Find(addrs)
		}
		return &t, err
	}}
	t, err := d.find()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	d.last.Store(t)
	return d, nil
}

func (d *dialer) dial(addr string, options ...grpc.DialOption) (*credential.Channel, error) {
	return credential.Dial(addr, d.handshake, slices.Concat(dialOptions, options)...)
}

func (d *dialer) handshake(ctx context.Context, raw net.Conn) (net.Conn, error) {
	if t, err := d.find(); t != nil && err == nil {
		d.last.Store(t)
	}
	return d.last.Load().Handshake(ctx, raw)
}

// checkAdmitted returns an error unless a node has accepted a new connection. The error is ErrDenied
// if further attempts with the same token are pointless.
func (c *conn) checkAdmitted(ctx context.Context, channel *credential.Channel) error {
	ctx, cancel := context.WithTimeout(c.withCluster(ctx), connectTimeout)
	defer cancel()
	_, err := healthpb.NewHealthClient(channel).Check(ctx, &healthpb.HealthCheckRequest{})
	c.mu.Lock()
	first := c.cluster == "" // later, another farm may have taken the port of a single node
	c.mu.Unlock()
	switch err = channel.Explain(err); {
	case status.Code(err) == codes.Unimplemented:
		return nil
	case first && errors.Is(err, credential.ErrDates):
		return fmt.Errorf("%w: %w", ErrDenied, err)
	case first && credential.Untrusted(err):
		return fmt.Errorf(`%w: the token is not for this farm: %w. Check the address, FARM_TOKEN and FARM_TOKEN_FILE, or run "farm logout ADDRESS"`, ErrDenied, err)
	case denial(err) != nil:
		return denial(err)
	}
	return err
}

// denial returns an error that wraps ErrDenied if err means that the farm refuses the client, and
// nil otherwise.
func denial(err error) error {
	switch code := status.Code(err); {
	case errors.Is(err, ErrDenied):
		return err
	case code == codes.Unauthenticated, code == codes.PermissionDenied:
		return fmt.Errorf("%w: %s", ErrDenied, status.Convert(err).Message())
	}
	return nil
}

// setDenied records the result of an attempt to connect. If the farm has refused the client, all
// waiting calls end.
func (c *conn) setDenied(err error) {
	err = denial(err)
	var refused []*pendingCall
	c.mu.Lock()
	c.denied = err
	if err != nil {
		refused = c.removeAllPending(func(*pendingCall) bool { return true })
		c.queue = nil
		c.setSession(nil) // wakes up the callers of current
	}
	c.mu.Unlock()
	for _, cl := range refused {
		cl.done(nil, err)
	}
}
