package placement

import "slices"

// The scheduler can start a second attempt of a slow task on another worker. That attempt may only
// use capacity that no candidate wants. CanSpare says whether it may start, and Obstructs whether
// it has come to be in the way. These methods take the log time as an argument and change nothing,
// so queries can call them.

// HasFreeSlot reports whether the worker could start an attempt at once as far as its slots go.
func (w *Worker) HasFreeSlot() bool { return w.hasSlot() }

// BelowLimits reports whether the queue, key and job of a task that has joined allow one more
// attempt.
func (t *Task) BelowLimits(now int64) bool {
	return !slices.ContainsFunc(t.bucket.limiters(), func(l *limiter) bool { return !l.allowsStart(now) })
}

// CanSpare reports whether one more attempt of a task fits on the worker at once, and neither a
// candidate nor a loop wants that slot.
func (w *Worker) CanSpare(task *Task, now int64) bool {
	if !task.group().has(w) || !w.canStart(task.requirement(), now) {
		return false
	}
	return w.unkeptSlots(task, noLoop) > 0 && !w.obstructs(nil, now)
}

// Obstructs reports whether the booking of a task on the worker keeps a candidate waiting, for the
// worker or for a limit.
func (w *Worker) Obstructs(booked *Task, now int64) bool { return w.obstructs(booked.bucket, now) }

// obstructs is Obstructs for the bucket of the booked task. If that bucket is nil, only the
// candidates that wait for the worker count, and not those that wait for a limit.
func (w *Worker) obstructs(booked *bucket, now int64) bool {
	p := w.placement
	for _, set := range p.orderedSets {
		for _, sub := range set.subqueues {
			if len(sub.ready) > 0 && w.obstructsBucket(sub.ready[0], booked, now) {
				return true
			}
			if booked == nil || booked.key == nil {
				continue
			}
			// The booking itself may fill the limit of its key, whose bucket is then not in sub.ready.
			sameKey := p.buckets[bucketKey{sub, booked.key}]
			if sameKey != nil && len(sameKey.candidates) > 0 && w.obstructsBucket(sameKey, booked, now) {
				return true
			}
		}
	}
	return false
}

// obstructsBucket reports whether the end of a booking on the worker would help the candidates of a
// waiting bucket: they could use the worker, or start elsewhere within a limit. booked is the
// bucket of the booked task, or nil.
func (w *Worker) obstructsBucket(waiting, booked *bucket, now int64) bool {
	liftsLimit := false
	for _, l := range waiting.limiters() {
		if l.allowsStart(now) {
			continue
		}
		// Nothing helps the candidates if a limit would still be reached without the booking.
		if booked == nil || !slices.Contains(booked.limiters(), l) || !l.allowsStartAfterOneEnds(now) {
			return false
		}
		liftsLimit = true
	}
	group, req := waiting.subqueue.needsSet.group, waiting.subqueue.requirement
	// A second attempt has an ordinary slot, which is of no use to the tasks of a pool.
	if pool := waiting.subqueue.pool(); !pool.IsOrdinary() {
		return liftsLimit && slices.ContainsFunc(group.workers, func(other *Worker) bool { return other.hasCapacityIn(pool) })
	}
	if req == nil {
		req = noRequirement
	}
	if group.has(w) && w.acceptsTasks() && w.serves(req, now) {
		return true
	}
	return liftsLimit && slices.ContainsFunc(group.workers, func(other *Worker) bool { return other.canStart(req, now) })
}

// allowsStartAfterOneEnds reports whether no limit would be reached with one running attempt less.
func (l *limiter) allowsStartAfterOneEnds(now int64) bool {
	after := *l
	after.running--
	return after.allowsStart(now)
}

// limiters returns the limiters that apply to the tasks of a bucket.
func (b *bucket) limiters() []*limiter {
	list := make([]*limiter, 0, 3) // for the queue, the job and the key
	list = append(list, &b.subqueue.queue.limiter)
	if j := b.subqueue.job; j != nil {
		list = append(list, &j.limiter)
	}
	if b.key != nil {
		list = append(list, &b.key.limiter)
	}
	return list
}
