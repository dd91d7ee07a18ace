package placement

// CanResume reports whether an attempt that the worker has begun earlier can be booked again. It is
// no new start, so only the needs of the task and the limits for concurrent attempts apply.
func (w *Worker) CanResume(t *Task) bool {
	sub, k := t.bucket.subqueue, t.bucket.key
	if sub.job != nil && !sub.job.limiter.hasPlace() {
		return false
	}
	return w.fits(sub.needs.needs) && sub.queue.limiter.hasPlace() && (k == nil || k.limiter.hasPlace())
}

// hasPlace reports whether one more attempt can run at the same time.
func (l *limiter) hasPlace() bool {
	most := int(l.limits().Concurrency)
	return most == 0 || l.running+l.claimed < most
}

// Resume is Book for an attempt that CanResume has allowed. It does not count for rates.
func (p *Placement) Resume(b Booking) {
	p.book(b, func(l *limiter) {
		l.running++
		if !l.limits().none() {
			p.updateLimiter(l)
		}
	})
}
