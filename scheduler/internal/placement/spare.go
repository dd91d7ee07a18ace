package placement

import "slices"

// A second attempt of a task may only use capacity that no candidate wants. These methods answer
// that for a given log time. They change nothing, so queries can call them.

// HasFreeSlot reports whether the worker could start an attempt at once as far as its slots go.
func (w *Worker) HasFreeSlot() bool { return w.hasSlot() }

// BelowLimits reports whether the queue, key and job of a task that has joined allow one more
// attempt.
func (t *Task) BelowLimits(now int64) bool {
	return !slices.ContainsFunc(t.bucket.limiters(), func(l *limiter) bool { return l.blocksWithout(0, now) })
}

// CanSpare reports whether one more attempt of a task fits on the worker at once, and neither a
// candidate nor a loop wants that slot.
func (w *Worker) CanSpare(t *Task, now int64) bool {
	// unkept counts the free slots that no loop keeps.
	return t.group().has(w) && w.canStart(t.requirement(), now) && w.unkept(t, 0) > 0 && !w.obstructs(nil, now)
}

// Obstructs reports whether the booking of a task on the worker keeps a candidate waiting, for the
// worker or for a limit.
func (w *Worker) Obstructs(booked *Task, now int64) bool { return w.obstructs(booked.bucket, now) }

// obstructs is Obstructs for the bucket of the booking. With nil, it ignores candidates that wait
// for a limit.
func (w *Worker) obstructs(booked *bucket, now int64) bool {
	p := w.in
	for _, set := range p.needsList {
		for _, sub := range set.subqueues {
			if len(sub.ready) > 0 && w.isAwaited(sub.ready[0], booked, now) {
				return true
			}
			if booked == nil || booked.key == nil {
				continue
			}
			// A bucket whose key is at its limit is not ready.
			if b := p.buckets[bucketKey{sub, booked.key}]; b != nil && len(b.candidates) > 0 && w.isAwaited(b, booked, now) {
				return true
			}
		}
	}
	return false
}

// isAwaited reports whether the candidates of a bucket could use the worker or start within a
// limit, if a booking on that worker ended. booked can be nil.
func (w *Worker) isAwaited(b, booked *bucket, now int64) bool {
	limited := false
	for _, l := range b.limiters() {
		if !l.blocksWithout(0, now) {
			continue
		}
		// A reached limit is an obstacle unless the end of the booking would lift it.
		if booked == nil || !slices.Contains(booked.limiters(), l) || l.blocksWithout(1, now) {
			return false
		}
		limited = true
	}
	g, r := b.subqueue.needs.group, b.subqueue.requirement
	if o := b.subqueue.pool(); !o.IsOrdinary() { // a second attempt has an ordinary slot
		return limited && slices.ContainsFunc(g.workers, func(other *Worker) bool { return other.hasCapacityIn(o) })
	}
	if r == nil {
		r = nothing
	}
	if g.has(w) && w.accepts() && w.serves(r, now) {
		return true
	}
	return limited && slices.ContainsFunc(g.workers, func(other *Worker) bool { return other.canStart(r, now) })
}

// limiters returns the limiters that apply to the tasks of a bucket.
func (b *bucket) limiters() []*limiter {
	list := append(make([]*limiter, 0, 3), &b.subqueue.queue.limiter)
	if j := b.subqueue.job; j != nil {
		list = append(list, &j.limiter)
	}
	if b.key != nil {
		list = append(list, &b.key.limiter)
	}
	return list
}

// blocksWithout reports whether a limit would be reached if the given number of attempts had ended.
func (l *limiter) blocksWithout(ended int, now int64) bool {
	after := *l
	after.running -= ended
	blocked, _ := after.check(now)
	return blocked
}
