package loops

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A simulation rewrites all its state in each round, and nobody waits for the middle rounds. So a
// loop runs many rounds as a store interval, which is one transaction of its group. The reports of
// an interval carry messages and votes, but no items. The changes of each member stay on its home
// worker, as a working copy, until a store commits all working copies together. No namespace ever
// rolls back.
//
//	     OpenInterval       beginStore       last report          last delta
//	Closed ─────────▶ Computing ────────▶ Storing ────────▶ Committing ────────▶ Closed
//	                      │                  │
//	                      └─────▶ Lost ◀─────┘  LoseStoreInterval
//	                               └──▶ Discarding ──▶ Closed, and back at the stored round
//
// Many events can end a worker's process, and no rule depends on noticing them. Instead, the state
// counts the accepted tasks of each member. An assignment names the store interval and that count,
// the worker compares them with its process before any code runs, and the report names them again.
//
// Progress.Done counts only stored rounds. So an open store interval looks like one long round
// to the other rules: its loop has neither succeeded nor stopped.

// storeIntervals has the stored facts about the store intervals of one loop. It is zero for a loop
// that never had any.
type storeIntervals struct {
	length             int64 // duration of an interval; 0 if all rounds are ordinary
	storedAt           int64 // log time at which Done has last grown
	hasSuccessfulRound bool  // a round has succeeded since the start, the last loss and the last resumption

	// These fields describe the open store interval.
	Phase         storeIntervalPhase
	Number        uint64   // no other store interval of the farm has it
	began         int64    // log time
	acceptedTasks []uint64 // number of accepted tasks, by position; a member with 0 has no working copy yet
	Cursor        uint64   // number of members that the phase has dealt with, from position 0 on
	// Wanted is the reason for which the present round needs a store, or NoCause. From the level
	// DefaultStoreIntervals on, an ordinary round sets it too, and so keeps the next round
	// ordinary.
	Wanted  StoreCause
	effects bufferedEffects // see commit.go

	// These fields explain a slow loop to its user.
	lastCause   StoreCause // of the last early store or ordinary round
	causeStreak uint64     // number of successive rounds that were stored for some cause

	shortage shortage // a lack of memory that keeps the rounds ordinary

	FastPath fastPathRun     // the rounds that run without tasks
	Backoff  fastPathBackoff // keeps rounds off the fast path

	Pace    pace        // the durations of rounds and stores
	cadence cadence     // the facts that decide a default length
	catchUp catchUpPlan // the rounds to repeat after a failure
	losses
}

// storeIntervalPhase is the stage of a store interval.
type storeIntervalPhase uint64

// The phases of a store interval. It is Closed while the rounds are ordinary.
const (
	Closed     storeIntervalPhase = iota
	Computing                     // rounds run
	Storing                       // one task in each member reports its working copy
	Committing                    // the store is decided, and its deltas are being applied
	Lost                          // only within a command: the running tasks are yet to be revoked
	Discarding                    // the tasks and deltas of a lost store interval are being removed
)

// isEnabled reports whether the loop may begin store intervals.
func (si *storeIntervals) isEnabled() bool { return si.length != 0 }

// IsOpen reports whether the members may have working copies.
func (si *storeIntervals) IsOpen() bool { return si.Phase != Closed && si.Phase != Discarding }

// CanBeLost reports whether a store interval is open, and its store is not decided.
func (si *storeIntervals) CanBeLost() bool { return si.Phase == Computing || si.Phase == Storing }

// Enter begins a phase with the first member.
func (si *storeIntervals) Enter(phase storeIntervalPhase) { si.Phase, si.Cursor = phase, 0 }

// dueAt returns the log time from which the open store interval begins no further round. Each
// recent loss has halved the interval.
func (si *storeIntervals) dueAt() int64 { return si.began + (si.length >> si.halvings) }

// StoreCause is a reason to store before the interval is over.
type StoreCause uint64

// The causes are stored, so their numbers never change. storeCauses has the texts for users.
const (
	NoCause          StoreCause = iota
	ByOtherWork                 // another task needs a member
	byMessage                   // a message cannot run on a working copy
	ByFiles                     // a task has created files
	ByDeployment                // a member has a deployment
	ByEndingWorker              // the lifetime or the token of a worker ends soon
	ByFullMemory                // the memory budget is full
	ByShortage                  // the working copies do not fit into a worker
	ByDrainingWorker            // a home worker drains
	bySpareWorker               // further workers could take members

	byTurn StoreCause = 15 // other work has its turn in the slots or limits of the loop

	byEffect        StoreCause = 20 // a task has an effect, such as a timer, that needs a store first
	byLongRound     StoreCause = 21 // the code of one round runs as long as the interval
	byRepeatedRound StoreCause = 22 // a recent round has failed, or had to be repeated
	byEarlyWorker   StoreCause = 23 // a worker runs an earlier release
	byOpenWorker    StoreCause = 24 // a worker has no sandbox
	byRequest       StoreCause = 50 // a command or a stop could cost the rounds, see request.go
	bySlowRound     StoreCause = 51 // a round would not fit into the drain of a worker
	byLimit         StoreCause = 52 // the queue of the loop has limits
)

// wantStore records the first reason to store after the present round.
func (si *storeIntervals) wantStore(cause StoreCause) {
	if si.Wanted == NoCause {
		si.Wanted = cause
	}
}

// recordCause records the cause for which a round was stored, or that it had none.
func (si *storeIntervals) recordCause(cause StoreCause) {
	si.lastCause = cause
	si.causeStreak++
	if cause == NoCause {
		si.causeStreak = 0
	}
}

// ConsiderInterval is called before each round outside a store interval. It reports whether the
// loop may have intervals now, and returns the reason for which the last round has needed a store.
// From the level DefaultStoreIntervals on, it also clears that reason.
func (s *Step) ConsiderInterval(level uint64) (lastRound StoreCause, isPossible bool) {
	interval := &s.StoreInterval
	lastRound = interval.Wanted
	if level >= since.DefaultStoreIntervals {
		interval.Wanted = NoCause
	}
	return lastRound, interval.isEnabled() && interval.hasSuccessfulRound
}

// ChooseInterval reports whether the next round begins a store interval. Otherwise it records the
// reason for the user. cause is the obstacle that the caller has found, or NoCause, and lastRound
// comes from ConsiderInterval.
func (s *Step) ChooseInterval(cause, lastRound StoreCause, workers []*record.Worker, at record.Moment) bool {
	if cause == NoCause && s.mayGetEndingWorker(workers, at) {
		cause = ByEndingWorker
	}
	if cause == NoCause && at.Level >= since.DefaultStoreIntervals {
		cause = s.fallbackCause(lastRound, workers)
	}
	// A round as long as the interval is stored anyway, so the user need not hear of an obstacle.
	if cause != NoCause && lastRound == byLongRound {
		cause = byLongRound
	}
	if cause != NoCause {
		s.StoreInterval.recordCause(cause)
	}
	return cause == NoCause
}

// OpenInterval begins a store interval with a number that the farm has never used.
func (s *Store) OpenInterval(step *Step, number uint64, now int64) {
	interval := &step.StoreInterval
	interval.Number, interval.began, interval.Wanted = number, now, NoCause
	interval.acceptedTasks = make([]uint64, len(step.Group))
	interval.Enter(Computing)
	s.indexInterval(step)
}

// indexInterval adds the members of a loop whose store interval is open to intervalByMember.
func (s *Store) indexInterval(step *Step) {
	for _, name := range step.Group {
		s.intervalByMember[name] = step
	}
}

// IntervalIn returns the loop whose open store interval includes a namespace, or nil.
func (s *Store) IntervalIn(namespace string) *Step { return s.intervalByMember[namespace] }

// StoreIntervalOf returns the loop of a live task if that task runs on a working copy. Only members
// run tasks in a store interval, because the loop stores before any other message enters a
// namespace queue.
func (s *Store) StoreIntervalOf(task *record.Task) *Step {
	if step := s.StepOf(task); step != nil && step.StoreInterval.IsOpen() {
		return step
	}
	return nil
}

// HasWorkingCopy reports whether a task must continue a working copy. The first task of a store
// interval can run anywhere.
func (s *Store) HasWorkingCopy(task *record.Task) bool {
	step := s.StoreIntervalOf(task)
	return step != nil && step.StoreInterval.acceptedTasks[step.Positions[task.Namespace]] > 0
}

// MisplacesWorkingCopy reports whether a task would begin a working copy or a fast-path run on a
// worker that cannot keep it. Such a worker has joined after the store interval began.
func (s *Store) MisplacesWorkingCopy(task *record.Task, worker *record.Worker) bool {
	step := s.StoreIntervalOf(task)
	if step == nil {
		return false
	}
	return (step.OpensFastPath(task) && !worker.KnowsFastPaths()) || step.objectionTo(worker) != NoCause
}

// Only committed state may act outside the group of a loop. A message waits for its superstep
// anyway, so a store can come before it. But some effects, such as timers, begin with the report
// itself, and dropping the interval could not take them back. Below the level
// DefaultStoreIntervals, they fail their task. From then on, they wait for the store as Effects.

// StoreIntervalsAllow checks the report of any task against the rules for the members of a loop
// with store intervals.
func (s *Store) StoreIntervalsAllow(task *record.Task, report *record.Complete, at record.Moment) record.Result {
	step := s.StepOf(task)
	if step == nil || !step.Has(task.Namespace) {
		return record.Result{Code: record.OK}
	}
	interval := &step.StoreInterval
	if !interval.isEnabled() && !interval.IsOpen() {
		return record.Result{Code: record.OK}
	}
	if interval.IsOpen() && !step.IsStoreTask(task) && !report.Delta.Empty() {
		return record.Refuse(record.Invalid, "the worker reported variables between two stores")
	}
	if effect := earlyEffect(task, report, at); effect != "" && at.Level < since.DefaultStoreIntervals {
		return record.Refuse(record.Invalid, "a loop with --store-every (StoreEvery) cannot %s: resume it without that flag", effect)
	}
	return record.Result{Code: record.OK}
}

// CountInWorkingCopy is called when any task has succeeded in a namespace. It reports whether the
// task has run on a working copy, which then has its changes.
func (s *Store) CountInWorkingCopy(task *record.Task, report *record.Complete, level uint64) bool {
	s.backOffIfUnsuited(task, report, level)
	step := s.StoreIntervalOf(task)
	if step == nil {
		return false
	}
	interval := &step.StoreInterval
	interval.acceptedTasks[step.Positions[task.Namespace]]++
	if report.Files != nil { // frames and models should not wait for the interval
		interval.wantStore(ByFiles)
	}
	return true
}

// OnNewMessage asks for a store before the superstep of a new message, unless the message can run
// on a working copy.
func (s *Step) OnNewMessage(message *record.Task, level uint64) {
	interval := &s.StoreInterval
	// From this level on, a loop falls back to ordinary rounds, so the messages of such a round
	// decide about the next interval too.
	fallsBack := level >= since.DefaultStoreIntervals
	needsCheck := interval.Phase == Computing || (fallsBack && interval.isEnabled())
	if !needsCheck {
		return
	}
	// No worker has checked whether new source code can wait, or has other unsuitable effects.
	bringsCode := fallsBack && hasSource(message.Body)
	if bringsCode || !s.suitsWorkingCopy(message) {
		interval.Wanted = byMessage
	}
}

// suitsWorkingCopy reports whether a message stays in the group, and can run wherever the parts
// can.
func (s *Step) suitsWorkingCopy(message *record.Task) bool {
	options, partOptions := message.Options, s.Task.Options
	if !s.Has(message.Namespace) || message.IsTransaction() || options.Work != partOptions.Work {
		return false
	}
	isFurtherNeed := func(need string) bool {
		_, isArch := kinds.ArchOf(need) // the program of the parts needs the same architecture
		return !isArch && !kinds.IsLevel(need) && !slices.Contains(partOptions.Needs, need)
	}
	asksForResources := message.Sending().Requires != nil
	asksForMore := asksForResources || slices.ContainsFunc(options.Needs, isFurtherNeed)
	hasDependencies := len(options.After) > 0
	return !asksForMore && !hasDependencies
}

// hasSource reports whether an encoded api.Work has source, and not only the call of a stored
// function.
func hasSource(body []byte) (found bool) {
	const sourceField = 1
	record.ReadFields(body, func(field uint64, _ []byte, _ bool) { found = found || field == sourceField })
	return found
}

// The committed items of a member are outdated while it has a working copy. So any other task for
// that member, such as a cell, a set or a timer, waits outside the namespace queue as a deferred
// task, and the loop's tasks pass it. The store interval then ends with its round, and the rounds
// are ordinary while a member has such a task.
//
// Below the level RequestedStores, a few tasks enter a namespace queue in other ways, for example
// folds. State.endStoreIntervalFor then gives up the interval, so such a task costs time but
// changes no result.

// AwaitsStore reports whether a task must wait for the store of another loop.
func (s *Store) AwaitsStore(task *record.Task, level uint64) bool {
	if isFold := task.FoldOf != ""; isFold && level < since.RequestedStores {
		return false
	}
	return s.intervalBlocking(task) != nil
}

// intervalBlocking returns another loop whose open store interval keeps a task out of its
// namespace queues, or nil.
func (s *Store) intervalBlocking(task *record.Task) *Step {
	if len(s.intervalByMember) == 0 {
		return nil
	}
	for _, name := range task.OrderedNamespaces() {
		if step := s.intervalByMember[name]; step != nil && step != s.StepOf(task) {
			return step
		}
	}
	return nil
}

// HasOtherWork reports whether other work uses or waits for a member of a loop. The loop itself
// must have no live task.
func (d *DeferredTasks) HasOtherWork(step *Step, name string) bool {
	if other := d.steps.intervalByMember[name]; other != nil && other != step {
		return true
	}
	if d.namespaces.Head(name) != nil {
		return true
	}
	// While the loop catches up after a failure, waiting work cannot enter anyway.
	return d.HasWaiting(name) && !step.postponesSteering()
}

// ReadsCommitting reports whether a transaction could see a store that is applied only in part.
func (s *Store) ReadsCommitting(task *record.Task) bool {
	isCommitting := func(name string) bool {
		step := s.intervalByMember[name]
		return step != nil && step.StoreInterval.Phase == Committing
	}
	return len(s.intervalByMember) > 0 && task.IsTransaction() && slices.ContainsFunc(task.Namespaces(), isCommitting)
}

// LoseDeployedStoreIntervals gives up the store intervals with a member that has just got a
// deployment. From the level RequestedStores on, the leader has waited for their stores.
func (s *Store) LoseDeployedStoreIntervals(deploymentOf func(string) *record.Deployment, now int64) {
	isDeployed := func(name string) bool { return deploymentOf(name) != nil }
	for _, step := range s.loops {
		if step.StoreInterval.CanBeLost() && slices.ContainsFunc(step.Group, isDeployed) {
			s.LoseStoreInterval(step, "a deployment has taken over one of its namespaces", now)
		}
	}
}
