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
//     grace period of twice its time. During the grace period it keeps its spare slot. If the reads
//     of its object run one at a time, because the object is large or a counted resource is used
//     up, the reads of methods with a grace period also wait for it. Calls, other methods and other
//     objects never do.
//
// For example, the index of a large object takes five seconds, and callers wait for three. The
// second caller ends the first read. The third one waits for the second read, which has six
// seconds, and then gets its answer.

// minGracePeriod is the shortest grace period. Doubling the time of a read that was ended very
// early would gain nothing.
const minGracePeriod = time.Second

// abandonment is the part of an Attempt that only an abandoned read has.
type abandonment struct {
	inSpareSlot bool
	isDiscarded bool // its execution has been discarded
}

// spareSlots returns the number of abandoned reads that can run beside the slots for reads.
func (t *Tracker) spareSlots() int { return t.ReadSlots() / 2 }

// endBlockingAbandonedReads ends the abandoned reads that are in the way. It reports whether it
// must look again soon. The caller has just started all reads that can run.
func (t *Tracker) endBlockingAbandonedReads() (needsTimer bool) {
	reads := &t.reads
	if len(reads.abandoned) == 0 {
		return false
	}
	lacksSlot := slices.ContainsFunc(reads.queues, func(l *readQueue) bool { return l.hasWaitingReads() && !t.hasSlot(l) })
	for _, read := range reads.abandoned {
		if read.isDiscarded {
			continue
		}
		if t.Draining || t.delaysCall(read) || t.delaysOtherObject(read) {
			read.discardRead()
			continue
		}
		c := read.readCopy
		// Further reads of the object wait, and it already uses half of the slots for reads.
		crowdsObject := len(c.waiting) > 0 && !c.isLarge() && !t.isBelowHalf(c)
		isSlotNeeded := (lacksSlot || crowdsObject) && !read.inSpareSlot
		if !isSlotNeeded && !t.delaysSameObject(read) { // it is in nobody's way
			continue
		}
		switch {
		case isSlotNeeded && t.takeOverSpareSlot(read):
			needsTimer = true // a waiting read can start in the freed slot
		case !isSlotNeeded && c.keepsWaitingFor(read, t.now):
			needsTimer = true // its grace period will end
		default:
			read.displace(t.now)
		}
	}
	return needsTimer
}

// fillSpareSlots moves abandoned reads to the free spare slots, at most one for each object.
func (t *Tracker) fillSpareSlots() {
	reads := &t.reads
	for _, read := range reads.abandoned {
		if reads.inSpareSlots < t.spareSlots() && read.readCopy.inSpareSlots == 0 && !read.isDiscarded {
			reads.setSpare(read, true)
		}
	}
}

// takeOverSpareSlot gives a read the spare slot of one whose grace period is over, and reports
// whether there was one. Otherwise a few reads that never return would leave no slot for filling a
// cache.
func (t *Tracker) takeOverSpareSlot(read *Attempt) bool {
	for _, holder := range t.reads.abandoned {
		isOtherMethod := holder.readCopy == read.readCopy && holder.Work.GetCall() != read.Work.GetCall()
		// Each object has at most one spare slot, so an object that has one can only pass it to
		// another of its methods.
		canPassSlot := holder.inSpareSlot && (read.readCopy.inSpareSlots == 0 || isOtherMethod)
		protectedTime := min(max(holder.gracePeriod(), minGracePeriod), taskopts.ReadTimeout)
		if canPassSlot && t.now.Sub(holder.Started) >= protectedTime {
			holder.displace(t.now)
			t.reads.setSpare(holder, false)
			t.reads.setSpare(read, true)
			return true
		}
	}
	return false
}

// setSpare moves a read into a spare slot, or out of it.
func (r *reads) setSpare(read *Attempt, isSpare bool) {
	read.inSpareSlot = isSpare
	n := 1
	if !isSpare {
		n = -1
	}
	r.inSpareSlots += n
	r.queueOf(read).inSpareSlots += n
	read.readCopy.inSpareSlots += n
}

// blocksLargeObject reports whether the read is the running one of a large object. All other calls
// and reads of that object then wait for its end.
func (a *Attempt) blocksLargeObject() bool { return a.readCopy.current == a && a.readCopy.isLarge() }

// delaysCall reports whether a call of the same object waits for the end of a read.
func (t *Tracker) delaysCall(read *Attempt) bool {
	ns := t.namespaces[read.readCopy.Name]
	return read.blocksLargeObject() && ns != nil && len(ns.queue) > 0
}

// delaysOtherObject reports whether a read of another object may wait for the resources of a read.
func (t *Tracker) delaysOtherObject(read *Attempt) bool {
	return read.HoldsUnits && slices.ContainsFunc(t.reads.refused, func(c *readCopy) bool { return c != read.readCopy })
}

// delaysSameObject reports whether reads of the same object wait for the end of a read.
func (t *Tracker) delaysSameObject(read *Attempt) bool {
	c := read.readCopy
	if len(c.waiting) == 0 {
		return false
	}
	holdsWantedUnits := read.HoldsUnits && slices.Contains(t.reads.refused, c)
	return read.blocksLargeObject() || holdsWantedUnits
}

// keepsWaitingFor reports whether an abandoned read is within its grace period, and all waiting
// reads of its object let it run on. c is the object's copy for reads.
func (c *readCopy) keepsWaitingFor(read *Attempt, now time.Time) bool {
	ran := now.Sub(read.Started)
	isUrgent := func(waiting *Attempt) bool {
		_, isSlow := c.gracePeriods[waiting.Work.GetCall()]
		// With other arguments, even the same method can be quick.
		mayBeQuick := !bytes.Equal(waiting.Assign.Work, read.Assign.Work)
		return !isSlow || (mayBeQuick && ran >= taskopts.ReadTimeout)
	}
	return ran < read.gracePeriod() && !slices.ContainsFunc(c.waiting, isUrgent)
}

func (a *Attempt) gracePeriod() time.Duration { return a.readCopy.gracePeriods[a.Work.GetCall()] }

// displace ends an abandoned read for another read, and extends the grace period of its method.
func (a *Attempt) displace(now time.Time) {
	c := a.readCopy
	if c.gracePeriods == nil {
		c.gracePeriods = map[string]time.Duration{}
	}
	c.gracePeriods[a.Work.GetCall()] = max(a.gracePeriod(), 2*now.Sub(a.Started), minGracePeriod)
	a.discardRead()
}

func (a *Attempt) discardRead() {
	if !a.isDiscarded {
		a.isDiscarded = true
		a.execution.Discard()
	}
}

// endOutdatedReads ends the abandoned reads that run other code than a new read of their
// deployment. No later read could use their caches.
func (r *reads) endOutdatedReads(newest *Attempt) {
	for _, read := range r.abandoned {
		isOfDeployment := read.Assign.Deployment == newest.Assign.Deployment
		if isOfDeployment && !proto.Equal(read.Assign.Attached, newest.Assign.Attached) {
			read.discardRead()
		}
	}
}

// ReleaseUnitsOfReads ends the abandoned reads that hold counted resources.
func (t *Tracker) ReleaseUnitsOfReads() {
	for _, read := range t.reads.abandoned {
		if read.HoldsUnits {
			read.discardRead()
		}
	}
}
