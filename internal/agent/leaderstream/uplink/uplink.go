// Package uplink connects a worker machine with the leader of its farm. It finds the leader through
// any node, and carries the worker's stream and its chunks over one connection, which another node
// may relay. It never makes the calls of a client.
package uplink

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/agent/leaderstream"
	"farm/internal/agent/leaderstream/relay"
	"farm/internal/api"
	"farm/internal/base/net/slowlink"
	"farm/internal/base/text"
	"farm/internal/credential"
)

// Config configures a Link.
type Config struct {
	Worker string            // name of the worker
	Join   []string          // API addresses of one or more nodes
	Token  *credential.Token // nil for an open farm
	Level  uint64            // highest feature level that the worker supports
	Log    *slog.Logger
	// OnWelcome is called each time that a leader has accepted the worker. It can be nil.
	OnWelcome func(leader string)
	// Tunnel opens the connections to nodes instead of TCP. It can be nil.
	Tunnel func(ctx context.Context, addr string) (net.Conn, error)
}

// Link is the way from one worker to the leader. Create it with New.
type Link struct {
	cfg     Config
	dialer  *relay.Dialer
	leader  atomic.Pointer[route] // of the newest stream; nil before the first
	refresh time.Duration         // longest time between two questions to the leader for the members

	mu       sync.Mutex
	cluster  string   // ID of the farm that the worker has found first
	nodes    []string // addresses of the members, as the newest leader has named them
	referrer string   // address of the node that has last named a leader
}

// route is a connection to the leader of a cluster.
type route struct {
	*credential.Channel
	addr, cluster string
}

// New returns a link. It connects when Dial is called.
func New(cfg Config) *Link {
	l := &Link{cfg: cfg, refresh: refreshEvery}
	l.dialer = relay.NewDialer(relay.Config{Connect: l.connect, WithCluster: l.withCluster, Log: cfg.Log})
	return l
}

var dialOptions = []grpc.DialOption{
	grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(api.MaxWorkerMessage), grpc.MaxCallSendMsgSize(api.MaxMessage)),
	// The stream notices a silent leader by its heartbeats, which takes up to 24 s. gRPC must not
	// be faster.
	grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 20 * time.Second}),
	grpc.WithIdleTimeout(0),
	grpc.WithInitialWindowSize(4 << 20),
	grpc.WithInitialConnWindowSize(8 << 20),
	grpc.WithContextDialer(slowlink.Dial),
}

// connect returns a channel to a node. Unless options change that, the connection is direct.
func (l *Link) connect(addr string, options ...grpc.DialOption) (*credential.Channel, error) {
	return credential.Dial(addr, l.cfg.Token.Handshake, slices.Concat(dialOptions, options)...)
}

// withCluster returns the context for a call to the farm that the worker has found first.
func (l *Link) withCluster(ctx context.Context) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.callContext(ctx, l.cluster)
}

// Dial is a leaderstream.Dialer. It waits until it has found the leader, or until the farm refuses
// the worker.
func (l *Link) Dial(ctx context.Context) (leaderstream.Stream, error) {
	leader, err := l.findLeader(ctx)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { leader.Close() }) // this also ends transfers from a leader that hangs
	l.leader.Store(leader)
	go l.refreshMembers(ctx, leader)
	client, err := api.NewWorkersClient(leader).Attach(l.callContext(ctx, leader.cluster), grpc.ForceCodecV2(text.NewCodec(text.Repair)))
	if err != nil {
		return nil, err
	}
	return &stream{Workers_AttachClient: client, Probe: slowlink.NewProbe(client.Context()), link: l, addr: leader.addr}, nil
}

// callContext returns the context for a call to a cluster, whose ID is empty while it is unknown.
func (l *Link) callContext(ctx context.Context, cluster string) context.Context {
	if cluster != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, api.ClusterKey, cluster)
	}
	return metadata.AppendToOutgoingContext(ctx, api.WorkerKey, l.cfg.Worker)
}

// stream adds the worker's feature level and addresses to its first message, and reports the
// leader's first answer.
type stream struct {
	api.Workers_AttachClient
	*slowlink.Probe
	link     *Link
	addr     string
	welcomed bool
}

func (s *stream) Send(m *api.FromWorker) error {
	if m.Hello != nil {
		ends := slowlink.EndsOf(s.Context())
		m.Hello.Level, m.Hello.LocalAddress, m.Hello.RemoteAddress = s.link.cfg.Level, ends.Local, ends.Remote
	}
	return s.Workers_AttachClient.Send(m)
}

func (s *stream) Recv() (*api.ToWorker, error) {
	m, err := s.Workers_AttachClient.Recv()
	if err == nil && !s.welcomed {
		s.welcomed = true
		if s.link.cfg.OnWelcome != nil {
			s.link.cfg.OnWelcome(s.addr)
		}
	}
	return m, err
}

// Refusal returns the reason why the farm refuses the worker for good, or nil if err is no such
// reason. err comes from Dial or from a stream.
func Refusal(err error) error {
	switch s := status.Convert(err); s.Code() {
	case codes.Unauthenticated, codes.PermissionDenied, codes.InvalidArgument:
		return errors.New(s.Message())
	case codes.Aborted:
		return errors.New("another process has taken the name of this worker: " + s.Message())
	}
	return nil
}
