package scheduler

import (
	"slices"

	"farm/scheduler/record"
)

// After a conflict or a wait, a transaction reserves places in namespace queues. A pause or a limit
// of its queue, key or job must not stop these namespaces. So a transaction that is held back
// stands aside: it keeps only the places that give cells their order, and waits as an ordinary
// candidate. When the placement chooses it, it returns to its namespace queues with its old Order.
// [record.Standing] records which of these phases it is in.
//
// Another task may run there by then, and the limit could be reached again before that task ends.
// So the transaction takes a claim, which counts against its limits like a running task, and keeps
// it until it starts. Only running tasks and tasks with claims stand ahead of a task with a claim.
// Therefore it waits for no task that needs a place within the same limits.
//
// Below the level HeldTransactions, all tasks have the standing InNamespaceQueues.

// setStanding changes the standing of a transaction, and takes or ends its claim.
func (s *State) setStanding(t *record.Task, to record.Standing) {
	t.Options.Standing = to
	s.touch(t)
	switch {
	case !to.Claims():
		s.placement.Unclaim(&t.Placing)
	case !t.Placing.HasClaim():
		s.placement.Claim(&t.Placing)
	}
}

// secureTurn takes the claim of a transaction that is below its limits, and has just become first
// in all its namespace queues.
func (s *State) secureTurn(t *record.Task) {
	switch {
	case t.NeedsClaim(s.Level):
		s.setStanding(t, record.Claiming)
	// A handler that has stood aside must not be passed any more. Otherwise an older task that each
	// change wakes would end its claim each time.
	case t.Standing() == record.Returned:
		s.setStanding(t, record.Unpassable)
	}
}

// stepAsideIfHeld lets a task of State.heldBack step aside if a limit still holds it back. Its
// namespace queues and limits may have changed since it has entered that list.
func (s *State) stepAsideIfHeld(t *record.Task) {
	switch {
	case t.State != record.Queued || len(t.Places) == 0 || t.BehindIn() != nil:
		// It runs, has left its queues, or is no longer first.
	case t.NeedsClaim(s.Level) && !t.Placing.BelowLimits(s.Clock):
		if s.takesTurn(t) { // otherwise a later log entry asks again
			s.stepAside(t)
		}
	default:
		s.enqueueIfFirst(t)
	}
}

// stepAside takes a queued transaction out of the namespace queues in which it has reserved a
// place.
func (s *State) stepAside(t *record.Task) {
	s.placement.Dequeue(&t.Placing)
	s.setStanding(t, record.Aside)
	var kept, left []*record.Namespace
	names := t.PlaceNames() // only the ordered places, now that it stands aside
	for _, n := range t.Places {
		if slices.Contains(names, n.Name) {
			kept = append(kept, n)
			s.endClaimsBehind(n, n.Position(t))
		} else {
			left = append(left, n)
		}
	}
	t.Places = kept
	s.leaveNamespaceQueues(t, left)
	s.enqueueIfFirst(t)
}

// returnToNamespaceQueues gives all places to a transaction that stands aside, and that the
// placement has just chosen.
func (s *State) returnToNamespaceQueues(t *record.Task) {
	s.setStanding(t, record.InNamespaceQueues)
	s.recordAbsent(t)
	s.joinNamespaceQueues(t)
	switch {
	case t.IsDeferredTask(), !t.NeedsClaim(s.Level), !t.MayClaim(): // it gets no claim
	case t.IsHandler():
		s.setStanding(t, record.Returned)
	default: // a cell must not pass older ones
		s.setStanding(t, record.Claiming)
	}
}

// endClaimsBehind ends the claims that follow a queued task without a claim. at is the index of
// that task in the namespace queue.
func (s *State) endClaimsBehind(n *record.Namespace, at int) {
	if at+1 == len(n.Tasks) || !n.Tasks[at+1].Placing.HasClaim() {
		return
	}
	t := n.Tasks[at+1]
	s.setStanding(t, record.InNamespaceQueues)
	for _, other := range t.Places {
		s.endClaimsBehind(other, other.Position(t))
	}
}

// reviewClaims follows a change of the limits of the tasks that it selects. All those with reserved
// places step aside, and return as far as their new limits allow. Beyond the work budget, a task
// without a claim steps aside only at its turn.
func (s *State) reviewClaims(selects func(*record.Task) bool) {
	affected := func(t *record.Task) bool {
		waitsInNamespaceQueue := len(t.Places) > 0 && t.State == record.Queued
		if !waitsInNamespaceQueue || !selects(t) {
			return false
		}
		return t.Standing().Claims() || t.NeedsClaim(s.Level)
	}
	for _, t := range s.live.Where(affected) {
		switch {
		case t.Standing().Claims() || s.mayDo(record.Turning):
			s.entry.Spend(record.Turning, t)
			s.stepAside(t)
		case t.BehindIn() == nil:
			s.placement.Dequeue(&t.Placing) // it is first, so the next log entry lets it step aside
			s.pending.Turns = append(s.pending.Turns, t)
		}
	}
}

// A transaction is stranded while no worker could run it. It then stands in no namespace queue,
// because it would stop its namespaces, and through other transactions further ones. It keeps its
// Order.

// reviewServed calls reviewPlaces if a change of the workers has made that necessary.
func (s *State) reviewServed() {
	if s.placement.UpdateServed() {
		s.reviewPlaces()
	}
}

// reviewPlaces returns transactions to their namespace queues if they have a worker again, and
// takes out those that have lost their last one.
func (s *State) reviewPlaces() {
	for _, t := range s.live.Where(func(t *record.Task) bool { return t.Stranded && !t.Strands(s.Level) }) {
		s.takePlaces(t)
	}
	for _, t := range s.live.Where(func(t *record.Task) bool { return len(t.Places) > 0 && t.Strands(s.Level) }) {
		s.dequeue(t)
		s.takePlaces(t)
	}
}
