package attempts

import (
	"maps"
	"time"

	"farm/internal/work/kinds"
)

// A second process for the reads of a large object would double its memory. So these reads use the
// process of the calls, one at a time. While they have the turn, no call starts. They begin when
// the leader has answered all reports, because the process then has the committed fields.
//
// Neither side can starve the other. A turn covers only the reads that wait at its beginning, and
// starts none after turnTime. The next turn waits until the first waiting call has started. For
// example, with a steady stream of both, an object runs one call, some reads, one call, and so on.
//
// Turns only save memory and time. A read on any other process would give the same answer.

const turnTime = 100 * time.Millisecond

// readTurn is the part of a copy that only matters while it is large.
type readTurn struct {
	hasTurn  bool
	began    time.Time // start of the turn's first read; zero before
	left     int       // reads that the turn can still start
	nextCall *Attempt  // must start before the next turn; can be nil
}

func (c *readCopy) isLarge() bool { return c.ItemBytes > kinds.SmallObjectBytes }

// haveTurn reports whether the calls of a namespace must wait for reads.
func (r *reads) haveTurn(name string) bool {
	c := r.copies[name]
	return c != nil && c.hasTurn
}

// takeTurn gives the turn to the reads of a large copy, unless a call comes first.
func (t *Tracker) takeTurn(c *readCopy, start func(*Attempt) Execution) {
	if c.nextCall != nil && c.nextCall.State == Waiting {
		return
	}
	c.readTurn = readTurn{hasTurn: true}
	if ns := t.namespaces[c.Name]; ns != nil {
		ns.lent = true
	}
	if t.useTurn(c, start) {
		t.reads.turns = append(t.reads.turns, c)
	}
}

// useTurn starts the next read of a turn or ends the turn, and reports whether the turn goes on.
// The read needs no free slot, because calls would otherwise wait for the reads of other objects.
func (t *Tracker) useTurn(c *readCopy, start func(*Attempt) Execution) bool {
	ns := t.namespaces[c.Name]
	hasCall := ns != nil && (ns.running != nil || len(ns.unsettled) > 0)
	if c.active > 0 || (hasCall && len(c.waiting) > 0) {
		return true
	}
	if c.began.IsZero() {
		c.began, c.left = t.now, len(c.waiting)
	}
	if c.left > 0 && t.now.Sub(c.began) < turnTime && t.startRead(c, start) {
		c.left--
		return true
	}
	c.readTurn = readTurn{}
	if ns != nil {
		ns.lent = false
		if len(ns.queue) > 0 {
			c.nextCall = ns.queue[0]
		}
		t.enqueue(ns)
	}
	t.reads.enqueue(c)
	return false
}

// followCommit gives waiting reads the content of a namespace that the leader has just confirmed.
// Otherwise the process would load the older version for them, and then the newer one again.
func (t *Tracker) followCommit(ns *CachedNamespace) {
	c := t.reads.copies[ns.Name]
	isComplete := len(ns.Items) > 0 && len(ns.missing) == 0
	if c == nil || len(c.waiting) == 0 || !isComplete {
		return
	}
	if ns.draft != nil { // the leader also answers a store that it has not committed yet
		return
	}
	c.Version, c.DeclarationsHash = ns.Version, ns.DeclarationsHash
	c.Items, c.Large = maps.Clone(ns.Items), maps.Clone(ns.Large)
	c.ItemBytes, c.SmallBytes = ns.ItemBytes, ns.SmallBytes
	clear(c.missing)
	t.reads.count(c)
}
