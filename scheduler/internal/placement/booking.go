package placement

// Booking is an attempt of a task on a worker.
type Booking struct {
	Task   *Task
	Worker *Worker
	// Shared means that other booked attempts use the same slot, one after the other. The first Book
	// and the last Release of such a series are not shared.
	Shared bool
}

// Book counts an attempt for its worker and for the limits of its queue and key. Take or CanFollow
// must have allowed it.
func (p *Placement) Book(b Booking) { p.book(b, p.startAttempt) }

// LoadBooking is Book for an attempt that has started earlier, so it does not count for rates.
// Loaded then applies the limits.
func (p *Placement) LoadBooking(b Booking) { p.book(b, func(l *limiter) { l.running++ }) }

func (p *Placement) book(b Booking, count func(*limiter)) {
	count(&b.Task.bucket.subqueue.queue.limiter)
	if k := b.Task.bucket.key; k != nil {
		p.changeRunning(k, func() { count(&k.limiter) })
	}
	if !b.Shared {
		b.Worker.load++
		b.Worker.updateMembers()
	}
}

// Release is the opposite of Book. Unless served is 0, the key of the task takes its next turn as if it
// had been enqueued with this order.
func (p *Placement) Release(b Booking, served uint64) {
	p.endAttempt(&b.Task.bucket.subqueue.queue.limiter)
	if k := b.Task.bucket.key; k != nil {
		p.changeRunning(k, func() {
			p.endAttempt(&k.limiter)
			if served > 0 {
				k.served = served
				p.touchLimiter(&k.limiter)
			}
		})
	}
	if !b.Shared {
		b.Worker.load--
	}
	b.Worker.updateMembers()
	if !b.Shared || p.exact { // the worker may have stopped being Exclusive
		p.updateGroups(b.Worker)
	}
}
