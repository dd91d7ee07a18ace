package attempts

import (
	"slices"
	"time"
)

// The deployments with waiting reads take turns, and so do the objects of each deployment. One
// deployment can fill all slots for reads, and one object half of them. A running read cannot be
// paused, so a deployment with less than its equal share starts its reads beside the full slots.
//
// For example, parcel-* fills four slots with slow reads. acct-* can still run two reads at a time,
// and parcel-* starts no further read until it is below two itself, or a slot is free.

const (
	// minReadSlots lets even a worker with one slot answer quick reads beside a slow one.
	minReadSlots = 4
	// All deployments together can run overflowFactor times as many reads as there are slots for
	// reads.
	overflowFactor = 4
)

// SlowRead is the time after which a running read lets a further one start. Until then, only as
// many reads run as the worker has ordinary slots. More quick reads would only compete for the
// processors, and their objects would keep moving between the processes.
const SlowRead = 10 * time.Millisecond

// readLine is the queue of the reads of one deployment.
type readLine struct {
	deployment string
	copies     []*readCopy // that wait for a slot; each returns to the end after one read
	running    int
	spare      int // the running reads that are abandoned and in spare slots, so they do not count
}

func (l *readLine) hasWaitingReads() bool {
	return slices.ContainsFunc(l.copies, func(c *readCopy) bool { return len(c.waiting) > 0 })
}

func (l *readLine) isUnused() bool { return l.running == 0 && len(l.copies) == 0 }

// lineOf returns the line for a read, and creates it if necessary.
func (r *reads) lineOf(a *Attempt) *readLine {
	for _, l := range r.lines {
		if l.deployment == a.Assign.Deployment {
			return l
		}
	}
	l := &readLine{deployment: a.Assign.Deployment}
	r.lines = append(r.lines, l)
	return l
}

func (r *reads) enqueue(c *readCopy) {
	if !c.inLine && !c.hasTurn && len(c.waiting) > 0 {
		c.inLine = true
		l := r.lineOf(c.waiting[0])
		l.copies = append(l.copies, c)
	}
}

// ReadSlots returns the number of reads that one deployment can run at the same time.
func (t *Tracker) ReadSlots() int { return max(t.slots, minReadSlots) }

// hasSlot reports whether a deployment can start a further read.
func (t *Tracker) hasSlot(l *readLine) bool {
	running, slots := len(t.reads.running)-t.reads.spare, t.ReadSlots()
	lacksShare := l.running-l.spare < max(slots/len(t.reads.lines), 1)
	return running < slots || (lacksShare && running < overflowFactor*slots)
}

// isBelowHalf reports whether an object uses less than half of the slots for reads.
func (t *Tracker) isBelowHalf(c *readCopy) bool { return c.active-c.spare < t.ReadSlots()/2 }

// isBusyWithQuickReads reports whether the next read must wait, because as many reads as the worker
// has ordinary slots have run for less than SlowRead.
func (t *Tracker) isBusyWithQuickReads() bool {
	running := t.reads.running
	i := len(running) - max(t.slots, 1)
	return i >= 0 && t.now.Sub(running[i].Started) < SlowRead
}

// HasReads reports whether StartReads can have anything to do.
func (t *Tracker) HasReads() bool { return len(t.reads.lines)+len(t.reads.turns) > 0 }

// StartReads starts the reads that can run. start returns the execution that it has started, or nil
// if the read must wait. StartReads reports whether the caller must call it again after SlowRead.
func (t *Tracker) StartReads(now time.Time, start func(*Attempt) Execution) (again bool) {
	t.now = now
	t.fillSpareSlots()
	again = t.startWaitingReads(start)
	return t.reviewAbandoned() || again
}

func (t *Tracker) startWaitingReads(start func(*Attempt) Execution) (again bool) {
	r := &t.reads
	r.hasTimedWait, r.refused = false, nil
	r.turns = slices.DeleteFunc(r.turns, func(c *readCopy) bool { return !t.useTurn(c, start) })
	r.lines = slices.DeleteFunc(r.lines, (*readLine).isUnused)
	// Rotate the lines until a whole pass has started no read.
	for passed := 0; passed < len(r.lines); passed++ {
		l := r.lines[0]
		mayStart := len(l.copies) > 0 && t.hasSlot(l)
		if mayStart && t.isBusyWithQuickReads() {
			return true
		}
		copy(r.lines, r.lines[1:])
		r.lines[len(r.lines)-1] = l
		if mayStart && t.startInLine(l, start) {
			passed = -1 // the count begins again
		}
	}
	return r.hasTimedWait
}

// startInLine starts a read of the first copy in a line that can run one, and reports whether there
// was one.
func (t *Tracker) startInLine(l *readLine, start func(*Attempt) Execution) bool {
	for range len(l.copies) {
		c := l.copies[0]
		l.copies[0] = nil
		l.copies, c.inLine = l.copies[1:], false
		before := c.active
		switch mayStart := len(c.waiting) > 0 && (c.isLarge() || t.isBelowHalf(c)); {
		case !mayStart: // no read waits, or the object has its half of the slots
		case t.takesTurns(c):
			t.takeTurn(c, start)
		default:
			t.startRead(c, nil, start)
		}
		t.reads.enqueue(c)
		if c.active > before {
			return true
		}
	}
	return false
}

// hasReadyReads reports whether at least n reads wait only for a slot.
func (t *Tracker) hasReadyReads(n int) bool {
	for _, l := range t.reads.lines {
		if !t.hasSlot(l) {
			continue
		}
		for _, c := range l.copies[:min(len(l.copies), max(n, 0))] {
			if !t.takesTurns(c) && t.isBelowHalf(c) {
				n -= len(c.waiting)
			}
		}
	}
	return n <= 0
}
