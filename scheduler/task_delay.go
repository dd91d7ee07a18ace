package scheduler

import "farm/scheduler/internal/heap"

// delayedTasks contains the tasks that wait for their time, see TaskRecord.NotBefore.
type delayedTasks struct{ byTime heap.Heap[delayedTask] }

// delayedTask does not embed its record, because the compiler would repeat all its methods for the heap, in many packages.
type delayedTask struct{ task *TaskRecord }

// Before orders delayed tasks by their time, then by submission.
func (d delayedTask) Before(o delayedTask) bool {
	if d.task.NotBefore != o.task.NotBefore {
		return d.task.NotBefore < o.task.NotBefore
	}
	return d.task.Order < o.task.Order
}

func (d delayedTask) Position() *heap.Position { return &d.task.delayIndex }

func (t *TaskRecord) isDelayed() bool { return t.delayIndex.InHeap() }

func (d *delayedTasks) add(t *TaskRecord) {
	heap.Push(&d.byTime, delayedTask{t})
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
