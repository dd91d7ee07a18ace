package scheduler

import "farm/scheduler/internal/heap"

// delayedTasks contains the tasks that wait for their time, see TaskRecord.NotBefore.
type delayedTasks struct {
	byTime heap.Heap[delayedTask]
	byLine map[string][]*TaskRecord // see timersIn; nil unless more tasks are due than one entry can start
}

// delayedTask does not embed its record, because the compiler would repeat all its methods for the heap, in many packages.
type delayedTask struct{ task *TaskRecord }

// Before orders delayed tasks by their time, then by submission.
func (d delayedTask) Before(o delayedTask) bool {
	if d.task.NotBefore != o.task.NotBefore {
		return d.task.NotBefore < o.task.NotBefore
	}
	if mine, other := d.task.askedStart(), o.task.askedStart(); mine != other {
		return mine < other
	}
	return d.task.Order < o.task.Order
}

// askedStart returns the time of a delayed task. That is before NotBefore if the calendar has jumped over it, see moveDates.
func (t *TaskRecord) askedStart() int64 {
	if at := t.timing().At; at != 0 && t.Attempt == 0 {
		return at
	}
	return t.NotBefore
}

func (d delayedTask) Position() *heap.Position { return &d.task.delayIndex }

func (t *TaskRecord) isDelayed() bool { return t.delayIndex.InHeap() }

func (d *delayedTasks) add(t *TaskRecord) {
	heap.Push(&d.byTime, delayedTask{t})
	d.index(t)
	if !t.Blocked() { // a blocked task is counted already
		t.placing.CountDeferred(1)
	}
}

// remove does nothing if the task is not delayed.
func (d *delayedTasks) remove(t *TaskRecord) {
	if !t.isDelayed() {
		return
	}
	heap.Remove(&d.byTime, delayedTask{t})
	if !t.Blocked() {
		t.placing.CountDeferred(-1)
	}
}

// first returns the task with the earliest time, or nil.
func (d *delayedTasks) first() *TaskRecord {
	if len(d.byTime) == 0 {
		return nil
	}
	return d.byTime[0].task
}

// timersIn returns the tasks that will join the line of a namespace at their time, in any order. It can also return earlier such tasks.
func (d *delayedTasks) timersIn(name string) []*TaskRecord {
	if d.byLine == nil {
		d.byLine = map[string][]*TaskRecord{}
		for _, x := range d.byTime {
			d.index(x.task)
		}
	}
	return d.byLine[name]
}

func (d *delayedTasks) index(t *TaskRecord) {
	if d.byLine == nil || t.Attempt > 0 {
		return
	}
	for _, name := range t.placeNames() {
		d.byLine[name] = append(d.byLine[name], t)
	}
}

// dueBytes returns the footprint of the tasks whose time has come, from an index of the heap on. It stops counting above a limit.
func (d *delayedTasks) dueBytes(i int, now int64, limit int) int {
	if limit < 0 || i >= len(d.byTime) || d.byTime[i].task.NotBefore > now {
		return 0
	}
	bytes := d.byTime[i].task.footprint()
	bytes += d.dueBytes(2*i+1, now, limit-bytes)
	return bytes + d.dueBytes(2*i+2, now, limit-bytes)
}

// due returns the log time up to which delays have ended: a task waits for its time exactly if its NotBefore is later. It is behind
// the clock while more tasks are due than one entry can start.
func (s *State) due() int64 { return s.Clock - s.pending.lag }

// startDelayed queues the delayed tasks whose time has come, or a portion of them.
func (s *State) startDelayed() {
	if s.pending.redating.by != 0 { // the heap has times of two calendars
		return
	}
	if limit := int(s.memory.portion()); s.Level < portions || s.delayed.dueBytes(0, s.Clock, limit) <= limit {
		s.pending.lag = 0
	}
	for t := s.delayed.first(); t != nil && t.NotBefore <= s.Clock; t = s.delayed.first() {
		if s.pending.lag > 0 {
			if !s.mayDo(starting) {
				return
			}
			// Other tasks can have the same time. One nanosecond tells the records of the started ones from theirs.
			t.NotBefore--
			s.pending.lag = s.Clock - t.NotBefore
			s.touch(t)
			s.entry.spend(starting, t)
		}
		s.DueTask = t.ID
		s.endDelay(t)
		s.DueTask = ""
	}
	s.pending.lag, s.delayed.byLine = 0, nil
}

// endDelay queues a delayed task whose time has come.
func (s *State) endDelay(t *TaskRecord) {
	s.delayed.remove(t)
	if t.Blocked() {
		s.blocked.remove(t)
		s.touch(t)
	}
	first := t.Attempt == 0
	if n := s.namespaces.get(t.Home()); n != nil && first {
		n.delayed--
	}
	switch {
	case s.isOverdue(t): // it fails before a worker gets it
		s.failAtDeadline(t)
	case first: // it gets its position in the namespace now
		s.renew(t)
		s.touch(t)
		s.arrive(t)
	default: // a retry keeps its position
		s.enqueueAgain(t)
	}
}
