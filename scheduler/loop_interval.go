package scheduler

import (
	"math"
	"slices"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// During a store interval, the rounds of a loop commit nothing. So only the home worker of a
// member, a namespace of the loop's group, has its present variables: the working copy. These rules
// keep the tasks of the member on that worker, keep other work away from its outdated items, and
// clear away an interval that is lost. State.beginStoreInterval and State.advanceStore in round.go
// handle an interval that succeeds.

// placeOnWorkingCopy assigns the first task of a namespace with a working copy to the home worker.
// If that worker is exclusive, the task waits. If the worker cannot take the task for another
// reason, the store interval is lost. Only then is the result false.
func (s *State) placeOnWorkingCopy(ns *record.Namespace, task *record.Task) bool {
	homeWorker := s.workers.HomeWorker(ns)
	// An exclusive worker runs only one task, which may have killed other workers. That task must
	// end first.
	if s.Level >= since.RequestedStores && homeWorker != nil && homeWorker.Exclusive {
		s.skipCandidate(task)
		return true
	}
	if s.homeWorkers.TakesNextTask(task, s.moment()) && s.mayReceiveInputs(homeWorker.Owner.(*record.Worker), task) {
		s.assignMore(ns)
		return true
	}
	s.steps.LoseStoreInterval(s.steps.StoreIntervalOf(task), loops.DescribeLostHomeWorker(ns.Name), s.Clock)
	s.skipCandidate(task)
	return false
}

// assignBound assigns the candidates that are bound to the worker with their working copy, as far
// as they can start. It reports whether it has lost a store interval.
func (s *State) assignBound() (hasLost bool) {
	for _, task := range s.homeWorkers.TakeBound(s.Level) {
		// Full disks or the limits of a queue need not stop a task whose loop must reach its store.
		farmAllows := s.assignsTasks() || (s.homeWorkers.PassesFullDisks(s.Level) && !s.pause.on)
		queueAllows := s.placement.IsWithinLimits(&task.Placing) || s.homeWorkers.PassesQueue(task, s.Level)
		if !farmAllows || !queueAllows || s.awaitsPendingChange(task) {
			s.homeWorkers.TrackIfBound(task, s.Level) // puts it back on the list
			continue
		}
		s.placement.Dequeue(&task.Placing)
		if !s.placeOnWorkingCopy(s.namespaces.Get(task.Namespace), task) {
			hasLost = true
		}
	}
	return hasLost
}

// endStoreIntervalFor ends the store interval of a namespace before another task than the loop's
// joins its namespace queue.
func (s *State) endStoreIntervalFor(ns *record.Namespace, task *record.Task) {
	step := s.steps.IntervalIn(ns.Name)
	if step == nil || step == s.steps.StepOf(task) { // no interval is open, or the task belongs to its loop
		return
	}
	if step.StoreInterval.Phase == loops.Committing {
		// The store is decided, so apply all its remaining deltas now.
		s.applyStaged(step, math.MaxUint64)
		s.steps.Changed(step, s.Clock)
		return
	}
	if s.Level >= since.RequestedStores && !slices.Contains(task.OrderedNamespaces(), ns.Name) {
		return // the task only reads the namespace, and sees the last store
	}
	s.steps.LoseStoreInterval(step, "task "+task.ID+" needed namespace "+ns.Name+" at once", s.Clock)
}

// findConflict returns a namespace because of which a transaction cannot commit, or "". It is like
// namespaces.Store.Conflict, but also returns a written namespace that is in a store interval,
// unless the transaction is first in that namespace's queue.
func (s *State) findConflict(task *record.Task, access *record.Access) string {
	for i := range access.Writes {
		name := access.Writes[i].Namespace
		if s.steps.IntervalIn(name) != nil && s.namespaces.Head(name) != task {
			return name
		}
	}
	return s.namespaces.Conflict(task, access)
}

// revokeStoreInterval takes the working copies of a lost store interval from their workers. Each
// member gets a new epoch with its next task. The workers must forget their copies, because a
// worker that has reported its copy for the store has given it a version number, and that version
// will now get other content.
func (s *State) revokeStoreInterval(step *loops.Step) {
	if number, hadFastPath := step.BeginDiscard(); hadFastPath {
		s.emit(record.Effect{Kind: record.FastPathDropped, Version: number})
	}
	for _, name := range step.Group {
		ns := s.namespaces.Get(name)
		if ns == nil {
			continue
		}
		forget := record.Effect{Kind: record.NamespaceRemoved, Namespace: name, Worker: ns.Worker, Incarnation: ns.Incarnation}
		s.revokeNamespace(ns)
		s.emit(forget)
	}
	s.releaseMembers(step)
}

// dropStoreInterval removes a portion of the tasks and deltas of a lost store interval. After the
// last portion, the loop is at the end of its stored round.
func (s *State) dropStoreInterval(step *loops.Step) {
	interval := &step.StoreInterval
	for _, task := range slices.Backward(s.live.Where(func(t *record.Task) bool { return s.steps.StepOf(t) == step })) {
		if !s.hasBudgetFor(record.Stepping) {
			return
		}
		s.entryWork.Spend(record.Stepping, task)
		s.cancelTask(task)
	}
	// Cursor is the next member, so a later entry can continue.
	for ; interval.Cursor < uint64(len(step.Group)); interval.Cursor++ {
		if !s.hasBudgetFor(record.Stepping) {
			return
		}
		// Discard the delta that the member has reported for the store.
		position := int(interval.Cursor)
		s.steps.TakeStaged(step, position, s.blobs.Chunks, func(delta *record.Delta) {
			s.entryWork.Spent[record.Stepping] += uint64(delta.Size())
		})
		s.entryWork.Spent[record.Stepping] += record.RecordBytes
		// Forget the member's parts in the last two rounds, unless these were stored. Earlier
		// unstored parts are gone already, because each new part replaces that of the round before.
		for round := max(step.Round-1, step.Done+1); round <= step.Round; round++ {
			s.retention.ForgetPart(step, round, position, s.moment())
		}
	}
	s.steps.TakeEffects(step, s.blobs.Chunks) // discards the subtasks and removals that were held back
	s.Order++
	s.steps.EndDiscard(step, s.Order, s.Level)
}
