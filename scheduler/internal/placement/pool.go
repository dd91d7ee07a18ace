package placement

import "strconv"

// The tasks of a pool use slots that each worker has for them alone, beside its ordinary slots.
// They take nothing of the worker's offer, so they neither wait for requirements and reservations
// nor delay them. A task with a requirement needs a part of that offer, and therefore uses an
// ordinary slot even if its Demand names a pool.
//
// The pool is a part of a needsSet, and only sets with the same pool share a workerGroup. So a
// group is full if the slots of its pool are, and its tasks then cost the others nothing.

// Pool names a number of slots on each worker. The zero value stands for the ordinary slots.
type Pool struct {
	Name  string
	Slots uint32
}

// IsOrdinary reports whether the pool is the zero value.
func (o Pool) IsOrdinary() bool { return o.Slots == 0 }

// key returns the beginning of needsSet.key.
func (o Pool) key() string {
	if o.IsOrdinary() {
		return ""
	}
	return "\x00" + strconv.Itoa(int(o.Slots)) + " " + o.Name + "\x00" // no need is empty
}

// poolUse is the state of a pool on one worker.
type poolUse struct {
	load  int // booked slots, including those in advance
	ahead int // like Capacity.Ahead
}

// Pool returns the pool whose slots the task uses.
func (t *Task) Pool() Pool {
	if t.bucket == nil {
		return Pool{}
	}
	return t.bucket.subqueue.pool()
}

func (sub *subqueue) pool() Pool {
	if sub.requirement != nil {
		return Pool{}
	}
	return sub.needs.pool
}

// SetPool replaces Demand.Pool of a task that is not booked, unless it has not joined.
func (p *Placement) SetPool(t *Task, o Pool) {
	if t.bucket == nil || t.bucket.subqueue.needs.pool == o {
		return
	}
	at := t.bucket.subqueue.key()
	at.needs = p.openNeedsSet(at.needs.needs, newAvoidance(at.needs.rules(), at.requirement), o)
	p.move(t, p.openBucket(at, t.bucket.key))
}

// SetAheadIn is like SetCapacity for the attempts that a worker gets in advance in a pool.
func (p *Placement) SetAheadIn(w *Worker, pool string, ahead int) {
	if use := w.pools[pool]; use.ahead != ahead {
		w.setUse(pool, poolUse{load: use.load, ahead: ahead})
		p.updateWorker(w)
	}
}

func (w *Worker) setUse(pool string, use poolUse) {
	switch {
	case use == poolUse{}:
		delete(w.pools, pool)
	case w.pools == nil:
		w.pools = map[string]poolUse{pool: use}
	default:
		w.pools[pool] = use
	}
}

// LoadIn is Load for the slots of a pool.
func (w *Worker) LoadIn(o Pool) int {
	if o.IsOrdinary() {
		return w.load
	}
	return w.pools[o.Name].load
}

// SlotsIn returns the number of slots that the worker has for a pool.
func (w *Worker) SlotsIn(o Pool) int {
	if o.IsOrdinary() {
		return int(w.capacity.Slots)
	}
	return int(o.Slots)
}

func (w *Worker) freeIn(o Pool) int { return w.SlotsIn(o) - w.LoadIn(o) }

// computingIn returns the number of a pool's attempts that the worker runs at once if they never
// wait.
func (w *Worker) computingIn(o Pool) int { return int(min(o.Slots, w.capacity.Slots)) }

// hasCapacityIn is hasCapacity for the slots of a pool.
func (w *Worker) hasCapacityIn(o Pool) bool {
	if o.IsOrdinary() {
		return w.hasCapacity()
	}
	use := w.pools[o.Name]
	return w.takes() && w.accepts() && use.load < int(o.Slots)+w.computingIn(o)*use.ahead
}

// keeps reports whether a task stays with its home worker, which has capacity, although another
// worker is the best one.
func (g *workerGroup) keeps(homeWorker, best *Worker) bool {
	o := g.pool
	if o.IsOrdinary() {
		return homeWorker.freeSlots() > 0 || best.freeSlots() <= 0
	}
	// A free slot of a pool promises no free processor. So the home worker may only lead by what it
	// can do at once or in advance.
	lead := homeWorker.LoadIn(o) - best.LoadIn(o)
	return lead < homeWorker.computingIn(o)*(1+homeWorker.pools[o.Name].ahead)
}

// WaitingFor returns the next candidate of each subqueue that lacks only a slot of the pool, and
// could run on the worker.
func (w *Worker) WaitingFor(o Pool) (list []*Task) {
	for _, m := range w.memberships {
		if m.group.pool != o {
			continue
		}
		for _, sub := range m.group.ready {
			list = append(list, sub.best().Task)
		}
	}
	return list
}
