package scheduler

import "farm/scheduler/internal/heap"

// delayedTasks contains the tasks that wait for their time, see TaskRecord.NotBefore.
type delayedTasks struct{ byTime heap.Heap[delayedTask] }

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
	d.byTime.Push(delayedTask{t})
	if !t.Blocked() { // a blocked task is counted already
		t.placing.CountDeferred(1)
	}
}

// remove does nothing if the task is not delayed.
func (d *delayedTasks) remove(t *TaskRecord) {
	if !t.isDelayed() {
		return
	}
	d.byTime.Remove(delayedTask{t})
	if !t.Blocked() {
		t.placing.CountDeferred(-1)
	}
}

// first returns the task with the earliest time, or nil.
func (d *delayedTasks) first() *TaskRecord {
	if d.byTime.Len() == 0 {
		return nil
	}
	return d.byTime.Min().task
}
