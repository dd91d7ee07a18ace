package active

import (
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// DelayedTasks has the live tasks that wait for the log time Task.NotBefore: timers, tasks with a
// delay or a backoff, and blocked tasks with a time limit.
type DelayedTasks struct {
	byTime      heap.Heap[delayedItem]
	byNamespace map[string][]*record.Task // the index of TimersIn; nil unless more tasks are due than one entry can start
}

// Add lets a task wait until its NotBefore.
func (d *DelayedTasks) Add(t *record.Task) {
	heap.Push(&d.byTime, delayedItem{t})
	d.index(t)
	if !t.Blocked() { // a blocked task is counted already
		t.Placing.CountDeferred(1)
	}
}

// Remove ends the delay of a task. It does nothing if the task is not delayed.
func (d *DelayedTasks) Remove(t *record.Task) {
	if !t.IsDelayed() {
		return
	}
	heap.Remove(&d.byTime, delayedItem{t})
	if !t.Blocked() {
		t.Placing.CountDeferred(-1)
	}
}

// DropWaitLimit removes the time limit of a blocked task whose wait ends before that time.
func (d *DelayedTasks) DropWaitLimit(t *record.Task) {
	if t.IsDelayed() {
		d.Remove(t)
		t.NotBefore, t.Options.At = 0, 0
	}
}

// First returns the task with the earliest time, or nil.
func (d *DelayedTasks) First() *record.Task {
	if len(d.byTime) == 0 {
		return nil
	}
	return d.byTime[0].task
}

// DueBytes returns the footprint of the tasks whose time has come. It stops counting above a limit.
func (d *DelayedTasks) DueBytes(now int64, limit int) int { return d.dueBytesFrom(0, now, limit) }

// dueBytesFrom is DueBytes for item i of the heap and the items below it.
func (d *DelayedTasks) dueBytesFrom(i int, now int64, limit int) int {
	if limit < 0 || i >= len(d.byTime) || d.byTime[i].task.NotBefore > now {
		return 0
	}
	bytes := d.byTime[i].task.Footprint()
	bytes += d.dueBytesFrom(2*i+1, now, limit-bytes)
	return bytes + d.dueBytesFrom(2*i+2, now, limit-bytes)
}

// TimersIn returns the tasks that will join the queue of a namespace at their time, in any order.
// The index is not updated on a removal, so the result can have tasks that no longer wait.
func (d *DelayedTasks) TimersIn(name string) []*record.Task {
	if d.byNamespace == nil {
		d.byNamespace = map[string][]*record.Task{}
		for _, x := range d.byTime {
			d.index(x.task)
		}
	}
	return d.byNamespace[name]
}

func (d *DelayedTasks) index(t *record.Task) {
	if d.byNamespace == nil || t.Attempt > 0 {
		return
	}
	for _, name := range t.PlaceNames() {
		d.byNamespace[name] = append(d.byNamespace[name], t)
	}
}

// DropIndex frees the index that TimersIn has built.
func (d *DelayedTasks) DropIndex() { d.byNamespace = nil }

// List returns the delayed tasks, in an order that differs between replicas. It serves tests.
func (d *DelayedTasks) List() []*record.Task {
	list := make([]*record.Task, len(d.byTime))
	for i, x := range d.byTime {
		list[i] = x.task
	}
	return list
}

// delayedItem is a task in DelayedTasks.byTime. It does not embed the task, because the compiler
// would repeat all methods of record.Task for the heap, in many packages.
type delayedItem struct{ task *record.Task }

// Before orders delayed tasks by their time, then by submission.
func (d delayedItem) Before(o delayedItem) bool {
	if d.task.NotBefore != o.task.NotBefore {
		return d.task.NotBefore < o.task.NotBefore
	}
	if mine, other := d.task.AskedStart(), o.task.AskedStart(); mine != other {
		return mine < other
	}
	return d.task.Order < o.task.Order
}

func (d delayedItem) Position() *heap.Position { return &d.task.DelayIndex }

// Deadlines contains the live tasks that have a deadline.
type Deadlines struct{ byTime heap.Heap[deadlineItem] }

// Add adds a live task if it has a deadline.
func (l *Deadlines) Add(t *record.Task) {
	if t.Deadline() > 0 {
		heap.Push(&l.byTime, deadlineItem{t})
	}
}

// Remove takes a task out of the table, if it has a deadline.
func (l *Deadlines) Remove(t *record.Task) {
	if t.Deadline() > 0 {
		heap.Remove(&l.byTime, deadlineItem{t})
	}
}

// First returns the task with the earliest deadline, or nil.
func (l *Deadlines) First() *record.Task {
	if len(l.byTime) == 0 {
		return nil
	}
	return l.byTime[0].task
}

// deadlineItem is a live task in the heap of deadlines. Like delayedItem, it does not embed its
// record.
type deadlineItem struct{ task *record.Task }

func (d deadlineItem) Before(o deadlineItem) bool {
	if a, b := d.task.Options.Deadline, o.task.Options.Deadline; a != b {
		return a < b
	}
	return d.task.ID < o.task.ID
}

func (d deadlineItem) Position() *heap.Position { return &d.task.DeadlineIndex }
