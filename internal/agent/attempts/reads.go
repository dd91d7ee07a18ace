package attempts

import (
	"container/list"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/api/bulk"
)

// reads has the reads of the present stream. The leader limits their number and their time.
type reads struct {
	byNumber map[uint64]*Attempt
	running  []*Attempt  // in the order of their starts, including the abandoned ones
	lines    []*readLine // one for each deployment; the next one to get a slot comes first
	turns    []*readCopy // copies whose reads have the turn, so that the calls of their object wait
	held     int         // number of reports that have waited since the last one that was sent at once

	abandoned []*Attempt  // the running reads for which nobody waits, in the order in which their callers left
	spare     int         // number of abandoned reads in spare slots, which are extra slots for them
	refused   []*readCopy // whose reads lacked resources in the last call of StartReads

	hasTimedWait bool // a wait for a turn can end without a further event

	copies  map[string]*readCopy
	recent  list.List // of *readCopy, the most recently used one first
	bytes   int64
	fetches []*CachedNamespace
}

// IsRead reports whether the attempt is a read. A read has no task, and ends with FinishRead.
func (a *Attempt) IsRead() bool { return a.readOf != nil }

func (t *Tracker) assignRead(in *api.Assign) {
	r := &t.reads
	if r.copies == nil {
		r.copies, r.byNumber = map[string]*readCopy{}, map[uint64]*Attempt{}
	}
	c := t.updateCopy(in) // also for a refused read, because later reads build on its load
	if c == nil {
		// INCOMPLETE asks for the whole namespace.
		t.out.Report(&api.Complete{Read: in.Read, Ending: api.Ending_INCOMPLETE})
		return
	}
	a := &Attempt{Key: Key{Number: 1}, Assign: in, Work: &api.Work{}, Namespace: &c.CachedNamespace, Arrived: t.now, readOf: c}
	if err := bulk.Unmarshal(in.Work, a.Work); err != nil {
		t.returnRead(a, err.Error())
		return
	}
	if t.Draining {
		t.returnRead(a, "it is stopping")
		return
	}
	r.endOutdatedReads(a)
	r.byNumber[in.Read] = a
	c.waiting = append(c.waiting, a)
	r.enqueue(c)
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
	c.active++
	t.reads.running = append(t.reads.running, a)
	t.reads.lineOf(a).running++
	return a
}

// FinishRead is Finish for a read. An empty report returns the read to the leader.
func (t *Tracker) FinishRead(a *Attempt, r Report) {
	a.readOf.active--
	t.reads.lineOf(a).running--
	isFinished := func(b *Attempt) bool { return a == b }
	t.reads.running = slices.DeleteFunc(t.reads.running, isFinished)
	t.reads.abandoned = slices.DeleteFunc(t.reads.abandoned, isFinished)
	if a.inSpareSlot {
		t.reads.setSpare(a, false)
	}
	if !a.isEnding { // the read has finished by itself, so its method needs no extra time
		delete(a.readOf.leeways, a.Work.GetCall())
	}
	r.release()
	switch {
	case a.State != Running: // abandoned: nobody waits for the report
	case r.Complete == nil:
		t.returnRead(a, "it is stopping")
	default:
		r.Read = a.Assign.Read
		delete(t.reads.byNumber, r.Read)
		t.reportRead(r.Complete)
	}
	a.State = Removed
}

// reportRead sends a report. A message costs more than a quick read, so reports wait for each other
// while many further reads are ready to run.
func (t *Tracker) reportRead(c *api.Complete) {
	r := &t.reads
	if time.Duration(c.Took) < SlowRead && t.hasReadyReads(t.ReadSlots()+2*r.held) {
		r.held++
		t.out.ReportSoon(c)
		return
	}
	r.held = 0
	t.out.Report(c)
}

// endRead removes a waiting read, or abandons a running one. The read can be nil.
func (t *Tracker) endRead(a *Attempt) {
	if a == nil {
		return
	}
	if c := a.readOf; a.State == Waiting {
		c.waiting = slices.DeleteFunc(c.waiting, func(b *Attempt) bool { return a == b })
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
