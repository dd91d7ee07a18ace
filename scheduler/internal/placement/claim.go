package placement

import "slices"

// A claim holds one start within the limits of a queue, key and job for a task that waits for
// something else. For the other tasks it counts like an attempt that begins just now.
//
// No limit holds back the task itself, because it moves to a bucket of Placement.claimants. It
// still counts as a task of its queue and key. The caller stores claims, and ends them before it
// changes the limits or lets the task leave.

// Limited reports whether a task that has joined has a paused queue, or limits of its queue, key or
// job. It returns false while the task has a claim.
func (t *Task) Limited() bool {
	sub := t.bucket.subqueue
	settings := &sub.queue.settings
	keyLimited := t.bucket.key != nil && !settings.KeyLimits.none()
	return settings.Paused || !settings.Limits.none() || keyLimited || sub.job != nil
}

// HasRate reports whether a rate applies to a task that has joined, and has no claim.
func (t *Task) HasRate() bool {
	return slices.ContainsFunc(t.bucket.limiters(), func(l *limiter) bool { return l.limits().Rate.Count > 0 })
}

// HasClaim reports whether the task is between Claim and Unclaim or Book. It is then in the queue
// Placement.claimants, which is the only one without a name.
func (t *Task) HasClaim() bool { return t.bucket != nil && t.bucket.subqueue.queue.name == "" }

// Claim gives a claim to a task that is BelowLimits and not booked. The task stays a candidate if
// it was.
func (p *Placement) Claim(t *Task) {
	at := t.bucket.subqueue.key()
	// This bucket keeps the job alive. It lacks the needs and the requirement of the task, which
	// can change meanwhile.
	limits := p.openBucket(subqueueKey{queue: at.queue, needs: p.defaultBucket.subqueue.needs, job: at.job}, t.bucket.key)
	limits.tasks++
	p.claims[t] = limits
	at.queue, at.job = p.claimants, nil
	p.move(t, p.openBucket(at, nil))
	p.countClaim(limits, 1)
}

// Unclaim is the opposite of Claim. It does nothing if the task has no claim.
func (p *Placement) Unclaim(t *Task) {
	if !t.HasClaim() {
		return
	}
	at, limits := t.bucket.subqueue.key(), p.claims[t]
	delete(p.claims, t)
	p.countClaim(limits, -1)
	at.queue, at.job = limits.subqueue.queue, limits.subqueue.job
	p.move(t, p.openBucket(at, limits.key))
	limits.tasks--
	p.removeEmptyBucket(limits)
}

// countClaim adds by to the claims of the limiters of a bucket.
func (p *Placement) countClaim(b *bucket, by int) {
	for _, l := range b.limiters() {
		l.claimed += by
		p.updateLimiter(l)
	}
}
