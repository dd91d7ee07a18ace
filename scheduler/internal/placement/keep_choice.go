package placement

import "farm/scheduler/internal/heap"

// A loop can keep slots of a worker between its tasks (see keep.go). While any loop does, these
// functions choose the worker of a candidate. They prefer a slot that no loop keeps. A kept slot is
// open only to its own loop, and to the priorities from which the loop does not keep it, which
// borrow the slot.
//
// Several functions have two rules. After HoldAnchors, those of keep_anchor.go apply. The simpler
// rules here are those of earlier feature levels.

// takeBesideKeeps is Take for a candidate that wants an ordinary slot, and is not bound to a
// worker.
func (p *Placement) takeBesideKeeps(task *Task, prefer Preference) *Worker {
	var worker *Worker
	switch group := task.group(); {
	case task.requirement() != noRequirement:
		worker = p.firstBesideKeeps(task, prefer)
	case group.freest() == nil:
		p.markFull(group)
		return nil
	default:
		worker = group.freestBesideKeeps(task, prefer)
	}
	if worker == nil {
		p.waitForRoom(task, prefer.Loop)
		return nil
	}
	worker = p.insteadOf(worker, task, prefer)
	p.Dequeue(task)
	return worker
}

// isKeptForOthers reports whether a candidate must leave the capacity of the worker to others.
func (w *Worker) isKeptForOthers(task *Task, prefer Preference) bool {
	if !w.placement.KeepsSlots() || !task.Pool().IsOrdinary() {
		return false
	}
	if w.placement.tenancy.holdsAnchors {
		return !w.admitsBesideKeeps(task, prefer)
	}
	// A loop gets the slots of its share, even if the shares of all loops exceed the worker.
	if tenant := w.placement.tenancy.find(w.ID, prefer.Loop); tenant != nil && tenant.usedSlots < tenant.Share {
		return false
	}
	if w.isAwaitedByLarger {
		return true
	}
	kept := selectKeptFrom(task.priority, prefer.Loop)
	return w.hasKept(kept) && w.bookings().plusIdle(w, kept).roomOn(w, task.requirement().Amounts) == 0
}

// postponesBound reports whether a candidate that is bound to the worker must leave the next slot
// to others.
func (w *Worker) postponesBound(task *Task, prefer Preference) bool {
	if w.placement.tenancy.holdsAnchors {
		return !w.admitsBound(task, prefer)
	}
	return w.owesNextSlot(task, prefer.Loop)
}

// owesNextSlot reports whether the worker is full, although another loop has not got all slots that
// it keeps from a candidate. If the candidate waited on the worker, that loop would never find a
// free slot.
func (w *Worker) owesNextSlot(task *Task, loop Loop) bool {
	kept := selectKeptFrom(task.priority, loop)
	keptButUnused := func(t *loopTenant) int { return kept(t) - t.usedSlots }
	return w.freeSlots() <= 0 && w.hasKept(keptButUnused)
}

// LetsQueue reports whether the kept slots allow a task that Take has dequeued to wait on the
// worker.
func (w *Worker) LetsQueue(task *Task, loop Loop) bool {
	if w.hasShareOf(loop) {
		return w.leavesAnchors(task, w.tenantOrEmpty(loop))
	}
	delaysNobody := w.placement.tenancy.holdsAnchors && !w.keepsSlotsFrom(task.priority, loop) && !w.isAwaitedByLarger
	return delaysNobody || !w.isKeptForOthers(task, Preference{Loop: loop})
}

// unkeptSlots returns the number of free slots that no other loop keeps from any priority, and in
// which a task would fit.
func (w *Worker) unkeptSlots(task *Task, loop Loop) int {
	allKept := selectKeptFrom(lowestPriority, loop)
	if !w.hasKept(allKept) {
		return w.freeSlots()
	}
	return w.bookings().plusIdle(w, allKept).roomOn(w, task.requirement().Amounts)
}

// slotScore rates a worker for a task without a requirement, and a higher score is better. The
// score is positive if the worker has free slots that no loop keeps. It is 0 if the task would
// borrow a kept slot, and negative if the task would wait on a full worker.
func slotScore(freeSlots, unkeptSlots int) int {
	if freeSlots <= 0 {
		return freeSlots - 1
	}
	return unkeptSlots
}

// freestBesideKeeps is chooseWorker beside kept slots. It returns the worker with the highest
// slotScore, or with the lowest load if the task must run alone, and the first by ID among equals.
// A task stays with its home worker, unless only another worker has a free slot that no loop keeps.
func (g *workerGroup) freestBesideKeeps(task *Task, prefer Preference) (best *Worker) {
	takesTask := func(w *Worker) bool { return w.hasCapacity() && !w.isKeptForOthers(task, prefer) }
	scoreOf := func(w *Worker) int { return slotScore(w.freeSlots(), w.unkeptSlots(task, prefer.Loop)) }
	home := prefer.HomeWorker
	canStayHome := home != nil && g.has(home) && takesTask(home)
	if canStayHome && scoreOf(home) > 0 {
		return home
	}
	var bestScore int
	isBetter := func(w *Worker, score int) bool {
		if best == nil || score > bestScore {
			return true
		}
		return score == bestScore && w.ID < best.ID
	}
	heap.Walk(g.withCapacity, func(m *membership) (descend bool) {
		worker := m.Worker
		var score int
		if prefer.Alone {
			score = -worker.load
		} else {
			// If the worker would lose even without kept slots, so would those below it in the heap,
			// which have no more free slots.
			scoreWithoutKeeps := slotScore(worker.freeSlots(), worker.freeSlots())
			if !isBetter(worker, scoreWithoutKeeps) {
				return false
			}
			score = scoreOf(worker)
		}
		if isBetter(worker, score) && takesTask(worker) {
			best, bestScore = worker, score
		}
		return true
	})
	if canStayHome && scoreOf(best) <= 0 {
		return home
	}
	return best
}

// firstBesideKeeps is chooseFor beside kept slots: for a task with a requirement, it returns the
// home worker or else the first suitable worker by ID. It borrows a kept slot only if no other slot
// is free.
func (p *Placement) firstBesideKeeps(task *Task, prefer Preference) *Worker {
	group, req := task.group(), task.requirement()
	hasAnySlot := func(w *Worker) bool { return w.canStart(req, p.now) && !w.isKeptForOthers(task, prefer) }
	hasUnkeptSlot := func(w *Worker) bool { return hasAnySlot(w) && w.unkeptSlots(task, prefer.Loop) > 0 }
	for _, accept := range []func(*Worker) bool{hasUnkeptSlot, hasAnySlot} {
		if home := prefer.HomeWorker; home != nil && group.has(home) && accept(home) {
			return home
		}
		search := workerSearch{
			minExtent: req.minExtent(p.now),
			extentOf:  func(n *indexNode) *extent { return &n.free },
			cost:      func(*indexNode) int64 { return 0 }, // so the first worker by ID wins
			accept:    accept,
		}
		if worker := group.openIndex().cheapest(&search); worker != nil {
			return group.leastLoadedIfAlone(worker, prefer, accept)
		}
	}
	return nil
}

// waitForRoom puts off a candidate for which no worker has room.
//
// A candidate with a requirement reserves a worker on which it will fit (see reserve.go). But a
// reservation would also hold back the loops that keep slots there. So such a worker is only marked
// as awaited: until the end of the round, it takes no task beyond the shares of these loops.
func (p *Placement) waitForRoom(task *Task, loop Loop) {
	var toReserve *Worker
	if task.requirement() != noRequirement {
		toReserve = p.workerToReserveAmong(task.bucket.subqueue, func(w *Worker) bool { return w.hasRoomOnceEmpty(task, loop) })
	}
	switch {
	case toReserve == nil:
		p.Skip(task)
	case toReserve.keepsSlotsFrom(task.priority, loop):
		toReserve.isAwaitedByLarger = true
		p.tenancy.awaited = append(p.tenancy.awaited, toReserve)
		p.Skip(task)
	default:
		p.reserve(task, toReserve)
	}
}

// endAwaiting removes the marks that waitForRoom has put on workers.
func (t *tenancy) endAwaiting() {
	for _, worker := range t.awaited {
		worker.isAwaitedByLarger = false
	}
	t.awaited = nil
}
