package peers

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/replica/internal/errs"
)

// An address does not prove who answers. If the pods farm-1 and farm-2 restart with each other's IP
// addresses, a name server can give the old ones for a while. A connection to "farm-1:7401" then
// leads to farm-2, which has a valid key. It never breaks, so gRPC would keep it for ever.
//
// So the first call on each connection asks the node for its ID, and all other calls wait for the
// answer. A wrong node gets none of them. Its connection is closed, and the next call looks up the
// name again. The question is Peers.Info.
//
// Raft's connections do not speak gRPC. They begin with the hello of package consensus instead.

const (
	// identifyTimeout limits the wait of a call for the ID of the node.
	identifyTimeout = 3 * Timeout
	// wrongPause is the time for which a connection to a wrong node stays open, and refuses calls.
	// It limits the rate of handshakes, and is so long that package hosts looks up the name again.
	wrongPause = 500 * time.Millisecond
)

// identityCheck lets the calls of a channel use only connections to one node. It implements
// credentials.PerRPCCredentials, because only these see which connection gRPC has chosen for a
// call.
type identityCheck struct {
	want    Peer
	secure  credential.HandshakeFunc
	channel *credential.Channel
}

// connection is one connection of a channel.
type connection struct {
	net.Conn
	confirmed atomic.Bool   // the intended node has answered
	turn      chan struct{} // has an element while a call asks for the ID; guards wrong
	wrong     error         // not nil if somebody else has answered
}

// questionKey marks the context of the question for the ID. Its value is the *connection to check.
type questionKey struct{}

// handshake secures a new connection, on which no node is confirmed yet.
func (k *identityCheck) handshake(ctx context.Context, raw net.Conn) (net.Conn, error) {
	c, err := k.secure(ctx, raw)
	if err != nil {
		return nil, err
	}
	return &connection{Conn: c, turn: make(chan struct{}, 1)}, nil
}

// RequireTransportSecurity returns false, because open farms need the check too.
func (k *identityCheck) RequireTransportSecurity() bool { return false }

// GetRequestMetadata returns an error unless the connection of a call leads to the intended node.
// gRPC calls it before it sends any part of the call.
func (k *identityCheck) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	c := credential.ConnOf(ctx).(*connection)
	checked, isQuestion := ctx.Value(questionKey{}).(*connection)
	switch {
	// gRPC has chosen another connection, whose answer would prove nothing about checked.
	case isQuestion && checked != c:
		return nil, status.Error(codes.Unavailable, "the connection has ended")
	case isQuestion || c.confirmed.Load():
		return nil, nil
	}
	return nil, k.confirm(ctx, c)
}

// confirm asks the node on a connection for its ID, unless an earlier call has learned it.
func (k *identityCheck) confirm(call context.Context, c *connection) error {
	ctx, cancel := context.WithTimeout(call, identifyTimeout)
	defer cancel()
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return k.unconfirmed(call, ctx.Err())
	}
	if c.confirmed.Load() || c.wrong != nil {
		return c.wrong
	}
	info, err := api.NewPeersClient(k.channel).Info(context.WithValue(ctx, questionKey{}, c), &api.InfoRequest{})
	switch {
	case isStranger(err):
		c.wrong = status.Errorf(codes.Unavailable, "%s does not lead to node %s: %s", k.want.Address, k.want.ID, errs.Reason(err))
	case err != nil:
		return k.unconfirmed(call, err)
	case info.Id != k.want.ID:
		c.wrong = status.Errorf(codes.Unavailable, "%s leads to node %s instead of %s", k.want.Address, info.Id, k.want.ID)
	default:
		c.confirmed.Store(true)
		return nil
	}
	time.AfterFunc(wrongPause, func() { c.Close() })
	return c.wrong
}

// unconfirmed returns the error of a call for which the node has not stated its ID.
func (k *identityCheck) unconfirmed(call context.Context, cause error) error {
	if err := call.Err(); err != nil {
		return status.FromContextError(err).Err()
	}
	return status.Errorf(codes.Unavailable, "node %s does not answer at %s: %s", k.want.ID, k.want.Address, errs.Reason(cause))
}

// isStranger reports whether an error of Peers.Info comes from a node of another farm, or from
// another program that speaks gRPC.
func isStranger(err error) bool {
	code := status.Code(err)
	return code == codes.FailedPrecondition || code == codes.Unimplemented
}
