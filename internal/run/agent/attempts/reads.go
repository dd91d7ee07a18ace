package attempts

import (
	"container/list"
	"slices"
	"time"

	"farm/api"
	"farm/internal/wire/bulk"
)

// minReadSlots lets even a worker with one slot answer quick reads beside a slow one.
const minReadSlots = 4

// SlowRead is the time after which a running read lets a further one start. Until then, only as many
// reads run as the worker has ordinary slots. More quick reads would only compete for the processors,
// and their objects would keep moving between the processes.
const SlowRead = 10 * time.Millisecond

// reads has the reads of the present stream. The leader limits their number and their time.
type reads struct {
	byNumber map[uint64]*Attempt
	running  []*Attempt  // in the order of their starts, including the discarded reads that have not ended
	line     []*readCopy // copies that wait for a slot; each returns to the end after one read
	turns    []*readCopy // large copies that have the turn
	held     int         // reports since the last one that could not wait

	copies  map[string]*readCopy
	recent  list.List // of *readCopy, the most recently used one first
	bytes   int64
	fetches []*CachedNamespace
}

// IsRead reports whether the attempt is a read. A read has no task, and ends with FinishRead.
func (a *Attempt) IsRead() bool { return a.readOf != nil }

// ReadSlots returns the number of reads that run at the same time. One namespace gets half of them.
func (t *Tracker) ReadSlots() int { return max(t.slots, minReadSlots) }

func (t *Tracker) assignRead(in *api.Assign) {
	r := &t.reads
	if r.copies == nil {
		r.copies, r.byNumber = map[string]*readCopy{}, map[uint64]*Attempt{}
	}
	c := t.updateCopy(in) // also for a refused read, because later reads build on its load
	if c == nil {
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
	r.byNumber[in.Read] = a
	c.waiting = append(c.waiting, a)
	r.enqueue(c)
}

// returnRead lets the leader give a read to another worker.
func (t *Tracker) returnRead(a *Attempt, cause string) {
	delete(t.reads.byNumber, a.Assign.Read)
	t.out.Report(&api.Complete{Read: a.Assign.Read, Ending: api.Ending_DISTURBED, Cause: cause})
}

func (r *reads) enqueue(c *readCopy) {
	if !c.inLine && !c.hasTurn && len(c.waiting) > 0 {
		c.inLine = true
		r.line = append(r.line, c)
	}
}

// HasReads reports whether StartReads can have anything to do.
func (t *Tracker) HasReads() bool { return len(t.reads.line)+len(t.reads.turns) > 0 }

// StartReads starts the reads that can run. start returns the execution that it has started, or
// nil if the read must wait. StartReads reports whether the caller must call it again after SlowRead.
func (t *Tracker) StartReads(now time.Time, start func(*Attempt) Execution) (again bool) {
	t.now = now
	r := &t.reads
	r.turns = slices.DeleteFunc(r.turns, func(c *readCopy) bool { return !t.useTurn(c, start) })
	for passed := 0; passed < len(r.line) && len(r.running) < t.ReadSlots(); {
		if i := len(r.running) - max(t.slots, 1); i >= 0 && now.Sub(r.running[i].Started) < SlowRead {
			return true
		}
		c := r.line[0]
		r.line[0] = nil
		r.line, c.inLine = r.line[1:], false
		started := false
		if c.isLarge() {
			t.takeTurn(c, start)
		} else if t.mayShareSlots(c) {
			started = t.startRead(c, start)
		}
		r.enqueue(c)
		if started {
			passed = 0
		} else if c.inLine {
			passed++
		}
	}
	return false
}

// startRead starts the first read of a copy if it can, and reports whether it has.
func (t *Tracker) startRead(c *readCopy, start func(*Attempt) Execution) bool {
	if len(c.waiting) == 0 || len(c.missing) > 0 {
		return false
	}
	a := c.waiting[0]
	a.Started, a.Base = t.now, c.Version
	a.execution = start(a)
	if a.execution == nil {
		return false
	}
	a.State = Running
	c.waiting[0] = nil
	c.waiting = c.waiting[1:]
	c.active++
	t.reads.running = append(t.reads.running, a)
	return true
}

// FinishRead is Finish for a read. An empty report returns the read to the leader.
func (t *Tracker) FinishRead(a *Attempt, r Report) {
	a.readOf.active--
	t.reads.running = slices.DeleteFunc(t.reads.running, func(b *Attempt) bool { return a == b })
	r.release()
	switch {
	case a.State != Running:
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

// hasReadyReads reports whether at least n reads wait only for a slot.
func (t *Tracker) hasReadyReads(n int) bool {
	line := t.reads.line
	for _, c := range line[:min(len(line), n)] {
		if t.mayShareSlots(c) {
			n -= len(c.waiting)
		}
	}
	return n <= 0
}

// mayShareSlots reports whether a copy is small, and has less than its half of the slots.
func (t *Tracker) mayShareSlots(c *readCopy) bool { return !c.isLarge() && c.active < t.ReadSlots()/2 }

// endRead discards a read, which can be nil.
func (t *Tracker) endRead(a *Attempt) {
	if a == nil {
		return
	}
	if c := a.readOf; a.State == Waiting {
		c.waiting = slices.DeleteFunc(c.waiting, func(b *Attempt) bool { return a == b })
	} else {
		a.execution.Discard()
	}
	a.State = Removed
	delete(t.reads.byNumber, a.Assign.Read)
}

// EndReads discards all reads after the end of their stream. The next leader can use their numbers again.
func (t *Tracker) EndReads() {
	for _, a := range t.reads.byNumber { // the order does not matter
		t.endRead(a)
	}
}
