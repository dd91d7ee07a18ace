// Package memnode runs a node in memory. It exists for package farm/tasks/taskstest, which tests
// should use instead. It is not meant for users.
//
// The node has the router, the service, the dispatcher and the scheduler of a real node. It has no
// raft, no files, no keys and no worker of its own, and its clock can be set forward. It links none
// of the libraries for these, because they would become dependencies of each service that tests its
// handlers.
package memnode

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/replica/internal/background"
	"farm/replica/internal/dispatch"
	"farm/replica/internal/peers"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/replica/internal/service"
	"farm/replica/internal/store"
	"farm/replica/internal/values"
	"farm/replica/internal/watch"
	"farm/scheduler"
	"farm/scheduler/record"
)

const (
	// nodeID is the ID of the node and of its cluster.
	nodeID = "memory"
	// tickEvery is the time by which a delayed task can start too late. Tests often have very short
	// delays.
	tickEvery = 5 * time.Millisecond
)

// Node is a running node in memory. It is safe for concurrent use.
type Node struct {
	life     *background.Group
	store    *store.Store
	peers    *peers.Pool
	dispatch *dispatch.Dispatcher
	service  *service.Service
	server   *grpc.Server
	changed  chan struct{}
}

// Start starts a node that serves l, and closes l when it stops. Retried tasks wait for their whole
// backoff.
func Start(l net.Listener) (*Node, error) {
	n := &Node{life: background.NewGroup(), store: &store.Store{ID: nodeID, InMemory: true, APIAddr: l.Addr().String()}, changed: make(chan struct{}, 1)}
	m, err := newMachine(n.applied)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	n.store.FSM = store.State{Machine: m}
	n.View((*scheduler.State).KeepFullBackoffs) // no other goroutine has the state yet
	n.serve(l, n.startComponents(m))
	// Commit the commands with which a real leader begins a new farm.
	err = errors.Join(
		n.store.Commit(n.life.Ctx, &record.FoundCluster{Cluster: nodeID}),
		n.store.Commit(n.life.Ctx, &record.RaiseLevel{Level: record.NewestLevel}),
		n.store.Commit(n.life.Ctx, &record.AdoptWork{})) // lets the namespaces keep receipts
	if err != nil {
		n.Stop()
		return nil, err
	}
	return n, nil
}

// startComponents creates and starts the components of the node.
func (n *Node) startComponents(m *machine) *route.Router {
	log := &memoryLog{store: n.store, machine: m, proposed: make(chan struct{}, 1)}
	n.store.Log = log
	silent := slog.New(slog.DiscardHandler)
	keys := security.EmptyKeyring()
	n.peers = peers.NewPool(n.store.Cluster, keys.Handshake)
	guard := security.NewGuard(keys, n.store, n.peers, silent)
	files := noFiles{}
	vals := values.New(n.life.Ctx, n.store, files)
	hub := watch.NewHub(func(id string) (live bool) {
		n.View(func(s *scheduler.State) { live = s.IsLive(id) })
		return live
	})
	// The dispatcher gets no tracer, and the default heartbeat.
	n.dispatch = dispatch.New(n.store, guard, vals, hub, nil, 0, n.life, silent)
	router := route.New(n.store, guard, n.peers, vals, files, n.life)
	const traces = false
	n.service = service.New(n.store, router, vals, hub, singleMember{n.store.APIAddr}, n.dispatch, traces, n.life, silent)
	n.service.CheckCodeWith(skipCodeCheck)

	n.dispatch.SetLeading(true)
	router.Start(route.Local{Calls: limitedService{n.service}, Backup: refuseBackup, Attach: n.dispatch.Attach})
	n.dispatch.Start()
	n.service.Start()
	n.life.Run(log.run, n.tick)
	return router
}

func (n *Node) serve(l net.Listener, router *route.Router) {
	n.server = grpc.NewServer(
		grpc.ForceServerCodecV2(route.LimitCalls(text.NewCodec(text.Repair))),
		grpc.MaxRecvMsgSize(api.MaxMessage),
		grpc.MaxSendMsgSize(api.MaxWorkerMessage),
		grpc.UnaryInterceptor(router.CheckUnary),
		grpc.StreamInterceptor(router.CheckStream),
		grpc.WaitForHandlers(true))
	api.RegisterFarmServer(n.server, router)
	api.RegisterWorkersServer(n.server, router)
	api.RegisterPartsServer(n.server, router)
	n.life.Go(func() { _ = n.server.Serve(l) }) // Serve returns after Stop
}

// applied passes a log entry to the components.
func (n *Node) applied(a store.Applied) {
	n.dispatch.Applied(a)
	n.service.Applied(a)
	n.dispatch.SendEffects(a.State, a.Effects)
	background.Signal(n.changed)
}

// tick runs the work that has become due, until ctx ends.
func (n *Node) tick(ctx context.Context) {
	for background.Sleep(ctx, tickEvery) {
		_ = n.dispatch.RunDue(ctx) // the next tick tries again
	}
}

// Stop ends all streams and goroutines of the node. Further calls have no effect.
func (n *Node) Stop() {
	n.life.Cancel()
	n.server.Stop()
	n.peers.Close()
	n.life.Wait()
}

// View calls fn with the state, which does not change meanwhile.
func (n *Node) View(fn func(*scheduler.State)) { n.store.FSM.View(fn) }

// Changed returns a channel that receives a value after a change of the state.
func (n *Node) Changed() <-chan struct{} { return n.changed }

// Attached reports whether a worker is connected.
func (n *Node) Attached(worker string) bool { return n.dispatch.Attached()[worker].Up }

// Now returns the time of the node's clock, in Unix nanoseconds.
func (n *Node) Now() int64 { return n.store.Clock.LogTime() }

// Skip sets the clock forward. It can be called inside View.
func (n *Node) Skip(d time.Duration) { n.store.Clock.Skip(d) }

// RunDue brings the state to the time of the clock. It fails only if the node has stopped.
func (n *Node) RunDue() error {
	for {
		err := errors.Join(n.dispatch.RunDue(n.life.Ctx), n.store.Commit(n.life.Ctx, &record.Tick{}))
		if err == nil || n.life.Ctx.Err() != nil { // other errors are timeouts, for example under a debugger
			return err
		}
	}
}
