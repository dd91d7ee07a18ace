package attempts

import (
	"slices"
	"time"
)

// This file shares the worker's slots for reads, which are apart from its ordinary slots.
//
// The deployments with waiting reads take turns, and so do the objects of each deployment. One
// deployment can fill all slots for reads, and one object half of them. A running read cannot be
// paused, so a deployment with less than its equal share starts its reads beside the full slots.
//
// For example, parcel-* fills four slots with slow reads. acct-* can still run two reads at a time,
// and parcel-* starts no further read until it is below two itself, or a slot is free.
//
// The reads of an object run on a copy of its committed namespace, a readCopy. A copy either runs
// its reads apart from the object's calls, or takes turns with these calls (see readturns.go). A
// read whose caller has left is abandoned, and can move to a spare slot (see readsabandoned.go).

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

// readQueue is the queue of the reads of one deployment.
type readQueue struct {
	deployment   string
	copies       []*readCopy // that wait for a slot; each returns to the end after one read
	running      int
	inSpareSlots int // the running reads that are abandoned and in spare slots, so they do not count
}

func (q *readQueue) hasWaitingReads() bool {
	return slices.ContainsFunc(q.copies, func(c *readCopy) bool { return len(c.waiting) > 0 })
}

func (q *readQueue) isUnused() bool { return q.running == 0 && len(q.copies) == 0 }

// queueOf returns the queue for a read, and creates it if necessary.
func (r *reads) queueOf(a *Attempt) *readQueue {
	for _, queue := range r.queues {
		if queue.deployment == a.Assign.Deployment {
			return queue
		}
	}
	queue := &readQueue{deployment: a.Assign.Deployment}
	r.queues = append(r.queues, queue)
	return queue
}

// enqueue lets a copy with waiting reads wait for a slot. During its turn, useTurn starts its reads
// instead.
func (r *reads) enqueue(c *readCopy) {
	if !c.isQueued && !c.hasTurn && len(c.waiting) > 0 {
		c.isQueued = true
		queue := r.queueOf(c.waiting[0])
		queue.copies = append(queue.copies, c)
	}
}

// ReadSlots returns the number of reads that one deployment can run at the same time.
func (t *Tracker) ReadSlots() int { return max(t.slots, minReadSlots) }

// hasSlot reports whether a deployment can start a further read.
func (t *Tracker) hasSlot(queue *readQueue) bool {
	running, slots := len(t.reads.running)-t.reads.inSpareSlots, t.ReadSlots()
	lacksShare := queue.running-queue.inSpareSlots < max(slots/len(t.reads.queues), 1)
	return running < slots || (lacksShare && running < overflowFactor*slots)
}

// isBelowHalf reports whether an object uses less than half of the slots for reads.
func (t *Tracker) isBelowHalf(c *readCopy) bool { return c.running-c.inSpareSlots < t.ReadSlots()/2 }

// isBusyWithQuickReads reports whether the next read must wait, because as many reads as the worker
// has ordinary slots have run for less than SlowRead.
func (t *Tracker) isBusyWithQuickReads() bool {
	running := t.reads.running
	i := len(running) - max(t.slots, 1)
	return i >= 0 && t.now.Sub(running[i].Started) < SlowRead
}

// HasReads reports whether StartReads can have anything to do.
func (t *Tracker) HasReads() bool { return len(t.reads.queues)+len(t.reads.turns) > 0 }

// StartReads starts the reads that can run. start returns the execution that it has started, or nil
// if the read must wait. StartReads reports whether the caller must call it again after SlowRead.
func (t *Tracker) StartReads(now time.Time, start func(*Attempt) Execution) (needsTimer bool) {
	t.now = now
	t.fillSpareSlots()
	needsTimer = t.startWaitingReads(start)
	return t.endBlockingAbandonedReads() || needsTimer
}

func (t *Tracker) startWaitingReads(start func(*Attempt) Execution) (needsTimer bool) {
	reads := &t.reads
	reads.hasTimedWait, reads.refused = false, nil
	reads.turns = slices.DeleteFunc(reads.turns, func(c *readCopy) bool { return !t.useTurn(c, start) })
	reads.queues = slices.DeleteFunc(reads.queues, (*readQueue).isUnused)
	// Rotate the queues until a whole pass has started no read.
	for triedInVain := 0; triedInVain < len(reads.queues); {
		queue := reads.queues[0]
		mayStart := len(queue.copies) > 0 && t.hasSlot(queue)
		if mayStart && t.isBusyWithQuickReads() {
			return true
		}
		copy(reads.queues, reads.queues[1:])
		reads.queues[len(reads.queues)-1] = queue
		if mayStart && t.startFromQueue(queue, start) {
			triedInVain = 0
		} else {
			triedInVain++
		}
	}
	return reads.hasTimedWait
}

// startFromQueue starts a read of the first copy in a queue that can run one, and reports whether
// there was one.
func (t *Tracker) startFromQueue(queue *readQueue, start func(*Attempt) Execution) bool {
	for range len(queue.copies) {
		c := queue.copies[0]
		queue.copies[0] = nil
		queue.copies = queue.copies[1:]
		c.isQueued = false
		activeBefore := c.running
		mayStart := len(c.waiting) > 0 && (c.isLarge() || t.isBelowHalf(c))
		if mayStart && t.takesTurns(c) {
			t.takeTurn(c, start)
		} else if mayStart {
			t.startReadApart(c, start)
		}
		t.reads.enqueue(c)
		if c.running > activeBefore {
			return true
		}
	}
	return false
}

// hasReadyReads reports whether at least n reads wait only for a slot.
func (t *Tracker) hasReadyReads(n int) bool {
	for _, queue := range t.reads.queues {
		if !t.hasSlot(queue) {
			continue
		}
		for _, c := range queue.copies[:min(len(queue.copies), max(n, 0))] {
			if !t.takesTurns(c) && t.isBelowHalf(c) {
				n -= len(c.waiting)
			}
		}
	}
	return n <= 0
}
