package placement

import (
	"cmp"
	"slices"
)

// Work for which a client waits takes turns with work for which nobody waits. Each of them is a
// side, and the tasks of a side have shares as the tasks of an owner do. If the next candidate has
// a side, Next compares it with the next candidates of the other sides at its priority. It returns
// the one whose share has the fewest running attempts, and among equals the one whose share has
// waited longest.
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
	Awaited Side = iota + 1 // a client waits for the task
	// Pulled tasks stand in the way of an awaited one. They are a side of their own, because they
	// are older than the calls: one call behind 10,000 messages would take the turns of all other
	// calls.
	Pulled
	Background // nobody waits for the task
	sides
)

// side has the subqueues of all shares with the same Side.
type side struct {
	owner
	candidates int
}

// Side returns the side of the task's share, or 0.
func (t *Task) Side() Side {
	if t.bucket == nil {
		return 0
	}
	return t.bucket.subqueue.side()
}

func (sub *subqueue) side() Side {
	if sub.share.ofSide == nil {
		return 0
	}
	return sub.share.ofSide.Side
}

// hasCompetitorSide reports whether a task has a side, and another side has candidates.
func (p *Placement) hasCompetitorSide(t *Task) bool {
	own := t.Side()
	if own == 0 {
		return false
	}
	all := p.sides[Awaited].candidates + p.sides[Pulled].candidates + p.sides[Background].candidates
	return all > p.sides[own].candidates
}

// nextOfSides returns the candidate whose turn it is. first is the candidate that would be next
// without sides. fair means that keys take turns. Only the subqueues that isOpen accepts compete.
func (p *Placement) nextOfSides(first *Task, fair bool, isOpen func(*subqueue) bool) *Task {
	mayPass := func(sub *subqueue) bool { return isOpen(sub) && p.keepsQueueOrder(sub, first) }
	best := first
	for s := Awaited; s < sides; s++ {
		if s == first.Side() {
			continue
		}
		t := p.nextOf(&p.sides[s].owner, first.priority, fair, mayPass)
		if t != nil && p.firstOfKey(t) != t { // the rest of its side need not wait for that key
			t = cmp.Or(p.firstWithoutKey(s, first.priority, isOpen), t)
		}
		if t != nil && t.shares().ofSide.turnBefore(t, best.shares().ofSide, best) {
			best = t
		}
	}
	return p.firstOfKey(best)
}

// keepsQueueOrder reports whether a subqueue can take the turn of a candidate without passing
// a task within the limits of its queue.
func (p *Placement) keepsQueueOrder(sub *subqueue, passed *Task) bool {
	q := sub.queue
	if q.settings.Limits.none() {
		return true
	}
	isEarlier := func(other *subqueue) bool { return p.isOpen(other) && other.Before(sub) }
	return q != passed.bucket.subqueue.queue && !slices.ContainsFunc(q.subqueues, isEarlier)
}

// firstOfKey returns the candidate that gets the turn of the given one. If its key has a limit,
// that is the earliest candidate of the key.
func (p *Placement) firstOfKey(t *Task) *Task {
	first, k := t.bucket, t.bucket.key
	if k == nil || k.limiter.limits().none() {
		return t
	}
	for _, b := range slices.Concat(k.buckets, k.asking) {
		if len(b.candidates) > 0 && b.Before(first) && p.isOpen(b.subqueue) {
			first = b
		}
	}
	return first.best().Task
}

// firstWithoutKey returns the earliest candidate of a side that has the priority, no key, and no
// limit of its queue, or nil. Candidates with other keys need no such help, because keys take
// turns.
func (p *Placement) firstWithoutKey(s Side, priority int32, isOpen func(*subqueue) bool) *Task {
	var first *Task
	for _, sub := range p.sides[s].subqueues {
		b := p.buckets[bucketKey{subqueue: sub}]
		if b == nil || len(b.candidates) == 0 || !sub.queue.settings.Limits.none() {
			continue
		}
		t := b.best().Task
		isEarliest := first == nil || t.place.Before(first.place)
		if t.priority == priority && isEarliest && isOpen(sub) {
			first = t
		}
	}
	return first
}

// owesSide reports whether another side has its turn before a further task of this side.
func (s shares) owesSide(competitor shares) bool {
	if s.ofSide == nil || competitor.ofSide == nil {
		return false
	}
	return competitor.ofSide.Side != s.ofSide.Side && competitor.ofSide.running <= s.ofSide.running
}

// OwesSlot reports whether another side or owner has the next turn in the slot of a booked task. No
// task with the given priority may then follow in that slot, or a long series would keep it to its
// end.
func (w *Worker) OwesSlot(booked *Task, priority int32) bool {
	if !booked.Joined() || !w.in.TakesTurns(booked) {
		return false
	}
	own := booked.shares()
	hasTurn := func(sub *subqueue) bool {
		return sub.best().Task.priority >= priority && (own.owesSide(sub.share) || own.owesOwner(sub.share))
	}
	for _, m := range w.memberships {
		g := m.group
		if g.pool != booked.Pool() {
			continue
		}
		isKeptOut := func(sub *subqueue) bool {
			return hasTurn(sub) && g.freestBesideKeeps(sub.best().Task, Preference{}) == nil
		}
		if g.freest() == nil && slices.ContainsFunc(g.ready, hasTurn) {
			return true
		}
		if w.in.tenancy.keeps > 0 && g.pool.IsOrdinary() && slices.ContainsFunc(g.ready, isKeptOut) {
			return true
		}
	}
	return false
}
