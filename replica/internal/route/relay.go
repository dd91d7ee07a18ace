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
func (n *Router) Relay() api.RelayServer {
	return relayServer{n: n, open: make(chan struct{}, openfiles.Current().Relays())}
}

type relayServer struct {
	api.UnimplementedRelayServer
	n    *Router
	open chan struct{} // has one element for each relayed connection
}

// Carry implements api.RelayServer. It opens a connection to the leader that does not identify this
// node, and ends it when another node leads.
func (r relayServer) Carry(g api.Relay_CarryServer) error {
	leader, err := r.destination(g.Context())
	if err != nil {
		return err
	}
	select {
	case r.open <- struct{}{}:
		defer func() { <-r.open }()
	default:
		return status.Errorf(codes.ResourceExhausted, "node %s relays %d workers, which is its limit: raise its ulimit -n, or let workers reach each node",
			r.n.store.ID, cap(r.open))
	}
	ctx, cancel := r.n.leaderStreams.add(g.Context(), leader.Address)
	defer cancel()
	conn, err := r.dialLeader(ctx, leader)
	if err != nil {
		return status.Errorf(codes.Unavailable, "node %s cannot reach the leader: %s", r.n.store.ID, errs.Reason(err))
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	// An empty piece tells the worker that the connection is open.
	if err := g.Send(&api.Piece{}); err != nil {
		return err
	}
	relay.Pump(conn, g)
	return nil
}

// destination returns the leader, if this node can relay a call to it. The caller names the
// address, but cannot choose it.
func (r relayServer) destination(ctx context.Context) (peers.Peer, error) {
	st := r.n.store
	leader := peers.Leader(st)
	addr := leader.Address
	if addr == "" || addr == st.APIAddr || !slices.Contains(metadata.ValueFromIncomingContext(ctx, api.LeaderKey), addr) {
		return peers.Peer{}, status.Errorf(codes.Unavailable, "node %s does not follow the leader that the call names", st.ID)
	}
	return leader, nil
}

func (r relayServer) dialLeader(ctx context.Context, leader peers.Peer) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, relayDialTimeout)
	defer cancel()
	return r.n.peers.DialPlain(ctx, leader)
}
