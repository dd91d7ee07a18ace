package replica

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"farm/api"
	"farm/internal/clock"
	"farm/internal/label"
	"farm/internal/openfiles"
	"farm/internal/slowlink"
	"farm/internal/text"
	"farm/replica/consensus"
	"farm/replica/monitor"
	"farm/scheduler"
	"farm/worker"
)

// Node is a running node. It opens the data folder, starts the parts of the node and stops them in
// order.
type Node struct {
	*replica
	members *members
	service *service

	listener net.Listener
	server   *grpc.Server
	refusals *grpc.Server // explains why connections are refused
	health   *health.Server
	worker   *worker.Worker

	granted     openfiles.Needs // set before the node listens
	connections atomic.Int64    // open connections of listener

	stopWorker context.CancelFunc
	workerDone chan struct{}
	stopOnce   sync.Once
	done       chan struct{}
	stopErr    error
}

// reconnectParams makes broken connections to other nodes return quickly, because a restarted
// node is back within a second.
var reconnectParams = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
	MinConnectTimeout: time.Second,
}

// Windows of gRPC's flow control, in bytes. They are fixed, because gRPC would otherwise measure the
// link with a ping after almost every message.
const (
	streamWindow     = 4 << 20
	connectionWindow = 8 << 20
)

// Start starts a node. It returns when the node is a member of a cluster and serves calls. ctx
// limits only the start. The error can be ErrConfig, ErrLimits, ErrDataInUse, ErrNodeID,
// ErrJoin, ErrRemoved, ErrOutdated, ErrNewerFormat, or an error of the disk or network. After
// the start, an error of the disk ends the process.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := checkLimits(cfg.Data); err != nil {
		return nil, err
	}
	n := newNode(cfg)
	err := n.becomeMember(ctx)
	if err == nil {
		err = n.startWorker()
	}
	if err != nil {
		return nil, errors.Join(err, n.Stop(context.WithoutCancel(ctx)))
	}
	n.health.SetServingStatus("", healthpb.HealthCheckResponse_SERVING)
	n.web.serving.Store(true)
	return n, nil
}

func newNode(cfg Config) *Node {
	r := newReplica(cfg)
	n := &Node{replica: r, done: make(chan struct{}), workerDone: make(chan struct{})}
	n.members = &members{replica: r, stopNode: n.stopFor, limits: n.limitUsages}
	n.service = newService(r, n.members)
	if cfg.HTTP.Address != "" {
		n.observer.Metrics = monitor.NewMetrics((&figures{Node: n}).collect)
	}
	return n
}

// becomeMember opens the data folder, and waits until the node is a member of a cluster that
// has a leader.
func (n *Node) becomeMember(ctx context.Context) error {
	if err := n.openData(n.service.applied); err != nil {
		return err
	}
	// Before the node listens, so that nodes which start together do not wait for each other.
	if err := n.members.checkOutdated(ctx); err != nil {
		return err
	}
	if err := n.listen(); err != nil {
		return err
	}
	if err := n.openRaft(); err != nil {
		return err
	}
	n.service.start()
	n.members.start()
	n.serve()
	n.web.open()
	if n.cfg.OnListen != nil {
		n.cfg.OnListen()
	}
	if err := n.members.joinOrFound(ctx); err != nil {
		return err
	}
	if err := n.members.awaitCluster(ctx); err != nil {
		return err
	}
	n.goroutines.Go(func() { n.members.keepContact(n.ctx) })
	n.goroutines.Go(func() { n.members.checkAdvertised(n.ctx) })
	if err := n.members.awaitSecured(ctx); err != nil {
		return err
	}
	n.warnIfOpen()
	n.members.awaitLevel(ctx)
	return n.members.recordStart(ctx)
}

func (n *Node) listen() error {
	n.granted = n.grantFiles()
	var err error
	if n.listener, err = net.Listen("tcp", n.cfg.Listen); err != nil {
		return err
	}
	n.listener = netutil.LimitListener(countingListener{slowlink.Listener(n.listener), &n.connections}, n.granted.Connections)
	n.apiAddr = n.cfg.Advertise
	if n.apiAddr == "" {
		n.apiAddr = n.listener.Addr().String()
	}
	return nil
}

func (n *Node) serve() {
	n.server = grpc.NewServer(
		grpc.ForceServerCodecV2(text.NewCodec(text.Repair)),
		grpc.MaxRecvMsgSize(api.MaxMessage),
		grpc.MaxSendMsgSize(api.MaxWorkerMessage),
		grpc.MaxConcurrentStreams(MaxStreams),
		grpc.ChainUnaryInterceptor(n.checkUnary),
		grpc.ChainStreamInterceptor(n.checkStream),
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(connectionWindow),
		grpc.ConnectionTimeout(5*time.Second),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: ConnectionIdle, Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}))
	api.RegisterFarmServer(n.server, n.service)
	api.RegisterWorkersServer(n.server, n.service)
	api.RegisterPeersServer(n.server, n.members)
	api.RegisterPartsServer(n.server, n.service)
	n.health = health.NewServer()
	n.health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	healthpb.RegisterHealthServer(n.server, n.health)
	reflection.Register(n.server)
	n.refusals = n.newRefusalServer()
	port := n.guardAPI()
	for server, l := range map[*grpc.Server]net.Listener{n.server: port, n.refusals: port.Refused()} {
		n.goroutines.Go(func() {
			if err := server.Serve(l); err != nil && n.ctx.Err() == nil {
				n.log.Error("the API stopped", "error", err)
			}
		})
	}
}

// startWorker starts the node's own worker. It gets its tasks from the leader, like every other
// worker.
func (n *Node) startWorker() error {
	incarnation := uint64(clock.Now())
	n.fsm.View(func(s *scheduler.State) {
		if w := s.Worker(n.id); w != nil && w.Incarnation >= incarnation {
			incarnation = w.Incarnation + 1 // the wall clock was set back since the last start
		}
	})
	var err error
	n.worker, err = worker.New(worker.Setup{ID: n.id, Node: n.id, Incarnation: incarnation, Slots: n.granted.Slots, MaxChildren: n.granted.Processes,
		Has: label.Capabilities(n.cfg.Labels), Dial: n.service.dialLeader, Parts: workerChunks{n.service},
		Messages:     func() bool { return n.level() >= scheduler.Transactions },
		LargeResults: func() bool { return n.level() >= scheduler.LargeResults }, Logger: n.log})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.stopWorker = cancel
	n.goroutines.Go(func() {
		defer close(n.workerDone)
		if err := n.worker.Run(ctx); err != nil && ctx.Err() == nil {
			n.log.Error("the worker stopped", "error", err)
		}
	})
	return nil
}

// ID returns the node's ID.
func (n *Node) ID() string { return n.id }

// API returns the address at which clients and other nodes reach the API.
func (n *Node) API() string { return n.apiAddr }

// RaftAddr returns the address at which other nodes reach raft.
func (n *Node) RaftAddr() string { return n.raftAddr }

// Done returns a channel that is closed when the node has stopped.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns the reason why the node stopped by itself, and errors during the stop. It returns
// nil while the node runs.
func (n *Node) Err() error {
	select {
	case <-n.done:
		return n.stopErr
	default:
		return nil
	}
}

// Stop stops the node in this order: the worker gets no new tasks, another node takes over the
// leadership, all streams end, and the data folder is closed. It returns when the node has
// stopped. If ctx ends earlier, Stop no longer waits for running attempts and for the new
// leader. Stop may be called more than once.
func (n *Node) Stop(ctx context.Context) error { return n.stopFor(ctx, nil) }

// stopFor stops the node. Err then returns reason.
func (n *Node) stopFor(ctx context.Context, reason error) error {
	n.stopOnce.Do(func() {
		n.stopErr = errors.Join(reason, n.stop(ctx))
		close(n.done)
	})
	<-n.done
	return n.stopErr
}

func (n *Node) stop(ctx context.Context) error {
	n.web.serving.Store(false)
	if n.health != nil {
		n.health.Shutdown()
	}
	if n.stopWorker != nil {
		n.stopWorker() // it returns unstarted tasks while a leader can still accept them
	}
	if n.worker != nil {
		select {
		case <-n.workerDone:
		case <-ctx.Done():
		}
	}
	if n.raft != nil && n.leads() {
		if err := n.raft.Transfer(ctx); err != nil && !errors.Is(err, consensus.ErrNoPeer) {
			n.log.Warn("could not hand over the leadership", "error", err)
		}
	}
	n.cancel()
	if n.server != nil {
		n.server.Stop()
		n.refusals.Stop()
	} else if n.listener != nil {
		n.listener.Close()
	}
	return n.close()
}
