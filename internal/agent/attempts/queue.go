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
//
// Nothing removes a candidate from the middle. It becomes outdated instead, and is dropped later:
// an attempt when it no longer waits, and a namespace when its waitsIn no longer names this queue.
type slotQueue struct {
	candidates []candidate
	head       int // index of the first candidate; pop has taken those before it
}

// pushFront adds a candidate at the front if pop has left room there, and otherwise at the end.
func (q *slotQueue) pushFront(c candidate) {
	if q.head == 0 {
		q.pushBack(c)
		return
	}
	q.head--
	q.candidates[q.head] = c
}

func (q *slotQueue) pushBack(c candidate) {
	const maxUnused = 64 // fewer unused elements are not worth a copy
	if q.head > maxUnused && q.head > len(q.candidates)/2 {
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

// filter drops the candidates that keep rejects, and compacts the queue.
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

// pushNew adds a candidate at the end of a queue, with the next number of arrival.
func (t *Tracker) pushNew(q *slotQueue, c candidate) {
	t.lanes.arrivals++
	c.arrival = t.lanes.arrivals
	q.pushBack(c)
}

// next removes and returns the next attempt of a queue that can start, or nil. It drops outdated
// candidates.
func (t *Tracker) next(q *slotQueue) *Attempt {
	for {
		c, ok := q.pop()
		if !ok {
			return nil
		}
		ns := c.namespace
		if ns == nil {
			if c.attempt.State == Waiting {
				return c.attempt
			}
			continue
		}
		if ns.waitsIn != q {
			continue
		}
		ns.waitsIn = nil
		if !ns.canStart() || t.queueFor(ns.queue[0]) != q {
			t.enqueue(ns) // its first attempt may have changed
			continue
		}
		if a := ns.queue[0]; t.admit(a) { // otherwise admit has dealt with the attempt
			return a
		}
	}
}

// Requeue puts an attempt from Next back into its slot queue. The attempt goes to the front if there
// is room, as there is right after Next. It can go to the end if pushBack or filter has compacted
// the queue since. The order within a namespace stays in either case.
func (t *Tracker) Requeue(a *Attempt) {
	if ns := a.Namespace; ns != nil {
		ns.waitsIn = t.queueFor(a)
		ns.waitsIn.pushFront(candidate{namespace: ns})
		return
	}
	t.queueFor(a).pushFront(candidate{attempt: a})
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
		t.markReporterStarted(m) // the leader does not know the calls of the fast path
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
	t.stopCallIfCancelled(memberOfCall(a))
}

// ReturnWaiting returns the attempts that have waited for an ordinary slot since before a time. The
// zero time makes every attempt late. All attempts of a namespace are returned together, because
// they cannot run elsewhere while earlier ones are here. A large namespace also waits for the time
// that its move would take.
//
// A working copy cannot move, so returning its attempts costs the loop its unstored rounds. These
// attempts stay however late they are, with two exceptions. Outside a drain, the zero time returns
// them. During a drain, which waits for the loop's store, only DropsWorkingCopies does.
func (t *Tracker) ReturnWaiting(before time.Time) {
	t.returnLateInLanes(before)
	if !t.Draining {
		return
	}
	for _, ns := range t.namespaces { // attempts that wait for a running attempt of their namespace
		if len(ns.queue) > 0 && isLate(ns.queue[0].Arrived, before) && !t.staysInDrain(ns.queue[0]) {
			t.returnQueue(ns)
		}
	}
	for _, a := range t.Attempts() { // transactions that wait for their predecessor in a series
		awaitsPredecessor := a.State == Waiting && a.Assign.Shared != nil && a.Shared == nil
		if awaitsPredecessor && isLate(a.Arrived, before) {
			t.Return(a)
		}
	}
}

// isLate reports whether a wait has begun before a time. The zero time makes every wait late.
func isLate(since, before time.Time) bool { return before.IsZero() || since.Before(before) }

// returnLate is the part of ReturnWaiting for the candidates of one queue.
//
// Store intervals can borrow idle slots, and give them back when their attempts end (see lanes.go).
// owedSlots is the number of such slots that are due to this queue. As many of its first candidates
// will soon start, so they may wait longer, by laneWait.
func (t *Tracker) returnLate(q *slotQueue, before time.Time, owedSlots int) {
	takeLaneWait := func() time.Duration {
		if owedSlots <= 0 {
			return 0
		}
		owedSlots--
		return laneWait
	}
	q.filter(func(c candidate) (keep bool) {
		if a := c.attempt; a != nil {
			if a.State == Waiting && isLate(a.queuedAt.Add(takeLaneWait()), before) {
				t.Return(a)
			}
			return a.State == Waiting
		}
		ns := c.namespace
		if ns.waitsIn != q { // an outdated entry
			return false
		}
		var extraWait time.Duration
		if !t.Draining {
			extraWait = ns.moveTime() + ns.openingTime() + takeLaneWait()
		}
		if !ns.canStart() { // enqueue adds it again when it can start
			ns.waitsIn = nil
			return false
		}
		if t.mayGoOnWaiting(ns, before, extraWait) {
			return true
		}
		ns.waitsIn = nil
		t.returnQueue(ns)
		return false
	})
}

// mayGoOnWaiting reports whether ReturnWaiting leaves a namespace that can start in its slot queue.
func (t *Tracker) mayGoOnWaiting(ns *CachedNamespace, before time.Time, extraWait time.Duration) bool {
	first := ns.queue[0]
	// The first attempt can be newer than the namespace's place in the queue, or older. The wait for
	// a slot begins with the later of the two.
	if !isLate(ns.queuedAt.Add(extraWait), before) || !isLate(first.Arrived.Add(extraWait), before) {
		return true
	}
	givesUpWorkingCopies := before.IsZero()
	if t.Draining {
		givesUpWorkingCopies = t.DropsWorkingCopies
	}
	continuesWorkingCopy := first.earlierTasks > 0
	return continuesWorkingCopy && !givesUpWorkingCopies
}

// returnQueue gives all waiting attempts of a namespace back to the leader.
func (t *Tracker) returnQueue(ns *CachedNamespace) {
	queue := ns.queue
	ns.queue = nil
	for _, a := range queue {
		t.Return(a)
	}
}
