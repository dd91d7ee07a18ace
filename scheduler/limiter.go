package scheduler

import (
	"slices"
	"strings"
)

// Limits of rates.
const (
	MaxRateCount  = 1_000_000                // attempts in the period of a rate, and in a burst
	MaxRatePeriod = 366 * 24 * 3600 * second // nanoseconds of a period, and of the pause after which a full burst is possible
	minRatePeriod = int64(1e6)
	minInterval   = int64(1e3) // nanoseconds between two attempts: a million attempts in a second
	// grain is the precision of rates in nanoseconds. The leader checks the clock about this
	// often, so attempts that are due within this time can start together.
	grain = int64(20e6)
)

// Rate is a limit on the number of attempts that start in a period. Count attempts can start in
// each Period, evenly distributed, and up to Burst at once after a pause. A Count of 0 means no
// limit, and a Burst of 0 means 1.
type Rate struct {
	Count  uint32
	Period int64 // nanoseconds
	Burst  uint32
}

// interval returns the nanoseconds between two attempts. It rounds up, so that a period never
// has more than Count attempts, except for those that slack allows.
func (r *Rate) interval() int64 { return (r.Period + int64(r.Count) - 1) / int64(r.Count) }

// slack returns the nanoseconds by which an attempt can be early. This makes bursts possible.
func (r *Rate) slack() int64 {
	t := r.interval()
	slack := (max(int64(r.Burst), 1) - 1) * t
	if t < grain {
		slack = max(slack, grain)
	}
	return slack
}

func (r *Rate) allowed() Result {
	switch {
	case r.Count == 0 && r.Period == 0 && r.Burst == 0:
		return Result{Code: OK}
	case r.Count == 0 || r.Count > MaxRateCount || r.Burst > MaxRateCount || r.Period < minRatePeriod || r.Period > MaxRatePeriod:
		return refuse(Invalid, "a rate must allow 1 to %d attempts in a period of 1 ms to 366 days", MaxRateCount)
	case r.interval() < minInterval:
		return refuse(Invalid, "a rate cannot allow more than a million attempts in a second")
	case int64(r.Burst) > MaxRatePeriod/r.interval():
		return refuse(Invalid, "a burst of %d is too high for this rate: use at most %d", r.Burst, MaxRatePeriod/r.interval())
	}
	return Result{Code: OK}
}

// LimiterSettings are the limits of a queue, or of each key of a queue. The zero value has no limits.
type LimiterSettings struct {
	Concurrency uint32 // attempts that can be assigned at the same time; 0: no limit
	Rate        Rate
}

func (b *LimiterSettings) none() bool { return b.Concurrency == 0 && b.Rate.Count == 0 }

// limiter applies the limits of a queue or a key. While a limit is reached, it is blocked, and
// its buckets are not in their heaps.
type limiter struct {
	queue   *queue
	key     *key // nil: limiter of the queue itself
	running int  // assigned attempts
	waiting int  // candidates in its buckets
	// next is the time at which the next attempt would be due if all had started evenly (the
	// theoretical arrival time of the GCRA algorithm). 0 means that none has started.
	next      int64
	blocked   bool  // can be outdated while no candidate waits
	until     int64 // if blocked: time at which it unblocks itself; 0: only an event unblocks it
	heapIndex int   // position in placement.timers, -1 if it is not there
}

// before orders the limiters by the time at which they unblock, then by name.
func (l *limiter) before(o *limiter) bool {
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

func (l *limiter) setPosition(i int) { l.heapIndex = i }
func (l *limiter) position() int     { return l.heapIndex }

func (l *limiter) limits() *LimiterSettings {
	if l.key != nil {
		return &l.queue.keyLimits
	}
	return &l.queue.limits
}

// check reports whether a limit is reached. until is the time at which a rate allows the next
// attempt, or 0.
func (l *limiter) check(now int64) (blocked bool, until int64) {
	b := l.limits()
	switch {
	case l.key == nil && l.queue.paused:
		return true, 0
	case b.Concurrency > 0 && l.running >= int(b.Concurrency):
		return true, 0
	case b.Rate.Count > 0 && l.next-b.Rate.slack() > now:
		return true, l.next - b.Rate.slack()
	}
	return false, 0
}

// startAttempt counts an attempt that was assigned.
func (p *placement) startAttempt(l *limiter) {
	l.running++
	b := l.limits()
	if b.none() {
		return
	}
	if b.Rate.Count > 0 {
		l.next = max(l.next, p.now) + b.Rate.interval()
		p.touchLimiter(l)
	}
	p.updateLimiter(l)
}

// endAttempt counts the end of an attempt. The rate is not restored, because the attempt may have
// started.
func (p *placement) endAttempt(l *limiter) {
	l.running--
	if l.blocked {
		p.updateLimiter(l)
	}
}

// updateLimiter blocks or unblocks a limiter after a change, and updates the heaps of its
// buckets.
func (p *placement) updateLimiter(l *limiter) {
	blocked, until := l.check(p.now)
	p.timers.remove(l)
	l.until = until
	if until > 0 && l.waiting > 0 {
		p.timers.push(l)
	}
	if blocked == l.blocked {
		return
	}
	l.countKeyHeld(-l.waiting)
	l.blocked = blocked
	l.countKeyHeld(l.waiting)
	if l.key == nil {
		for _, sub := range l.queue.subqueues {
			p.updateSubqueue(sub)
		}
		return
	}
	for _, b := range l.key.buckets {
		p.updateBucket(b)
	}
}

// openLimiters unblocks the limiters whose time has come.
func (p *placement) openLimiters() {
	for p.timers.len() > 0 && p.timers.min().until <= p.now {
		p.updateLimiter(p.timers.min())
	}
}

func (p *placement) countWaitingFor(l *limiter, by int) {
	l.waiting += by
	l.countKeyHeld(by)
	if l.blocked {
		p.updateLimiter(l)
	}
}

// countKeyHeld adds by to queue.keyHeld if the limiter belongs to a key and is blocked.
func (l *limiter) countKeyHeld(by int) {
	if l.key != nil && l.blocked {
		l.queue.keyHeld += by
	}
}

// applyLimits updates a limiter after its limits have changed. The next attempt waits no longer
// than the new rate requires.
func (p *placement) applyLimits(l *limiter) {
	if r := l.limits().Rate; r.Count == 0 {
		l.next = 0
	} else {
		l.next = min(l.next, p.now+r.slack()+r.interval())
	}
	p.touchLimiter(l)
	p.updateLimiter(l)
}

// ---- keys ----

// key is a name for tasks of a queue that share limits.
type key struct {
	name      string
	limiter   limiter
	tasks     int // live tasks
	buckets   []*bucket
	heapIndex int // position in placement.idle, -1 if it is not there
	// served is the value of State.Order when the last attempt of the key ended. 0 means that
	// none has ended.
	served   uint64
	counting bool // its number of running attempts is changing, see changeRunning

	dirty, stored, gone bool
}

// before orders the keys without tasks by the time at which their rates no longer matter.
func (k *key) before(o *key) bool {
	a, b := &k.limiter, &o.limiter
	if a.next != b.next {
		return a.next < b.next
	}
	if a.queue != b.queue {
		return a.queue.name < b.queue.name
	}
	return k.name < o.name
}

func (k *key) setPosition(i int) { k.heapIndex = i }
func (k *key) position() int     { return k.heapIndex }

func keyKey(queue, key string) string { return "K/" + queue + "/" + key }

func (p *placement) openKey(q *queue, name string) *key {
	k := q.keys[name]
	if k == nil {
		k = &key{name: name, heapIndex: -1}
		k.limiter = limiter{queue: q, key: k, heapIndex: -1}
		q.keys[name] = k
		p.keys++
	}
	return k
}

// removeIdleKey removes a key without tasks, at once or when its rate no longer matters.
func (p *placement) removeIdleKey(k *key) {
	p.idle.remove(k)
	switch {
	case k.tasks > 0:
	case k.limiter.next > p.now:
		p.idle.push(k)
	default:
		k.gone = true
		delete(k.limiter.queue.keys, k.name)
		p.keys--
		p.timers.remove(&k.limiter)
		if k.stored {
			p.rec.Delete(keyKey(k.limiter.queue.name, k.name))
		}
	}
}

// expireKeys removes the keys without tasks whose rates no longer matter.
func (p *placement) expireKeys() {
	for p.idle.len() > 0 && p.idle.min().limiter.next <= p.now {
		p.removeIdleKey(p.idle.min())
	}
}

// keysByName returns the keys of a queue, by name.
func (q *queue) keysByName() []*key {
	out := make([]*key, 0, len(q.keys))
	for _, k := range q.keys { // sorted below
		out = append(out, k)
	}
	slices.SortFunc(out, func(a, b *key) int { return strings.Compare(a.name, b.name) })
	return out
}
