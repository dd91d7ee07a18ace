package attempts

import (
	"maps"
	"slices"
	"time"

	"farm/internal/work/kinds"
)

// If the reads of an object had their own decoded copy of its fields, they would decode each new
// version, and double the object's memory. So unless the object is tiny, its reads use the decoded
// fields of the calls, one at a time. While the reads have the turn, no call starts. The reads
// begin when the leader has answered all reports, because the process then has the committed
// fields.
//
// Neither side can starve the other. A turn covers only the reads that wait at its beginning, and
// starts none after turnTime. The next turn waits until the first waiting call has started. For
// example, with a steady stream of both, an object runs one call, some reads, one call, and so on.
//
// The reads and calls of a small object wait for each other only about as long as its decoding
// would take. That is maxTurnWait, such as 50 ms for 500 kB. If a call or a read takes longer, the
// reads run apart for a while: on fields of their own, beside the calls and beside each other. They
// also do so if they crowd on a version that has lasted long, because one decoding then serves
// many. The reads of a small object with a cache always run apart; its executor sets
// CachedNamespace.ReadsApart.
//
// A "copy" below is a readCopy: the committed version of an object, with its waiting reads.
//
// Turns only save memory and time. A read on any other process would give the same answer.

const (
	turnTime = 100 * time.Millisecond
	// decodingPerByte is the time for the slow kinds of values, such as maps of pointers.
	decodingPerByte = 100 * time.Nanosecond
	// Reads run apart for apartFactor times maxTurnWait. That limits the share of their time that
	// the others lose by waiting for a slow method.
	apartFactor = 30
)

// readTurn records whether the reads of a copy have the turn. A tiny copy takes no turns.
type readTurn struct {
	hasTurn   bool
	began     time.Time // start of the turn's first read; zero before
	readsLeft int       // reads that the turn can still start
	current   *Attempt  // the last read of the turn; can be nil
	nextCall  *Attempt  // must start before the next turn; can be nil

	stalledSince time.Time // since when the reads have waited for calls; zero if they do not
	apartUntil   time.Time
}

func (c *readCopy) isLarge() bool { return c.size() > kinds.SmallObjectBytes }

// maxTurnWait returns the longest wait for the turn of a small copy.
func (c *readCopy) maxTurnWait() time.Duration {
	return max(time.Duration(c.size())*decodingPerByte, SlowRead)
}

// takesTurns reports whether the next read of a copy takes turns with the calls.
func (t *Tracker) takesTurns(c *readCopy) bool {
	if c.isLarge() {
		return true
	}
	if c.size() <= kinds.TinyObjectBytes || t.now.Before(c.apartUntil) {
		return false
	}
	// With a working copy, the fields of the calls are not the committed ones.
	if ns := t.namespaces[c.Name]; ns != nil && (ns.workingCopy != nil || ns.ReadsApart) {
		return false
	}
	isCrowded := c.running+len(c.waiting) > 1
	isVersionRecent := t.now.Sub(c.changedAt) < apartFactor*c.maxTurnWait()
	return !isCrowded || isVersionRecent
}

// keepsWaiting reports whether the reads and calls of a copy should go on waiting for each other,
// in a wait that has begun at the given time. If not, it lets the reads run apart.
func (t *Tracker) keepsWaiting(c *readCopy, since time.Time) bool {
	if c.isLarge() {
		return true
	}
	if t.now.Sub(since) < c.maxTurnWait() {
		t.reads.hasTimedWait = true
		return true
	}
	c.stalledSince = time.Time{}
	c.apartUntil = t.now.Add(apartFactor * c.maxTurnWait())
	return false
}

// waitsForCalls is keepsWaiting for reads that wait for the calls of their object.
func (t *Tracker) waitsForCalls(c *readCopy) bool {
	if c.stalledSince.Before(c.waiting[0].Arrived) { // it is zero, or earlier reads have ended without running
		c.stalledSince = t.now
	}
	return t.keepsWaiting(c, c.stalledSince)
}

// haveTurn reports whether the calls of a namespace must wait for reads.
func (r *reads) haveTurn(name string) bool {
	c := r.copies[name]
	return c != nil && c.hasTurn
}

// takeTurn gives the turn to the waiting reads of a copy, unless a call comes first. If the reads
// should no longer wait for the calls, it starts the first read apart.
func (t *Tracker) takeTurn(c *readCopy, start func(*Attempt) Execution) {
	if c.nextCall != nil && c.nextCall.State == Waiting {
		if !t.waitsForCalls(c) {
			t.startReadApart(c, start)
		}
		return
	}
	c.hasTurn, c.nextCall = true, nil
	if ns := t.namespaces[c.Name]; ns != nil {
		ns.lentToReads = true // no call starts during the turn
	}
	if t.useTurn(c, start) {
		t.reads.turns = append(t.reads.turns, c)
	} else if !t.takesTurns(c) {
		t.startReadApart(c, start)
	}
}

// startReadApart starts the first read of a copy on decoded fields of its own, if it can.
func (t *Tracker) startReadApart(c *readCopy, start func(*Attempt) Execution) {
	t.startRead(c, nil, start)
}

// useTurn starts the next read of a turn or ends the turn, and reports whether the turn goes on.
func (t *Tracker) useTurn(c *readCopy, start func(*Attempt) Execution) bool {
	ns := t.namespaces[c.Name]
	var goesOn bool
	switch {
	// A read of the turn still runs.
	case c.current != nil && slices.Contains(t.reads.running, c.current):
		isAwaited := len(c.waiting) > 0 || (ns != nil && len(ns.queue) > 0)
		goesOn = !isAwaited || (t.takesTurns(c) && t.keepsWaiting(c, c.current.Started))
	case len(c.waiting) == 0:
		goesOn = false
	// The process does not have the committed fields yet.
	case ns != nil && (ns.running != nil || len(ns.unsettled) > 0):
		goesOn = t.waitsForCalls(c)
	default:
		goesOn = t.startInTurn(c, ns, start)
	}
	if !goesOn {
		t.endTurn(c, ns)
	}
	return goesOn
}

// startInTurn starts a further read of a turn if it may, and reports whether it has. ns can be nil.
func (t *Tracker) startInTurn(c *readCopy, ns *CachedNamespace, start func(*Attempt) Execution) bool {
	if c.began.IsZero() {
		c.began, c.readsLeft = t.now, len(c.waiting)
	}
	c.stalledSince = time.Time{}
	isOver := c.readsLeft == 0 || t.now.Sub(c.began) >= min(turnTime, c.maxTurnWait())
	// A large object needs no free slot. It has waited for its calls, and cannot run apart.
	hasSlot := c.isLarge() || t.hasSlot(t.reads.queueOf(c.waiting[0]))
	if isOver || !hasSlot || !t.takesTurns(c) {
		return false
	}
	c.readsLeft--
	c.current = t.startRead(c, ns, start)
	return c.current != nil
}

// endTurn lets the calls of a copy start again. ns can be nil.
func (t *Tracker) endTurn(c *readCopy, ns *CachedNamespace) {
	c.readTurn = readTurn{apartUntil: c.apartUntil}
	if ns != nil {
		// The copy may have been dropped, and a new copy of the namespace may have the turn.
		ns.lentToReads = t.reads.haveTurn(c.Name)
		if len(ns.queue) > 0 {
			c.nextCall = ns.queue[0]
			if !c.isLarge() { // all waiting calls go first, so that they share their log entries
				c.nextCall = ns.queue[len(ns.queue)-1]
			}
		}
		t.enqueue(ns)
	}
	t.reads.enqueue(c)
}

// refreshReadCopy gives waiting reads the content of a namespace that the leader has just
// confirmed. Otherwise the process would load the older version for them, and then the newer one
// again.
func (t *Tracker) refreshReadCopy(ns *CachedNamespace) {
	c := t.reads.copies[ns.Name]
	isComplete := len(ns.Items) > 0 && len(ns.missing) == 0
	if c == nil || len(c.waiting) == 0 || !isComplete {
		return
	}
	if ns.workingCopy != nil { // the leader also answers a store that it has not committed yet
		return
	}
	c.Version, c.DeclarationsHash, c.changedAt = ns.Version, ns.DeclarationsHash, t.now
	c.Items, c.Large = maps.Clone(ns.Items), maps.Clone(ns.Large)
	c.ItemBytes, c.SmallBytes = ns.ItemBytes, ns.SmallBytes
	clear(c.missing)
	t.reads.recount(c)
}
