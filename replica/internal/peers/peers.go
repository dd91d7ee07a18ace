package peers

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
)

// ReconnectParams makes broken connections to other nodes return quickly, because a restarted
// node is back within a second.
var ReconnectParams = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
	MinConnectTimeout: time.Second,
}

// Peer is another node, and the API address at which this node expects it.
type Peer struct{ ID, Address string }

// Member returns the peer for a member of the configuration.
func Member(s logtypes.Server) Peer {
	_, address, _ := logtypes.SplitAddress(s.Address)
	return Peer{s.ID, address}
}

// Leader returns the leader that a node knows. Its address is empty if the leader is unknown.
func Leader(node *store.Store) Peer {
	id, address, _ := node.Log.Leader()
	return Member(logtypes.Server{ID: id, Address: address})
}

// Pool holds one channel for each peer. A call reaches that peer or fails, even if another node has
// taken its address.
type Pool struct {
	cluster   func() string // returns the ID of this node's cluster, or "" if it has none yet
	handshake credential.HandshakeFunc

	mu sync.Mutex
	// channels is nil after Close. A key without an ID belongs to an idle channel of Probe, which
	// asks whichever node is at an address.
	channels map[Peer]*credential.Channel
}

// errClosed lets the callers of a stopping node try another node.
var errClosed = status.Error(codes.Unavailable, "the node is stopping")

// errNoPeer is the error of a call for the leader while none is known.
var errNoPeer = status.Error(codes.Unavailable, "there is no leader")

// Timeout limits the wait for the answer of another node.
const Timeout = time.Second

// hashTimeout replaces Timeout in a request for the hash of the state, because the node must first
// write that state.
const hashTimeout = 3 * Timeout

// NewPool returns a pool without connections.
func NewPool(cluster func() string, handshake credential.HandshakeFunc) *Pool {
	return &Pool{cluster: cluster, handshake: handshake, channels: map[Peer]*credential.Channel{}}
}

// Conn returns the channel to a peer.
func (p *Pool) Conn(to Peer) (*credential.Channel, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.channels == nil {
		return nil, errClosed
	}
	if to.ID == "" {
		return nil, errNoPeer
	}
	if channel := p.channels[to]; channel != nil {
		return channel, nil
	}
	check := &identityCheck{want: to, secure: p.handshake}
	channel, err := p.dial(to.Address, check.handshake, grpc.WithPerRPCCredentials(check))
	if err != nil {
		return nil, err
	}
	check.channel = channel
	p.channels[to] = channel
	return channel, nil
}

// dial returns a new channel with the settings for calls between nodes.
func (p *Pool) dial(addr string, handshake credential.HandshakeFunc, options ...grpc.DialOption) (*credential.Channel, error) {
	options = append(options, NameCluster(p.cluster)...)
	options = append(options,
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(api.MaxWorkerMessage), grpc.MaxCallSendMsgSize(api.MaxMessage)),
		grpc.WithStaticStreamWindowSize(streams.Window), grpc.WithStaticConnWindowSize(streams.ConnectionWindow),
		grpc.WithConnectParams(ReconnectParams),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}))
	return credential.Dial(addr, handshake, options...)
}

// DialPlain opens a TCP connection to a peer, over which this node can relay the encrypted bytes of
// a worker. It looks up no name, but uses the IP address at which the peer has just answered.
func (p *Pool) DialPlain(ctx context.Context, to Peer) (net.Conn, error) {
	channel, err := p.Conn(to)
	if err != nil {
		return nil, err
	}
	var remote peer.Peer
	if _, err := api.NewPeersClient(channel).Info(ctx, &api.InfoRequest{}, grpc.Peer(&remote)); err != nil {
		return nil, err
	}
	return hosts.Dial(ctx, remote.Addr.String())
}

// Reconnect makes broken connections try again at once.
func (p *Pool) Reconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, channel := range p.channels {
		channel.ResetConnectBackoff()
	}
}

// Close closes all connections. Later calls of Conn fail, because nobody would close their
// connections.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, channel := range p.channels {
		channel.Close()
	}
	p.channels = nil
}

// Info asks a node to describe itself.
func (p *Pool) Info(ctx context.Context, to Peer) (*api.NodeInfo, error) {
	return p.Ask(ctx, to, &api.InfoRequest{})
}

// Ask sends a node a request for its description.
func (p *Pool) Ask(ctx context.Context, to Peer, req *api.InfoRequest) (*api.NodeInfo, error) {
	channel, err := p.Conn(to)
	if err != nil {
		return nil, err
	}
	return ask(ctx, channel, to.Address, req)
}

// ask sends a request for a description on the channel to an address.
func ask(ctx context.Context, channel *credential.Channel, addr string, req *api.InfoRequest) (*api.NodeInfo, error) {
	// Wait for the lookup of the name first, because callers take a timeout for a node that is
	// down.
	hosts.Await(ctx, addr)
	limit := Timeout
	if req.Hash {
		limit = hashTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	info, err := api.NewPeersClient(channel).Info(ctx, req)
	return info, channel.Explain(err)
}

// Barrier runs a read barrier on a peer. It returns nil if the peer leads, and has applied all
// changes that were committed before.
func (p *Pool) Barrier(ctx context.Context, to Peer) error {
	_, err := p.Ask(ctx, to, &api.InfoRequest{Barrier: true})
	return err
}

// NameCluster returns connection options that add the cluster's ID to each call, as soon as the
// ID is known. They omit it in requests to join. These contain the ID as a field, and their
// replies explain a refusal.
func NameCluster(cluster func() string) []grpc.DialOption {
	withCluster := func(ctx context.Context, method string) context.Context {
		if id := cluster(); id != "" && method != api.Peers_Join_FullMethodName {
			return metadata.AppendToOutgoingContext(ctx, api.ClusterKey, id)
		}
		return ctx
	}
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
			return invoke(withCluster(ctx, method), method, req, reply, cc, options...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(withCluster(ctx, method), desc, cc, method, options...)
		}),
	}
}

// LeaderApplied returns an index that includes all acknowledged changes, or 0 if no leader confirms
// one.
func (p *Pool) LeaderApplied(ctx context.Context, node *store.Store) uint64 {
	if node.Leads() && node.Log.ReadBarrier(ctx) == nil {
		return node.FSM.Applied()
	}
	info, _ := p.Ask(ctx, Leader(node), &api.InfoRequest{Barrier: true})
	return info.GetApplied()
}
