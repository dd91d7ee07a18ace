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
	cfg   Config
	log   *slog.Logger
	group *background.Group // has the goroutines of the node; its context ends with the node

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

	restartedAt time.Time // zero if this is the first start from the data folder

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

	granted     openfiles.Needs // the connections, slots and processes that the limit of open files allows
	connections atomic.Int64    // open connections of listener

	stopWorker context.CancelFunc
	workerDone chan struct{} // closed when the worker has stopped
	stopping   atomic.Bool
	done       chan struct{} // closed when the node has stopped
	stopErr    error         // valid when done is closed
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
	if err := n.start(ctx); err != nil {
		return nil, errors.Join(err, n.Stop(context.WithoutCancel(ctx)))
	}
	n.health.SetServingStatus("", healthpb.HealthCheckResponse_SERVING)
	n.serving.Store(true)
	return n, nil
}

func newNode(cfg Config) *Node {
	n := &Node{cfg: cfg, group: background.NewGroup(), done: make(chan struct{}), workerDone: make(chan struct{})}
	if cfg.HTTP.Address != "" { // only the HTTP listener serves metrics
		collector := &metricsCollector{Node: n}
		n.observer.Metrics = monitor.NewMetrics(collector.collect)
	}
	return n
}

// start starts the parts of the node, and then its worker. After an error, the caller must stop the
// parts that have started.
func (n *Node) start(ctx context.Context) error {
	if err := n.becomeMember(ctx); err != nil {
		return err
	}
	n.registerDataFolder()
	if n.cfg.NoWork {
		return nil
	}
	return n.startWorker()
}

// becomeMember opens the data folder, and waits until the node is a member of a cluster that
// has a leader.
func (n *Node) becomeMember(ctx context.Context) error {
	if err := n.openData(); err != nil {
		return err
	}
	// Ask the other nodes whether the folder is an outdated copy. This comes before the node
	// listens, so that nodes which start together do not wait for each other's answers.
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
	n.serveWebPages()
	if n.cfg.OnListen != nil {
		n.cfg.OnListen()
	}
	return n.members.Enter(ctx)
}

// listen opens the listener of the API, with as many connections as the limit of open files allows.
func (n *Node) listen() error {
	n.granted = n.fitIntoFileLimit()
	var err error
	if n.listener, err = hosts.Listen(n.cfg.Listen); err != nil {
		return err
	}
	counted := countingListener{Listener: slowlink.Listener(n.listener), open: &n.connections}
	n.listener = netutil.LimitListener(counted, n.granted.Connections)
	n.store.APIAddr = n.cfg.Advertise
	if n.store.APIAddr == "" {
		n.store.APIAddr = n.listener.Addr().String()
	}
	return nil
}

// readBufferSize is the size of gRPC's buffer for each connection, in bytes. It is small, because a
// leader can have thousands of them, and TLS has a buffer of its own.
const readBufferSize = 4 << 10

// pingTimeout is the time that a silent caller has to answer a ping of gRPC. It is the longest
// lease, so that the lease alone decides when a worker is lost.
const pingTimeout = leaderstream.MaxPace * dispatch.LeaseTime

// serve starts the three gRPC servers that share the listener: the main server, one for the tokens
// that may only read, and one that tells refused callers the reason.
func (n *Node) serve() {
	codec := route.LimitCalls(text.NewCodec(text.Repair)) // it repairs strings with invalid UTF-8
	options := []grpc.ServerOption{
		grpc.ForceServerCodecV2(codec),
		grpc.MaxRecvMsgSize(api.MaxMessage),
		grpc.MaxSendMsgSize(api.MaxWorkerMessage),
		grpc.MaxConcurrentStreams(MaxStreams),
		grpc.ChainUnaryInterceptor(n.router.CheckUnary),
		grpc.ChainStreamInterceptor(n.router.CheckStream),
		grpc.StaticStreamWindowSize(streams.Window), grpc.StaticConnWindowSize(streams.ConnectionWindow),
		grpc.ReadBufferSize(readBufferSize),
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
	// The guard authenticates each connection, and hands it to one of three listeners.
	protected := n.guard.ProtectAPI(n.listener)
	n.startServer(n.server.Serve, protected)
	n.startServer(n.readers.Serve, protected.Apart())
	n.startServer(n.refusals.Serve, protected.Refused())
}

func (n *Node) startServer(serve func(net.Listener) error, l net.Listener) {
	n.group.Go(func() {
		if err := serve(l); err != nil && n.group.Ctx.Err() == nil {
			n.log.Error("the API stopped", "error", err)
		}
	})
}

// registerDataFolder records the paths of the data folder and of the node's secrets in the user's
// home folder. The user's other workers on this machine then hide these paths from the commands
// that they run.
func (n *Node) registerDataFolder() {
	secrets := append([]string{n.cfg.HTTP.KeyFile}, n.cfg.Allow.Secrets...)
	if err := credential.RegisterNode(n.store.Cluster(), n.cfg.Data, secrets); err != nil { // a service often has no home folder
		n.log.Debug("other workers of this user will not know the data folder", "error", err)
	}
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
	n.worker, err = worker.New(worker.Setup{
		ID:           n.store.ID,
		Node:         n.store.ID,
		Incarnation:  incarnation,
		Slots:        n.granted.Slots,
		MaxChildren:  n.granted.Processes,
		CPUs:         n.cfg.CPUs,
		Memory:       n.cfg.Memory,
		LimitsMemory: !n.cfg.hasDefaultMemory,
		Resources:    n.cfg.Resources,
		Allow:        n.cfg.allowance(),
		Has:          kinds.LabelCapabilities(n.cfg.Labels),
		Dial:         n.router.DialLeader,
		Parts:        n.router.OwnChunks(),
		Limits:       worker.Limits{Patience: n.cfg.Patience},
		Logger:       n.log,
	})
	if err != nil {
		return err
	}
	// The worker has its own context, because it stops before the other parts.
	ctx, cancel := context.WithCancel(context.Background())
	n.stopWorker = cancel
	n.group.Go(func() {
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
func (n *Node) Stop(ctx context.Context) error { return n.stopWithReason(ctx, nil) }

// stopWithReason stops the node, or waits for the stop that has begun. If this call stops the node,
// Err includes the reason.
func (n *Node) stopWithReason(ctx context.Context, reason error) error {
	if n.stopping.CompareAndSwap(false, true) {
		n.stopErr = errors.Join(reason, n.stop(ctx))
		close(n.done)
	}
	<-n.done
	return n.stopErr
}

// stop carries out the stop. It also follows a failed start, so any part can be nil.
func (n *Node) stop(ctx context.Context) error {
	wasServing := n.serving.Swap(false)
	if n.store != nil && n.store.Raft != nil {
		n.store.Raft.Leave() // from now on, a leader without a majority steps down at once
	}
	if n.health != nil {
		n.health.Shutdown()
	}

	// Loops commit their rounds while the worker stops, see stores.go. storeCtx ends when they have
	// done so, or after the timeout.
	storeCtx, endStoreWait := context.WithTimeout(ctx, store.StoreTimeout)
	defer endStoreWait()
	if wasServing {
		n.group.Go(func() { n.requestStores(endStoreWait) })
	}
	n.stopOwnWorker(ctx)
	if wasServing {
		<-storeCtx.Done()
	}

	if n.store != nil && n.store.Leads() {
		n.endLeadership(ctx)
	}
	n.group.Cancel()
	if n.server != nil {
		n.server.Stop()
		n.readers.Stop()
		n.refusals.Stop()
	} else if n.listener != nil { // no server has taken over the listener
		n.listener.Close()
	}
	return n.close()
}

// stopOwnWorker stops the node's worker, if it has one, and waits for it until ctx ends.
func (n *Node) stopOwnWorker(ctx context.Context) {
	if n.stopWorker != nil {
		n.stopWorker() // the worker returns unstarted tasks while a leader can still accept them
	}
	if n.worker != nil {
		select {
		case <-n.workerDone:
		case <-ctx.Done():
		}
	}
}

// endLeadership hands the leadership over to another node, if there is one.
func (n *Node) endLeadership(ctx context.Context) {
	n.copies.TidyAlone(ctx) // the only node of a farm removes its unused files now
	// Rounds on the fast path are not in the log, so they must return to it before the hand-over.
	err := n.dispatch.WithoutFastPaths(ctx, n.store.Raft.Transfer)
	if err != nil && !errors.Is(err, consensus.ErrNoPeer) {
		n.log.Warn("could not hand over the leadership", "error", err)
	}
}

// close closes the log, the state and the data folder, and waits until all goroutines have ended.
// The caller must first cancel n.group and stop the API.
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
	n.group.Wait()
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
