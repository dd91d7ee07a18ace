package attempts

import "time"

// candidate is something that can use a slot next: an attempt with a private namespace, or
// a namespace with its first attempt.
type candidate struct {
	attempt   *Attempt
	namespace *CachedNamespace
	arrival   uint64 // its place among the candidates of all queues; 0 if it has had its turn before
}

// slotQueue contains the candidates that wait for a slot, in order of arrival. It contains
// a namespace at most once. After each attempt, the namespace returns to the end, so that
// it shares the slots fairly with others.
type slotQueue struct {
	candidates []candidate
	head       int
}

// push adds a candidate. It can put the candidate at the front only if pop has left room there, and
// otherwise appends it.
func (q *slotQueue) push(c candidate, front bool) {
	if front && q.head > 0 {
		q.head--
		q.candidates[q.head] = c
		return
	}
	if q.head > 64 && q.head > len(q.candidates)/2 { // most of the array is unused
		q.candidates = append(q.candidates[:0], q.candidates[q.head:]...)
		q.head = 0
	}
	q.candidates = append(q.candidates, c)
}

func (q *slotQueue) pop() (candidate, bool) {
	if q.head == len(q.candidates) {
		return candidate{}, false
	}
	c := q.candidates[q.head]
	q.candidates[q.head] = candidate{}
	q.head++
	return c, true
}

func (q *slotQueue) len() int { return len(q.candidates) - q.head }

// isAheadOf reports whether the queue has the earlier candidate. Neither queue may be empty.
func (q *slotQueue) isAheadOf(other *slotQueue) bool {
	return q.candidates[q.head].arrival < other.candidates[other.head].arrival
}

// first returns the first waiting attempt of the candidates, or nil.
func (q *slotQueue) first() *Attempt {
	for _, c := range q.candidates[q.head:] {
		switch ns := c.namespace; {
		case ns == nil && c.attempt.State == Waiting:
			return c.attempt
		case ns != nil && ns.waitsIn == q && ns.canStart():
			return ns.queue[0]
		}
	}
	return nil
}

func (q *slotQueue) filter(keep func(candidate) bool) {
	kept := q.candidates[:0]
	for _, c := range q.candidates[q.head:] {
		if keep(c) {
			kept = append(kept, c)
		}
	}
	clear(q.candidates[len(kept):])
	q.candidates, q.head = kept, 0
}

// enqueue adds a namespace to the slot queue if an attempt in it can start.
func (t *Tracker) enqueue(ns *CachedNamespace) {
	if !ns.canStart() {
		return
	}
	if q := t.queueFor(ns.queue[0]); ns.waitsIn != q { // its entry in another queue no longer counts
		ns.waitsIn, ns.queuedAt = q, t.now
		t.pushNew(q, candidate{namespace: ns})
	}
}

func (t *Tracker) pushNew(q *slotQueue, c candidate) {
	t.lanes.arrivals++
	c.arrival = t.lanes.arrivals
	q.push(c, false)
}

// next removes and returns the next attempt of a queue that can start, or nil. It drops outdated
// candidates.
func (t *Tracker) next(q *slotQueue) *Attempt {
	for {
		c, ok := q.pop()
		if !ok {
			return nil
		}
		switch ns := c.namespace; {
		case ns == nil:
			if c.attempt.State == Waiting {
				return c.attempt
			}
		case ns.waitsIn == q:
			ns.waitsIn = nil
			if !ns.canStart() || t.queueFor(ns.queue[0]) != q {
				t.enqueue(ns) // its first attempt may have changed
			} else if a := ns.queue[0]; t.admit(a) { // otherwise admit has dealt with the attempt
				return a
			}
		}
	}
}

// Requeue puts an attempt from Next back to the front of the slot queue.
func (t *Tracker) Requeue(a *Attempt) {
	if ns := a.Namespace; ns != nil {
		ns.waitsIn = t.queueFor(a)
		ns.waitsIn.push(candidate{namespace: ns}, true)
		return
	}
	t.queueFor(a).push(candidate{attempt: a}, true)
}

// Start records that an attempt from Next has started.
func (t *Tracker) Start(a *Attempt, e Execution, now time.Time) {
	a.State, a.execution, a.Started = Running, e, now
	if a.Pooled {
		a.pool = t.poolOf(a)
		a.pool.running++
	} else {
		t.lanes.start(a)
	}
	if ns := a.Namespace; ns != nil {
		ns.queue[0] = nil // an idle namespace would keep its last attempt in memory
		ns.queue = ns.queue[1:]
		ns.running = a
		a.Base = ns.Version
	}
	if m := memberOfCall(a); m != nil {
		t.showCall(m)
		return
	}
	t.out.Started(a.Ref())
}

// Unstart lets an attempt wait again, because its execution did not begin.
func (t *Tracker) Unstart(a *Attempt, now time.Time) {
	a.State, a.FurtherBegun = Waiting, 0
	t.leaveSlot(a)
	if ns := a.Namespace; ns != nil {
		ns.running = nil
		ns.insert(a)
		ns.queuedAt = now
	}
	t.Requeue(a)
	t.followCancellation(memberOfCall(a))
}

// ReturnWaiting returns the attempts that have waited for an ordinary slot since before a time. The
// zero time means all. All attempts of a namespace are returned together, because they cannot run
// elsewhere while earlier ones are here. A large namespace also waits for the time that its move
// would take. A working copy cannot move, so its attempts wait without a limit, also during a
// drain.
func (t *Tracker) ReturnWaiting(before time.Time) {
	late := func(since time.Time) bool { return before.IsZero() || since.Before(before) }
	t.returnLateInLanes(before)
	if !t.Draining {
		return
	}
	for _, ns := range t.namespaces { // attempts that wait for a running attempt of their namespace
		if len(ns.queue) > 0 && late(ns.queue[0].Arrived) && !t.staysInDrain(ns.queue[0]) {
			t.returnQueue(ns)
		}
	}
	for _, a := range t.Attempts() { // likewise in a series
		// A transaction lacks a.Shared while it waits for its predecessor.
		if a.State == Waiting && a.Assign.Shared != nil && a.Shared == nil && late(a.Arrived) {
			t.Return(a)
		}
	}
}

// returnLate is the part of ReturnWaiting for the candidates of one queue. The first few
// candidates, as many as owed, get laneWait as extra time.
func (t *Tracker) returnLate(q *slotQueue, before time.Time, owed int) {
	late := func(since time.Time) bool { return before.IsZero() || since.Before(before) }
	nextWait := func() time.Duration {
		owed--
		if owed < 0 {
			return 0
		}
		return laneWait
	}
	q.filter(func(c candidate) bool {
		if a := c.attempt; a != nil {
			if a.State == Waiting && late(a.queuedAt.Add(nextWait())) {
				t.Return(a)
			}
			return a.State == Waiting
		}
		ns := c.namespace
		if ns.waitsIn != q { // an outdated entry
			return false
		}
		var stay time.Duration
		if !t.Draining {
			stay = ns.moveTime() + ns.openingTime() + nextWait()
		}
		if ns.canStart() && !(late(ns.queuedAt.Add(stay)) && late(ns.queue[0].Arrived.Add(stay))) {
			return true
		}
		mustLeave := before.IsZero()
		if t.Draining {
			mustLeave = t.DropsWorkingCopies
		}
		// The attempt continues a working copy, which cannot move.
		if ns.canStart() && ns.queue[0].workingCopy > 0 && !mustLeave {
			return true
		}
		ns.waitsIn = nil
		if ns.canStart() {
			t.returnQueue(ns)
		}
		return false
	})
}

func (t *Tracker) returnQueue(ns *CachedNamespace) {
	queue := ns.queue
	ns.queue = nil
	for _, a := range queue {
		t.Return(a)
	}
}
