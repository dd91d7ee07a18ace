package placement

import "farm/scheduler/internal/heap"

// grain is the precision of rates in nanoseconds. The leader checks the clock about this often, so
// attempts that are due within this time can start together.
const grain = int64(20e6)

// Rate allows Count attempts in each Period, and up to Burst at once. A Count of 0 means no limit.
type Rate struct {
	Count  uint32
	Period int64 // nanoseconds
	Burst  uint32
}

// Limits are the limits of a queue, or of each key of a queue. The zero value has no limits.
type Limits struct {
	Concurrency uint32 // attempts that can be booked at the same time; 0: no limit
	Rate        Rate
}

// Interval returns the nanoseconds between two attempts. It rounds up, so that a period never
// has more than Count attempts, except for those that Slack allows.
func (r *Rate) Interval() int64 { return (r.Period + int64(r.Count) - 1) / int64(r.Count) }

// Slack returns the nanoseconds by which an attempt can be early. This makes bursts possible.
func (r *Rate) Slack() int64 {
	t := r.Interval()
	slack := (max(int64(r.Burst), 1) - 1) * t
	if t < grain {
		slack = max(slack, grain)
	}
	return slack
}

func (b *Limits) none() bool { return b.Concurrency == 0 && b.Rate.Count == 0 }

// limiter applies the limits of a queue, a key or a job. While a limit is reached, it is blocked,
// and its buckets are not in their heaps.
type limiter struct {
	queue   *Queue // nil for a job
	key     *key   // nil: limiter of the queue itself, or of a job
	job     *job   // nil for a queue or key
	running int    // booked attempts
	kept    int    // candidates with a reservation, which count as if they had started
	claimed int    // tasks with a claim, which count in the same way
	waiting int    // candidates in its buckets; 0 for a job, which has no rate
	// next is the time at which the next attempt would be due if all had started evenly (the
	// theoretical arrival time of the GCRA algorithm). 0 means that none has started.
	next      int64
	blocked   bool          // can be outdated while no candidate waits
	until     int64         // if blocked: time at which it unblocks itself; 0: only an event unblocks it
	heapIndex heap.Position // position in Placement.timers
}

// Before orders the limiters by the time at which they unblock, then by name.
func (l *limiter) Before(o *limiter) bool {
	switch {
	case l.until != o.until:
		return l.until < o.until
	case l.queue != o.queue:
		return l.queue.name < o.queue.name
	case l.key == nil || o.key == nil:
		return l.key == nil && o.key != nil
	}
	return l.key.name < o.key.name
}

func (l *limiter) Position() *heap.Position { return &l.heapIndex }

func (l *limiter) limits() *Limits {
	if l.job != nil {
		return &l.job.limits
	}
	if l.key != nil {
		return &l.queue.settings.KeyLimits
	}
	return &l.queue.settings.Limits
}

// paused reports whether the limiter belongs to a paused queue.
func (l *limiter) paused() bool { return l.key == nil && l.job == nil && l.queue.settings.Paused }

// check reports whether a limit is reached. until is the time at which a rate allows the next
// attempt, or 0.
func (l *limiter) check(now int64) (blocked bool, until int64) {
	b, coming := l.limits(), l.kept+l.claimed
	switch {
	case l.job.isHeld():
		return true, 0
	case l.paused():
		return true, 0
	case b.Concurrency > 0 && l.running+coming >= int(b.Concurrency):
		return true, 0
	case b.Rate.Count == 0:
		return false, 0
	}
	// early is the time by which the next attempt may precede l.next. Each coming attempt uses up
	// one interval of it.
	early := b.Rate.Slack() - int64(coming)*b.Rate.Interval()
	switch {
	case max(l.next, now)-early <= now:
		return false, 0
	case early < 0 || l.kept > 0: // the coming attempts take the whole burst, or the round ends first
		return true, 0
	}
	return true, l.next - early
}

// IsWithinLimits reports whether the limits of its queue, key and job let a candidate start. It is
// for a task whose worker the caller chooses itself, before the first Next of a command.
func (p *Placement) IsWithinLimits(t *Task) bool {
	allows := func(l *limiter) bool {
		blocked, _ := l.check(p.now)
		return !blocked
	}
	sub, k := t.bucket.subqueue, t.bucket.key
	switch {
	case !allows(&sub.queue.limiter):
		return false
	case k != nil && !allows(&k.limiter):
		return false
	}
	return sub.job == nil || allows(&sub.job.limiter)
}

// startAttempt counts an attempt that was booked.
func (p *Placement) startAttempt(l *limiter) {
	l.running++
	b := l.limits()
	if b.none() {
		return
	}
	if b.Rate.Count > 0 {
		l.next = max(l.next, p.now) + b.Rate.Interval()
		p.touchLimiter(l)
	}
	p.updateLimiter(l)
}

// endAttempt counts the end of an attempt. The rate is not restored, because the attempt may have
// started.
func (p *Placement) endAttempt(l *limiter) {
	l.running--
	if l.blocked {
		p.updateLimiter(l)
	}
}

// updateLimiter blocks or unblocks a limiter after a change, and updates the heaps of its
// buckets.
func (p *Placement) updateLimiter(l *limiter) {
	blocked, until := l.check(p.now)
	heap.Remove(&p.timers, l)
	l.until = until
	if until > 0 && l.waiting > 0 {
		heap.Push(&p.timers, l)
	}
	if blocked == l.blocked {
		return
	}
	// countKeyHeld counts only while the limiter is blocked, so just one of these two calls acts.
	l.countKeyHeld(-l.waiting)
	l.blocked = blocked
	l.countKeyHeld(l.waiting)
	if l.job != nil {
		for _, sub := range l.job.subqueues {
			p.updateSubqueue(sub)
		}
		return
	}
	if l.key == nil {
		for _, sub := range l.queue.subqueues {
			if sub.requirement == nil {
				p.updateSubqueue(sub)
			}
		}
		return
	}
	for _, b := range l.key.buckets {
		p.updateBucket(b)
	}
	for _, b := range l.key.asking {
		p.updateBucket(b)
	}
}

func (p *Placement) countWaitingFor(l *limiter, by int) {
	l.waiting += by
	l.countKeyHeld(by)
	if l.blocked {
		p.updateLimiter(l)
	}
}

// countKeyHeld adds by to Queue.keyHeld if the limiter belongs to a key and is blocked.
func (l *limiter) countKeyHeld(by int) {
	if l.key != nil && l.blocked {
		l.queue.keyHeld += by
	}
}

// applyLimits updates a limiter after its limits have changed. The next attempt waits no longer
// than the new rate requires.
func (p *Placement) applyLimits(l *limiter) {
	if r := l.limits().Rate; r.Count == 0 {
		l.next = 0
	} else {
		l.next = min(l.next, p.now+r.Slack()+r.Interval())
	}
	p.touchLimiter(l)
	p.updateLimiter(l)
}
