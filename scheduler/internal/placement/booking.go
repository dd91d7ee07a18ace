package placement

import "slices"

// A running attempt is booked from Book to Release. Meanwhile it counts for the load of its worker,
// for the limits of its queue, key and job, for the turns of its owner and side, and for the slots
// that its loop uses.

// Booking is an attempt of a task on a worker.
type Booking struct {
	Task   *Task
	Worker *Worker
	// Shared means that other booked attempts use the same slot, one after the other. The first
	// Book and the last Release of such a series are not shared.
	Shared bool

	Loop Loop   // loop to which the task belongs, or 0
	Line string // namespace, whose attempts share a slot; can be empty
}

// Book counts an attempt for its worker and for the limits of its queue, key and job. Take or
// CanFollow must have allowed it. If the task has a claim, which counts for these limits in
// advance, the attempt replaces the claim.
func (p *Placement) Book(booking Booking) { p.book(booking, p.startAttempt) }

// LoadBooking is Book for an attempt that has started earlier, so it does not count for rates.
// Loaded then applies the limits.
func (p *Placement) LoadBooking(booking Booking) { p.book(booking, func(l *limiter) { l.running++ }) }

// book counts an attempt. It calls countAttempt for the limiters of the queue, the job and the key.
func (p *Placement) book(booking Booking, countAttempt func(*limiter)) {
	task, worker := booking.Task, booking.Worker
	p.Unclaim(task)
	countAttempt(&task.bucket.subqueue.queue.limiter)
	if j := task.bucket.subqueue.job; j != nil {
		countAttempt(&j.limiter)
	}
	task.shares().countRunning(1)
	if k := task.bucket.key; k != nil {
		p.changeRunning(k, func() { countAttempt(&k.limiter) })
	}
	p.tenancy.countBooking(booking, 1)
	if !booking.Shared {
		worker.countBooking(task, 1)
	}
	// A shared booking leaves the load as it is, but the caller may have changed Worker.Busy. Only
	// requirements use that field, and they exist only after SetExact.
	if !booking.Shared || p.exact {
		worker.updateMemberships()
	}
}

// Release is the opposite of Book. Keys, owners and sides take turns, and the one that has waited
// longest is next. Unless turnOrder is 0, those of the task begin to wait anew, as if their next
// candidate had at least this Place.Order.
func (p *Placement) Release(booking Booking, turnOrder uint64) {
	task, worker := booking.Task, booking.Worker
	p.endAttempt(&task.bucket.subqueue.queue.limiter)
	if j := task.bucket.subqueue.job; j != nil {
		p.endAttempt(&j.limiter)
	}
	p.releaseShares(task, booking.turnOrder(turnOrder))
	if k := task.bucket.key; k != nil {
		p.changeRunning(k, func() {
			p.endAttempt(&k.limiter)
			if turnOrder > 0 {
				k.lastTurn = turnOrder
				p.markLimiterDirty(&k.limiter)
			}
		})
	}
	p.tenancy.countBooking(booking, -1)
	if !booking.Shared {
		worker.countBooking(task, -1)
	}
	worker.updateMemberships()
	p.recordGain(worker)
	// A shared booking frees no slot, but the worker may have stopped being Exclusive. Before
	// SetExact, its groups stay full nevertheless.
	if !booking.Shared || p.exact {
		p.reopenGroupsOf(worker)
	}
}

// turnOrder returns the turn order of Release that counts for the shares of the task, or 0 if the
// booking uses no turn. The parts of a loop's first round take turns as single tasks of its token.
// On a worker with crowded loops (Keep.Crowded) they use no turn, or all new loops of a token would
// together get only as many turns as one running loop.
func (b Booking) turnOrder(order uint64) uint64 {
	isOfFirstRound := b.Loop != noLoop && b.Task.shares().role == Single
	if isOfFirstRound && slices.ContainsFunc(b.Worker.tenants(), func(t *loopTenant) bool { return t.Crowded }) {
		return 0
	}
	return order
}

// countBooking adds the slot and the resources of a task to the load of the worker if delta is 1,
// and removes them if delta is -1.
func (w *Worker) countBooking(task *Task, delta int) {
	if pool := task.Pool(); !pool.IsOrdinary() {
		use := w.pools[pool.Name]
		use.load += delta
		w.setPoolUse(pool.Name, use)
		return
	}
	req := task.requirement()
	w.load += delta
	if req != noRequirement {
		w.bookedWithRequirement += delta
	}
	if delta > 0 {
		w.resourceSum.Add(req.Amounts)
	} else {
		w.resourceSum.Remove(req.Amounts)
	}
}
