package placement

import "farm/scheduler/internal/heap"

// Each queue, key and limited job has a limiter, which applies a limit of concurrent attempts and a
// rate. While a limit is reached, the limiter is blocked, and its tasks leave the heaps in which
// Next looks for candidates (see bucket.go). The end of an attempt or a timer unblocks it.
//
// A rate is the generic cell rate algorithm (GCRA). Each attempt moves the time at which the next
// one is due by an interval. An attempt may start earlier than that by a slack, which allows
// bursts.

// Units of log time. The scheduler may not import the package time.
const (
	nanosPerMillisecond = int64(1e6)
	nanosPerSecond      = int64(1e9)
)

// ratePrecision is the precision of rates. The leader checks the clock about this often, so
// attempts that are due within this time can start together.
const ratePrecision = 20 * nanosPerMillisecond

// waitsForEvent is the limiter.blockedUntil of a limiter that time does not unblock.
const waitsForEvent = 0

func divideRoundingUp(n, divisor int64) int64 { return (n + divisor - 1) / divisor }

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
func (r *Rate) Interval() int64 { return divideRoundingUp(r.Period, int64(r.Count)) }

// Slack returns the nanoseconds by which an attempt can be early. This makes bursts possible.
func (r *Rate) Slack() int64 {
	interval := r.Interval()
	slack := (max(int64(r.Burst), 1) - 1) * interval
	if interval < ratePrecision {
		slack = max(slack, ratePrecision)
	}
	return slack
}

func (l *Limits) isUnlimited() bool { return l.Concurrency == 0 && l.Rate.Count == 0 }

// limiter applies the limits of a queue, a key or a job.
type limiter struct {
	queue     *Queue // nil for a job
	key       *key   // nil: limiter of the queue itself, or of a job
	job       *job   // nil for a queue or key
	running   int    // booked attempts
	reserving int    // candidates that have reserved a worker, which count as if they had started
	claimed   int    // tasks with a claim (see Placement.Claim), which count in the same way
	waiting   int    // candidates in its buckets; 0 for a job, which has no rate
	// nextDue is the time at which the next attempt would be due if all had started evenly (the
	// theoretical arrival time of the GCRA). 0 means that none has started.
	nextDue      int64
	blocked      bool          // can be outdated while no candidate waits
	blockedUntil int64         // if blocked: time at which it unblocks itself, or waitsForEvent
	heapIndex    heap.Position // position in Placement.rateTimers
}

// Before orders the limiters by the time at which they unblock, then by name.
func (l *limiter) Before(other *limiter) bool {
	switch {
	case l.blockedUntil != other.blockedUntil:
		return l.blockedUntil < other.blockedUntil
	case l.queue != other.queue:
		return l.queue.name < other.queue.name
	case l.key == nil || other.key == nil:
		return l.key == nil && other.key != nil
	}
	return l.key.name < other.key.name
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
// attempt, or waitsForEvent.
func (l *limiter) check(now int64) (blocked bool, until int64) {
	limits := l.limits()
	promised := l.reserving + l.claimed // attempts that count before they start
	switch {
	case l.job.isHeld(), l.paused():
		return true, waitsForEvent
	case limits.Concurrency > 0 && l.running+promised >= int(limits.Concurrency):
		return true, waitsForEvent
	case limits.Rate.Count == 0:
		return false, 0
	}
	// Each promised attempt uses up one interval of the slack.
	slack := limits.Rate.Slack() - int64(promised)*limits.Rate.Interval()
	switch {
	case max(l.nextDue, now)-slack <= now:
		return false, 0
	case slack < 0: // the promised attempts take the whole burst, however much time passes
		return true, waitsForEvent
	case l.reserving > 0: // the end of this round of assignments ends the reservations, and updates l
		return true, waitsForEvent
	}
	return true, l.nextDue - slack
}

// allowsStart reports whether no limit is reached. Unlike the field blocked, it is never outdated.
func (l *limiter) allowsStart(now int64) bool {
	blocked, _ := l.check(now)
	return !blocked
}

// IsWithinLimits reports whether the limits of its queue, key and job let a candidate start. It is
// for a task whose worker the caller chooses itself, before the first Next of a command.
func (p *Placement) IsWithinLimits(task *Task) bool {
	sub, k := task.bucket.subqueue, task.bucket.key
	return sub.queue.limiter.allowsStart(p.now) &&
		(k == nil || k.limiter.allowsStart(p.now)) &&
		(sub.job == nil || sub.job.limiter.allowsStart(p.now))
}

// startAttempt counts an attempt that was booked.
func (p *Placement) startAttempt(l *limiter) {
	l.running++
	limits := l.limits()
	if limits.isUnlimited() {
		return
	}
	if limits.Rate.Count > 0 {
		l.nextDue = max(l.nextDue, p.now) + limits.Rate.Interval()
		p.markLimiterDirty(l)
	}
	p.updateLimiter(l)
}

// endAttempt counts the end of an attempt. The attempt still counts for the rate, even if it was
// revoked, because its worker may have started it.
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
	heap.Remove(&p.rateTimers, l)
	l.blockedUntil = until
	if until > 0 && l.waiting > 0 {
		heap.Push(&p.rateTimers, l)
	}
	if blocked == l.blocked {
		return
	}
	// countBlockedByKey counts only while the limiter is blocked, so just one of its two calls acts.
	l.countBlockedByKey(-l.waiting)
	l.blocked = blocked
	l.countBlockedByKey(l.waiting)

	switch {
	case l.job != nil:
		for _, sub := range l.job.subqueues {
			p.updateSubqueue(sub)
		}
	case l.key != nil:
		for _, b := range l.key.buckets {
			p.updateBucket(b)
		}
		for _, b := range l.key.requirementBuckets {
			p.updateBucket(b)
		}
	default:
		for _, sub := range l.queue.subqueues {
			if sub.requirement == nil { // the others stay in their heap while the queue is blocked
				p.updateSubqueue(sub)
			}
		}
	}
}

// countWaitingFor adds delta to the candidates of a limiter. A blocked limiter has a timer only
// while candidates wait, so it needs an update.
func (p *Placement) countWaitingFor(l *limiter, delta int) {
	l.waiting += delta
	l.countBlockedByKey(delta)
	if l.blocked {
		p.updateLimiter(l)
	}
}

// countBlockedByKey adds delta to Queue.blockedByKeys if the limiter belongs to a key and is
// blocked.
func (l *limiter) countBlockedByKey(delta int) {
	if l.key != nil && l.blocked {
		l.queue.blockedByKeys += delta
	}
}

// applyLimits updates a limiter after its limits have changed. The next attempt waits no longer
// than the new rate requires.
func (p *Placement) applyLimits(l *limiter) {
	if rate := l.limits().Rate; rate.Count == 0 {
		l.nextDue = 0
	} else {
		l.nextDue = min(l.nextDue, p.now+rate.Slack()+rate.Interval())
	}
	p.markLimiterDirty(l)
	p.updateLimiter(l)
}
