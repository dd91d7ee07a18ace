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
// So the first call on each connection asks the node for its ID with Peers.Info, and all calls wait
// for the answer. A wrong node gets none of them. Its connection is closed, and the next call looks
// up the name again.
//
// Raft's connections do not speak gRPC. They begin with the hello of package consensus instead.

const (
	// identifyTimeout limits the wait of a call for the ID of the node.
	identifyTimeout = 3 * Timeout
	// wrongNodePause is the time for which a connection to a wrong node stays open, and refuses
	// calls. It limits the rate of handshakes, and is so long that package hosts looks up the name
	// again.
	wrongNodePause = 500 * time.Millisecond
)

// identityCheck lets the calls of a channel use only connections to one node. It implements
// credentials.PerRPCCredentials, because only these see which connection gRPC has chosen for a
// call.
type identityCheck struct {
	want    Peer
	secure  credential.HandshakeFunc // the handshake that identityCheck.handshake wraps
	channel *credential.Channel      // a gRPC channel, which reconnects and so can have many connections
}

// checkedConn is one connection of a channel.
type checkedConn struct {
	net.Conn
	confirmed    atomic.Bool   // the intended node has answered
	asking       chan struct{} // a lock, which a call holds while it asks for the ID; guards wrongNodeErr
	wrongNodeErr error         // not nil if somebody else has answered
}

// idRequestKey marks the context of the request for the ID. Its value is the *checkedConn to check.
type idRequestKey struct{}

// handshake secures a new connection, on which no node is confirmed yet.
func (c *identityCheck) handshake(ctx context.Context, raw net.Conn) (net.Conn, error) {
	conn, err := c.secure(ctx, raw)
	if err != nil {
		return nil, err
	}
	return &checkedConn{Conn: conn, asking: make(chan struct{}, 1)}, nil
}

// RequireTransportSecurity returns false, because open farms need the check too.
func (c *identityCheck) RequireTransportSecurity() bool { return false }

// GetRequestMetadata returns an error unless the connection of a call leads to the intended node.
// gRPC calls it before it sends any part of the call.
func (c *identityCheck) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	conn := credential.ConnOf(ctx).(*checkedConn)
	toCheck, isIDRequest := ctx.Value(idRequestKey{}).(*checkedConn)
	switch {
	case isIDRequest && toCheck != conn:
		// gRPC has chosen another connection, whose answer would prove nothing about toCheck.
		return nil, status.Error(codes.Unavailable, "the connection has ended")
	case isIDRequest || conn.confirmed.Load():
		return nil, nil
	}
	return nil, c.confirm(ctx, conn)
}

// confirm asks the node on a connection for its ID, unless an earlier call has learned it.
func (c *identityCheck) confirm(callCtx context.Context, conn *checkedConn) error {
	ctx, cancel := context.WithTimeout(callCtx, identifyTimeout)
	defer cancel()
	select {
	case conn.asking <- struct{}{}:
		defer func() { <-conn.asking }()
	case <-ctx.Done():
		return c.unconfirmedError(callCtx, ctx.Err())
	}
	if isKnown := conn.confirmed.Load() || conn.wrongNodeErr != nil; isKnown {
		return conn.wrongNodeErr
	}
	// This request passes through GetRequestMetadata too, which recognises it by the key.
	requestCtx := context.WithValue(ctx, idRequestKey{}, conn)
	info, err := api.NewPeersClient(c.channel).Info(requestCtx, &api.InfoRequest{})
	switch {
	case isForeignServer(err):
		conn.wrongNodeErr = status.Errorf(codes.Unavailable, "%s does not lead to node %s: %s", c.want.Address, c.want.ID, errs.Reason(err))
	case err != nil:
		return c.unconfirmedError(callCtx, err)
	case info.Id != c.want.ID:
		conn.wrongNodeErr = status.Errorf(codes.Unavailable, "%s leads to node %s instead of %s", c.want.Address, info.Id, c.want.ID)
	default:
		conn.confirmed.Store(true)
		return nil
	}
	time.AfterFunc(wrongNodePause, func() { conn.Close() })
	return conn.wrongNodeErr
}

// unconfirmedError returns the error of a call for which the node has not stated its ID.
func (c *identityCheck) unconfirmedError(callCtx context.Context, cause error) error {
	if err := callCtx.Err(); err != nil {
		return status.FromContextError(err).Err()
	}
	return status.Errorf(codes.Unavailable, "node %s does not answer at %s: %s", c.want.ID, c.want.Address, errs.Reason(cause))
}

// isForeignServer reports whether an error of Peers.Info comes from a node of another farm, or from
// another program that speaks gRPC.
func isForeignServer(err error) bool {
	code := status.Code(err)
	return code == codes.FailedPrecondition || code == codes.Unimplemented
}
