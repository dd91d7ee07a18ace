package active

import (
	"slices"
	"strings"

	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// DelayedTasks contains the tasks that wait for their time, see Task.NotBefore.
type DelayedTasks struct {
	byTime      heap.Heap[delayedItem]
	byNamespace map[string][]*record.Task // see TimersIn; nil unless more tasks are due than one entry can start
}

// delayedItem does not embed its record, because the compiler would repeat all its methods for the
// heap, in many packages.
type delayedItem struct{ Task *record.Task }

// Before orders delayed tasks by their time, then by submission.
func (d delayedItem) Before(o delayedItem) bool {
	if d.Task.NotBefore != o.Task.NotBefore {
		return d.Task.NotBefore < o.Task.NotBefore
	}
	if mine, other := d.Task.AskedStart(), o.Task.AskedStart(); mine != other {
		return mine < other
	}
	return d.Task.Order < o.Task.Order
}

func (d delayedItem) Position() *heap.Position { return &d.Task.DelayIndex }

func (d *DelayedTasks) Add(t *record.Task) {
	heap.Push(&d.byTime, delayedItem{t})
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
	heap.Remove(&d.byTime, delayedItem{t})
	if !t.Blocked() {
		t.Placing.CountDeferred(-1)
	}
}

// First returns the task with the earliest time, or nil.
func (d *DelayedTasks) First() *record.Task {
	if len(d.byTime) == 0 {
		return nil
	}
	return d.byTime[0].Task
}

// TimersIn returns the tasks that will join the queue of a namespace at their time, in any order.
// It can also return earlier such tasks.
func (d *DelayedTasks) TimersIn(name string) []*record.Task {
	if d.byNamespace == nil {
		d.byNamespace = map[string][]*record.Task{}
		for _, x := range d.byTime {
			d.index(x.Task)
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

// dueBytesFrom returns the footprint of the tasks whose time has come, from an index of the heap on. It
// stops counting above a limit.
func (d *DelayedTasks) dueBytesFrom(i int, now int64, limit int) int {
	if limit < 0 || i >= len(d.byTime) || d.byTime[i].Task.NotBefore > now {
		return 0
	}
	bytes := d.byTime[i].Task.Footprint()
	bytes += d.dueBytesFrom(2*i+1, now, limit-bytes)
	return bytes + d.dueBytesFrom(2*i+2, now, limit-bytes)
}

// Deadlines contains the live tasks that have a deadline.
type Deadlines struct{ byTime heap.Heap[deadlineItem] }

// deadlineItem is a live task in the heap of deadlines. Like delayedItem, it does not embed its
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
func (l *Deadlines) Add(t *record.Task) {
	if t.Deadline() > 0 {
		heap.Push(&l.byTime, deadlineItem{t})
	}
}

// Remove is the opposite of add.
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
	return l.byTime[0].Task
}

// CanWaitAgain checks whether the condition of a retried task can still hold. recordEndStates must
// have stored the states.
func (d *Dependencies) CanWaitAgain(t *record.Task) record.Result {
	o := t.Timing()
	if o.Evaluate() == record.ConditionFailed {
		return record.Refuse(record.Conflict, "%s%s", o.FailureReason(), o.SeeFailedDependency())
	}
	for i, e := range []byte(o.EndStates) {
		if id := o.After[i]; e == record.StillLive && len(d.waiting[id]) >= record.MaxDependents {
			return record.Crowded("%d tasks wait for task %s, which is the limit", record.MaxDependents, id)
		}
	}
	return record.Result{Code: record.OK}
}

// Dependencies knows which live tasks depend on which tasks.
type Dependencies struct {
	waiting map[string][]*record.Task // waiting tasks by the ID for which they wait, in the order of submission
	count   map[string]int            // number of live tasks by the ID on which they depend, finished ones included
	ended   []*record.Task            // finished tasks whose dependents do not know it yet
}

func NewDependencies() Dependencies {
	return Dependencies{waiting: map[string][]*record.Task{}, count: map[string]int{}}
}

// Add adds by, which is 1 or -1, to the number of live tasks that depend on each task in t.After.
// Those tasks are kept meanwhile, because t may read their results.
func (d *Dependencies) Add(t *record.Task, by int) {
	for _, id := range t.Timing().After {
		d.count[id] += by
		if d.count[id] == 0 {
			delete(d.count, id)
		}
	}
}

// Wait makes a task wait for the tasks on which it depends.
func (d *Dependencies) Wait(t *record.Task) {
	for _, id := range t.Awaits() {
		d.waiting[id] = append(d.waiting[id], t)
	}
}

// Stop ends the waiting of a task.
func (d *Dependencies) Stop(t *record.Task) {
	for i, id := range t.Options.After {
		if t.Options.EndStates[i] != record.StillLive {
			continue
		}
		list := d.waiting[id]
		switch i := slices.Index(list, t); {
		case i == 0: // a cancelled job ends its tasks in this order, and they can be a million
			TakeFirst(&list)
		case i > 0:
			list = slices.Delete(list, i, i+1)
		}
		d.waiting[id] = list
		if len(list) == 0 {
			delete(d.waiting, id)
		}
	}
}

// End records that a task has ended. updateDependents gets it later if other tasks wait for it.
func (d *Dependencies) End(t *record.Task) {
	if len(d.waiting[t.ID]) > 0 {
		d.ended = append(d.ended, t)
	}
}

// Take removes and returns the tasks that have waited for the end in a pending event. Later ones
// wait for a retry of that task. more reports whether some are left for another call.
func (d *Dependencies) Take(end PendingEvent) (taken []*record.Task, more bool) {
	if strings.HasPrefix(end.Name, jobEndPrefix) {
		return d.takeSome(end)
	}
	list := d.waiting[end.Name]
	later := slices.IndexFunc(list, func(t *record.Task) bool { return t.Order > end.UpTo })
	if later < 0 {
		delete(d.waiting, end.Name)
		return list, false
	}
	d.waiting[end.Name] = slices.Clone(list[later:])
	return list[:later], false
}

// DueBytes returns the footprint of the tasks whose time has come. It stops counting above a limit.
func (d *DelayedTasks) DueBytes(now int64, limit int) int { return d.dueBytesFrom(0, now, limit) }

// DropIndex frees the index that TimersIn has built.
func (d *DelayedTasks) DropIndex() { d.byNamespace = nil }

// List returns the delayed tasks, in an order that differs between replicas. It serves tests.
func (d *DelayedTasks) List() []*record.Task {
	list := make([]*record.Task, len(d.byTime))
	for i, x := range d.byTime {
		list[i] = x.Task
	}
	return list
}

// WaitingFor returns the tasks that wait for the end of a task, in the order of their submission.
// The caller must not change the list.
func (d *Dependencies) WaitingFor(id string) []*record.Task { return d.waiting[id] }

// HasDependents reports whether a live task depends on a task, which can have ended.
func (d *Dependencies) HasDependents(id string) bool { return d.count[id] > 0 }

// LastNeeded returns the greatest ID that has dependents and that selects accepts, or "".
func (d *Dependencies) LastNeeded(selects func(id string) bool) (last string) {
	for id := range d.count { // only maxima
		if id > last && selects(id) {
			last = id
		}
	}
	return last
}

// HasEnded reports whether the dependents of a finished task do not know of its end yet.
func (d *Dependencies) HasEnded() bool { return len(d.ended) > 0 }

// TakeEnded removes and returns the first such task.
func (d *Dependencies) TakeEnded() *record.Task { return TakeFirst(&d.ended) }
