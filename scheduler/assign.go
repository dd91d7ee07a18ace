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
//	tryAssign           applies the rules that the placement does not know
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
func (s *State) enqueue(task *record.Task) {
	task.Ready = s.Clock
	switch {
	case s.steps.AwaitsStore(task, s.Level):
		// A loop must first commit its working copy of one of the namespaces.
		s.deferTask(task, task.Order)
	case task.IsTransaction():
		s.takePlaces(task)
	case task.Namespace == "":
		s.addCandidate(task)
	default:
		ns := s.namespaces.Open(task.Namespace, s.Clock)
		s.joinNamespaceQueue(ns, task)
		s.enqueueNamespace(ns)
	}
}

// joinNamespaceQueue adds a queued task to a namespace queue. A task that it overtakes is no longer
// a candidate.
func (s *State) joinNamespaceQueue(ns *record.Namespace, task *record.Task) {
	s.endStoreIntervalFor(ns, task) // a task from outside a loop can end its store interval there
	if len(ns.Tasks) > 0 && record.CompareInNamespaceQueue(task, ns.Tasks[0]) < 0 {
		s.delayed.Remove(ns.Tasks[0]) // the backoff of a task counts only while it is first
		s.placement.Dequeue(&ns.Tasks[0].Placing)
	}
	index := ns.Insert(task)
	s.endClaimsBehind(ns, index) // a transaction that is overtaken gives up its share of the limits
	s.namespaces.CountQueue(ns)
	s.updatePulled(ns) // a waiting caller can lend its turn to the first task
}

// enqueueNamespace makes the first task of a namespace a candidate if none of its tasks runs. If
// some run, their worker may get more.
func (s *State) enqueueNamespace(ns *record.Namespace) {
	s.namespaces.CountQueue(ns) // each change of a namespace queue ends here, unless a transaction joins it
	s.updatePulled(ns)
	if ns.Gone || ns.Running == len(ns.Tasks) { // removed, or no task waits
		return
	}
	if ns.Running > 0 {
		s.assignMore(ns)
		return
	}
	first := ns.Tasks[0]
	if first.IsTransaction() {
		s.enqueueIfFirst(first)
		s.scheduleSeries(ns) // further transactions may follow it to its worker
		return
	}
	if s.delayNamespace(ns) { // the first task waits for its next attempt
		return
	}
	if first.Kind != record.Run {
		s.workerless = append(s.workerless, ns)
	} else if !first.Placing.IsCandidate() {
		s.addCandidate(first)
	}
}

// addCandidate lets a task start as soon as a worker and the limits allow it.
func (s *State) addCandidate(task *record.Task) {
	s.placement.Enqueue(&task.Placing, task.Priority, task.Place())
	s.homeWorkers.TrackIfBound(task, s.Level)
}

// assignReady does all work that the current command has left, and assigns every task that can
// start. The end of one task can release any number of others. So the rules only note such work in
// lists, and this loop takes the place of an unbounded recursion.
func (s *State) assignReady() {
	s.applyHealthChanges()
	for {
		for s.followUp() {
		}
		s.applyHealthChanges() // a job may have ended, and with it its cooldowns
		hasLeftWork := s.assignCandidates()
		// A new assignment may have begun a series of transactions.
		if !hasLeftWork && len(s.seriesToExtend) == 0 {
			return
		}
	}
}

// followUp does one piece of the work that needs no worker, and returns false if there is none. The
// order of the cases decides which task gets ahead, so only a feature level can change it.
func (s *State) followUp() bool {
	switch {
	case len(s.toCancel) > 0:
		if task := active.TakeFirst(&s.toCancel); task.State == record.Queued {
			s.endIfCancelling(task)
		}
	case len(s.jobsToSweep) > 0:
		s.sweepJob(active.TakeFirst(&s.jobsToSweep))
	// Each list in s.pending has work that exceeded the budget of an earlier entry. It comes before
	// new work of the same kind, which is the case after it.
	case !s.pending.Changed.IsEmpty() && s.hasBudgetFor(record.Waking):
		s.wakeBlocked(s.pending.Changed.Pop().Name)
	case s.blocked.HasChanged():
		s.wakeBlocked(s.blocked.TakeChanged())
	case s.blocked.HasHandOver():
		// A blocked task has ended its wait, so others with the same condition follow.
		s.wakeNext(s.blocked.TakeHandOver())
	case !s.pending.Ended.IsEmpty() && s.hasBudgetFor(record.Informing):
		s.updateDependents(s.pending.Ended.Pop())
	case s.dependencies.HasEnded():
		task := s.dependencies.TakeEnded()
		s.updateDependents(active.PendingEvent{Name: task.ID, UpTo: s.Order, State: endState(task)})
	case !s.pending.Followed.IsEmpty() && s.mayReleaseDeferredTask():
		s.releaseDeferredTask(s.pending.Followed.Pop().Name)
	case s.deferredTasks.HasChanged():
		s.releaseDeferredTask(s.deferredTasks.TakeChanged())
	case s.steps.HasPending():
		s.advanceStep(s.steps.TakePending())
	case len(s.workerless) > 0:
		// The queue may have changed since the namespace has entered the list.
		if ns := active.TakeFirst(&s.workerless); hasWorkerlessHead(ns) {
			s.carryOut(ns, ns.Tasks[0])
		}
	case len(s.commits) > 0:
		if task := active.TakeFirst(&s.commits); task.State == record.Queued && task.BehindIn() == nil {
			s.carryOut(nil /* ns */, task)
		}
	case len(s.heldBack) > 0:
		s.stepAsideIfHeld(active.TakeFirst(&s.heldBack))
	case len(s.seriesToExtend) > 0:
		s.extendSeries(active.TakeFirst(&s.seriesToExtend))
	default:
		return false
	}
	return true
}

// hasWorkerlessHead reports whether it is the turn of a task that changes only this namespace, and
// needs no worker for that.
func hasWorkerlessHead(ns *record.Namespace) bool {
	if ns.Running > 0 || len(ns.Tasks) == 0 {
		return false
	}
	kind := ns.Tasks[0].Kind
	return kind != record.Run && kind != record.Commit
}

// assignCandidates assigns candidates to workers, the best ones first, until no worker has capacity
// for the rest. The placement chooses the task and the worker.
//
// It reports whether it has barred a task from some workers or lost a store interval. Both can
// leave work for followUp.
func (s *State) assignCandidates() (hasLeftWork bool) {
	hasLeftWork = s.assignBound() // tasks of loops that are bound to the worker with their working copy
	keysTakeTurns := s.Level >= since.FairKeys
	for s.assignsTasks() {
		next := s.placement.Next(keysTakeTurns)
		if next == nil {
			break
		}
		task := next.Owner.(*record.Task)
		ns := s.namespaces.Get(task.Home()) // nil unless the task runs on the home worker of a namespace
		prefer := placement.Preference{
			HomeWorker: s.workers.HomeWorker(ns),
			Alone:      task.Suspect(s.Level), // it may have killed workers
			Unwanted:   task.FailedAttempts().Workers(),
			// Prefer a worker that lives until the task or its round is expected to end.
			Until: max(task.NeededUntil(s.Clock), s.steps.RoundUntil(task, s.Clock)),
		}
		s.slotReservations.AdjustPreference(task, ns, &prefer)
		chosen := s.placement.Take(next, prefer) // the task is no longer a candidate
		chosen = s.namespaces.PreferHomeWorker(ns, task, chosen, prefer, s.Level)
		if chosen == nil {
			s.slotReservations.SkipCrowd(task) // loops that share its slots would find no worker either
		} else if s.tryAssign(task, ns, chosen) {
			hasLeftWork = true
		}
		// The task may be a probe, which tests a worker that has been failing.
		s.applyHealthChanges()
	}
	s.placement.EndSkips()
	return hasLeftWork
}

// tryAssign assigns a task to the worker that the placement has chosen, unless that would break a
// rule that the placement does not know. ns is the task's home namespace, or nil. The result is as
// for assignCandidates.
func (s *State) tryAssign(task *record.Task, ns *record.Namespace, chosen *placement.Worker) (hasLeftWork bool) {
	worker := chosen.Owner.(*record.Worker)
	switch {
	case s.awaitsPendingChange(task), s.slotReservations.KeepsLimitFrom(task):
		// A pending change or a loop's store must come first.
		s.skipCandidate(task)
	case s.steps.HasWorkingCopy(task):
		// Only the worker with the working copy can run the task, whichever was chosen.
		hasLeftWork = !s.placeOnWorkingCopy(ns, task)
		s.slotReservations.AfterAssignment(task)
	case s.steps.MisplacesWorkingCopy(task, worker):
		// The worker cannot keep a working copy.
		s.steps.AbandonStoreInterval(s.steps.StepOf(task), s.Clock)
		s.skipCandidate(task)
		hasLeftWork = true
	case s.putsOffAvoiding(task):
		// A later entry decides whether the retry waits for a better worker.
		s.skipCandidate(task)
		s.pending.Avoids = true
	case s.health.Hold(task, chosen):
		// The task has failed before, and Hold has made it wait for a better worker.
		s.entryWork.Spend(record.Avoiding, task)
		s.touch(task)
		s.addCandidate(task)
	case s.jobs.IsUntriedAdvance(task, worker, s.Level), s.workers.IsExcessAdvance(task, worker, s.Level):
		// The worker has no free slot, and must not get the task in advance.
		s.workers.StopAheadIn(worker, task.Placing.Pool())
		s.addCandidate(task)
	case !s.mayReceiveInputs(worker, task):
		s.barFromWorkers(task, worker.By) // all workers of that token
		hasLeftWork = true
	case s.namespaces.CannotLoad(worker, task, s.Level):
		// The worker's release cannot load the task's large variables.
		s.barFromWorkers(task, record.EarlyWorkers)
		hasLeftWork = true
	case task.Standing() == record.Aside:
		// The transaction had left its namespace queues for a limit, and must first return there.
		s.returnToNamespaceQueues(task)
	case ns != nil:
		s.placeNamespace(ns, worker)
		s.slotReservations.AfterAssignment(task)
	default:
		s.assign(task, worker, false /* shared */)
	}
	return hasLeftWork
}

// skipCandidate returns a chosen task to the placement. Until the end of assignCandidates, the
// placement offers neither this task nor those that wait behind it.
func (s *State) skipCandidate(task *record.Task) {
	s.addCandidate(task)
	s.placement.Skip(&task.Placing)
}

// placeNamespace assigns a namespace and its first tasks to a worker.
func (s *State) placeNamespace(ns *record.Namespace, worker *record.Worker) {
	s.namespaces.SetHomeWorker(ns, worker, &s.Epoch)
	s.assignMore(ns)
}

// assignMore assigns more tasks of a namespace to its home worker. It stops at the limit for tasks
// in advance, and at a task that has limits, needs no worker, or needs another one. It also stops
// if other work has the next turn in the namespace's slot, such as a waiting caller or the job of
// another token.
func (s *State) assignMore(ns *record.Namespace) {
	worker := s.workers.Get(ns.Worker)
	for ns.Running < len(ns.Tasks) && ns.Running <= worker.AheadFor(ns.Tasks[0]) && ns.Tasks[ns.Running].Kind == record.Run {
		task := ns.Tasks[ns.Running]
		inAdvance := ns.Running > 0 // the task would share the slot of the running ones
		if inAdvance {
			previous := ns.Tasks[ns.Running-1]
			if !s.assignsTasks() || !worker.Place.CanFollow(&task.Placing) || !s.canFollow(task, previous) {
				return
			}
			if !s.mayGetInAdvance(worker, task) || worker.Place.OwesSlot(&ns.Tasks[0].Placing, task.Priority) {
				return
			}
		}
		ns.Running++
		s.assign(task, worker, inAdvance)
	}
}

// maxInAdvance is the number of attempts after which a task is no longer assigned in advance. Each
// task before it that lacks an import would otherwise revoke it again.
const maxInAdvance = 4

// canFollow reports whether a worker can get a task while the previous task of its namespace has
// not ended.
func (s *State) canFollow(task, previous *record.Task) bool {
	if s.Level < since.Transactions {
		return true
	}
	if task.Source() == source.NamedTimer { // a task before it can still replace it
		return false
	}
	if s.steps.IsDropped(task) { // its loop has lost the store interval to which it belongs
		return false
	}
	if task.Placing.Pool() != previous.Placing.Pool() { // they would share a slot
		return false
	}
	if task.IsTransaction() || previous.Requirements() != nil || task.InBackoff(s.delayClock()) {
		return false
	}
	if task.Order <= previous.Order { // workers run the tasks of a namespace by their Order
		return false
	}
	// A task that is no transaction gets a Sharing when it waits for a condition, or is barred from
	// some workers. Each wait ends an attempt, so maxInAdvance does not apply to such a task.
	wasWoken := task.Options != nil && task.Options.Sharing != nil
	return task.Attempt < maxInAdvance || wasWoken
}

// assign starts an attempt. shared means that it uses the slot of an earlier task of its namespace
// or series.
func (s *State) assign(task *record.Task, worker *record.Worker, shared bool) {
	s.assignments++
	task.Seq = s.assignments
	task.State = record.Running
	if s.Level >= since.OwnBacklogs && task.StartsLate() { // a backoff will overwrite NotBefore
		task.EnsureOptions().StartsLate = true
	}
	task.Attempt = task.NextAttempt()
	task.RecordRanVersion(s.Level)
	task.Worker, task.Incarnation = worker.ID, worker.Incarnation
	task.SetStarted(s.Clock)
	task.DropResumable()
	task.Usage = record.AttemptUsage{}
	// The attempt ends the earlier waits of the task.
	s.memory.Waits.Remove(task)
	s.endPostponement(task)
	if task.Home() != "" {
		task.Epoch = s.namespaces.Get(task.Namespace).Epoch
	}
	s.jobs.StartInJob(task, s.Level)
	s.health.Release(task)
	s.health.RecordProbe(task, worker, s.Clock)
	s.placement.Book(s.workers.Attach(task, worker, shared, s.Level))
	s.uniqueKeys.Release(task, true /* begun */)
	s.touch(task)
	s.emit(record.Effect{Kind: record.Assigned, Task: task, Worker: worker.ID, Incarnation: worker.Incarnation, Attempt: task.Attempt})
	if len(task.Places) > 0 && !shared { // a transaction that can begin a series
		s.scheduleSeries(task.Places[0])
	}
}

// carryOut executes a task that needs no worker, in this entry or a later one. ns is its namespace,
// or nil for a Commit.
func (s *State) carryOut(ns *record.Namespace, task *record.Task) {
	if !s.tryTakeTurn(task) { // a later entry calls carryOut again
		return
	}
	// The arguments are evaluated now, before the changes.
	defer s.spendBytes(task.Kind.BackgroundOp(), s.namespaces.ChangedBytes())
	task.Attempt = 1
	task.Started = s.Clock
	var r record.Result
	switch task.Kind {
	case record.Drop:
		r = s.drop(ns, task)
	case record.Commit:
		r = s.commit(task)
	default: // a Patch, PatchChunks, Restore or Fork
		var delta record.Delta
		var imported *ledger.Copy
		delta, r = s.planChange(ns, task)
		if r.Code == record.OK {
			imported, r = s.receipts.TakeReceipts(&delta) // an import can bring the receipts of its export
		}
		if r.Code == record.OK {
			s.remarkOnRequests(task)
			s.receipts.BeforeRestoreOrFork(ns, task, &delta, s.Level)
			s.applyDelta(ns, task, &delta)
			s.receipts.AfterImport(ns, task, imported)
			loops.FinishUndo(&s.namespaces, ns, task, &s.steps, s.moment())
			s.remarkOnContent(task)
		}
	}
	if r.Code == record.OK {
		s.finish(task, record.Succeeded, nil /* outcome */)
		return
	}
	task.Failures++
	task.AddFailure(record.LastFailure{Kind: source.Refused, Code: r.Code}, r.Code.String()+record.KindMark+r.Detail)
	s.finish(task, record.Failed, nil /* outcome */)
}

// clearNamespace removes the items and the history of a namespace. The namespace itself is
// removed when its last task ends.
func (s *State) clearNamespace(ns *record.Namespace, remover *record.Task) {
	if ns.Exists() {
		s.updateMarkers(ns, remover, s.steps.RemovalOfMarked(ns.Name))
		s.gate.BeforeRemoval(ns, remover, s.moment())
		record.LaterEventList{Rec: s.rec}.RecordRemoval(ns.Name, s.moment())
		s.blocked.MarkChanged(ns.Name)
	}
	removed := record.Effect{Kind: record.NamespaceRemoved, Namespace: ns.Name}
	// Nodes compare a hash of their effects, and earlier releases name no home worker.
	if s.Level >= since.RemovingCommits {
		removed.Worker, removed.Incarnation = ns.Worker, ns.Incarnation
	}
	s.emit(removed)
	s.receipts.Clear(ns.Name)
	s.namespaces.Clear(ns, s.Clock, s.Level)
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
func (s *State) takePlaces(task *record.Task) {
	s.recordAbsent(task)
	task.Stranded = task.ShouldBeStranded(s.Level)
	if task.Stranded {
		if task.Condition() != (record.Condition{}) { // tasks with the same condition must not wait for it
			s.blocked.DropCondition(task)
			s.touch(task)
		}
		return
	}
	// If a limit holds the transaction back, it stands aside: it stays out of the queues of the
	// namespaces that it has only reserved. Beyond the work budget, it steps aside at its turn.
	if task.NeedsClaim(s.Level) && !task.Placing.BelowLimits(s.Clock) && s.hasBudgetFor(record.Turning) {
		task.Options.Standing = record.Aside
		s.entryWork.Spend(record.Turning, task)
		s.touch(task)
	}
	s.joinNamespaceQueues(task)
}

// recordAbsent records which of the namespaces that a transaction imports have no record yet.
func (s *State) recordAbsent(task *record.Task) {
	for i, imported := range task.Options.Imports() {
		absent := s.namespaces.Get(imported.Name) == nil
		task.Options.Sharing.Imports[i].Absent = absent
		if absent != imported.Absent || s.Level < since.WorkBudgets {
			s.touch(task)
		}
	}
}

// joinNamespaceQueues adds a queued transaction to each of its namespace queues in which it does
// not stand yet.
func (s *State) joinNamespaceQueues(task *record.Task) {
	if s.Level >= since.RequestedStores && s.steps.AwaitsStore(task, s.Level) {
		// A loop has got a working copy of one of its namespaces, perhaps while the transaction was
		// stranded or stood aside.
		s.leavePlaces(task)
		s.deferTask(task, task.Order)
		return
	}
	oldPlaces := task.Places
	task.Places = nil
	for _, name := range task.PlaceNames() {
		ns := s.namespaces.Open(name, s.Clock)
		if !slices.Contains(oldPlaces, ns) {
			s.joinNamespaceQueue(ns, task)
		}
		task.Places = append(task.Places, ns)
	}
	s.enqueueIfFirst(task)
	if len(task.Places) > 0 {
		s.scheduleSeries(task.Places[0])
	}
}

// enqueueIfFirst lets a transaction start if it is first in all of its namespace queues.
func (s *State) enqueueIfFirst(task *record.Task) {
	if task.State != record.Queued || task.Placing.IsCandidate() || task.BehindIn() != nil {
		return
	}
	switch {
	case task.IsOpenReservation() && s.Level >= since.Reservations:
		// The client of this Commit has yet to send the Body, and holds the namespaces until then.
		if !task.Granted() {
			task.Options.Sharing.Granted = true
			s.touch(task)
		}
	case task.Kind == record.Commit:
		s.commits = append(s.commits, task)
	case task.NeedsClaim(s.Level) && !task.Placing.BelowLimits(s.Clock):
		// It steps aside in followUp, because the caller may still be changing namespace queues.
		s.heldBack = append(s.heldBack, task)
	default:
		s.claimTurn(task)
		s.addCandidate(task)
	}
}
