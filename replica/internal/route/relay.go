package route

import (
	"context"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/agent/leaderstream/relay"
	"farm/internal/api"
	"farm/internal/base/process/openfiles"
	"farm/replica/internal/errs"
	"farm/replica/internal/peers"
)

// relayDialTimeout limits the wait for a connection to the leader. It allows for one lost packet.
const relayDialTimeout = 2 * time.Second

// Relay returns the service through which workers connect that cannot reach the leader.
func (r *Router) Relay() api.RelayServer {
	return relayServer{router: r, open: make(chan struct{}, openfiles.Current().Relays())}
}

type relayServer struct {
	api.UnimplementedRelayServer
	router *Router
	open   chan struct{} // has one element for each relayed connection
}

// Carry implements api.RelayServer. It opens a plain TCP connection to the leader, and copies the
// worker's bytes in both directions. So the worker does its own handshake with the leader, and gets
// none of this node's rights. Carry ends the connection when another node leads.
func (s relayServer) Carry(stream api.Relay_CarryServer) error {
	leader, err := s.destination(stream.Context())
	if err != nil {
		return err
	}
	select {
	case s.open <- struct{}{}:
		defer func() { <-s.open }()
	default:
		return status.Errorf(codes.ResourceExhausted, "node %s relays %d workers, which is its limit: raise its ulimit -n, or let workers reach each node",
			s.router.store.ID, cap(s.open))
	}
	ctx, cancel := s.router.leaderStreams.add(stream.Context(), leader.Address)
	defer cancel()
	conn, err := s.dialLeader(ctx, leader)
	if err != nil {
		return status.Errorf(codes.Unavailable, "node %s cannot reach the leader: %s", s.router.store.ID, errs.Reason(err))
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	// An empty piece tells the worker that the connection is open.
	if err := stream.Send(&api.Piece{}); err != nil {
		return err
	}
	relay.Pump(conn, stream)
	return nil
}

// destination returns the leader, if this node can relay a call to it. The caller names the
// address in its metadata. That must be the leader's, so that nobody can use the relay to reach
// other hosts.
func (s relayServer) destination(ctx context.Context) (peers.Peer, error) {
	nodeStore := s.router.store
	leader := peers.Leader(nodeStore)
	addr := leader.Address
	requested := metadata.ValueFromIncomingContext(ctx, api.LeaderKey)
	if addr == "" || addr == nodeStore.APIAddr || !slices.Contains(requested, addr) {
		return peers.Peer{}, status.Errorf(codes.Unavailable, "node %s does not follow the leader that the call names", nodeStore.ID)
	}
	return leader, nil
}

func (s relayServer) dialLeader(ctx context.Context, leader peers.Peer) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, relayDialTimeout)
	defer cancel()
	return s.router.peers.DialPlain(ctx, leader)
}
