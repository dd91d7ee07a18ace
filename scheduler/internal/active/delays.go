package active

import (
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// DelayedTasks has the live tasks that wait for the log time Task.NotBefore: timers, tasks with a
// delay or a backoff, and blocked tasks with a time limit.
type DelayedTasks struct {
	byTime heap.Heap[delayedItem]
	// byNamespace is the index for TimersIn. It is nil unless more tasks are due than one log entry
	// can start.
	byNamespace map[string][]*record.Task
}

// Add lets a task wait until its NotBefore.
func (d *DelayedTasks) Add(task *record.Task) {
	heap.Push(&d.byTime, delayedItem{task})
	d.addToIndex(task)
	// The task counts among the waiting ones of its queue. A blocked task does so already.
	if !task.Blocked() {
		task.Placing.CountDeferred(1)
	}
}

// Remove ends the delay of a task. It does nothing if the task is not delayed.
func (d *DelayedTasks) Remove(task *record.Task) {
	if !task.IsDelayed() {
		return
	}
	heap.Remove(&d.byTime, delayedItem{task})
	if !task.Blocked() {
		task.Placing.CountDeferred(-1)
	}
}

// DropWaitLimit removes the time limit of a blocked task whose wait ends before that time.
func (d *DelayedTasks) DropWaitLimit(task *record.Task) {
	if task.IsDelayed() {
		d.Remove(task)
		task.NotBefore, task.Options.At = 0, 0
	}
}

// First returns the task with the earliest time, or nil.
func (d *DelayedTasks) First() *record.Task {
	if len(d.byTime) == 0 {
		return nil
	}
	return d.byTime[0].task
}

// DueBytes returns the memory footprint of the tasks whose time has come. It stops counting as soon
// as the sum exceeds the limit.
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
// With them, a rule keeps a new task from overtaking timers that are due but have not started. The
// first call builds an index. Remove does not update it, so the result can have tasks that no
// longer wait.
func (d *DelayedTasks) TimersIn(name string) []*record.Task {
	if d.byNamespace == nil {
		d.byNamespace = map[string][]*record.Task{}
		for _, item := range d.byTime {
			d.addToIndex(item.task)
		}
	}
	return d.byNamespace[name]
}

// addToIndex adds a task to byNamespace, if that index exists. A task that has had an attempt is no
// timer.
func (d *DelayedTasks) addToIndex(task *record.Task) {
	if d.byNamespace == nil || task.Attempt > 0 {
		return
	}
	for _, name := range task.PlaceNames() {
		d.byNamespace[name] = append(d.byNamespace[name], task)
	}
}

// DropIndex frees the index that TimersIn has built.
func (d *DelayedTasks) DropIndex() { d.byNamespace = nil }

// List returns the delayed tasks, in an order that differs between replicas. It serves tests.
func (d *DelayedTasks) List() []*record.Task {
	list := make([]*record.Task, len(d.byTime))
	for i, item := range d.byTime {
		list[i] = item.task
	}
	return list
}

// delayedItem is a task in DelayedTasks.byTime. It does not embed the task, because the compiler
// would repeat all methods of record.Task for the heap, in many packages.
type delayedItem struct{ task *record.Task }

// Before orders delayed tasks by their start time. A correction of the calendar can give many tasks
// the same time, so the time that their clients have asked for comes next, and then the submission.
func (d delayedItem) Before(o delayedItem) bool {
	if d.task.NotBefore != o.task.NotBefore {
		return d.task.NotBefore < o.task.NotBefore
	}
	if a, b := d.task.AskedStart(), o.task.AskedStart(); a != b {
		return a < b
	}
	return d.task.Order < o.task.Order
}

func (d delayedItem) Position() *heap.Position { return &d.task.DelayIndex }

// Deadlines contains the live tasks that have a deadline, at which they fail.
type Deadlines struct{ byTime heap.Heap[deadlineItem] }

// Add adds a live task if it has a deadline.
func (d *Deadlines) Add(task *record.Task) {
	if task.Deadline() > 0 {
		heap.Push(&d.byTime, deadlineItem{task})
	}
}

// Remove takes a task out of the table, if it has a deadline.
func (d *Deadlines) Remove(task *record.Task) {
	if task.Deadline() > 0 {
		heap.Remove(&d.byTime, deadlineItem{task})
	}
}

// First returns the task with the earliest deadline, or nil.
func (d *Deadlines) First() *record.Task {
	if len(d.byTime) == 0 {
		return nil
	}
	return d.byTime[0].task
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
