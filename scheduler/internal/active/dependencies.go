package active

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/record"
)

// Dependencies knows which live tasks depend on which tasks. A task stays a dependent until it
// ends, because it may read the results. It waits only until its condition is decided.
//
// The end of a task passes three steps. End notes it, TakeEnded gives it to the rule that informs
// dependents, and Take returns the tasks that have waited. In a dependent task, After has the IDs
// of its dependencies, and EndStates a byte for each: its final state, or StillLive.
type Dependencies struct {
	waiting map[string][]*record.Task // waiting tasks by the ID for which they wait, in the order of submission
	count   map[string]int            // number of live tasks by the ID on which they depend, finished ones included
	ended   []*record.Task            // finished tasks whose dependents do not know it yet
}

// NewDependencies returns an empty table.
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

// Wait makes a task wait for the tasks on which it depends.
func (d *Dependencies) Wait(t *record.Task) {
	for _, id := range t.Awaits() {
		d.waiting[id] = append(d.waiting[id], t)
	}
}

// WaitingFor returns the tasks that wait for the end of a task, in the order of their submission.
// The caller must not change the list.
func (d *Dependencies) WaitingFor(id string) []*record.Task { return d.waiting[id] }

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

// End records that a task has ended. TakeEnded returns it later if other tasks wait for it.
func (d *Dependencies) End(t *record.Task) {
	if len(d.waiting[t.ID]) > 0 {
		d.ended = append(d.ended, t)
	}
}

// HasEnded reports whether the dependents of a finished task do not know of its end yet.
func (d *Dependencies) HasEnded() bool { return len(d.ended) > 0 }

// TakeEnded removes and returns the first such task.
func (d *Dependencies) TakeEnded() *record.Task { return TakeFirst(&d.ended) }

// Take removes and returns the tasks that have waited for the end in a pending event. Tasks that
// were submitted after that end go on waiting, for a retry of the task that has ended. more reports
// whether some are left for another call.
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

// WaitAgain undoes Dependencies.Take for a reply, which is the message that depends on a request
// and brings its outcome to the sender.
func (d *Dependencies) WaitAgain(reply *record.Task) {
	id := reply.Binding().Request
	i, _ := slices.BinarySearchFunc(d.waiting[id], reply, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	d.waiting[id] = slices.Insert(d.waiting[id], i, reply)
}

// CanWaitAgain checks whether the condition of a retried task can still hold. The task must have
// the present states of its dependencies in EndStates.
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

// jobEndPrefix begins the name of the event that a job has ended, or has completed its digest,
// which is the hash of the results of its earlier jobs. No task has a space in its ID.
const jobEndPrefix = "job "

// jobEndWaiters is the number of tasks that learn of such an event in one step. MaxDependents does
// not limit their number.
const jobEndWaiters = 256

// Await makes one event the only dependency of a live task that does not wait. An empty name leaves
// none.
func (d *Dependencies) Await(t *record.Task, name string) {
	d.Add(t, -1)
	o := t.EnsureOptions()
	o.After, o.AfterWhen, o.EndStates = nil, 0, ""
	if name != "" {
		o.After, o.AfterWhen, o.EndStates = []string{name}, record.AllFinished, string([]byte{record.StillLive})
	}
	d.Add(t, 1)
}

// Announce tells the tasks that wait for a job that they must look again. order is the Order of the
// newest task.
func (d *Dependencies) Announce(j *record.Job, order uint64, events *EventQueue) {
	if name := jobEndPrefix + j.ID; len(d.waiting[name]) > 0 {
		events.Push(PendingEvent{Name: name, UpTo: order, State: record.HasSucceeded})
	}
}

// takeSome is like Take for the end of a job, but takes at most jobEndWaiters tasks. more reports
// whether that leaves some.
func (d *Dependencies) takeSome(end PendingEvent) (some []*record.Task, more bool) {
	list := d.waiting[end.Name]
	concerns := func(i int) bool { return i < len(list) && list[i].Order <= end.UpTo }
	n := 0
	for n < jobEndWaiters && concerns(n) {
		n++
	}
	some, more = slices.Clone(list[:n]), concerns(n)
	clear(list[:n])
	d.waiting[end.Name] = list[n:]
	if n == len(list) {
		delete(d.waiting, end.Name)
	}
	return some, more
}
