package active

import (
	"slices"
	"strings"

	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// DelayedTasks contains the tasks that wait for their time, see Task.NotBefore.
type DelayedTasks struct {
	ByTime heap.Heap[DelayedTask]
	ByLine map[string][]*record.Task // see TimersIn; nil unless more tasks are due than one entry can start
}

// DelayedTask does not embed its record, because the compiler would repeat all its methods for the
// heap, in many packages.
type DelayedTask struct{ Task *record.Task }

// Before orders delayed tasks by their time, then by submission.
func (d DelayedTask) Before(o DelayedTask) bool {
	if d.Task.NotBefore != o.Task.NotBefore {
		return d.Task.NotBefore < o.Task.NotBefore
	}
	if mine, other := d.Task.AskedStart(), o.Task.AskedStart(); mine != other {
		return mine < other
	}
	return d.Task.Order < o.Task.Order
}

func (d DelayedTask) Position() *heap.Position { return &d.Task.DelayIndex }

func (d *DelayedTasks) Add(t *record.Task) {
	heap.Push(&d.ByTime, DelayedTask{t})
	d.index(t)
	if !t.Blocked() { // a blocked task is counted already
		t.Placing.CountDeferred(1)
	}
}

// Remove does nothing if the task is not delayed.
func (d *DelayedTasks) Remove(t *record.Task) {
	if !t.IsDelayed() {
		return
	}
	heap.Remove(&d.ByTime, DelayedTask{t})
	if !t.Blocked() {
		t.Placing.CountDeferred(-1)
	}
}

// First returns the task with the earliest time, or nil.
func (d *DelayedTasks) First() *record.Task {
	if len(d.ByTime) == 0 {
		return nil
	}
	return d.ByTime[0].Task
}

// TimersIn returns the tasks that will join the queue of a namespace at their time, in any order.
// It can also return earlier such tasks.
func (d *DelayedTasks) TimersIn(name string) []*record.Task {
	if d.ByLine == nil {
		d.ByLine = map[string][]*record.Task{}
		for _, x := range d.ByTime {
			d.index(x.Task)
		}
	}
	return d.ByLine[name]
}

func (d *DelayedTasks) index(t *record.Task) {
	if d.ByLine == nil || t.Attempt > 0 {
		return
	}
	for _, name := range t.PlaceNames() {
		d.ByLine[name] = append(d.ByLine[name], t)
	}
}

// DueBytes returns the footprint of the tasks whose time has come, from an index of the heap on. It
// stops counting above a limit.
func (d *DelayedTasks) DueBytes(i int, now int64, limit int) int {
	if limit < 0 || i >= len(d.ByTime) || d.ByTime[i].Task.NotBefore > now {
		return 0
	}
	bytes := d.ByTime[i].Task.Footprint()
	bytes += d.DueBytes(2*i+1, now, limit-bytes)
	return bytes + d.DueBytes(2*i+2, now, limit-bytes)
}

// DeadlineList contains the live tasks that have a deadline.
type DeadlineList struct{ ByTime heap.Heap[deadlineItem] }

// deadlineItem is a live task in the heap of deadlines. Like DelayedTask, it does not embed its
// record.
type deadlineItem struct{ Task *record.Task }

func (d deadlineItem) Before(o deadlineItem) bool {
	if a, b := d.Task.Options.Deadline, o.Task.Options.Deadline; a != b {
		return a < b
	}
	return d.Task.ID < o.Task.ID
}

func (d deadlineItem) Position() *heap.Position { return &d.Task.DeadlineIndex }

// Add adds a live task if it has a deadline.
func (l *DeadlineList) Add(t *record.Task) {
	if t.Deadline() > 0 {
		heap.Push(&l.ByTime, deadlineItem{t})
	}
}

// Remove is the opposite of add.
func (l *DeadlineList) Remove(t *record.Task) {
	if t.Deadline() > 0 {
		heap.Remove(&l.ByTime, deadlineItem{t})
	}
}

// First returns the task with the earliest deadline, or nil.
func (l *DeadlineList) First() *record.Task {
	if len(l.ByTime) == 0 {
		return nil
	}
	return l.ByTime[0].Task
}

// CanWaitAgain checks whether the condition of a retried task can still hold. recordEndStates must
// have stored the states.
func (d *Dependencies) CanWaitAgain(t *record.Task) record.Result {
	o := t.Timing()
	if o.Evaluate() == record.ConditionFailed {
		return record.Refuse(record.Conflict, "%s%s", o.FailureReason(), o.SeeFailedDependency())
	}
	for i, e := range []byte(o.EndStates) {
		if id := o.After[i]; e == record.StillLive && len(d.Waiting[id]) >= record.MaxDependents {
			return record.Crowded("%d tasks wait for task %s, which is the limit", record.MaxDependents, id)
		}
	}
	return record.Result{Code: record.OK}
}

// Dependencies knows which live tasks depend on which tasks.
type Dependencies struct {
	Waiting map[string][]*record.Task // waiting tasks by the ID for which they wait, in the order of submission
	Count   map[string]int            // number of live tasks by the ID on which they depend, finished ones included
	Ended   []*record.Task            // finished tasks whose dependents do not know it yet
}

func NewDependencies() Dependencies {
	return Dependencies{Waiting: map[string][]*record.Task{}, Count: map[string]int{}}
}

// Add adds by, which is 1 or -1, to the number of live tasks that depend on each task in t.After.
// Those tasks are kept meanwhile, because t may read their results.
func (d *Dependencies) Add(t *record.Task, by int) {
	for _, id := range t.Timing().After {
		d.Count[id] += by
		if d.Count[id] == 0 {
			delete(d.Count, id)
		}
	}
}

// Wait makes a task wait for the tasks on which it depends.
func (d *Dependencies) Wait(t *record.Task) {
	for _, id := range t.Awaits() {
		d.Waiting[id] = append(d.Waiting[id], t)
	}
}

// Stop ends the waiting of a task.
func (d *Dependencies) Stop(t *record.Task) {
	for i, id := range t.Options.After {
		if t.Options.EndStates[i] != record.StillLive {
			continue
		}
		list := d.Waiting[id]
		switch i := slices.Index(list, t); {
		case i == 0: // a cancelled job ends its tasks in this order, and they can be a million
			TakeFirst(&list)
		case i > 0:
			list = slices.Delete(list, i, i+1)
		}
		d.Waiting[id] = list
		if len(list) == 0 {
			delete(d.Waiting, id)
		}
	}
}

// End records that a task has ended. updateDependents gets it later if other tasks wait for it.
func (d *Dependencies) End(t *record.Task) {
	if len(d.Waiting[t.ID]) > 0 {
		d.Ended = append(d.Ended, t)
	}
}

// Take removes and returns the tasks that have waited for the end in a pending event. Later ones
// wait for a retry of that task. more reports whether some are left for another call.
func (d *Dependencies) Take(end PendingEvent) (taken []*record.Task, more bool) {
	if strings.HasPrefix(end.Name, jobEndPrefix) {
		return d.takeSome(end)
	}
	list := d.Waiting[end.Name]
	later := slices.IndexFunc(list, func(t *record.Task) bool { return t.Order > end.UpTo })
	if later < 0 {
		delete(d.Waiting, end.Name)
		return list, false
	}
	d.Waiting[end.Name] = slices.Clone(list[later:])
	return list[:later], false
}
