package placement

// Booking is an attempt of a task on a worker.
type Booking struct {
	Task   *Task
	Worker *Worker
	// Shared means that other booked attempts use the same slot, one after the other. The first
	// Book and the last Release of such a series are not shared.
	Shared bool

	Loop Loop   // to which the task belongs
	Line string // namespace, whose attempts share a slot; can be empty
}

// Book counts an attempt for its worker and for the limits of its queue, key and job. Take or
// CanFollow must have allowed it. If the task has a claim, which has held a start within these
// limits, the attempt takes its place.
func (p *Placement) Book(b Booking) { p.book(b, p.startAttempt) }

// LoadBooking is Book for an attempt that has started earlier, so it does not count for rates.
// Loaded then applies the limits.
func (p *Placement) LoadBooking(b Booking) { p.book(b, func(l *limiter) { l.running++ }) }

func (p *Placement) book(b Booking, count func(*limiter)) {
	p.Unclaim(b.Task)
	count(&b.Task.bucket.subqueue.queue.limiter)
	if j := b.Task.bucket.subqueue.job; j != nil {
		count(&j.limiter)
	}
	b.Task.shares().countRunning(1)
	if k := b.Task.bucket.key; k != nil {
		p.changeRunning(k, func() { count(&k.limiter) })
	}
	// The tenancy counts the slots that each loop uses.
	p.tenancy.count(b, 1)
	if !b.Shared {
		b.Worker.count(b.Task, 1)
	}
	if !b.Shared || p.exact { // Worker.Busy may have changed
		b.Worker.updateMemberships()
	}
}

// Release is the opposite of Book. Unless served is 0, the key and the share of the task take their
// next turn as if they had been enqueued with this order.
func (p *Placement) Release(b Booking, served uint64) {
	p.endAttempt(&b.Task.bucket.subqueue.queue.limiter)
	if j := b.Task.bucket.subqueue.job; j != nil {
		p.endAttempt(&j.limiter)
	}
	p.releaseShares(b.Task, b.turnAt(served))
	if k := b.Task.bucket.key; k != nil {
		p.changeRunning(k, func() {
			p.endAttempt(&k.limiter)
			if served > 0 {
				k.served = served
				p.touchLimiter(&k.limiter)
			}
		})
	}
	p.tenancy.count(b, -1)
	if !b.Shared {
		b.Worker.count(b.Task, -1)
	}
	b.Worker.updateMemberships()
	p.recordGain(b.Worker)
	if !b.Shared || p.exact { // the worker may have stopped being Exclusive
		p.updateGroups(b.Worker)
	}
}

// count adds the slot of a task to the bookings of the worker, or removes it if by is -1.
func (w *Worker) count(t *Task, by int) {
	if o := t.Pool(); !o.IsOrdinary() {
		use := w.pools[o.Name]
		use.load += by
		w.setUse(o.Name, use)
		return
	}
	r := t.requirement()
	w.load += by
	if r != nothing {
		w.requirements += by
	}
	if by > 0 {
		w.sum.Add(r.Amounts)
	} else {
		w.sum.Remove(r.Amounts)
	}
}
