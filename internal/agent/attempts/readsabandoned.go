package attempts

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/work/taskopts"
)

// A running read is abandoned when the leader ends it, because its caller has left or its timeout
// is over. It may be filling a cache, without which the next caller would leave too. So it runs on
// until other work needs something that it holds, and at most for the timeout of its assignment.
//
// Nobody can tell such a read from one that never returns. Two rules let a slow read finish
// although its callers keep coming back, and keep an endless read from starving other reads:
//
//   - One abandoned read of each object can move to a spare slot, where it delays no other read.
//     The other abandoned reads end when a read lacks a slot.
//   - When a read is ended for another one, the next abandoned read of its method and object gets a
//     leeway of twice its time. During the leeway it keeps its spare slot. If the reads of its
//     object run one at a time, because the object is large or a counted resource is used up, the
//     reads of methods with a leeway also wait for it. Calls, other methods and other objects never
//     do.
//
// For example, the index of a large object takes five seconds, and callers wait for three. The
// second caller ends the first read. The third one waits for the second read, which has six
// seconds, and then gets its answer.

// leastLeeway is the shortest leeway. Twice the time of a read that was ended early would be
// useless.
const leastLeeway = time.Second

// abandonment is the part of an Attempt that only an abandoned read has.
type abandonment struct {
	inSpareSlot bool
	isEnding    bool // its execution has been discarded
}

// spareSlots returns the number of abandoned reads that can run beside the slots for reads.
func (t *Tracker) spareSlots() int { return t.ReadSlots() / 2 }

// reviewAbandoned ends the abandoned reads that are in the way. It reports whether it must look
// again soon. The caller has just started all reads that can run.
func (t *Tracker) reviewAbandoned() (again bool) {
	r := &t.reads
	if len(r.abandoned) == 0 {
		return false
	}
	lacksSlot := slices.ContainsFunc(r.lines, func(l *readLine) bool { return l.hasWaitingReads() && !t.hasSlot(l) })
	for _, a := range r.abandoned {
		c := a.readOf
		crowdsObject := len(c.waiting) > 0 && !c.isLarge() && !t.isBelowHalf(c)
		isNeeded := (lacksSlot || crowdsObject) && !a.inSpareSlot
		switch {
		case a.isEnding: // already discarded
		case t.Draining, t.delaysCall(a), t.delaysOtherObject(a):
			a.discardRead()
		case isNeeded && t.takeOverSpareSlot(a):
			again = true // a waiting read can start in the freed slot
		case !isNeeded && !t.excludesReads(a): // it is in nobody's way
		case !isNeeded && c.keepsWaitingFor(a, t.now):
			again = true
		default:
			a.displace(t.now)
		}
	}
	return again
}

// fillSpareSlots moves abandoned reads to the free spare slots, at most one for each object.
func (t *Tracker) fillSpareSlots() {
	r := &t.reads
	for _, a := range r.abandoned {
		if r.spare < t.spareSlots() && a.readOf.spare == 0 && !a.isEnding {
			r.setSpare(a, true)
		}
	}
}

// takeOverSpareSlot gives a read the spare slot of one whose leeway is over, and reports whether
// there was one. Otherwise a few reads that never return would leave no slot for filling a cache.
func (t *Tracker) takeOverSpareSlot(a *Attempt) bool {
	for _, old := range t.reads.abandoned {
		isOtherMethod := old.readOf == a.readOf && old.Work.GetCall() != a.Work.GetCall()
		// Each object has at most one spare slot, so an object that has one can only pass it to
		// another of its methods.
		isRival := old.inSpareSlot && (a.readOf.spare == 0 || isOtherMethod)
		tenure := min(max(old.leeway(), leastLeeway), taskopts.ReadTimeout)
		if isRival && t.now.Sub(old.Started) >= tenure {
			old.displace(t.now)
			t.reads.setSpare(old, false)
			t.reads.setSpare(a, true)
			return true
		}
	}
	return false
}

// setSpare moves a read into a spare slot, or out of it.
func (r *reads) setSpare(a *Attempt, isSpare bool) {
	a.inSpareSlot = isSpare
	n := 1
	if !isSpare {
		n = -1
	}
	r.spare += n
	r.lineOf(a).spare += n
	a.readOf.spare += n
}

// hasTurnOfLarge reports whether the read is the running one of a large object. All other calls and
// reads of that object then wait for its end.
func (a *Attempt) hasTurnOfLarge() bool { return a.readOf.current == a && a.readOf.isLarge() }

func (t *Tracker) delaysCall(a *Attempt) bool {
	ns := t.namespaces[a.readOf.Name]
	return a.hasTurnOfLarge() && ns != nil && len(ns.queue) > 0
}

// delaysOtherObject reports whether a read of another object may wait for the resources of a read.
func (t *Tracker) delaysOtherObject(a *Attempt) bool {
	return a.HoldsUnits && slices.ContainsFunc(t.reads.refused, func(c *readCopy) bool { return c != a.readOf })
}

// excludesReads reports whether reads of the same object wait for the end of a read.
func (t *Tracker) excludesReads(a *Attempt) bool {
	c := a.readOf
	if len(c.waiting) == 0 {
		return false
	}
	holdsWantedUnits := a.HoldsUnits && slices.Contains(t.reads.refused, c)
	return a.hasTurnOfLarge() || holdsWantedUnits
}

// keepsWaitingFor reports whether all waiting reads of a copy let an abandoned read run on.
func (c *readCopy) keepsWaitingFor(a *Attempt, now time.Time) bool {
	ran := now.Sub(a.Started)
	isUrgent := func(waiting *Attempt) bool {
		_, isSlow := c.leeways[waiting.Work.GetCall()]
		// With other arguments, even the same method can be quick.
		mayBeQuick := !bytes.Equal(waiting.Assign.Work, a.Assign.Work)
		return !isSlow || (mayBeQuick && ran >= taskopts.ReadTimeout)
	}
	return ran < a.leeway() && !slices.ContainsFunc(c.waiting, isUrgent)
}

func (a *Attempt) leeway() time.Duration { return a.readOf.leeways[a.Work.GetCall()] }

// displace ends an abandoned read for another read, and extends the leeway of its method.
func (a *Attempt) displace(now time.Time) {
	c := a.readOf
	if c.leeways == nil {
		c.leeways = map[string]time.Duration{}
	}
	c.leeways[a.Work.GetCall()] = max(a.leeway(), 2*now.Sub(a.Started), leastLeeway)
	a.discardRead()
}

func (a *Attempt) discardRead() {
	if !a.isEnding {
		a.isEnding = true
		a.execution.Discard()
	}
}

// endOutdatedReads ends the abandoned reads that run other code than a new read of their
// deployment. No later read could use their caches.
func (r *reads) endOutdatedReads(newest *Attempt) {
	for _, a := range r.abandoned {
		isOfDeployment := a.Assign.Deployment == newest.Assign.Deployment
		if isOfDeployment && !proto.Equal(a.Assign.Attached, newest.Assign.Attached) {
			a.discardRead()
		}
	}
}

// ReleaseUnitsOfReads ends the abandoned reads that hold counted resources.
func (t *Tracker) ReleaseUnitsOfReads() {
	for _, a := range t.reads.abandoned {
		if a.HoldsUnits {
			a.discardRead()
		}
	}
}
