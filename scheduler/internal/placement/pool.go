package placement

import "strconv"

// A pool gives some tasks, the calls of a deployment, slots of their own on each worker, beside its
// ordinary slots. These tasks take nothing of the resources that the worker offers, so they neither
// wait for tasks with requirements nor delay them. A task with a requirement needs a part of that
// offer, and therefore uses an ordinary slot even if its Demand names a pool.
//
// The pool is a part of a needsSet, and only sets with the same pool share a workerGroup (see
// group.go). So a group is full if the slots of its pool are, and its tasks then cost the others
// nothing.

// Pool names a number of slots on each worker. The zero value stands for the ordinary slots.
type Pool struct {
	Name  string
	Slots uint32
}

// IsOrdinary reports whether the pool is the zero value.
func (p Pool) IsOrdinary() bool { return p.Slots == 0 }

// key returns the beginning of needsSet.key.
func (p Pool) key() string {
	if p.IsOrdinary() {
		return ""
	}
	// A zero byte and a digit cannot begin the key of a set without a pool. That key is empty, or
	// begins with a need, which is never empty, or with the two zero bytes of avoidance.key.
	return "\x00" + strconv.Itoa(int(p.Slots)) + " " + p.Name + "\x00"
}

// poolUse is the state of a pool on one worker.
type poolUse struct {
	load  int // booked slots, including those in advance
	ahead int // attempts that the worker gets in advance for each one that it runs in parallel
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
	return sub.needsSet.pool
}

// SetPool replaces Demand.Pool of a task that is not booked. It does nothing if the task has not
// joined.
func (p *Placement) SetPool(task *Task, pool Pool) {
	if task.bucket == nil || task.bucket.subqueue.needsSet.pool == pool {
		return
	}
	subKey := task.bucket.subqueue.key()
	subKey.needsSet = p.openNeedsSet(subKey.needsSet.needs, newAvoidance(subKey.needsSet.rules(), subKey.requirement), pool)
	p.move(task, p.openBucket(subKey, task.bucket.key))
}

// SetAheadIn is like SetCapacity for the attempts that a worker gets in advance in a pool.
func (p *Placement) SetAheadIn(worker *Worker, pool string, ahead int) {
	if use := worker.pools[pool]; use.ahead != ahead {
		worker.setPoolUse(pool, poolUse{load: use.load, ahead: ahead})
		p.updateWorker(worker)
	}
}

// setPoolUse replaces the state of a pool. It keeps no zero value, and creates the map only when
// needed.
func (w *Worker) setPoolUse(pool string, use poolUse) {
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
func (w *Worker) LoadIn(pool Pool) int {
	if pool.IsOrdinary() {
		return w.load
	}
	return w.pools[pool.Name].load
}

// SlotsIn returns the number of slots that the worker has for a pool.
func (w *Worker) SlotsIn(pool Pool) int {
	if pool.IsOrdinary() {
		return int(w.capacity.Slots)
	}
	return int(pool.Slots)
}

func (w *Worker) freeSlotsIn(pool Pool) int { return w.SlotsIn(pool) - w.LoadIn(pool) }

// parallelismIn returns the number of a pool's attempts that can compute at once on the worker. A
// pool can have more slots than that, for attempts that wait for something.
func (w *Worker) parallelismIn(pool Pool) int { return int(min(pool.Slots, w.capacity.Slots)) }

// hasCapacityIn is hasCapacity for the slots of a pool.
func (w *Worker) hasCapacityIn(pool Pool) bool {
	if pool.IsOrdinary() {
		return w.hasCapacity()
	}
	use := w.pools[pool.Name]
	return w.isInService() && w.acceptsTasks() && use.load < int(pool.Slots)+w.parallelismIn(pool)*use.ahead
}

// prefersHomeWorker reports whether a task stays with its home worker, which has capacity, although
// another worker is the best one. In ordinary slots, it moves only from a full worker to a free
// slot.
func (g *workerGroup) prefersHomeWorker(home, best *Worker) bool {
	pool := g.pool
	if pool.IsOrdinary() {
		return home.freeSlots() > 0 || best.freeSlots() <= 0
	}
	// A free slot of a pool promises no free processor. So the load of the home worker may exceed
	// that of the best worker only by the attempts that it computes at once or gets in advance.
	extraLoad := home.LoadIn(pool) - best.LoadIn(pool)
	return extraLoad < home.parallelismIn(pool)*(1+home.pools[pool.Name].ahead)
}

// WaitingFor returns the next candidate of each subqueue that lacks only a slot of the pool, and
// could run on the worker.
func (w *Worker) WaitingFor(pool Pool) (list []*Task) {
	for _, m := range w.memberships {
		if m.group.pool != pool {
			continue
		}
		for _, sub := range m.group.ready {
			list = append(list, sub.best().Task)
		}
	}
	return list
}
