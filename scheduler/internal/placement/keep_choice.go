package placement

import "farm/scheduler/internal/heap"

// While any loop keeps slots, these functions choose the worker of a candidate. They prefer a slot
// that no loop keeps. A kept slot is open only to its own loop, and to the priorities from which
// the loop does not keep it.

// takeBesideKeeps is Take for a candidate that wants an ordinary slot.
func (p *Placement) takeBesideKeeps(t *Task, prefer Preference) *Worker {
	var w *Worker
	switch g := t.group(); {
	case t.requirement() != nothing:
		w = p.firstBesideKeeps(t, prefer)
	case g.freest() == nil:
		p.markFull(g)
		return nil
	default:
		w = g.freestBesideKeeps(t, prefer)
	}
	if w == nil {
		p.await(t, prefer.Loop)
		return nil
	}
	w = p.insteadOf(w, t, prefer)
	p.Dequeue(t)
	return w
}

// isKeptFrom reports whether a candidate must leave the capacity of the worker to others.
func (w *Worker) isKeptFrom(t *Task, prefer Preference) bool {
	if w.in.tenancy.keeps == 0 || !t.Pool().IsOrdinary() {
		return false
	}
	if w.in.tenancy.holdsAnchors {
		return !w.admits(t, prefer)
	}
	loop := prefer.Loop
	if own := w.in.tenancy.find(w.ID, loop); own != nil && own.used < own.Share {
		return false // even if loops outnumber the slots, so that their shares overlap
	}
	kept := keptFrom(t.priority, loop)
	return w.isAwaitedByLarger || (w.hasKept(kept) && w.present().withIdle(w, kept).roomOn(w, t.requirement().Amounts) == 0)
}

// putsOff reports whether a candidate that is bound to the worker must leave the next slot to
// others.
func (w *Worker) putsOff(t *Task, prefer Preference) bool {
	if w.in.tenancy.holdsAnchors {
		return !w.admitsBound(t, prefer)
	}
	return w.owesNextSlot(t, prefer.Loop)
}

// owesNextSlot reports whether the worker is busy, although another loop has not got all slots that
// it keeps from a candidate. If the candidate waited on the worker, that loop would never find a
// free slot.
func (w *Worker) owesNextSlot(t *Task, loop Loop) bool {
	kept := keptFrom(t.priority, loop)
	return w.freeSlots() <= 0 && w.hasKept(func(k *tenant) int { return kept(k) - k.used })
}

// LetsQueue reports whether the kept slots allow a task that Take has dequeued to wait on the
// worker.
func (w *Worker) LetsQueue(t *Task, loop Loop) bool {
	if w.hasShareOf(loop) {
		return w.leavesAnchors(t, w.tenantOrNone(loop))
	}
	isUndisputed := w.in.tenancy.holdsAnchors && !w.keepsFrom(t.priority, loop) && !w.isAwaitedByLarger
	return isUndisputed || !w.isKeptFrom(t, Preference{Loop: loop})
}

// unkept returns the number of free slots that no other loop keeps, and in which a task would fit.
func (w *Worker) unkept(t *Task, loop Loop) int {
	// With the priority lowest, this selects all slots that other loops keep.
	kept := keptFrom(lowest, loop)
	if !w.hasKept(kept) {
		return w.freeSlots()
	}
	return w.present().withIdle(w, kept).roomOn(w, t.requirement().Amounts)
}

// appeal orders the workers for a task without a requirement. Free slots that no loop keeps are
// best. A kept slot, which the task may borrow, is still better than a wait on the worker.
func appeal(free, unkept int) int {
	if free <= 0 {
		// Always negative, so that a full worker ranks below one with a kept slot, which has the
		// value 0.
		return free - 1
	}
	return unkept
}

// freestBesideKeeps is like chooseWorker. It examines only the workers that have more free slots
// than the result.
func (g *workerGroup) freestBesideKeeps(t *Task, prefer Preference) (best *Worker) {
	takes := func(w *Worker) bool { return w.hasCapacity() && !w.isKeptFrom(t, prefer) }
	appealOf := func(w *Worker) int { return appeal(w.freeSlots(), w.unkept(t, prefer.Loop)) }
	h := prefer.HomeWorker
	canStay := h != nil && g.has(h) && takes(h)
	if canStay && appealOf(h) > 0 {
		return h
	}
	var highest int
	isBetter := func(w *Worker, value int) bool {
		if best == nil || value > highest {
			return true
		}
		return value == highest && w.ID < best.ID
	}
	heap.Walk(g.open, func(m *membership) bool {
		w := m.Worker
		// A task that must run alone prefers the lowest load.
		value := -w.load
		if !prefer.Alone {
			if !isBetter(w, appeal(w.freeSlots(), w.freeSlots())) {
				return false
			}
			value = appealOf(w)
		}
		if isBetter(w, value) && takes(w) {
			best, highest = w, value
		}
		return true
	})
	if canStay && appealOf(best) <= 0 {
		return h
	}
	return best
}

// firstBesideKeeps is like chooseFor. It borrows a kept slot only if no other one is free.
func (p *Placement) firstBesideKeeps(t *Task, prefer Preference) *Worker {
	g, r := t.group(), t.requirement()
	takes := func(w *Worker) bool { return w.canStart(r, p.now) && !w.isKeptFrom(t, prefer) }
	takesUnkept := func(w *Worker) bool { return takes(w) && w.unkept(t, prefer.Loop) > 0 }
	for _, accept := range []func(*Worker) bool{takesUnkept, takes} {
		if h := prefer.HomeWorker; h != nil && g.has(h) && accept(h) {
			return h
		}
		// With equal costs, cheapest returns the first suitable worker by ID.
		s := search{needs: r.needs(p.now), accept: accept, extent: func(n *node) *extent { return &n.free }, cost: func(*node) int64 { return 0 }}
		if w := g.openIndex().cheapest(&s); w != nil {
			return g.emptiestFor(w, prefer, accept)
		}
	}
	return nil
}

// await deals with a candidate for which no worker has room.
//
// A candidate with a requirement reserves a worker on which it will fit. But a reservation would
// also hold back the loops that keep slots there. Such a worker only refuses all other candidates
// for the rest of the round.
func (p *Placement) await(t *Task, loop Loop) {
	var w *Worker
	if t.requirement() != nothing {
		w = p.toReserveAmong(t.bucket.subqueue, func(w *Worker) bool { return w.couldTake(t, loop) })
	}
	switch {
	case w == nil:
		p.Skip(t)
	case w.keepsFrom(t.priority, loop):
		w.isAwaitedByLarger = true
		p.tenancy.awaited = append(p.tenancy.awaited, w)
		p.Skip(t)
	default:
		p.reserve(t, w)
	}
}

// endAwaiting undoes the effects of await on the workers.
func (y *tenancy) endAwaiting() {
	for _, w := range y.awaited {
		w.isAwaitedByLarger = false
	}
	y.awaited = nil
}
