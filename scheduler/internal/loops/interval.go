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
	every    int64 // the length of an interval; 0 if all rounds are ordinary
	storedAt int64 // log time at which Done has last grown
	proven   bool  // a round has succeeded since the start, the last loss and the last resumption

	// These fields describe the open store interval.
	Phase         storeIntervalPhase
	Number        uint64     // no other store interval of the farm has it
	began         int64      // log time
	workingCopies []uint64   // accepted tasks, by position
	Cursor        uint64     // members that the phase has dealt with, from position 0 on
	Wanted        StoreCause // a reason that a task has given; from the level DefaultStoreIntervals on, also in an ordinary round
	buffered      bufferedEffects

	// These fields explain a slow loop to its user.
	cause  StoreCause // of the last early store or ordinary round
	streak uint64     // successive rounds that were stored for some cause

	shortage shortage // a lack of memory that keeps the rounds ordinary

	FastPath fastPathRun
	Backoff  fastPathBackoff

	Pace    pace
	cadence cadence
	catchUp catchUpPlan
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

// IsOpen reports whether the members may have working copies.
func (h *storeIntervals) IsOpen() bool { return h.Phase != Closed && h.Phase != Discarding }

// CanBeLost reports whether a store interval is open, and its store is not decided.
func (h *storeIntervals) CanBeLost() bool { return h.Phase == Computing || h.Phase == Storing }

// Enter begins a phase with the first member.
func (h *storeIntervals) Enter(phase storeIntervalPhase) { h.Phase, h.Cursor = phase, 0 }

// dueAt returns the log time from which the open store interval begins no further round. Recent
// losses have halved the interval h.halvings times.
func (h *storeIntervals) dueAt() int64 { return h.began + h.every>>h.halvings }

// StoreCause is a reason to store before the interval is over.
type StoreCause uint64

// The causes are stored, so their numbers never change. storeCauses has the texts for users.
const (
	NoCause StoreCause = iota
	ByOtherWork
	byMessage
	ByFiles
	ByDeployment
	ByEndingWorker
	ByFullMemory
	ByShortage
	ByDrainingWorker
	bySpareWorker

	byTurn StoreCause = 15

	byEffect        StoreCause = 20
	byLongRound     StoreCause = 21
	byRepeatedRound StoreCause = 22
	byEarlyWorker   StoreCause = 23
	byOpenWorker    StoreCause = 24
	byRequest       StoreCause = 50
	bySlowRound     StoreCause = 51
	byLimit         StoreCause = 52
)

// want records the first reason to store after the present round.
func (h *storeIntervals) want(cause StoreCause) {
	if h.Wanted == NoCause {
		h.Wanted = cause
	}
}

// explain records the cause for which a round was stored, or that it had none.
func (h *storeIntervals) explain(cause StoreCause) {
	h.cause = cause
	h.streak++
	if cause == NoCause {
		h.streak = 0
	}
}

// ConsiderInterval precedes each round outside a store interval. It reports whether the loop may
// have intervals now, and returns the reason for which the last round has needed a store. From the
// level DefaultStoreIntervals on, it also clears that reason.
func (x *Step) ConsiderInterval(level uint64) (lastRound StoreCause, isPossible bool) {
	h := &x.StoreInterval
	lastRound = h.Wanted
	if level >= since.DefaultStoreIntervals {
		h.Wanted = NoCause
	}
	return lastRound, h.every != 0 && h.proven
}

// ChooseInterval reports whether the next round begins a store interval. Otherwise it records the
// reason for the user. cause is the obstacle that the caller has found, or NoCause, and lastRound
// comes from ConsiderInterval.
func (x *Step) ChooseInterval(cause, lastRound StoreCause, workers []*record.Worker, at record.Moment) bool {
	if cause == NoCause && x.mayGetEndingWorker(workers, at) {
		cause = ByEndingWorker
	}
	if cause == NoCause && at.Level >= since.DefaultStoreIntervals {
		cause = x.fallback(lastRound, workers)
	}
	if cause != NoCause && lastRound == byLongRound { // the store would not be early, so it needs no explanation
		cause = byLongRound
	}
	if cause != NoCause {
		x.StoreInterval.explain(cause)
	}
	return cause == NoCause
}

// OpenInterval begins a store interval with a number that the farm has never used.
func (l *Store) OpenInterval(x *Step, number uint64, now int64) {
	h := &x.StoreInterval
	h.Number, h.began, h.Wanted = number, now, NoCause
	h.workingCopies = make([]uint64, len(x.Group))
	h.Enter(Computing)
	l.addMembers(x)
}

// addMembers lists the group of a loop whose store interval is open.
func (l *Store) addMembers(x *Step) {
	for _, name := range x.Group {
		l.members[name] = x
	}
}

// IntervalIn returns the loop whose open store interval includes a namespace, or nil.
func (l *Store) IntervalIn(namespace string) *Step { return l.members[namespace] }

// StoreIntervalOf returns the loop of a live task if that task runs on a working copy. Only members
// run tasks in a store interval, because the loop stores before any other message enters a
// namespace queue.
func (l *Store) StoreIntervalOf(t *record.Task) *Step {
	if x := l.StepOf(t); x != nil && x.StoreInterval.IsOpen() {
		return x
	}
	return nil
}

// HasWorkingCopy reports whether a task must continue a working copy. The first task of a store
// interval can run anywhere.
func (l *Store) HasWorkingCopy(t *record.Task) bool {
	x := l.StoreIntervalOf(t)
	return x != nil && x.StoreInterval.workingCopies[x.Positions[t.Namespace]] > 0
}

// MisplacesWorkingCopy reports whether a task would begin a working copy or a fast-path run on a
// worker that cannot keep it. Such a worker has joined after the store interval began.
func (l *Store) MisplacesWorkingCopy(t *record.Task, w *record.Worker) bool {
	x := l.StoreIntervalOf(t)
	if x == nil {
		return false
	}
	return (x.OpensFastPath(t) && !w.KnowsFastPaths()) || x.objectionTo(w) != NoCause
}

// Only committed state may act outside the group of a loop. A message waits for its superstep
// anyway, so a store can come before it. But some effects begin with the report itself, and no drop
// could take them back. Below the level DefaultStoreIntervals, they fail their task. From then on,
// they wait for the store as Effects.

// StoreIntervalsAllow checks the report of any task against the rules for the members of a loop
// with store intervals.
func (l *Store) StoreIntervalsAllow(t *record.Task, c *record.Complete, at record.Moment) record.Result {
	x := l.StepOf(t)
	if x == nil || !x.Has(t.Namespace) {
		return record.Result{Code: record.OK}
	}
	h := &x.StoreInterval
	if h.every == 0 && !h.IsOpen() {
		return record.Result{Code: record.OK}
	}
	if h.IsOpen() && !x.IsStoreTask(t) && !c.Delta.Empty() {
		return record.Refuse(record.Invalid, "the worker reported variables between two stores")
	}
	if deed := earlyEffect(t, c, at); deed != "" && at.Level < since.DefaultStoreIntervals {
		return record.Refuse(record.Invalid, "a loop with --store-every (StoreEvery) cannot %s: resume it without that flag", deed)
	}
	return record.Result{Code: record.OK}
}

// CountInWorkingCopy follows the success of any task in a namespace. It reports whether the task
// has run on a working copy, which then has its changes.
func (l *Store) CountInWorkingCopy(t *record.Task, c *record.Complete, level uint64) bool {
	l.judgeForFastPath(t, c, level)
	x := l.StoreIntervalOf(t)
	if x == nil {
		return false
	}
	h := &x.StoreInterval
	h.workingCopies[x.Positions[t.Namespace]]++
	if c.Files != nil { // frames and models should not wait for the interval
		h.want(ByFiles)
	}
	return true
}

// FollowMessage asks for a store before the superstep of a new message, unless that can run on a
// working copy.
func (x *Step) FollowMessage(t *record.Task, level uint64) {
	h, fallsBack := &x.StoreInterval, level >= since.DefaultStoreIntervals
	matters := h.Phase == Computing || (fallsBack && h.every != 0)
	if !matters {
		return
	}
	bringsCode := fallsBack && hasSource(t.Body) // no worker has checked whether it can wait
	if bringsCode || !x.suitsWorkingCopy(t) {
		h.Wanted = byMessage
	}
}

// suitsWorkingCopy reports whether a message stays in the group, and can run wherever the parts
// can.
func (x *Step) suitsWorkingCopy(t *record.Task) bool {
	own, part := t.Options, x.Task.Options
	if !x.Has(t.Namespace) || t.IsTransaction() || own.Work != part.Work {
		return false
	}
	isFurtherNeed := func(need string) bool {
		_, isArch := kinds.ArchOf(need) // it comes with the program of the parts
		return !isArch && !kinds.IsLevel(need) && !slices.Contains(part.Needs, need)
	}
	// Sending.Requires is set if the message asks for resources of its own.
	asksForMore := t.Sending().Requires != nil || slices.ContainsFunc(own.Needs, isFurtherNeed)
	return !asksForMore && len(own.After) == 0
}

// hasSource reports whether an encoded api.Work has source, and not only the call of a stored
// function.
func hasSource(body []byte) (has bool) {
	const sourceField = 1
	record.ReadFields(body, func(field uint64, _ []byte, _ bool) { has = has || field == sourceField })
	return has
}

// The committed items of a member are outdated while it has a working copy. So any other task for
// that member, such as a cell, a set or a timer, waits outside the namespace queue as a deferred
// task, and the loop's tasks pass it. The store interval then ends with its round, and the rounds
// are ordinary while a member has such a task.
//
// Below the level RequestedStores, a few tasks enter a namespace queue in other ways, for example
// folds. joinNamespaceQueue then gives up the store interval, so a forgotten way costs time but
// changes no result.

// AwaitsStore reports whether a task must wait for the store of another loop.
func (l *Store) AwaitsStore(t *record.Task, level uint64) bool {
	// Only a fold task has a FoldOf.
	return (t.FoldOf == "" || level >= since.RequestedStores) && l.storeIntervalBefore(t) != nil
}

// storeIntervalBefore returns another loop whose open store interval keeps a task out of its
// namespace queues, or nil.
func (l *Store) storeIntervalBefore(t *record.Task) *Step {
	if len(l.members) == 0 {
		return nil
	}
	for _, name := range t.OrderedNamespaces() {
		if x := l.members[name]; x != nil && x != l.StepOf(t) {
			return x
		}
	}
	return nil
}

// HasOtherWork reports whether other work uses or waits for a member of a loop. The loop itself
// must have no live task.
func (f *DeferredTasks) HasOtherWork(x *Step, name string) bool {
	if other := f.steps.members[name]; other != nil && other != x {
		return true
	}
	return f.namespaces.Head(name) != nil || (f.HasWaiting(name) && !x.postponesSteering())
}

// ReadsCommitting reports whether a transaction could see a store that is applied only in part.
func (l *Store) ReadsCommitting(t *record.Task) bool {
	isCommitting := func(name string) bool {
		x := l.members[name]
		return x != nil && x.StoreInterval.Phase == Committing
	}
	return len(l.members) > 0 && t.IsTransaction() && slices.ContainsFunc(t.Namespaces(), isCommitting)
}

// LoseDeployedStoreIntervals gives up the store intervals with a member that has just got a
// deployment. From the level RequestedStores on, the leader has waited for their stores.
func (l *Store) LoseDeployedStoreIntervals(deploymentOf func(string) *record.Deployment, now int64) {
	isDeployed := func(name string) bool { return deploymentOf(name) != nil }
	for _, x := range l.loops {
		if x.StoreInterval.CanBeLost() && slices.ContainsFunc(x.Group, isDeployed) {
			l.LoseStoreInterval(x, "a deployment has taken over one of its namespaces", now)
		}
	}
}
