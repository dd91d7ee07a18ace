package replica

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"
	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/base/clock"
	"farm/internal/base/net/hosts"
	"farm/internal/base/net/slowlink"
	"farm/internal/base/process/openfiles"
	"farm/internal/base/text"
	"farm/internal/credential"
	"farm/internal/work/kinds"
	"farm/internal/worker"
	"farm/replica/internal/background"
	"farm/replica/internal/backups"
	"farm/replica/internal/consensus"
	"farm/replica/internal/copies"
	"farm/replica/internal/dispatch"
	"farm/replica/internal/folder"
	"farm/replica/internal/gate"
	"farm/replica/internal/membership"
	"farm/replica/internal/monitor"
	"farm/replica/internal/peers"
	"farm/replica/internal/raftstore"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/replica/internal/service"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
	"farm/replica/internal/watch"
	"farm/replica/internal/web"
	"farm/scheduler"
)

// Node is a running node. It opens the data folder, starts the parts of the node and stops them in
// order.
type Node struct {
	cfg  Config
	log  *slog.Logger
	life *background.Group

	// The parts, in the order of their creation. After a failed start, the later ones are nil.
	folder   *folder.Folder
	keys     *security.Keyring
	store    *raftstore.Store
	peers    *peers.Pool
	guard    *security.Guard
	web      *web.Server // nil without an HTTP listener
	observer monitor.Observer
	copies   *copies.Keeper
	members  *membership.Members
	hub      *watch.Hub
	dispatch *dispatch.Dispatcher
	router   *route.Router
	service  *service.Service
	backups  *backups.Sender

	restarted time.Time // zero if this is the first start from the data folder

	webAddr string
	probes  singleflight.Group // lets simultaneous readiness probes share one question to the leader
	serving atomic.Bool        // the node has started, and is not stopping
	commits atomic.Uint64      // entries that were applied since the process started

	listener net.Listener
	server   *grpc.Server
	readers  *route.ReaderServer // serves the tokens that may only read
	refusals *grpc.Server        // explains why connections are refused
	health   *health.Server
	worker   *worker.Worker // nil with Config.NoWork

	granted     openfiles.Needs // set before the node listens
	connections atomic.Int64    // open connections of listener

	stopWorker context.CancelFunc
	workerDone chan struct{}
	stopping   atomic.Bool
	done       chan struct{}
	stopErr    error
}

// Start starts a node. It returns when the node is a member of a cluster and serves calls. A
// folder below record.FloorLevel needs a majority of the nodes for that. ctx limits only the
// start. The error can be ErrConfig, ErrLimits, ErrDataInUse, ErrNodeID, ErrJoin, ErrRemoved,
// ErrOutdated, ErrNewerFormat, or an error of the disk or network. After the start, an error of the
// disk ends the process. So does a panic of the scheduler at a log entry, even during the start.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := checkLimits(cfg.Data); err != nil {
		return nil, err
	}
	if err := refuseOpenFarm(ctx, cfg); err != nil {
		return nil, err
	}
	if err := refuseOlderNodes(ctx, cfg); err != nil {
		return nil, err
	}
	n := newNode(cfg)
	err := n.becomeMember(ctx)
	if err == nil {
		n.registerData()
	}
	if err == nil && !cfg.NoWork {
		err = n.startWorker()
	}
	if err != nil {
		return nil, errors.Join(err, n.Stop(context.WithoutCancel(ctx)))
	}
	n.health.SetServingStatus("", healthpb.HealthCheckResponse_SERVING)
	n.serving.Store(true)
	return n, nil
}

// registerData lets the user's other workers and nodes hide the data of this node from commands.
func (n *Node) registerData() {
	secrets := append([]string{n.cfg.HTTP.KeyFile}, n.cfg.Allow.Secrets...)
	if err := credential.RegisterNode(n.store.Cluster(), n.cfg.Data, secrets); err != nil { // a service often has no home folder
		n.log.Debug("other workers of this user will not know the data folder", "error", err)
	}
}

func newNode(cfg Config) *Node {
	n := &Node{cfg: cfg, life: background.NewGroup(), done: make(chan struct{}), workerDone: make(chan struct{})}
	if cfg.HTTP.Address != "" {
		n.observer.Metrics = monitor.NewMetrics((&metrics{Node: n}).collect)
	}
	return n
}

// becomeMember opens the data folder, and waits until the node is a member of a cluster that
// has a leader.
func (n *Node) becomeMember(ctx context.Context) error {
	if err := n.openData(); err != nil {
		return err
	}
	// Before the node listens, so that nodes which start together do not wait for each other.
	if err := n.members.CheckOutdated(ctx); err != nil {
		return err
	}
	if err := n.listen(); err != nil {
		return err
	}
	if err := n.openRaft(); err != nil {
		return err
	}
	n.startParts()
	n.serve()
	n.openWeb()
	if n.cfg.OnListen != nil {
		n.cfg.OnListen()
	}
	return n.members.Enter(ctx)
}

func (n *Node) listen() error {
	n.granted = n.grantFiles()
	var err error
	if n.listener, err = hosts.Listen(n.cfg.Listen); err != nil {
		return err
	}
	n.listener = netutil.LimitListener(countingListener{slowlink.Listener(n.listener), &n.connections}, n.granted.Connections)
	n.store.APIAddr = n.cfg.Advertise
	if n.store.APIAddr == "" {
		n.store.APIAddr = n.listener.Addr().String()
	}
	return nil
}

// readBuffer is the size of gRPC's buffer for each connection, in bytes. It is small, because a
// leader can have thousands of them, and TLS has a buffer of its own.
const readBuffer = 4 << 10

// pingTimeout is the time that a silent caller has to answer a ping of gRPC. It is the longest
// lease, so that the lease alone decides when a worker is lost.
const pingTimeout = leaderstream.MaxPace * dispatch.LeaseTime

func (n *Node) serve() {
	codec := route.LimitCalls(text.NewCodec(text.Repair))
	options := []grpc.ServerOption{
		grpc.ForceServerCodecV2(codec),
		grpc.MaxRecvMsgSize(api.MaxMessage),
		grpc.MaxSendMsgSize(api.MaxWorkerMessage),
		grpc.MaxConcurrentStreams(MaxStreams),
		grpc.ChainUnaryInterceptor(n.router.CheckUnary),
		grpc.ChainStreamInterceptor(n.router.CheckStream),
		grpc.StaticStreamWindowSize(streams.Window), grpc.StaticConnWindowSize(streams.ConnectionWindow),
		grpc.ReadBufferSize(readBuffer),
		grpc.ConnectionTimeout(gate.HandshakeTime),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: ConnectionIdle, Time: 10 * time.Second, Timeout: pingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
	}
	n.server = grpc.NewServer(options...)
	n.readers = route.NewReaderServer(n.guard, codec, options)
	n.refusals = n.guard.NewRefusalServer()
	n.health = health.NewServer()
	n.health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	relay := n.router.Relay()
	for _, server := range []reflection.GRPCServer{n.server, n.readers} {
		api.RegisterFarmServer(server, n.router)
		api.RegisterWorkersServer(server, n.router)
		api.RegisterLocatorServer(server, n.router.Locator())
		api.RegisterRelayServer(server, relay)
		api.RegisterPeersServer(server, n.members)
		api.RegisterPartsServer(server, n.router)
		api.RegisterCopiesServer(server, n.copies.Server())
		healthpb.RegisterHealthServer(server, n.health)
		reflection.Register(server)
	}
	port := n.guard.ProtectAPI(n.listener)
	n.startServer(n.server.Serve, port)
	n.startServer(n.readers.Serve, port.Apart()) // the connections of tokens that may only read
	n.startServer(n.refusals.Serve, port.Refused())
}

func (n *Node) startServer(serve func(net.Listener) error, l net.Listener) {
	n.life.Go(func() {
		if err := serve(l); err != nil && n.life.Ctx.Err() == nil {
			n.log.Error("the API stopped", "error", err)
		}
	})
}

// startWorker starts the node's own worker. It gets its tasks from the leader, like every other
// worker.
func (n *Node) startWorker() error {
	incarnation := uint64(clock.Now()) // numbers this start of the worker, and must rise with each one
	n.store.FSM.View(func(s *scheduler.State) {
		if w := s.Worker(n.store.ID); w != nil && w.Incarnation >= incarnation {
			incarnation = w.Incarnation + 1 // the wall clock was set back since the last start
		}
	})
	var err error
	n.worker, err = worker.New(worker.Setup{ID: n.store.ID, Node: n.store.ID, Incarnation: incarnation, Slots: n.granted.Slots, MaxChildren: n.granted.Processes,
		CPUs: n.cfg.CPUs, Memory: n.cfg.Memory, LimitsMemory: !n.cfg.hasDefaultMemory, Resources: n.cfg.Resources, Allow: n.cfg.allowance(),
		Has: kinds.LabelCapabilities(n.cfg.Labels), Dial: n.router.DialLeader, Parts: n.router.OwnChunks(),
		Limits: worker.Limits{Patience: n.cfg.Patience}, Logger: n.log})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.stopWorker = cancel
	n.life.Go(func() {
		defer close(n.workerDone)
		if err := n.worker.Run(ctx); err != nil && ctx.Err() == nil {
			n.log.Error("the worker stopped", "error", err)
		}
	})
	return nil
}

// ID returns the node's ID.
func (n *Node) ID() string { return n.store.ID }

// API returns the address at which clients and other nodes reach the API.
func (n *Node) API() string { return n.store.APIAddr }

// RaftAddr returns the address at which other nodes reach raft.
func (n *Node) RaftAddr() string { return n.store.RaftAddr }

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

// Stop stops the node in this order: the worker gets no new tasks, loops commit their rounds,
// another node takes over the leadership, all streams end, and the data folder is closed. It
// returns when the node has stopped. If ctx ends earlier, Stop no longer waits for running attempts
// and for the new leader. Stop may be called more than once.
func (n *Node) Stop(ctx context.Context) error { return n.stopFor(ctx, nil) }

// stopFor stops the node. Err then returns reason.
func (n *Node) stopFor(ctx context.Context, reason error) error {
	if n.stopping.CompareAndSwap(false, true) {
		n.stopErr = errors.Join(reason, n.stop(ctx))
		close(n.done)
	}
	<-n.done
	return n.stopErr
}

func (n *Node) stop(ctx context.Context) error {
	wasServing := n.serving.Swap(false)
	if n.store != nil && n.store.Raft != nil {
		n.store.Raft.Leave() // from now on, a leader without a majority steps down at once
	}
	if n.health != nil {
		n.health.Shutdown()
	}
	began := time.Now()
	// The context storing ends when the loops have committed their rounds, or after the timeout.
	storing, release := context.WithTimeout(ctx, store.StoreTimeout)
	defer release()
	if wasServing {
		n.life.Go(func() { n.holdLoops(release) })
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
	if wasServing {
		<-storing.Done()
		n.awaitStoresOfPeers(ctx, began)
	}
	if n.store != nil && n.store.Leads() {
		n.copies.TidyAlone(ctx) // lets the only node of a farm remove its unused files
		// Rounds on the fast path are not in the log, so they must return to it before the
		// hand-over.
		if err := n.dispatch.WithoutFastPaths(ctx, n.store.Raft.Transfer); err != nil && !errors.Is(err, consensus.ErrNoPeer) {
			n.log.Warn("could not hand over the leadership", "error", err)
		}
	}
	n.life.Cancel()
	if n.server != nil {
		n.server.Stop()
		n.readers.Stop()
		n.refusals.Stop()
	} else if n.listener != nil {
		n.listener.Close()
	}
	return n.close()
}

// close closes the log, the state and the data folder, and waits until all goroutines have ended.
// The caller must first cancel the context and stop the API.
func (n *Node) close() error {
	if n.web != nil {
		n.web.Stop()
	}
	var err error
	if n.store != nil {
		n.peers.Close()
		if n.store.Raft != nil {
			err = n.store.Raft.Shutdown()
		}
	}
	n.life.Wait()
	n.observer.Tracer.Close()
	if n.copies != nil {
		n.copies.Close()
	}
	if n.store != nil && n.store.FSM != nil {
		err = errors.Join(err, n.store.FSM.Close())
	}
	if n.folder != nil {
		err = errors.Join(err, n.folder.Close())
	}
	return err
}
