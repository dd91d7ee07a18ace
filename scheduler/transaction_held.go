package scheduler

import (
	"slices"

	"farm/internal/work/kinds"
)

// After a conflict or a wait, a transaction reserves places in lines. A pause or a limit of its queue, key or job must not
// stop these namespaces. So a transaction that is held back stands aside: it keeps only the places that give cells their
// order, and waits as an ordinary candidate. When the placement chooses it, it returns to its lines with its old Order.
//
// Another task may run there by then, and the limit could be reached again before that task ends. So the transaction takes
// a claim within its limits (placement/claim.go), and keeps it until it starts. Only running tasks and tasks with
// claims stand ahead of a task with a claim. Therefore it waits for no task that needs a place within the same limits.
//
// Below the level heldTransactions, all tasks have the standing inLines.

// standing is the relation of a queued transaction to its lines and its limits. A running one keeps its last standing.
type standing uint8

const (
	inLines    standing = iota // it has all its places and no claim
	aside                      // it has no reserved place
	claiming                   // it has all its places and a claim
	returned                   // like claiming, for a handler that has stood aside
	unpassable                 // it has returned, and is first in all its lines now
)

func (x standing) claims() bool { return x >= claiming }

func (t *TaskRecord) standing() standing {
	if t.Options == nil {
		return inLines
	}
	return t.Options.standing
}

// setStanding changes the standing of a transaction, and takes or ends its claim.
func (s *State) setStanding(t *TaskRecord, to standing) {
	t.Options.standing = to
	s.touch(t)
	switch {
	case !to.claims():
		s.placement.Unclaim(&t.placing)
	case !t.placing.HasClaim():
		s.placement.Claim(&t.placing)
	}
}

// isOrderedIn reports whether a task keeps the order of submission in an import. A handler has no such order.
func (t *TaskRecord) isOrderedIn(im Import) bool { return im.Written && !t.isHandler() }

func (t *TaskRecord) isHandler() bool { return t.Options.workKind().Name == kinds.Handler }

// needsClaim reports whether a queued transaction has limits and reserved places, but no claim.
func (t *TaskRecord) needsClaim(level uint64) bool {
	if level < heldTransactions || !t.placing.Joined() || !t.placing.Limited() || t.standing() != inLines {
		return false
	}
	return slices.ContainsFunc(t.Options.imports(), func(im Import) bool { return t.wantsPlace(im) && !t.isOrderedIn(im) })
}

// secureTurn follows the moment at which a transaction that is below its limits becomes first in all its lines.
func (s *State) secureTurn(t *TaskRecord) {
	switch {
	case t.needsClaim(s.Level):
		s.setStanding(t, claiming)
	case t.standing() == returned: // or an older task that each change wakes would end its claim each time
		s.setStanding(t, unpassable)
	}
}

// stepAsideIfHeld decides on a task of State.heldBack, whose lines and limits may have changed meanwhile.
func (s *State) stepAsideIfHeld(t *TaskRecord) {
	switch {
	case t.State != Queued || len(t.places) == 0 || t.behindIn() != nil:
	case t.needsClaim(s.Level) && !t.placing.BelowLimits(s.Clock):
		if s.takesTurn(t) {
			s.stepAside(t)
		}
	default:
		s.enqueueIfFirst(t)
	}
}

// stepAside takes a queued transaction out of the lines in which it has reserved a place.
func (s *State) stepAside(t *TaskRecord) {
	s.placement.Dequeue(&t.placing)
	s.setStanding(t, aside)
	var kept, left []*NamespaceRecord
	names := t.placeNames()
	for _, n := range t.places {
		if slices.Contains(names, n.Name) {
			kept = append(kept, n)
			s.endClaimsBehind(n, n.position(t))
		} else {
			left = append(left, n)
		}
	}
	t.places = kept
	s.leaveLines(t, left)
	s.enqueueIfFirst(t)
}

// returnToLines gives all places to a transaction that stands aside, and that the placement has just chosen.
func (s *State) returnToLines(t *TaskRecord) {
	s.setStanding(t, inLines)
	s.recordAbsent(t)
	s.joinLines(t)
	switch {
	case t.isLatecomer(), !t.needsClaim(s.Level), !t.mayClaim():
	case t.isHandler():
		s.setStanding(t, returned)
	default: // a cell must not pass older ones
		s.setStanding(t, claiming)
	}
}

// mayClaim reports whether a transaction that is not first in its lines can take a claim.
//
// One claim is enough for a limit of concurrency, because each attempt that ends leaves its place to the next one in
// the line. More claims would only stop the rest of the queue. A rate gets nothing back, so without further claims all
// waiting tasks would return and step aside again for each start.
func (t *TaskRecord) mayClaim() bool {
	rated := t.placing.HasRate()
	for _, n := range t.places {
		at := n.position(t)
		if at == 0 {
			continue
		}
		ahead := n.tasks[at-1]
		if followsClaim := rated && ahead.placing.HasClaim(); !followsClaim && !ahead.holdsPlaces() {
			return false
		}
	}
	return true
}

// endClaimsBehind ends the claims that follow a queued task without a claim. at is the index of that task in the line.
func (s *State) endClaimsBehind(n *NamespaceRecord, at int) {
	if at+1 == len(n.tasks) || !n.tasks[at+1].placing.HasClaim() {
		return
	}
	t := n.tasks[at+1]
	s.setStanding(t, inLines)
	for _, other := range t.places {
		s.endClaimsBehind(other, other.position(t))
	}
}

// reviewClaims follows a change of the limits of the tasks that it selects. All those with reserved places step aside, and
// return as far as their new limits allow. Beyond the portion, a task without a claim steps aside only at its turn.
func (s *State) reviewClaims(selects func(*TaskRecord) bool) {
	affected := func(t *TaskRecord) bool {
		waitsInLine := len(t.places) > 0 && t.State == Queued
		if !waitsInLine || !selects(t) {
			return false
		}
		return t.standing().claims() || t.needsClaim(s.Level)
	}
	for _, t := range s.live.where(affected) {
		switch {
		case t.standing().claims() || s.mayDo(turning):
			s.entry.spend(turning, t)
			s.stepAside(t)
		case t.behindIn() == nil:
			s.placement.Dequeue(&t.placing)
			s.pending.turns = append(s.pending.turns, t)
		}
	}
}
