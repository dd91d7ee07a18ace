package scheduler

import (
	"slices"

	"farm/scheduler/record"
)

// After a conflict or a wait, a transaction reserves places in further namespace queues, so that
// its next attempt can commit. Other tasks then wait behind it. But a pause or a limit of its
// queue, key or job must not stop these namespaces. So a transaction that is held back stands
// aside: it keeps only the places that give cells their order, and waits as an ordinary candidate.
// When the placement chooses it, it returns to its namespace queues with its old Order.
// [record.Standing] records which of these phases it is in.
//
// Another task may run there by then, and the limit could be reached again before that task ends.
// So the transaction takes a claim, which counts against its limits like a running task, and keeps
// it until it starts. Only running tasks and tasks with claims stand ahead of a task with a claim.
// Therefore it waits for no task that needs a place within the same limits.
//
// Below the level HeldTransactions, all tasks have the standing InNamespaceQueues.

// setStanding changes the standing of a transaction, and takes or ends its claim.
func (s *State) setStanding(task *record.Task, standing record.Standing) {
	task.Options.Standing = standing
	s.touch(task)
	switch {
	case !standing.Claims():
		s.placement.Unclaim(&task.Placing)
	case !task.Placing.HasClaim():
		s.placement.Claim(&task.Placing)
	}
}

// claimTurn takes the claim of a transaction that is below its limits, and has just become first in
// all its namespace queues.
func (s *State) claimTurn(task *record.Task) {
	switch {
	case task.NeedsClaim(s.Level):
		s.setStanding(task, record.Claiming)
	// A handler that has stood aside must not be passed any more. Otherwise an older task that each
	// change wakes would end its claim each time.
	case task.Standing() == record.Returned:
		s.setStanding(task, record.Unpassable)
	}
}

// stepAsideIfHeld lets a task of State.heldBack step aside if a limit still holds it back. Its
// namespace queues and limits may have changed since it has entered that list.
func (s *State) stepAsideIfHeld(task *record.Task) {
	isFirst := task.State == record.Queued && len(task.Places) > 0 && task.BehindIn() == nil
	if !isFirst {
		return
	}
	isHeldBack := task.NeedsClaim(s.Level) && !task.Placing.BelowLimits(s.Clock)
	if !isHeldBack {
		s.enqueueIfFirst(task)
	} else if s.tryTakeTurn(task) { // otherwise a later log entry asks again
		s.stepAside(task)
	}
}

// stepAside takes a queued transaction out of the namespace queues in which it has reserved a
// place.
func (s *State) stepAside(task *record.Task) {
	s.placement.Dequeue(&task.Placing)
	s.setStanding(task, record.Aside)
	var kept, left []*record.Namespace
	names := task.PlaceNames() // only the ordered places, now that it stands aside
	for _, ns := range task.Places {
		if slices.Contains(names, ns.Name) {
			kept = append(kept, ns)
			s.endClaimsBehind(ns, ns.Position(task))
		} else {
			left = append(left, ns)
		}
	}
	task.Places = kept
	s.leaveNamespaceQueues(task, left)
	s.enqueueIfFirst(task)
}

// returnToNamespaceQueues gives all places to a transaction that stands aside, and that the
// placement has just chosen.
func (s *State) returnToNamespaceQueues(task *record.Task) {
	s.setStanding(task, record.InNamespaceQueues)
	s.recordAbsent(task)
	s.joinNamespaceQueues(task)
	if task.IsDeferredTask() || !task.NeedsClaim(s.Level) || !task.MayClaim() {
		return
	}
	if task.IsHandler() {
		s.setStanding(task, record.Returned)
	} else { // a cell must not pass older ones
		s.setStanding(task, record.Claiming)
	}
}

// endClaimsBehind ends the claims of the transactions behind the task at an index of a namespace
// queue. That task is queued without a claim, so it must not stand ahead of a claim. A transaction
// that loses its claim ends those behind it in all its namespace queues too.
func (s *State) endClaimsBehind(ns *record.Namespace, index int) {
	if index+1 == len(ns.Tasks) || !ns.Tasks[index+1].Placing.HasClaim() {
		return
	}
	follower := ns.Tasks[index+1]
	s.setStanding(follower, record.InNamespaceQueues)
	for _, other := range follower.Places {
		s.endClaimsBehind(other, other.Position(follower))
	}
}

// reviewClaims reacts to a change of the limits of the selected tasks. All transactions among them
// with reserved places step aside, and return as far as their new limits allow. Beyond the work
// budget, a task without a claim steps aside only at its turn.
func (s *State) reviewClaims(selects func(*record.Task) bool) {
	affected := func(task *record.Task) bool {
		waitsInNamespaceQueue := len(task.Places) > 0 && task.State == record.Queued
		if !waitsInNamespaceQueue || !selects(task) {
			return false
		}
		return task.Standing().Claims() || task.NeedsClaim(s.Level)
	}
	for _, task := range s.live.Where(affected) {
		switch {
		case task.Standing().Claims() || s.hasBudgetFor(record.Turning):
			s.entryWork.Spend(record.Turning, task)
			s.stepAside(task)
		case task.BehindIn() == nil:
			s.placement.Dequeue(&task.Placing) // it is first, so the next log entry lets it step aside
			s.pending.Turns = append(s.pending.Turns, task)
		}
	}
}

// A transaction is stranded while no worker could run it. It then stands in no namespace queue,
// because it would stop its namespaces, and through other transactions further ones. It keeps its
// Order.

// reviewStrandedIfNeeded calls reviewStranded if a change of the workers has made that necessary.
func (s *State) reviewStrandedIfNeeded() {
	if s.placement.UpdateServed() {
		s.reviewStranded()
	}
}

// reviewStranded returns transactions to their namespace queues if they have a worker again, and
// takes out those that have lost their last one.
func (s *State) reviewStranded() {
	for _, task := range s.live.Where(func(t *record.Task) bool { return t.Stranded && !t.ShouldBeStranded(s.Level) }) {
		s.takePlaces(task)
	}
	for _, task := range s.live.Where(func(t *record.Task) bool { return len(t.Places) > 0 && t.ShouldBeStranded(s.Level) }) {
		s.dequeue(task)
		s.takePlaces(task) // marks the task as stranded, and gives it no places
	}
}
