package loops

import (
	"cmp"
	"fmt"
	"slices"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file lets a loop store its working copies before their workers end.
//
// Every planned end of a worker begins with a drain: an operator's order, SIGTERM, the stop of its
// node, and the end of its lifetime. From the level PlannedEnds on, a draining worker still gets
// the tasks that continue its working copies, and the loop stores after the present round. The next
// round is an ordinary one, so its tasks take the members to other workers. The worker waits for
// that store like for a running attempt.
//
// A drain can be shorter than a round. So a loop also measures its rounds and stores, and stores
// while they still fit into the lifetime of each home worker. Suppose that a round takes two
// seconds and a store a minute. The loop then stores after the first round that ends less than 127
// seconds before a home worker does: twice the time of a round and a store, plus EndMargin.
//
// SIGTERM comes without notice, and leaves only the worker's drain timeout. So from the level
// RequestedStores on, a loop stores after each round that would not fit into that time.

// pace has the durations of a loop's recent rounds and stores. It is zero below the level
// PlannedEnds.
type pace struct {
	Since        int64 // log time at which the present round or store has begun; 0 if it is not measured
	Round, store int64 // estimates that rise at once, and fall slowly
}

const (
	// EndMargin is the time before the known end of a worker from which it gets no working copy,
	// however short the rounds are.
	EndMargin = 3 * record.Second
	// EarlyEndMargin replaces EndMargin for a worker that drops its working copies when it begins
	// to drain.
	EarlyEndMargin = 30 * record.Second
	// paceFactor is the factor by which the next round and the store may be slower than the last
	// ones.
	paceFactor = 2
	// paceMemory is the number of measurements after which about a third of an outlier remains.
	paceMemory = 8
	// The next round is often longer than the last one by 1/roundSpread of its time.
	roundSpread = 8
	// A store may follow each round as a precaution if it takes at most 1/cheapStore of the round's
	// time.
	cheapStore = 4
)

// startClock begins to measure a round or a store.
func (si *storeIntervals) startClock(at record.Moment) {
	if at.Level >= since.PlannedEnds && si.isEnabled() {
		si.Pace.Since = at.Now
	}
}

// isRunning reports whether the clock measures a round or a store.
func (p *pace) isRunning() bool { return p.Since != 0 }

// elapsed returns the time since startClock, or 0 if the clock does not run.
func (p *pace) elapsed(now int64) int64 {
	if !p.isRunning() {
		return 0
	}
	return now - p.Since
}

// stopClock ends a measurement, and lets each given estimate learn from it.
func (p *pace) stopClock(now int64, estimates ...*int64) {
	if !p.isRunning() {
		return
	}
	for _, estimate := range estimates {
		*estimate = RecentPeak(*estimate, now-p.Since)
	}
	p.Since = 0
}

// RecentPeak returns an estimate after a further measurement. The estimate rises at once, and falls
// slowly.
func RecentPeak(estimate, took int64) int64 { return max(took, estimate-estimate/paceMemory) }

// measureStore records the duration of a store that has ended. It must precede stopClock.
func (s *Step) measureStore(at record.Moment) {
	if at.Level >= since.RequestedStores {
		s.earlyStore.lastStoreDuration = s.StoreInterval.Pace.elapsed(at.Now)
	}
}

// EndsTooSoon reports whether a worker may end before a loop has run another round and stored it.
func (s *Step) EndsTooSoon(worker *record.Worker, at record.Moment) bool {
	if hasLifetime := worker.Offer.Ends != 0; !hasLifetime {
		return false
	}
	needed := EarlyEndMargin
	if worker.WaitsForStores(at.Level) {
		needed = EndMargin
	}
	if at.Level >= since.PlannedEnds {
		// A task that states its duration starts only on a worker that lives so long. The tasks of
		// the store state the same duration as the parts.
		stated := s.Task.Options.Requires.ForPlacement().Duration
		needed += s.timeForRoundAndStore() + stated
	}
	return worker.EndsBefore(at.Now + needed)
}

// timeForRoundAndStore returns a cautious estimate of the time for another round and a store.
func (s *Step) timeForRoundAndStore() int64 {
	return paceFactor * (s.StoreInterval.Pace.Round + s.StoreInterval.Pace.store)
}

// mayGetEndingWorker reports whether the first round of a store interval could take a member to a
// worker that ends too soon.
func (s *Step) mayGetEndingWorker(workers []*record.Worker, at record.Moment) bool {
	isRisky := func(worker *record.Worker) bool {
		return !worker.Drain && s.EndsTooSoon(worker, at) && worker.Place.Meets(s.Task.Options.Needs)
	}
	return at.Level >= since.PlannedEnds && slices.ContainsFunc(workers, isRisky)
}

// RoundUntil returns the log time until which the worker for a task of a loop should live: one
// round from now. It returns 0 if the task has no loop, or the loop has measured no round.
func (s *Store) RoundUntil(task *record.Task, now int64) int64 {
	if step := s.StepOf(task); step != nil && step.StoreInterval.Pace.Round > 0 {
		return now + step.StoreInterval.Pace.Round
	}
	return 0
}

// wantStoreIfSlow asks for a store if an uncommitted round has taken too long for a drain. The next
// round runs as tasks and not on the fast path, because the state learns too late of the rounds of
// a fast-path run.
func (h *WorkingCopyHomes) wantStoreIfSlow(step *Step, took int64, level uint64) {
	interval := &step.StoreInterval
	isTooSlow := func(worker *record.Worker) bool { return step.outlastsDrain(worker, took) }
	if level >= since.RequestedStores && h.hasHomeWorker(step, isTooSlow) {
		interval.wantStore(bySlowRound)
		interval.Backoff.Skip(step.Round + 1)
	}
}

// outlastsDrain reports whether a round of the given duration needs a store, because the stop of a
// worker or of the nodes could cut the next one off. A round beyond the worker's drain timeout
// always needs a store. A round that only comes close to the timeout gets one if stores are cheap.
func (s *Step) outlastsDrain(worker *record.Worker, roundTime int64) bool {
	storeTime := s.earlyStore.lastStoreDuration
	timeout := cmp.Or(worker.DrainTimeout, record.DefaultDrainTimeout)
	isTight := roundTime+roundTime/roundSpread+storeTime > min(timeout, record.DefaultDrainTimeout)
	isCheap := storeTime <= roundTime/cheapStore
	return roundTime > timeout || (isTight && isCheap)
}

// UnstoredOn returns the number of working copies for whose store a draining worker waits.
func (h *WorkingCopyHomes) UnstoredOn(worker *record.Worker, level uint64) (count int) {
	if level < since.PlannedEnds {
		return 0
	}
	for _, step := range h.steps.loops {
		if !h.isHeldByPause(step, level) {
			count += h.workingCopiesOn(step, worker)
		}
	}
	return count
}

// OnTasksReturned gives up the store intervals whose tasks a draining worker returns. The time of
// that worker is over, so it would only return the tasks again. A worker that lacks a namespace
// reports its own cause instead.
func (h *WorkingCopyHomes) OnTasksReturned(cmd *record.Return, at record.Moment) {
	worker := h.workers.Draining(cmd.Worker, cmd.Incarnation)
	if at.Level < since.PlannedEnds || worker == nil || cmd.LacksNamespace {
		return
	}
	for _, attempt := range cmd.Attempts {
		if task := h.tasks.AttemptOn(worker, attempt); task != nil && h.steps.HasWorkingCopy(task) {
			h.loseToStoppedWorker(h.steps.StepOf(task), worker, at)
		}
	}
}

// OnWorkerLost gives up the store intervals with a working copy on a worker that has announced its
// end, and is gone. A drain that an operator has ordered (Order.Drained) announces no end, so
// OnWorkerLost ignores such a worker.
func (h *WorkingCopyHomes) OnWorkerLost(cmd *record.WorkerLost, at record.Moment) {
	worker := h.workers.Draining(cmd.Worker, cmd.Incarnation)
	if at.Level < since.PlannedEnds || worker == nil || worker.Order.Drained {
		return
	}
	for _, step := range h.steps.loops {
		if h.workingCopiesOn(step, worker) > 0 {
			h.loseToStoppedWorker(step, worker, at)
		}
	}
}

// loseToStoppedWorker gives up a store interval, and names the way to give the next worker enough
// time.
func (h *WorkingCopyHomes) loseToStoppedWorker(step *Step, worker *record.Worker, at record.Moment) {
	remedy := "give it a longer --drain-timeout"
	switch {
	case h.isHeldByPause(step, at.Level):
		remedy = "the queue was paused, so stop the loop before such a pause"
	case worker.Node != "":
		remedy = `a node waits only briefly, so first use "farm node drain"`
	case !worker.WaitsForStores(at.Level):
		remedy = `its release does not wait, so first use "farm worker drain"`
	}
	h.steps.LoseStoreInterval(step, fmt.Sprintf("worker %s has stopped before round %d was stored: %s", worker.ID, step.Round, remedy), at.Now)
}

// A draining worker waits for the store of its working copies, and that store needs a complete
// round. A round is stranded if one of its tasks has no worker to run on. The task would wait until
// a further worker joins, and the draining worker with it. So the loop gives such a store interval
// up.

// HandleStoreObstacles is called after each accepted command. It reacts to whatever could keep a loop
// from storing: a changed queue, full disks, slow rounds on the fast path, and stranded rounds.
func (h *WorkingCopyHomes) HandleStoreObstacles(command record.Command, at record.Moment) {
	switch cmd := command.(type) {
	case *record.SetQueue, *record.SetFull:
		h.workers.MarkHomesChanged() // TakeBound then checks which tasks must pass the obstacle
	case *record.AdvanceFastPath:
		if step := h.steps.open[cmd.Loop]; step.StoreInterval.IsIn(OnFastPath) {
			h.wantStoreIfSlow(step, cmd.Slowest, at.Level)
		}
	}
	h.dropStranded(command, at)
}

// dropStranded gives up the stranded store intervals for which a draining worker waits.
func (h *WorkingCopyHomes) dropStranded(cmd record.Command, at record.Moment) {
	if at.Level < since.PlannedEnds || !h.mayStrand(cmd) {
		return
	}
	for _, step := range h.steps.loops {
		awaitsStore := func(w *record.Worker) bool { return w.Drain && h.workingCopiesOn(step, w) > 0 }
		if !step.StoreInterval.CanBeLost() || !slices.ContainsFunc(h.workers.All(), awaitsStore) {
			continue
		}
		switch {
		case h.lacksWorkerForFirstRound(step): // no complete round is dropped, so this is no loss
			h.steps.AbandonStoreInterval(step, at.Now)
		case h.hasOrphanedWorkingCopy(step):
			h.steps.LoseStoreInterval(step, "a worker with some of its namespaces was lost while another one drained", at.Now)
		}
	}
}

// mayStrand reports whether a command can take a worker from a store interval, or give a draining
// worker a new working copy.
func (h *WorkingCopyHomes) mayStrand(command record.Command) bool {
	switch cmd := command.(type) {
	case *record.DrainWorker, *record.OrderWorker, *record.WorkerLost, *record.WorkerSilent, *record.WorkerUp, *record.RaiseLevel:
		return true
	case *record.Return:
		return h.workers.Draining(cmd.Worker, cmd.Incarnation) != nil
	case *record.Complete:
		// WorkingCopy is the number of earlier tasks on the working copy.
		beginsWorkingCopy := cmd.StoreInterval != 0 && cmd.WorkingCopy == 0
		return beginsWorkingCopy && h.workers.Draining(cmd.Worker, cmd.Incarnation) != nil
	}
	return false
}

// lacksWorkerForFirstRound reports whether a member has yet to begin its working copy, and no
// worker would take it.
func (h *WorkingCopyHomes) lacksWorkerForFirstRound(step *Step) bool {
	options := step.Task.Options
	takesMembers := func(worker *record.Worker) bool {
		return !worker.Drain && worker.Slots > 0 && worker.Place.Meets(options.Needs) && worker.Offer.Covers(options.Requires.ForPlacement().Amounts)
	}
	if slices.ContainsFunc(h.workers.All(), takesMembers) {
		return false
	}
	for position, accepted := range step.StoreInterval.acceptedTasks {
		if hasWorkingCopy := accepted > 0; hasWorkingCopy {
			continue
		}
		if task := h.namespaces.Head(step.Group[position]); task == nil || task.State != record.Running {
			return true
		}
	}
	return false
}
