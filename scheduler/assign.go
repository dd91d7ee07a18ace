package scheduler

import (
	"slices"

	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A task that waits for nothing else takes this way to a worker:
//
//	enqueue             makes a task without namespaces a candidate, and queues any other in them
//	joinNamespaceQueue  inserts the task into the queue of a namespace
//	enqueueNamespace    lets the first task of that queue go on
//	addCandidate        offers a task to the placement
//	assignReady         runs at the end of each command, until nothing is left to do
//	followUp            does the work that needs no worker
//	assignCandidates    takes the best candidate and its worker from the placement, again and again
//	placeNamespace      makes that worker the home worker of the candidate's namespace
//	assignMore          gives the home worker the next tasks of the namespace queue
//	assign              starts an attempt, and emits the effect Assigned
//
// The leader then sends the task to the worker, whose report comes to [State.complete]. The tasks
// of a loop whose changes are still on their workers have no choice: [State.assignBound] gives them
// to these workers.
//
// The tasks of a namespace take effect one at a time, in the order of Task.Order. Its home worker
// receives several of them at once, and runs them one after the other on its own copy. Each
// placement of the namespace has a new epoch, so that the reports of an earlier home worker are
// refused.
//
// Two kinds of tasks leave this way. [State.carryOut] executes a task that needs no worker, such as
// a Patch, when it is its turn. A transaction stands in several namespace queues, and becomes a
// candidate when it is first in all of them; see [State.takePlaces].

// enqueue adds a task to its queue, or to the queues of its namespaces.
func (s *State) enqueue(t *record.Task) {
	t.Ready = s.Clock
	switch {
	case s.steps.AwaitsStore(t, s.Level): // a loop must first commit its working copy of a namespace
		s.deferTask(t, t.Order) // it waits outside the namespace queues
	case t.IsTransaction():
		s.takePlaces(t)
	case t.Namespace == "":
		s.addCandidate(t)
	default:
		n := s.namespaces.Open(t.Namespace, s.Clock)
		s.joinNamespaceQueue(n, t)
		s.enqueueNamespace(n)
	}
}

// joinNamespaceQueue adds a queued task to a namespace queue. A task that it overtakes is no longer
// a candidate.
func (s *State) joinNamespaceQueue(n *record.Namespace, t *record.Task) {
	s.endIntervalFor(n, t) // a task from outside a loop can end its store interval there
	if len(n.Tasks) > 0 && record.CompareInNamespaceQueue(t, n.Tasks[0]) < 0 {
		s.delayed.Remove(n.Tasks[0]) // the backoff of a task counts only while it is first
		s.placement.Dequeue(&n.Tasks[0].Placing)
	}
	s.endClaimsBehind(n, n.Insert(t)) // a claim reserves a share of the limits for a transaction
	s.namespaces.CountQueue(n)
	s.updatePulled(n) // a waiting caller can lend its turn to the first task
}

// enqueueNamespace makes the first task of a namespace a candidate if none of its tasks runs. If
// some run, their worker may get more.
func (s *State) enqueueNamespace(n *record.Namespace) {
	s.namespaces.CountQueue(n) // each change of a namespace queue ends here, unless a transaction joins it
	s.updatePulled(n)
	if n.Gone || n.Running == len(n.Tasks) { // removed, or no task waits
		return
	}
	switch {
	case n.Running > 0:
		s.assignMore(n)
	case n.Tasks[0].IsTransaction():
		s.enqueueIfFirst(n.Tasks[0])
		s.scheduleSeries(n) // further transactions may follow it to its worker
	case s.delayNamespace(n): // the first task waits for its next attempt
	case n.Tasks[0].Kind != record.Run:
		s.workerless = append(s.workerless, n)
	case !n.Tasks[0].Placing.IsCandidate():
		s.addCandidate(n.Tasks[0])
	}
}

// addCandidate lets a task start as soon as a worker and the limits allow it.
func (s *State) addCandidate(t *record.Task) {
	s.placement.Enqueue(&t.Placing, t.Priority, t.Place())
	s.homeWorkers.FollowCandidate(t, s.Level)
}

// assignReady does all work that the current command has left, and assigns every task that can
// start. The end of one task can release any number of others. So the rules only note such work in
// lists, and this loop takes the place of an unbounded recursion.
func (s *State) assignReady() {
	s.followHealth() // applies new verdicts about workers to the waiting tasks
	for again := true; again; {
		for s.followUp() {
		}
		s.followHealth() // a job may have ended
		// A new assignment may have begun a series of transactions.
		again = s.assignCandidates() || len(s.extensible) > 0
	}
}

// followUp does one piece of the work that needs no worker, and returns false if there is none. The
// order of the cases is a rule: it decides which task gets ahead.
func (s *State) followUp() bool {
	switch {
	case len(s.cancelled) > 0:
		if t := active.TakeFirst(&s.cancelled); t.State == record.Queued {
			s.endIfCancelling(t)
		}
	case len(s.stopping) > 0:
		s.sweep(active.TakeFirst(&s.stopping))
	// Each list in s.pending has work that exceeded the budget of an earlier entry. It comes before
	// the same kind of new work, as far as mayDo finds budget left.
	case !s.pending.Changed.IsEmpty() && s.mayDo(record.Waking):
		s.wake(s.pending.Changed.Pop().Name)
	case s.blocked.HasChanged():
		s.wake(s.blocked.TakeChanged())
	case s.blocked.HasHandOver():
		// A blocked task has ended its wait, so others with the same condition follow.
		s.wakeNext(s.blocked.TakeHandOver())
	case !s.pending.Ended.IsEmpty() && s.mayDo(record.Informing):
		s.updateDependents(s.pending.Ended.Pop())
	case s.dependencies.HasEnded():
		t := s.dependencies.TakeEnded()
		s.updateDependents(active.PendingEvent{Name: t.ID, UpTo: s.Order, State: endState(t)})
	case !s.pending.Followed.IsEmpty() && s.mayReleaseDeferredTask():
		s.releaseDeferredTask(s.pending.Followed.Pop().Name)
	case s.deferredTasks.HasChanged():
		s.releaseDeferredTask(s.deferredTasks.TakeChanged())
	case s.steps.HasPending():
		s.advanceStep(s.steps.TakePending())
	case len(s.workerless) > 0:
		// The queue may have changed since the namespace has entered the list.
		if n := active.TakeFirst(&s.workerless); n.Running == 0 && len(n.Tasks) > 0 && n.Tasks[0].Kind != record.Run && n.Tasks[0].Kind != record.Commit {
			s.carryOut(n, n.Tasks[0])
		}
	case len(s.commits) > 0:
		if t := active.TakeFirst(&s.commits); t.State == record.Queued && t.BehindIn() == nil {
			s.carryOut(nil, t)
		}
	case len(s.heldBack) > 0:
		s.stepAsideIfHeld(active.TakeFirst(&s.heldBack))
	case len(s.extensible) > 0:
		s.extendSeries(active.TakeFirst(&s.extensible))
	default:
		return false
	}
	return true
}

// assignCandidates assigns candidates to workers, the best ones first, until no worker has capacity
// for the rest. The placement chooses the task and the worker. Each case of the switch but the last
// two is a reason against that choice, or a special way to assign the task.
//
// It reports whether it has barred a task from some workers or lost a store interval. Both can
// leave work that needs no worker.
func (s *State) assignCandidates() (barred bool) {
	barred = s.assignBound() // tasks of loops that are bound to the worker with their working copy
	for s.assignsTasks() {
		next := s.placement.Next(s.Level >= since.FairKeys)
		if next == nil {
			break
		}
		t := next.Owner.(*record.Task)
		n := s.namespaces.Get(t.Home()) // nil unless the task runs on the home worker of a namespace
		prefer := placement.Preference{HomeWorker: s.workers.HomeWorker(n), Alone: t.Suspect(s.Level), Unwanted: t.FailedAttempts().Workers()}
		// Prefer a worker that lives until the task or its round is expected to end.
		prefer.Until = max(t.NeededUntil(s.Clock), s.steps.RoundUntil(t, s.Clock))
		s.slotReservations.Guide(t, n, &prefer)
		switch w := s.namespaces.PreferHomeWorker(n, t, s.placement.Take(next, prefer), prefer, s.Level); {
		case w == nil:
			s.slotReservations.SkipCrowd(t) // the other members of its loop may find no worker either
		case s.mustHold(t), s.slotReservations.KeepsLimitFrom(t):
			// A pending change or a loop's store must come first.
			s.skip(t)
		case s.steps.HasWorkingCopy(t):
			barred = !s.placeOnWorkingCopy(n, t) || barred
			s.slotReservations.FollowAssignment(t)
		case s.steps.MisplacesWorkingCopy(t, w.Owner.(*record.Worker)):
			// The worker cannot keep a working copy.
			s.steps.AbandonStoreInterval(s.steps.StepOf(t), s.Clock)
			s.skip(t)
			barred = true
		case s.putsOffAvoiding(t): // a later entry decides whether the retry waits for a better worker
			s.skip(t)
			s.pending.Avoids = true
		case s.health.Hold(t, w): // the retry waits for a better worker
			s.entry.Spend(record.Avoiding, t)
			s.touch(t)
			s.addCandidate(t)
		// The worker has no free slot, and must not get the task in advance.
		case s.jobs.IsUntriedAdvance(t, w.Owner.(*record.Worker), s.Level), s.workers.IsExcessAdvance(t, w.Owner.(*record.Worker), s.Level):
			s.workers.StopAheadIn(w.Owner.(*record.Worker), t.Placing.Pool())
			s.addCandidate(t)
		case !s.mayReceiveInputs(w.Owner.(*record.Worker), t):
			s.bar(t, w.Owner.(*record.Worker).By) // keeps the task from all workers of that token
			barred = true
		case s.namespaces.CannotLoad(w.Owner.(*record.Worker), t, s.Level):
			// The worker's release cannot load its large variables.
			s.bar(t, record.EarlyWorkers)
			barred = true
		case t.Standing() == record.Aside:
			// A transaction that had left its namespace queues for a limit.
			s.returnToNamespaceQueues(t)
		case n != nil:
			s.placeNamespace(n, w.Owner.(*record.Worker))
			s.slotReservations.FollowAssignment(t)
		default:
			s.assign(t, w.Owner.(*record.Worker), false)
		}
		// The task may be a probe, which tests a worker that has been failing.
		s.followHealth()
	}
	s.placement.EndSkips()
	return barred
}

// skip returns a chosen task to the placement. Until the end of assignCandidates, the placement
// offers neither this task nor those that wait behind it.
func (s *State) skip(t *record.Task) {
	s.addCandidate(t)
	s.placement.Skip(&t.Placing)
}

// placeNamespace assigns a namespace and its first tasks to a worker.
func (s *State) placeNamespace(n *record.Namespace, w *record.Worker) {
	s.namespaces.SetHomeWorker(n, w, &s.Epoch)
	s.assignMore(n)
}

// assignMore assigns more tasks of a namespace to its home worker. It stops at the limit for tasks
// in advance, and at a task that has limits, needs no worker, or needs another one. It also stops
// if the worker owes its next slot to other work, such as a waiting caller or the job of another
// token.
func (s *State) assignMore(n *record.Namespace) {
	w := s.workers.Get(n.Worker)
	for n.Running < len(n.Tasks) && n.Running <= w.AheadFor(n.Tasks[0]) && n.Tasks[n.Running].Kind == record.Run {
		t := n.Tasks[n.Running]
		// If n.Running > 0, the task would be assigned in advance.
		if n.Running > 0 && (!s.assignsTasks() || !w.Place.CanFollow(&t.Placing) || !s.canFollow(t, n.Tasks[n.Running-1])) {
			return
		}
		if n.Running > 0 && !s.mayGetInAdvance(w, t) {
			return
		}
		if n.Running > 0 && w.Place.OwesSlot(&n.Tasks[0].Placing, t.Priority) {
			return
		}
		n.Running++
		s.assign(t, w, n.Running > 1)
	}
}

// maxInAdvance is the number of attempts after which a task is no longer assigned in advance. Each
// task before it that lacks an import would otherwise revoke it again.
const maxInAdvance = 4

// canFollow reports whether a worker can get t while the task before it has not ended. Workers run
// the tasks of a namespace by their Order.
func (s *State) canFollow(t, before *record.Task) bool {
	if s.Level < since.Transactions {
		return true
	}
	if t.Source() == source.NamedTimer { // a task before it can still replace it
		return false
	}
	if s.steps.IsDropped(t) { // its loop has lost the store interval to which it belongs
		return false
	}
	if t.Placing.Pool() != before.Placing.Pool() { // they would share a slot
		return false
	}
	// A task with a Sharing has waited for a condition, so maxInAdvance does not apply.
	woken := t.Options != nil && t.Options.Sharing != nil
	return !t.IsTransaction() && t.Order > before.Order && before.Requirements() == nil && !t.InBackoff(s.due()) && (t.Attempt < maxInAdvance || woken)
}

// assign starts an attempt. shared means that it uses the slot of an earlier task of its namespace
// or series.
func (s *State) assign(t *record.Task, w *record.Worker, shared bool) {
	s.assignments++
	t.Seq = s.assignments
	t.State = record.Running
	if s.Level >= since.OwnBacklogs && t.StartsLate() { // a backoff will overwrite NotBefore
		t.EnsureOptions().StartsLate = true
	}
	t.Attempt = t.NextAttempt()
	t.RecordRanVersion(s.Level)
	t.Worker, t.Incarnation = w.ID, w.Incarnation
	t.SetStarted(s.Clock)
	t.DropResumable()
	t.Usage = record.AttemptUsage{}
	s.memory.Waits.Remove(t)
	s.endPostponement(t)
	if t.Home() != "" {
		t.Epoch = s.namespaces.Get(t.Namespace).Epoch
	}
	s.jobs.StartInJob(t, s.Level)
	s.health.Release(t)
	s.health.RecordProbe(t, w, s.Clock)
	s.placement.Book(s.workers.Attach(t, w, shared, s.Level))
	s.uniqueKeys.Release(t, true) // true: the attempt has begun
	s.touch(t)
	s.emit(record.Effect{Kind: record.Assigned, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: t.Attempt})
	if len(t.Places) > 0 && !shared {
		s.scheduleSeries(t.Places[0])
	}
}

// carryOut executes a task that needs no worker, in this entry or a later one. n is its namespace,
// or nil for a Commit.
func (s *State) carryOut(n *record.Namespace, t *record.Task) {
	if !s.takesTurn(t) { // a later entry calls carryOut again
		return
	}
	// The arguments are evaluated now, before the changes.
	defer s.spendBytes(t.Kind.BackgroundOp(), s.namespaces.ChangedBytes())
	t.Attempt, t.Started = 1, s.Clock
	var r record.Result
	switch t.Kind {
	case record.Drop:
		r = s.drop(n, t)
	case record.Commit:
		r = s.commit(t)
	default:
		var c record.Delta
		var receipts *ledger.Copy
		c, r = s.planChange(n, t)
		if r.Code == record.OK {
			receipts, r = s.receipts.TakeReceipts(&c) // an import can bring the receipts of its export
		}
		if r.Code == record.OK {
			s.remarkOnRequests(t)
			s.receipts.FollowReplacement(n, t, &c, s.Level)
			s.change(n, t, &c)
			s.receipts.FollowImport(n, t, receipts)
			loops.FinishUndo(&s.namespaces, n, t, &s.steps, s.moment())
			s.remarkOnContent(t)
		}
	}
	if r.Code == record.OK {
		s.finish(t, record.Succeeded, nil)
		return
	}
	t.Failures++
	t.AddFailure(record.LastFailure{Kind: source.Refused, Code: r.Code}, r.Code.String()+record.KindMark+r.Detail)
	s.finish(t, record.Failed, nil)
}

// clearNamespace removes the items and the history of a namespace. The namespace itself is
// removed when its last task ends.
func (s *State) clearNamespace(n *record.Namespace, by *record.Task) {
	if n.Exists() {
		s.updateMarkers(n, by, s.steps.RemovalOfMarked(n.Name))
		s.gate.FollowRemoval(n, by, s.moment())
		record.LaterEventList{Rec: s.rec}.NoteRemoval(n.Name, s.moment())
		s.blocked.MarkChanged(n.Name)
	}
	removed := record.Effect{Kind: record.NamespaceRemoved, Namespace: n.Name}
	if s.Level >= since.RemovingCommits { // nodes compare a hash of their effects, and earlier releases name no home worker
		removed.Worker, removed.Incarnation = n.Worker, n.Incarnation
	}
	s.emit(removed)
	s.receipts.Clear(n.Name)
	s.namespaces.Clear(n, s.Clock, s.Level)
}

// The queue of a namespace is Namespace.Tasks: first the running tasks, then the queued ones by
// Task.Order. A transaction has a place in the queue of each namespace that it writes. A task that
// has left a namespace queue and returns keeps its Order, so it gets ahead of younger tasks and
// cannot starve.
//
// Running tasks wait for nothing, and all namespace queues order the others in the same way. So the
// oldest queued task becomes the first in all of its namespace queues, and a deadlock is
// impossible.

// takePlaces adds a queued transaction to its namespace queues. A stranded transaction, which no
// worker could run, stays outside. When a worker comes or goes, takePlaces can run for all
// transactions. So it calls touch only for the transactions whose records change.
func (s *State) takePlaces(t *record.Task) {
	s.recordAbsent(t)
	t.Stranded = t.Strands(s.Level)
	if t.Stranded {
		if t.Condition() != (record.Condition{}) {
			s.blocked.DropCondition(t)
			s.touch(t)
		}
		return
	}
	// A limit holds the transaction back, so it stands aside: it leaves the queues of the
	// namespaces that it has only reserved. Beyond the work budget, it steps aside at its turn.
	if t.NeedsClaim(s.Level) && !t.Placing.BelowLimits(s.Clock) && s.mayDo(record.Turning) {
		t.Options.Standing = record.Aside
		s.entry.Spend(record.Turning, t)
		s.touch(t)
	}
	s.joinNamespaceQueues(t)
}

// recordAbsent records which imports of a transaction have no namespace queue.
func (s *State) recordAbsent(t *record.Task) {
	for i, im := range t.Options.Imports() {
		absent := s.namespaces.Get(im.Name) == nil
		t.Options.Sharing.Imports[i].Absent = absent
		if absent != im.Absent || s.Level < since.WorkBudgets {
			s.touch(t)
		}
	}
}

// joinNamespaceQueues adds a queued transaction to each of its namespace queues in which it does
// not stand yet.
func (s *State) joinNamespaceQueues(t *record.Task) {
	if s.Level >= since.RequestedStores && s.steps.AwaitsStore(t, s.Level) {
		// It may have been stranded, or have stood aside, meanwhile.
		s.leavePlaces(t)
		s.deferTask(t, t.Order)
		return
	}
	had := t.Places
	t.Places = nil
	for _, name := range t.PlaceNames() {
		n := s.namespaces.Open(name, s.Clock)
		if !slices.Contains(had, n) {
			s.joinNamespaceQueue(n, t)
		}
		t.Places = append(t.Places, n)
	}
	s.enqueueIfFirst(t)
	if len(t.Places) > 0 {
		s.scheduleSeries(t.Places[0])
	}
}

// enqueueIfFirst lets a transaction start if it is first in all of its namespace queues.
func (s *State) enqueueIfFirst(t *record.Task) {
	switch {
	case t.State != record.Queued || t.Placing.IsCandidate() || t.BehindIn() != nil:
		// It runs, is a candidate already, or is not first.
	case t.Reserves() && s.Level >= since.Reservations:
		// A Commit whose client has yet to send the Body.
		s.grant(t)
	case t.Kind == record.Commit:
		s.commits = append(s.commits, t)
	case t.NeedsClaim(s.Level) && !t.Placing.BelowLimits(s.Clock):
		s.heldBack = append(s.heldBack, t) // the caller may still be changing namespace queues
	default:
		s.secureTurn(t)
		s.addCandidate(t)
	}
}
