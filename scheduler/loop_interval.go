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
// clear away an interval that is lost. State.beginStoreInterval and State.advanceStore have the way
// of an interval that succeeds.

// placeOnWorkingCopy assigns the first task of a namespace with a working copy to the home worker.
// If that worker cannot take it, the store interval is lost, and the result is false.
func (s *State) placeOnWorkingCopy(n *record.Namespace, t *record.Task) bool {
	homeWorker := s.workers.HomeWorker(n)
	// The worker runs a task alone that may have killed other workers. That task must end first.
	if s.Level >= since.RequestedStores && homeWorker != nil && homeWorker.Exclusive {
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

// assignBound assigns the candidates that are bound to the worker with their working copy, as far
// as they can start. It reports whether it has lost a store interval.
func (s *State) assignBound() (hasLost bool) {
	for _, t := range s.homeWorkers.TakeBound(s.Level) {
		farmAllows := s.assignsTasks() || (s.homeWorkers.PassesFullDisks(s.Level) && !s.pause.on)
		queueAllows := s.placement.IsWithinLimits(&t.Placing) || s.homeWorkers.PassesQueue(t, s.Level)
		if !farmAllows || !queueAllows || s.mustHold(t) {
			s.homeWorkers.FollowCandidate(t, s.Level) // puts it back on the list
			continue
		}
		s.placement.Dequeue(&t.Placing)
		hasLost = !s.placeOnWorkingCopy(s.namespaces.Get(t.Namespace), t) || hasLost
	}
	return hasLost
}

// endIntervalFor ends the store interval of a namespace before another task than the loop's joins
// its namespace queue.
func (s *State) endIntervalFor(n *record.Namespace, t *record.Task) {
	x := s.steps.IntervalIn(n.Name)
	switch {
	case x == nil || x == s.steps.StepOf(t): // no interval is open, or the task belongs to its loop
	case x.StoreInterval.Phase == loops.Committing:
		// The store is decided, so apply all its remaining deltas now.
		s.applyStaged(x, math.MaxUint64)
		s.steps.Changed(x, s.Clock)
	case s.Level >= since.RequestedStores && !slices.Contains(t.OrderedNamespaces(), n.Name):
		// t only reads the namespace, and sees the last store.
	default:
		s.steps.LoseStoreInterval(x, "task "+t.ID+" needed namespace "+n.Name+" at once", s.Clock)
	}
}

// conflict returns a namespace because of which a transaction cannot commit, or "". It is like
// namespaces.Store.Conflict, but also returns a written namespace that has a working copy.
func (s *State) conflict(t *record.Task, a *record.Access) string {
	for i := range a.Writes {
		name := a.Writes[i].Namespace
		if s.steps.IntervalIn(name) != nil && s.namespaces.Head(name) != t {
			return name
		}
	}
	return s.namespaces.Conflict(t, a)
}

// revokeStoreInterval takes the working copies of a lost store interval from their workers. Each
// member gets a new epoch with its next task. The workers must forget their copies, because one
// that has reported its working copy has given it a version number that will now get other content.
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
	// Cursor is the next member, so a later entry can continue.
	for ; h.Cursor < uint64(len(x.Group)); h.Cursor++ {
		if !s.mayDo(record.Stepping) {
			return
		}
		// Discard the delta that the member has reported for the store.
		s.steps.TakeStaged(x, int(h.Cursor), s.blobs.Chunks, func(c *record.Delta) { s.entry.Spent[record.Stepping] += uint64(c.Size()) })
		s.entry.Spent[record.Stepping] += record.RecordBytes
		// Forget the member's parts in the last two rounds, unless these were stored.
		for round := max(x.Round-1, x.Done+1); round <= x.Round; round++ {
			s.retention.ForgetPart(x, round, int(h.Cursor), s.moment())
		}
	}
	s.steps.TakeEffects(x, s.blobs.Chunks)
	s.Order++
	s.steps.EndDiscard(x, s.Order, s.Level)
}
