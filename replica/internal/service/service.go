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
	MaxListed         = 1_000   // tasks or jobs in one list
	MaxNamespacesList = 10_000  // namespaces in one list
	MaxLongReads      = 16      // lists, searches and large values that a node prepares at the same time
)

// Members has what the service needs of the other nodes. *membership.Members implements it.
type Members interface {
	// Nodes describes the members. Service.statusFor explains the flags.
	Nodes(ctx context.Context, stale, own bool) []*api.NodeInfo
	// LeaveOpenStage makes the keys of the members known, so that they can change to TLS.
	LeaveOpenStage(context.Context, *record.Secure) error
	// AwaitSpread waits until the members use this node's record.Trust, and returns the ID of one
	// that is late, or "". Unless all is true, it skips members that do not answer.
	AwaitSpread(ctx context.Context, all bool) (late string)
}

// Service carries out the calls of clients. It implements route.CallServer.
type Service struct {
	store       *store.Store
	router      *route.Router  // gets the calls that must start again
	values      *values.Values // loads and stores large values
	hub         *watch.Hub     // passes the events of tasks to their watchers
	members     Members
	dispatch    *dispatch.Dispatcher
	sendsTraces bool
	life        *background.Group // runs goroutines; its context ends when the node stops
	log         *slog.Logger

	longReads     *memory.Budget[string] // of MaxLongReads, shared out by token
	largeSets     *memory.Budget[string] // bytes of sets that are being planned, shared out by token
	waiters       waiters
	storeWaits    storeWaits
	index         *taskindex.Index // answers searches among the tasks
	setQueues     setQueues
	waitingSets   waitingSets
	codeChecks    *codeChecks
	continuedJobs continuedJobs
	waitingRoom   *waitingRoom
	receivers     reads.Receivers // knows the fields of deployed objects
	Problems      ProblemWatch
}

// New returns the service of a node. traces is true if the node sends traces.
func New(st *store.Store, router *route.Router, vals *values.Values, hub *watch.Hub, members Members, dispatcher *dispatch.Dispatcher, traces bool, life *background.Group, log *slog.Logger) *Service {
	return &Service{
		store: st, router: router, values: vals, hub: hub, members: members, dispatch: dispatcher,
		sendsTraces: traces, life: life, log: log,
		waitingSets: waitingSets{limit: waitingSetLimit()},
		largeSets:   memory.NewBudget[string](min(maxPlannedBytes, memory.PartOfLimit(plannedMemoryDivisor))),
		longReads:   memory.NewBudget[string](MaxLongReads),
		index:       taskindex.New(st.FSM.View),
		waitingRoom: newWaitingRoom(),
	}
}

// Start starts the goroutines of the service.
func (s *Service) Start() {
	s.life.Run(func(ctx context.Context) { s.waitingRoom.run(ctx, s) }, s.index.Run, s.watchProblems, s.sweepWaiters)
}

// sweepEvery is the time between two sweeps of the waiters.
const sweepEvery = 2 * time.Second

func (s *Service) sweepWaiters(ctx context.Context) {
	for background.Sleep(ctx, sweepEvery) {
		s.waiters.sweep(s.store.FSM.View)
	}
}

// StreamEnded implements route.CallServer.
func (s *Service) StreamEnded(stream *route.Stream) { s.waiters.removeStream(stream) }

// Applied handles the results and effects of a log entry. The apply path calls it for each
// entry and holds the lock of the state.
func (s *Service) Applied(entry store.Applied) {
	s.index.Applied(entry.State)
	s.hub.SendStates(entry)
	if len(entry.Effects) == 0 {
		return
	}
	for i := range entry.Effects {
		switch effect := &entry.Effects[i]; effect.Kind {
		case record.TaskEnded:
			s.waiters.notify(effect.Task.ID, ending{task: effect.Task})
			s.hub.Ended(effect.Task)
		case record.JobEnded:
			s.waiters.notify(jobKey(effect.Job.ID), ending{job: effect.Job})
		}
	}
	if s.Waiting() > 0 { // the entry may have made room
		background.Signal(s.waitingRoom.recheck)
	}
}
