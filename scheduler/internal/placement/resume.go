package placement

// When the scheduler gives up an attempt on a silent worker, it releases the booking. If the worker
// returns before the task has started elsewhere, the old attempt can resume, and is booked again.

// CanResume reports whether an attempt that the worker has begun earlier can be booked again. It is
// no new start, so only the needs of the task and the limits for concurrent attempts apply.
func (w *Worker) CanResume(task *Task) bool {
	sub, k := task.bucket.subqueue, task.bucket.key
	if sub.job != nil && !sub.job.limiter.isBelowConcurrency() {
		return false
	}
	return w.fits(sub.needsSet.needs) && sub.queue.limiter.isBelowConcurrency() && (k == nil || k.limiter.isBelowConcurrency())
}

// isBelowConcurrency reports whether one more attempt can run at the same time.
func (l *limiter) isBelowConcurrency() bool {
	limit := int(l.limits().Concurrency)
	return limit == 0 || l.running+l.claimed < limit
}

// Resume is Book for an attempt that CanResume has allowed. It does not count for rates.
func (p *Placement) Resume(booking Booking) {
	p.book(booking, func(l *limiter) {
		l.running++
		if !l.limits().isUnlimited() {
			p.updateLimiter(l)
		}
	})
}
