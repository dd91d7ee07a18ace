package placement

import (
	"cmp"
	"slices"
)

// Work for which a client waits takes turns with work for which nobody waits. Each kind of work is
// a side. A Share counts the turns of a side, like those of a token or loop (see share.go). If the
// next candidate has a side, Next compares it with the next candidates of the other sides at its
// priority. It returns the one whose share has the fewest running attempts, and among equals the
// one whose share has waited longest.
//
// Suppose that ten slots run slow timers, and thousands more wait. The call of a client gets the
// next free slot, because no call runs. While calls keep coming, they get up to five slots, however
// short they are.
//
// Users rely on the order within a queue or key that has a limit. So no turn lets a candidate pass
// an earlier one with which it shares a limit.

// Side says who waits for a task. Tasks with the zero value start as if there were no sides.
type Side uint8

// The sides.
const (
	noSide  Side = iota
	Awaited      // a client waits for the task
	// Pulled tasks stand before an awaited task in its namespace queue. They are a side of their
	// own, because they are older than the awaited tasks: 10,000 messages in front of one call would
	// otherwise take the turns of all other calls.
	Pulled
	Background // nobody waits for the task
	numSides
)

// side has the subqueues of all shares with the same Side.
type side struct {
	owner          // has the subqueues, so that nextOfOwner also works for a side
	candidates int // number of the candidates in these subqueues
}

// Side returns the side of the task's share. It returns the zero Side if the task has no side, or
// has not joined.
func (t *Task) Side() Side {
	if t.bucket == nil {
		return noSide
	}
	return t.bucket.subqueue.side()
}

func (sub *subqueue) side() Side {
	if sub.shares.ofSide == nil {
		return noSide
	}
	return sub.shares.ofSide.Side
}

// hasCompetitorSide reports whether a task has a side, and another side has candidates.
func (p *Placement) hasCompetitorSide(task *Task) bool {
	taskSide := task.Side()
	if taskSide == noSide {
		return false
	}
	all := p.sides[Awaited].candidates + p.sides[Pulled].candidates + p.sides[Background].candidates
	return all > p.sides[taskSide].candidates
}

// nextBySideTurn returns the candidate of the side whose turn it is. first is the candidate that
// would be next without sides, and fairKeys is as in Next. Only the eligible subqueues compete.
func (p *Placement) nextBySideTurn(first *Task, fairKeys bool, isEligible func(*subqueue) bool) *Task {
	mayPassFirst := func(sub *subqueue) bool { return isEligible(sub) && p.keepsQueueOrder(sub, first) }
	winner := first
	for s := Awaited; s < numSides; s++ {
		if s == first.Side() {
			continue
		}
		contender := p.nextOfOwner(&p.sides[s].owner, first.priority, fairKeys, mayPassFirst)
		if contender == nil {
			continue
		}
		// If the contender must wait for an earlier task of its key, the rest of its side need not.
		if p.firstOfKey(contender) != contender {
			contender = cmp.Or(p.firstWithoutKey(s, first.priority, isEligible), contender)
		}
		if contender.shares().ofSide.turnBefore(contender, winner.shares().ofSide, winner) {
			winner = contender
		}
	}
	return p.firstOfKey(winner)
}

// keepsQueueOrder reports whether a subqueue can take the turn from a candidate without passing any
// task with which it shares the limits of a queue.
func (p *Placement) keepsQueueOrder(sub *subqueue, passed *Task) bool {
	queue := sub.queue
	if queue.settings.Limits.isUnlimited() {
		return true
	}
	isEarlier := func(other *subqueue) bool { return p.canProceed(other) && other.Before(sub) }
	return queue != passed.bucket.subqueue.queue && !slices.ContainsFunc(queue.subqueues, isEarlier)
}

// firstOfKey returns the earliest candidate with the key of a task if that key has a limit, and
// otherwise the task itself. The result gets the task's turn, so that the key keeps its order.
func (p *Placement) firstOfKey(task *Task) *Task {
	k := task.bucket.key
	if k == nil || k.limiter.limits().isUnlimited() {
		return task
	}
	earliest := task.bucket
	for _, b := range slices.Concat(k.buckets, k.requirementBuckets) {
		if len(b.candidates) > 0 && b.Before(earliest) && p.canProceed(b.subqueue) {
			earliest = b
		}
	}
	return earliest.best().Task
}

// firstWithoutKey returns the earliest candidate of a side that has the priority, no key, and no
// limit of its queue, or nil. It leaves out the candidates with other keys, because the turns of
// keys already let those pass.
func (p *Placement) firstWithoutKey(s Side, priority int32, isEligible func(*subqueue) bool) *Task {
	var first *Task
	for _, sub := range p.sides[s].subqueues {
		b := p.buckets[bucketKey{subqueue: sub}]
		if b == nil || len(b.candidates) == 0 || !sub.queue.settings.Limits.isUnlimited() {
			continue
		}
		task := b.best().Task
		isEarliest := first == nil || task.place.Before(first.place)
		if task.priority == priority && isEarliest && isEligible(sub) {
			first = task
		}
	}
	return first
}

// owesSide reports whether the competitor has its turn before a further task with the shares s.
// That is so if the competitor belongs to another side, whose share runs no more attempts than the
// share of this side.
func (s shares) owesSide(competitor shares) bool {
	if s.ofSide == nil || competitor.ofSide == nil {
		return false
	}
	return competitor.ofSide.Side != s.ofSide.Side && competitor.ofSide.running <= s.ofSide.running
}

// OwesSlot reports whether another side or owner has the next turn in the slot of a booked task. No
// task with the given priority may then be assigned in advance to follow in that slot, or a long
// series of such tasks would keep the slot until the series ends.
func (w *Worker) OwesSlot(booked *Task, priority int32) bool {
	if !booked.Joined() || !w.placement.TakesTurns(booked) {
		return false
	}
	bookedShares := booked.shares()
	hasTurn := func(sub *subqueue) bool {
		isOwed := bookedShares.owesSide(sub.shares) || bookedShares.owesOwner(sub.shares)
		return isOwed && sub.best().Task.priority >= priority
	}
	// The slot is owed only to a candidate that finds no other one: either all workers of its group
	// are full, or loops keep their free slots.
	for _, m := range w.memberships {
		group := m.group
		if group.pool != booked.Pool() {
			continue
		}
		if group.freest() == nil && slices.ContainsFunc(group.ready, hasTurn) {
			return true
		}
		isKeptOutByLoops := func(sub *subqueue) bool {
			return hasTurn(sub) && group.freestBesideKeeps(sub.best().Task, Preference{}) == nil
		}
		if w.placement.KeepsSlots() && group.pool.IsOrdinary() && slices.ContainsFunc(group.ready, isKeptOutByLoops) {
			return true
		}
	}
	return false
}
