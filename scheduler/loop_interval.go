package scheduler

import (
	"math"
	"slices"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A simulation rewrites all its state in each round, and nobody waits for the middle rounds. So a
// loop runs many rounds as a store interval, which is one transaction of its group. The reports of
// an interval carry messages and votes, but no items. The changes of each member stay on its home
// worker, as a working copy, until a store commits all working copies together. No namespace ever
// rolls back.
//
//	         beginStoreInterval       BeginStore            the last report          the last delta
//	closed ───────────────▶ computing ────────────▶ storing ─────────────────▶ committing ──────────▶ closed
//	                           │                      │
//	                           └──────▶ lost ◀────────┘  LoseStoreInterval
//	                                     └──▶ discarding ──▶ closed, and the loop is back at its stored round
//
// Many events can end a worker's process, and no rule depends on noticing them. Instead, the state
// counts the accepted tasks of each member. An assignment names the store interval and that count,
// the worker compares them with its process before any code runs, and the report names them again.
//
// StepProgress.Done counts only stored rounds. So an open store interval looks like one long round
// to the other rules: its loop has neither succeeded nor stopped.
//
//	loops/interval.go  the default interval, and the fallback to ordinary rounds
//	loop_interval.go     the store
//	loops/interval.go   timers and other effects, which wait for the store
//	loops/loss.go      losses
//	loops/loss.go   the loop catches up to a task that has failed
//	loops/drain.go       workers that leave on purpose
//	loops/drain.go   commands that wait for a store
//	loops/drain.go  rounds that such a worker would await in vain
//	loops/layout.go   the home workers of the members, and workers that join
//	loop_interval.go  workers that are silent
//	loops/interval.go      other work in a member
//	loops/interval.go     the checks of commands and reports
//	record/loop_interval.go    working copies that do not fit into a worker
//	loop_interval.go    the record, and the queries
//	loops/fastpath.go            rounds that run outside the log

// beginStoreInterval lets the next round of a loop begin a store interval, if it can.
//
// The first round is an ordinary one, and so is the first after a loss. So a loop gains a round
// between any two losses, and the ordinary rules find a task that kills its worker, or a value that
// cannot be stored.
func (s *State) beginStoreInterval(x *loops.Step) {
	lastRound, isPossible := x.ConsiderInterval(s.Level)
	if isPossible && x.ChooseInterval(s.obstacleToStoreInterval(x), lastRound, s.workers.All(), s.moment()) {
		s.Order++
		s.steps.OpenInterval(x, s.Order, s.Clock)
	}
}

// obstacleToStoreInterval returns the reason why the next round of a loop must not run on working
// copies.
func (s *State) obstacleToStoreInterval(x *loops.Step) loops.StoreCause {
	if cause := s.homeWorkers.ThreatTo(x, &s.access, s.moment()); cause != loops.NoCause {
		return cause
	}
	if s.memoryIsFull() {
		return loops.ByFullMemory
	}
	if x.LacksMemory() {
		return loops.ByShortage
	}
	for _, name := range x.Group {
		homeWorker := s.homeWorkers.HomeOf(name)
		switch {
		case s.deferredTasks.HasOtherWork(x, name):
			return loops.ByOtherWork
		case s.DeploymentOf(name) != nil:
			return loops.ByDeployment
		case homeWorker == nil:
		case x.EndsTooSoon(homeWorker, s.moment()):
			return loops.ByEndingWorker
		case s.Level >= since.PlannedEnds && homeWorker.Drain:
			return loops.ByDrainingWorker
		}
	}
	return x.SlotReservation.Wish(s.Clock)
}

// endUncommittedRound follows a complete round of a store interval with the next one, or with the
// store.
func (s *State) endUncommittedRound(x *loops.Step) {
	if x.StoreInterval.IsIn(loops.OpeningFastPath) {
		if s.homeWorkers.BeginFastPath(x, &s.access.Tokens, s.Clock) {
			s.emit(record.Effect{Kind: record.FastPathBegan})
		}
		return
	}
	cause := s.homeWorkers.EndUncommittedRound(x, s.moment())
	if cause == loops.NoCause {
		cause = s.obstacleToStoreInterval(x)
	}
	if s.steps.StoreIfDue(x, cause, s.moment()) {
		return
	}
	x.BeginRound(s.moment())
	s.considerFastPath(x)
}

// advanceStoreInterval continues a store. It reports whether the rounds of the loop can go on in
// the log.
func (s *State) advanceStoreInterval(x *loops.Step) bool {
	if x.StoreInterval.Phase == loops.Storing {
		s.advanceStore(x)
	}
	if x.StoreInterval.Phase == loops.Committing {
		s.advanceCommit(x)
	}
	return x.StoreInterval.Phase == loops.Closed || (x.StoreInterval.Phase == loops.Computing && !x.StoreInterval.IsIn(loops.OnFastPath))
}

// applyToStoreInterval deals with a report that ends a store interval, has effects to buffer, or is
// a part of a store. n is the namespace in which its task has run, or nil.
func (s *State) applyToStoreInterval(t *record.Task, c *record.Complete, n *record.Namespace, v record.Verdict) (r record.Result, isDealtWith bool) {
	s.steps.RecordShortage(t, c, s.moment())
	s.steps.MeasureTask(t, c, s.blobs.Chunks, s.moment())
	x := s.steps.StoreIntervalOf(t)
	switch {
	case x == nil:
		return r, false
	case s.homeWorkers.DropSpoilt(x, t, c, v.Checked, s.moment()):
		return record.Refuse(record.Stale, "the stretch of task %s is lost", t.ID), true
	case x.IsStoreTask(t):
		s.acceptStore(x, t, c)
	case v.Succeeds() && x.BuffersEffects(t, c, s.moment()):
		s.carryOutVerdict(t, n, s.steps.BufferEffects(x, t, v, s.blobs.Chunks))
	default:
		return r, false
	}
	return record.Result{Code: record.OK, Order: t.Order}, true
}

// placeOnWorkingCopy assigns the first task of a namespace with a working copy to the home worker.
// If that worker cannot take it, the store interval is lost, and the result is false.
func (s *State) placeOnWorkingCopy(n *record.Namespace, t *record.Task) bool {
	homeWorker := s.workers.HomeWorker(n)
	if s.Level >= since.RequestedStores && homeWorker != nil && homeWorker.Exclusive { // its suspect must end first
		s.skip(t)
		return true
	}
	if s.homeWorkers.TakesNextTask(t, s.moment()) && s.mayReceiveInputs(homeWorker.Owner.(*record.Worker), t) {
		s.assignMore(n)
		return true
	}
	s.steps.LoseStoreInterval(s.steps.StoreIntervalOf(t), loops.DescribeLostHomeWorker(n.Name), s.Clock)
	s.skip(t)
	return false
}

// WorkingCopyOf returns the working copy of a running task. It is zero for most tasks.
func (s *State) WorkingCopyOf(t *record.Task) record.WorkingCopy {
	return s.homeWorkers.WorkingCopyOf(t, s.Level)
}

// WorkingCopyHomeWorker returns the worker whose working copy of a namespace belongs to a store
// interval. It returns "" if that interval is not open.
func (s *State) WorkingCopyHomeWorker(namespace string, interval uint64) string {
	x := s.steps.IntervalIn(namespace)
	if x == nil || x.StoreInterval.Number != interval {
		return ""
	}
	return s.namespaces.GetOrEmpty(namespace).Worker
}

// A store is one more superstep. Each member gets a task that runs no code, and reports the working
// copy as a delta. The state checks that delta as usual, and keeps it in a record. The last report
// decides the store.
//
// Suppose that round 40 ends a store interval that began after round 10. The members then go from
// their content after round 10 to their content after round 40, each in one version. A store can
// also come between two supersteps, and the rest of that round is then ordinary.

// advanceStore creates a portion of the store's tasks, and decides the store when all have
// succeeded.
func (s *State) advanceStore(x *loops.Step) {
	h := &x.StoreInterval
	for h.Cursor < uint64(len(x.Group)) && s.mayDo(record.Stepping) {
		task, r := s.partOf(x, int(h.Cursor))
		task.ID = x.StoreID(int(h.Cursor))
		if r.Code == record.OK && s.Task(task.ID) != nil {
			r = record.Refuse(record.Conflict, "another task has the ID %s", task.ID)
		}
		if !s.steps.MayCreatePart(x, r, s.Clock) {
			return
		}
		s.createPart(x, task)
		h.Cursor++
	}
	if h.Cursor == uint64(len(x.Group)) && x.Parts == 0 {
		s.decideStore(x)
	}
}

// acceptStore keeps the checked delta of a store's task, and ends that task.
func (s *State) acceptStore(x *loops.Step, t *record.Task, c *record.Complete) {
	accepted := s.namespaces.Acceptance(t)
	if !c.Delta.Empty() {
		accepted.Version++ // the worker has it already, and dropStoreInterval takes it back
		s.steps.Stage(x, t.Namespace, &c.Delta, s.blobs.Chunks)
	}
	s.emit(accepted)
	s.retention.Observer.Reported(t, c)
	s.finish(t, record.Succeeded, nil)
}

// advanceCommit applies the deltas of a decided store, and then closes the store interval.
func (s *State) advanceCommit(x *loops.Step) {
	h := &x.StoreInterval
	if s.mayDo(record.Reporting) {
		s.applyStaged(x, loops.StorePortions*s.memory.WorkBudget())
	}
	if h.Cursor < uint64(len(x.Group)) {
		return
	}
	s.releaseMembers(x)
	s.steps.CloseInterval(x, s.moment())
}

// applyStaged applies further deltas of a decided store, until they have changed so many bytes.
func (s *State) applyStaged(x *loops.Step, limit uint64) {
	h, before := &x.StoreInterval, s.namespaces.ChangedBytes()
	defer s.spendBytes(record.Reporting, before)
	for h.Cursor < uint64(len(x.Group)) && s.namespaces.ChangedBytes()-before < limit {
		position := int(h.Cursor)
		// The history and the undo log name the last part as the author.
		author := &record.Task{ID: x.PartID(x.Round, position), Namespace: x.Group[position], Kind: record.Run, By: x.By}
		author.EnsureOptions().Step = x.NewLink(0, h.Cursor, 0)
		s.steps.TakeStaged(x, position, s.blobs.Chunks, func(c *record.Delta) { s.change(s.namespaces.Get(author.Namespace), author, c) })
		s.retention.ForgetPart(x, x.Done, position, s.moment())
		h.Cursor++
	}
}

// decideStore commits a store interval whose members have all reported their working copies, and
// lets its effects begin.
//
// Other work may have taken an ID or used up a limit since their reports. Their senders would then
// have failed, but the working copies have their changes. So the loop repeats that round as an
// ordinary one.
func (s *State) decideStore(x *loops.Step) {
	list, b := s.steps.TakeEffects(x, s.blobs.Chunks), s.newBatch()
	children := make([][]*record.Submit, len(list))
	for i, e := range list {
		submits, r := s.retention.BoundSubmits(e.Sender, e.Report, s.Level)
		if r.Code == record.OK {
			children[i], r = b.admit(e.Sender, submits)
		}
		if r.Code != record.OK {
			s.steps.RepeatRound(x, x.Round, s.Clock)
			return
		}
	}
	x.StoreInterval.Enter(loops.Committing)
	for i, e := range list {
		s.createSubtasks(e.Sender, e.Report, children[i])
		if e.Report.Removes {
			s.followOwnRemoval(e.Sender)
			s.removeOwnNamespace(e.Sender)
		}
	}
}

// releaseMembers lets other tasks into the group of a store interval that ends.
func (s *State) releaseMembers(x *loops.Step) {
	s.steps.ReleaseMembers(x)
	for _, name := range x.Group {
		s.deferredTasks.MarkChanged(name)
		if n := s.namespaces.Get(name); n != nil {
			s.removeIfUnused(n)
		}
	}
}

// makeRoomInMember ends the store interval of a namespace before another task than the loop's joins
// its namespace queue.
func (s *State) endIntervalFor(n *record.Namespace, t *record.Task) {
	x := s.steps.IntervalIn(n.Name)
	switch {
	case x == nil || x == s.steps.StepOf(t):
	case x.StoreInterval.Phase == loops.Committing:
		s.applyStaged(x, math.MaxUint64)
		s.steps.Changed(x, s.Clock)
	case s.Level >= since.RequestedStores && !slices.Contains(t.OrderedNamespaces(), n.Name): // it only reads the last store
	default:
		s.steps.LoseStoreInterval(x, "task "+t.ID+" needed namespace "+n.Name+" at once", s.Clock)
	}
}

// conflict is Store.Conflict, but also returns a written namespace that has a working copy.
func (s *State) conflict(t *record.Task, a *record.Access) string {
	for i := range a.Writes {
		name := a.Writes[i].Namespace
		if s.steps.IntervalIn(name) != nil && s.namespaces.Head(name) != t {
			return name
		}
	}
	return s.namespaces.Conflict(t, a)
}

// assignBound assigns the bound candidates that can start. It reports whether it has lost a store
// interval.
func (s *State) assignBound() (hasLost bool) {
	for _, t := range s.homeWorkers.TakeBound(s.Level) {
		farmAllows := s.assignsTasks() || (s.homeWorkers.PassesFullDisks(s.Level) && !s.pause.on)
		queueAllows := s.placement.IsWithinLimits(&t.Placing) || s.homeWorkers.PassesQueue(t, s.Level)
		if !farmAllows || !queueAllows || s.mustHold(t) {
			s.homeWorkers.FollowCandidate(t, s.Level)
			continue
		}
		s.placement.Dequeue(&t.Placing)
		hasLost = !s.placeOnWorkingCopy(s.namespaces.Get(t.Namespace), t) || hasLost
	}
	return hasLost
}

// UnstoredWorkingCopies returns the number of namespaces that a worker must still store before it
// can end without a loss. It is 0 at the feature levels at which a drain is a loss anyway. It
// leaves out the rounds that a paused queue holds up, because whoever has paused it may resume it
// only after the drain.
func (s *State) UnstoredWorkingCopies(w *record.Worker) (count int) {
	return s.homeWorkers.UnstoredOn(w, s.Level)
}

// StoresBefore returns the stores that must precede a command. nil stands for the stop of a node.
func (s *State) StoresBefore(c record.Command) record.NeededStores {
	return s.homeWorkers.StoresBefore(c, &s.access.Tokens, s.Level)
}

// revokeStoreInterval takes the working copies of a lost store interval from their workers. Each
// member gets a new epoch with its next task. A home worker that has reported its working copy has
// a version that will get other content.
func (s *State) revokeStoreInterval(x *loops.Step) {
	if number, hadFastPath := x.BeginDiscard(); hadFastPath {
		s.emit(record.Effect{Kind: record.FastPathDropped, Version: number})
	}
	for _, name := range x.Group {
		n := s.namespaces.Get(name)
		if n == nil {
			continue
		}
		forget := record.Effect{Kind: record.NamespaceRemoved, Namespace: name, Worker: n.Worker, Incarnation: n.Incarnation}
		s.revokeNamespace(n)
		s.emit(forget)
	}
	s.releaseMembers(x)
}

// dropStoreInterval removes a portion of the tasks and deltas of a lost store interval. After the
// last portion, the loop is at the end of its stored round.
func (s *State) dropStoreInterval(x *loops.Step) {
	h := &x.StoreInterval
	for _, t := range slices.Backward(s.live.Where(func(t *record.Task) bool { return s.steps.StepOf(t) == x })) {
		if !s.mayDo(record.Stepping) {
			return
		}
		s.entry.Spend(record.Stepping, t)
		s.cancelTask(t)
	}
	for ; h.Cursor < uint64(len(x.Group)); h.Cursor++ {
		if !s.mayDo(record.Stepping) {
			return
		}
		s.steps.TakeStaged(x, int(h.Cursor), s.blobs.Chunks, func(c *record.Delta) { s.entry.Spent[record.Stepping] += uint64(c.Size()) })
		s.entry.Spent[record.Stepping] += record.RecordBytes
		for round := max(x.Round-1, x.Done+1); round <= x.Round; round++ {
			s.retention.ForgetPart(x, round, int(h.Cursor), s.moment())
		}
	}
	s.steps.TakeEffects(x, s.blobs.Chunks)
	s.Order++
	s.steps.EndDiscard(x, s.Order, s.Level)
}

// The loss of a working copy costs all rounds of its store interval, however young the running
// attempts are. So from the level AwaitedStoreIntervals on, the farm waits for the store intervals
// of a silent worker as for long attempts (worker_loss.go). Such an AwaitedAttempt has the ID of
// the loop, and the number 0.
//
// The worker keeps all attempts of an awaited store interval, and gets the next tasks of its
// working copies like a draining worker (loops/drain.go). It receives them when it connects again.

// StoreIntervalsOn returns the loops that would lose rounds with a worker, with the log times at
// which their store intervals have begun. It returns nil at the feature levels at which the farm
// does not wait for them.
func (s *State) StoreIntervalsOn(w *record.Worker) map[string]int64 {
	return s.homeWorkers.IntervalsOn(w, s.Level)
}
