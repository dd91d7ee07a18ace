package attempts

import (
	"container/list"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/api/bulk"
)

// A read calls a method of a deployed object without changing it. This file has the life of a read:
// its arrival, its start and its report. It runs on a readCopy (readcopies.go), when it has a slot
// (readshares.go) and its turn (readturns.go). It is abandoned if the leader ends it while it runs
// (readsabandoned.go).

// reads has the reads of the present stream. The leader limits their number and their time.
type reads struct {
	byNumber       map[uint64]*Attempt
	running        []*Attempt   // in the order of their starts, including the abandoned ones
	queues         []*readQueue // one for each deployment; the next one to get a slot comes first
	turns          []*readCopy  // copies whose reads have the turn, so that the calls of their object wait
	delayedReports int          // number of reports that have waited since the last one that was sent at once

	abandoned    []*Attempt  // the running reads for which nobody waits, in the order in which their callers left
	inSpareSlots int         // number of abandoned reads in spare slots, which are extra slots for them
	refused      []*readCopy // whose reads lacked resources in the last call of StartReads

	hasTimedWait bool // a wait for a turn can end without a further event

	copies  map[string]*readCopy
	recent  list.List          // of *readCopy, the most recently used one first
	bytes   int64              // size of all copies
	fetches []*CachedNamespace // copies with missing content, until TakeCopyFetches
}

// IsRead reports whether the attempt is a read. A read has no task, and ends with FinishRead.
func (a *Attempt) IsRead() bool { return a.readCopy != nil }

// assignRead queues a read that the leader has sent, or gives it back.
func (t *Tracker) assignRead(assign *api.Assign) {
	reads := &t.reads
	if reads.copies == nil {
		reads.copies, reads.byNumber = map[string]*readCopy{}, map[uint64]*Attempt{}
	}
	c := t.updateCopy(assign) // also for a refused read, because later reads build on its load
	if c == nil {
		// INCOMPLETE asks for the whole namespace.
		t.out.Report(&api.Complete{Read: assign.Read, Ending: api.Ending_INCOMPLETE})
		return
	}
	a := &Attempt{Key: Key{Number: 1}, Assign: assign, Work: &api.Work{}, Namespace: &c.CachedNamespace, Arrived: t.now, readCopy: c}
	if err := bulk.Unmarshal(assign.Work, a.Work); err != nil {
		t.returnRead(a, err.Error())
		return
	}
	if t.Draining {
		t.returnRead(a, "it is stopping")
		return
	}
	reads.endOutdatedReads(a)
	reads.byNumber[assign.Read] = a
	c.waiting = append(c.waiting, a)
	reads.enqueue(c)
}

// returnRead lets the leader give a read to another worker.
func (t *Tracker) returnRead(a *Attempt, cause string) {
	delete(t.reads.byNumber, a.Assign.Read)
	t.out.Report(&api.Complete{Read: a.Assign.Read, Ending: api.Ending_DISTURBED, Cause: cause})
}

// startRead starts the first read of a copy if it can, and returns it or nil. The argument lender
// becomes Attempt.Lender.
func (t *Tracker) startRead(c *readCopy, lender *CachedNamespace, start func(*Attempt) Execution) *Attempt {
	if len(c.waiting) == 0 || len(c.missing) > 0 {
		return nil
	}
	a := c.waiting[0]
	a.Started, a.Base, a.Lender = t.now, c.Version, lender
	a.execution = start(a)
	if a.execution == nil {
		t.reads.refused = append(t.reads.refused, c)
		return nil
	}
	a.State = Running
	c.waiting[0] = nil
	c.waiting = c.waiting[1:]
	c.running++
	t.reads.running = append(t.reads.running, a)
	t.reads.queueOf(a).running++
	return a
}

// FinishRead is Finish for a read. An empty report returns the read to the leader.
func (t *Tracker) FinishRead(a *Attempt, r Report) {
	a.readCopy.running--
	t.reads.queueOf(a).running--
	isFinished := func(other *Attempt) bool { return a == other }
	t.reads.running = slices.DeleteFunc(t.reads.running, isFinished)
	t.reads.abandoned = slices.DeleteFunc(t.reads.abandoned, isFinished)
	if a.inSpareSlot {
		t.reads.setSpare(a, false)
	}
	if !a.isDiscarded { // the read has finished by itself, so its method needs no extra time
		delete(a.readCopy.gracePeriods, a.Work.GetCall())
	}
	r.release()
	if isAwaited := a.State == Running; isAwaited { // an abandoned read has the state Removed
		if r.Complete == nil {
			t.returnRead(a, "it is stopping")
		} else {
			r.Read = a.Assign.Read
			delete(t.reads.byNumber, r.Read)
			t.reportRead(r.Complete)
		}
	}
	a.State = Removed
}

// reportRead sends a report. A message costs more than a quick read, so reports wait for each other
// while many further reads are ready to run.
func (t *Tracker) reportRead(c *api.Complete) {
	reads := &t.reads
	minReady := t.ReadSlots() + 2*reads.delayedReports // it grows, so that reports cannot wait for ever
	if time.Duration(c.Took) < SlowRead && t.hasReadyReads(minReady) {
		reads.delayedReports++
		t.out.ReportSoon(c)
		return
	}
	reads.delayedReports = 0
	t.out.Report(c)
}

// endRead removes a waiting read, or abandons a running one. The read can be nil.
func (t *Tracker) endRead(a *Attempt) {
	if a == nil {
		return
	}
	if c := a.readCopy; a.State == Waiting {
		c.waiting = slices.DeleteFunc(c.waiting, func(other *Attempt) bool { return a == other })
	} else {
		t.reads.abandoned = append(t.reads.abandoned, a)
	}
	a.State = Removed
	delete(t.reads.byNumber, a.Assign.Read)
}

// EndReads discards all reads after the end of their stream. The next leader can use their numbers
// again.
func (t *Tracker) EndReads() {
	for _, a := range t.reads.byNumber { // the order does not matter
		t.endRead(a)
	}
	for _, a := range t.reads.abandoned {
		a.discardRead()
	}
}
