package placement

import "slices"

// A transaction that waits for its namespaces or a worker must not lose its place under a limit to
// other tasks meanwhile. So it gets a claim, which holds one start within the limits of its queue,
// key and job. For the other tasks, the claim counts like an attempt that begins just now.
//
// No limit holds back the task itself, because it moves to a bucket of Placement.claimQueue, which
// has no limits. The task still counts as a live task of its own queue and key. The caller stores
// claims, and ends them before it changes the limits or lets the task leave.

// Limited reports whether a task that has joined has a paused queue, or limits of its queue, key or
// job. It returns false while the task has a claim.
func (t *Task) Limited() bool {
	sub := t.bucket.subqueue
	settings := &sub.queue.settings
	keyLimited := t.bucket.key != nil && !settings.KeyLimits.isUnlimited()
	return settings.Paused || !settings.Limits.isUnlimited() || keyLimited || sub.job != nil
}

// HasRate reports whether a rate applies to a task that has joined, and has no claim.
func (t *Task) HasRate() bool {
	return slices.ContainsFunc(t.bucket.limiters(), func(l *limiter) bool { return l.limits().Rate.Count > 0 })
}

// HasClaim reports whether the task is between Claim and Unclaim or Book. It is then in the queue
// Placement.claimQueue, which is the only one without a name.
func (t *Task) HasClaim() bool { return t.bucket != nil && t.bucket.subqueue.queue.name == "" }

// Claim gives a claim to a task that is BelowLimits and not booked. The task stays a candidate if
// it was.
func (p *Placement) Claim(task *Task) {
	subKey := task.bucket.subqueue.key()
	// An extra bucket remembers the task's queue, key and job. It counts the task, so that the job
	// is not removed. It lacks the needs and the requirement, which can change meanwhile.
	noNeeds := p.defaultBucket.subqueue.needsSet
	claimed := p.openBucket(subqueueKey{queue: subKey.queue, needsSet: noNeeds, job: subKey.job}, task.bucket.key)
	claimed.tasks++
	p.claims[task] = claimed

	// The task itself moves to a bucket without limits of a queue, job or key.
	subKey.queue = p.claimQueue
	subKey.job = nil
	p.move(task, p.openBucket(subKey, nil))
	p.countClaim(claimed, 1)
}

// Unclaim is the opposite of Claim. It does nothing if the task has no claim.
func (p *Placement) Unclaim(task *Task) {
	if !task.HasClaim() {
		return
	}
	subKey := task.bucket.subqueue.key()
	claimed := p.claims[task]
	delete(p.claims, task)
	p.countClaim(claimed, -1)

	// The task returns to its own queue, job and key.
	subKey.queue = claimed.subqueue.queue
	subKey.job = claimed.subqueue.job
	p.move(task, p.openBucket(subKey, claimed.key))
	claimed.tasks--
	p.removeEmptyBucket(claimed)
}

// countClaim adds delta to the claims of the limiters of a bucket.
func (p *Placement) countClaim(b *bucket, delta int) {
	for _, l := range b.limiters() {
		l.claimed += delta
		p.updateLimiter(l)
	}
}
