package service

import (
	"context"
	"log/slog"
	"time"

	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/replica/internal/background"
	"farm/replica/internal/dispatch"
	"farm/replica/internal/reads"
	"farm/replica/internal/route"
	"farm/replica/internal/store"
	"farm/replica/internal/values"
	"farm/replica/internal/watch"
	"farm/replica/taskindex"
	"farm/scheduler/record"
)

// Limits of answers.
const (
	MaxStoredBytes    = 6 << 20 // bytes of keys and values when a client reads a whole namespace
	MaxListed         = 1_000   // tasks in one list
	MaxNamespacesList = 10_000  // namespaces in one list
	MaxLongReads      = 16      // lists, searches and large values that a node prepares at the same time
)

// Members has what the service needs of the other nodes. *membership.Members implements it.
type Members interface {
	Nodes(ctx context.Context, stale, own bool) []*api.NodeInfo
	LeaveOpenStage(context.Context, *record.Secure) error
	AwaitSpread(ctx context.Context, all bool) (late string)
}

// Service carries out the calls of clients. It implements route.CallServer.
type Service struct {
	store    *store.Store
	router   *route.Router // gets the calls that must start again
	values   *values.Values
	hub      *watch.Hub
	members  Members
	dispatch *dispatch.Dispatcher
	traces   bool // the node sends traces
	life     *background.Group
	log      *slog.Logger

	longReads   *memory.Budget[string] // by token
	largeSets   *memory.Budget[string] // bytes, by token
	waiters     waiters
	storeWaits  storeWaits
	index       *taskindex.Index
	setQueues   setQueues
	waitingSets waitingSets
	codeChecks  *codeChecks
	continued   continuedJobs
	waitingRoom *waitingRoom
	receivers   reads.Receivers
	Problems    ProblemWatch
}

// New returns the service of a node. traces is true if the node sends traces.
func New(st *store.Store, r *route.Router, vals *values.Values, h *watch.Hub, m Members, d *dispatch.Dispatcher, traces bool, life *background.Group, log *slog.Logger) *Service {
	return &Service{store: st, router: r, values: vals, hub: h, members: m, dispatch: d, traces: traces, life: life, log: log,
		waitingSets: waitingSets{limit: waitingSetLimit()},
		largeSets:   memory.NewBudget[string](min(maxPlannedBytes, memory.PartOfLimit(plannedParts))),
		longReads:   memory.NewBudget[string](MaxLongReads), index: taskindex.New(st.FSM.View), waitingRoom: newWaitingRoom()}
}

// Start starts the goroutines of the service.
func (n *Service) Start() {
	n.life.Run(func(ctx context.Context) { n.waitingRoom.run(ctx, n) }, n.index.Run, n.watchProblems, n.sweepWaiters)
}

// sweepEvery is the time between two sweeps of the waiters.
const sweepEvery = 2 * time.Second

func (n *Service) sweepWaiters(ctx context.Context) {
	for background.Sleep(ctx, sweepEvery) {
		n.waiters.sweep(n.store.FSM.View)
	}
}

// StreamEnded implements route.CallServer.
func (n *Service) StreamEnded(s *route.Stream) { n.waiters.removeStream(s) }

// Applied handles the results and effects of a log entry. The apply path calls it for each
// entry and holds the lock of the state.
func (n *Service) Applied(a store.Applied) {
	n.index.Applied(a.State)
	n.hub.SendStates(a)
	if len(a.Effects) == 0 {
		return
	}
	for i := range a.Effects {
		switch e := &a.Effects[i]; e.Kind {
		case record.TaskEnded:
			n.waiters.ended(e.Task.ID, ending{task: e.Task})
			n.hub.Ended(e.Task)
		case record.JobEnded:
			n.waiters.ended(jobKey(e.Job.ID), ending{job: e.Job})
		}
	}
	if n.Waiting() > 0 {
		background.Signal(n.waitingRoom.recheck)
	}
}
