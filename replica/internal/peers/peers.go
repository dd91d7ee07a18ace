package peers

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/api"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
)

// ReconnectParams makes broken connections to other nodes return quickly, because a restarted
// node is back within a second.
var ReconnectParams = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
	MinConnectTimeout: time.Second,
}

// Pool holds one connection for each address of another node.
type Pool struct {
	cluster   func() string // returns the ID of this node's cluster, or "" if it has none yet
	handshake credential.HandshakeFunc

	mu    sync.Mutex
	conns map[string]*credential.Channel // nil after Close
}

// errClosed lets the callers of a stopping node try another node.
var errClosed = status.Error(codes.Unavailable, "the node is stopping")

// Timeout limits the wait for the answer of another node.
const Timeout = time.Second

// NewPool returns a pool without connections.
func NewPool(cluster func() string, handshake credential.HandshakeFunc) *Pool {
	return &Pool{cluster: cluster, handshake: handshake, conns: map[string]*credential.Channel{}}
}

// Conn returns the connection to an API address.
func (p *Pool) Conn(addr string) (*credential.Channel, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns == nil {
		return nil, errClosed
	}
	if c := p.conns[addr]; c != nil {
		return c, nil
	}
	options := append(NameCluster(p.cluster),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(api.MaxWorkerMessage), grpc.MaxCallSendMsgSize(api.MaxMessage)),
		grpc.WithStaticStreamWindowSize(streams.Window), grpc.WithStaticConnWindowSize(streams.ConnectionWindow),
		grpc.WithConnectParams(ReconnectParams),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}))
	c, err := credential.Dial(addr, p.handshake, options...)
	if err != nil {
		return nil, err
	}
	p.conns[addr] = c
	return c, nil
}

// Reconnect makes broken connections try again at once.
func (p *Pool) Reconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.ResetConnectBackoff()
	}
}

// Close closes all connections. Later calls of Conn fail, because nobody would close their connections.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

// Info asks a node to describe itself, with the hash of its state if hash is true.
func (p *Pool) Info(ctx context.Context, addr string, hash bool) (*api.NodeInfo, error) {
	return p.Ask(ctx, addr, &api.InfoRequest{Hash: hash})
}

// Ask sends a node a request for its description.
func (p *Pool) Ask(ctx context.Context, addr string, q *api.InfoRequest) (*api.NodeInfo, error) {
	c, err := p.Conn(addr)
	if err != nil {
		return nil, err
	}
	hosts.Await(ctx, addr) // callers conclude from silence that a node is down
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	info, err := api.NewPeersClient(c).Info(ctx, q)
	return info, c.Explain(err)
}

// Barrier returns nil if the node at addr leads, and has applied all changes that were committed before.
func (p *Pool) Barrier(ctx context.Context, addr string) error {
	_, err := p.Ask(ctx, addr, &api.InfoRequest{Barrier: true})
	return err
}

// NameCluster returns connection options that add the cluster's ID to each call, as soon as the
// ID is known. They omit it in requests to join. These contain the ID as a field, and their
// replies explain a refusal.
func NameCluster(cluster func() string) []grpc.DialOption {
	name := func(ctx context.Context, method string) context.Context {
		if c := cluster(); c != "" && method != api.Peers_Join_FullMethodName {
			return metadata.AppendToOutgoingContext(ctx, api.ClusterKey, c)
		}
		return ctx
	}
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, q, r any, cc *grpc.ClientConn, call grpc.UnaryInvoker, o ...grpc.CallOption) error {
			return call(name(ctx, method), method, q, r, cc, o...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, d *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(name(ctx, method), d, cc, method, o...)
		}),
	}
}

// LeaderApplied returns an index that includes all acknowledged changes, or 0 if no leader confirms one.
func (p *Pool) LeaderApplied(ctx context.Context, n *store.Store) uint64 {
	if n.Leads() && n.Log.ReadBarrier(ctx) == nil {
		return n.FSM.Applied()
	}
	addr := n.LeaderAPI()
	if addr == "" {
		return 0
	}
	info, _ := p.Ask(ctx, addr, &api.InfoRequest{Barrier: true})
	return info.GetApplied()
}
