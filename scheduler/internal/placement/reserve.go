package placement

import "farm/scheduler/internal/heap"

// A large requirement would never find capacity if smaller tasks took every gap. So a candidate
// with a requirement for which no worker has capacity reserves a worker that is large enough, and
// the candidates after it cannot use that worker. If the requirement has counted resources, they
// can still use the CPUs, memory and slots that it does not need.
//
// Reservations last for one round, which ends when Next returns nil. Each round derives them again
// from the workers and candidates, so they are not stored. The choice is stable nevertheless. It is
// the worker that is expected to be empty first, and that time cannot rise while the worker is
// reserved.

// maxReservations is the number of reservations for each class of requirements. Each subqueue makes
// at most one. A class gets at most half of the workers of a group, unless there is only one.
const maxReservations = 8

// Busy has the log times by which a worker is expected to have ended attempts. 0 means that there
// are none.
type Busy struct {
	All     int64
	Counted int64 // those with counted resources
}

// reservation is a worker that a candidate keeps for itself.
type reservation struct {
	worker *Worker
	sub    *subqueue
	key    *key // can be nil
}

// nextOfAll is Next while candidates have requirements. The result can also be a candidate that
// will reserve a worker.
func (p *Placement) nextOfAll(fair bool) *Task {
	for len(p.readyGroups) > 0 && p.readyGroups[0].freest() == nil {
		p.markFull(p.readyGroups[0])
	}
	var best candidate
	if len(p.readyGroups) > 0 {
		best = p.readyGroups[0].best()
	}
	worse := func(sub *subqueue) bool { return best.Task != nil && best.Before(sub.best()) }
	// The search ends at the first subqueue that can act, or that comes after best.
	if sub, found := heap.First(p.asking, func(sub *subqueue) bool { return worse(sub) || p.canAct(sub) }); found && !worse(sub) {
		best = sub.best()
		if p.firstWithCapacity(sub) == nil { // it reserves even if it is not the turn of its key
			return best.Task
		}
	}
	switch {
	case best.Task == nil:
		p.endRound()
	case fair && best.Task.bucket.key != nil:
		return p.nextTurn().best().Task
	}
	return best.Task
}

// nextTurn returns the bucket whose turn it is. There must be one that can start.
func (p *Placement) nextTurn() (best *bucket) {
	for len(p.turns) > 0 && p.turns[0].item.freest() == nil {
		p.markFull(p.turns[0].item)
	}
	if len(p.turns) > 0 {
		best = p.turns[0].item.next()
	}
	for _, sub := range p.asking {
		if len(sub.turns) == 0 {
			continue
		}
		if b := sub.nextAsking(); (best == nil || b.before(best, true)) && p.canAct(sub) {
			best = b
		}
	}
	return best
}

// nextAsking is like next for a subqueue with a requirement, whose heap ignores reservations.
func (sub *subqueue) nextAsking() *bucket {
	other, found := heap.First(sub.turns, func(b byTurn[*bucket]) bool { return b.item.key.limiter.kept == 0 })
	if found && other.item.before(sub.next(), true) {
		return other.item
	}
	return sub.next()
}

// canAct reports whether a candidate of a subqueue with a requirement can start or reserve a
// worker.
func (p *Placement) canAct(sub *subqueue) bool {
	// Without a server, no worker is large enough. And each subqueue reserves at most one worker.
	if sub.server == nil || sub.reserves || sub.queue.limiter.blocked {
		return false
	}
	return p.firstWithCapacity(sub) != nil || p.toReserve(sub) != nil
}

// toReserve returns the worker that a subqueue would reserve, or nil.
func (p *Placement) toReserve(sub *subqueue) *Worker {
	return p.toReserveAmong(sub, func(*Worker) bool { return true })
}

// toReserveAmong is toReserve for the workers that a function selects.
func (p *Placement) toReserveAmong(sub *subqueue, selects func(*Worker) bool) *Worker {
	g, r := sub.needs.group, sub.requirement
	if p.reserved[r.class] == maxReservations || g.reserved[r.class] >= max(1, g.takers/2) {
		return nil
	}
	s := search{needs: r.needs(p.now), accept: func(w *Worker) bool { return w.serves(r, p.now) && selects(w) },
		extent: func(n *node) *extent { return &n.unreserved }, cost: func(n *node) int64 { return n.busyUntil[r.class] }}
	return g.openIndex().cheapest(&s)
}

// reserve reserves a worker for a candidate that can act, but cannot start.
//
// The candidate also counts for the limits of its queue, key and job as if it had started, because
// a round in which a limit holds it back would give its worker away. And its key comes last in the
// turns of keys meanwhile, so that the turn is this candidate's when the worker is empty.
func (p *Placement) reserve(t *Task, w *Worker) {
	sub, k := t.bucket.subqueue, t.bucket.key
	p.reservations = append(p.reservations, reservation{w, sub, k})
	p.reserved[sub.requirement.class]++
	sub.reserves, w.reserved = true, sub.requirement
	w.sum.Add(sub.requirement.Amounts)
	w.updateMemberships()
	p.keepPlaces(sub, k, 1)
}

// endRound undoes all reservations.
func (p *Placement) endRound() {
	for _, r := range p.reservations {
		w := r.worker
		w.sum.Remove(w.reserved.Amounts)
		r.sub.reserves, w.reserved = false, nil
		p.updateWorker(w)
		p.keepPlaces(r.sub, r.key, -1)
	}
	clear(p.reservations)
	p.reservations, p.reserved = p.reservations[:0], [classes]int{}
}

// keepPlaces adds by to limiter.kept of the queue and the job of a subqueue, and of a key, which
// can be nil.
func (p *Placement) keepPlaces(sub *subqueue, k *key, by int) {
	keep := func(l *limiter) {
		l.kept += by
		if !l.limits().none() {
			p.updateLimiter(l)
		}
	}
	keep(&sub.queue.limiter)
	if sub.job != nil {
		keep(&sub.job.limiter)
	}
	if k != nil {
		p.changeTurn(k, func() { keep(&k.limiter) })
	}
}

// wanted reports whether a worker is large enough for a candidate with a requirement, which may
// therefore reserve it.
func (p *Placement) wanted(w *Worker) bool {
	for _, sub := range p.asking {
		if !sub.queue.limiter.blocked && w.serves(sub.requirement, p.now) && sub.needs.group.has(w) {
			return true
		}
	}
	return w.reserved != nil
}
