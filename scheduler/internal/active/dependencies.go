package active

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/record"
)

// Dependencies knows which live tasks depend on which tasks. A dependent task has the IDs of its
// dependencies in Timing.After. For each of them, Timing.EndStates has a byte: the final state of
// that dependency, or StillLive.
//
// A task waits (Wait, Stop) only until its condition is decided. But it counts as a dependent (Add)
// until it ends, because it may read the results.
//
// The end of a task reaches its dependents in three steps. End notes it, TakeEnded gives it to the
// rule that informs dependents, and Take returns the tasks that have waited.
//
// A task of a pipeline can also wait for an event of a whole job. The name of that event then takes
// the place of a task's ID.
type Dependencies struct {
	waiting    map[string][]*record.Task // waiting tasks by the ID for which they wait, in the order of submission
	dependents map[string]int            // number of live tasks by the ID on which they depend, even if that task has ended
	ended      []*record.Task            // finished tasks whose dependents do not know it yet
}

// NewDependencies returns an empty table.
func NewDependencies() Dependencies {
	return Dependencies{waiting: map[string][]*record.Task{}, dependents: map[string]int{}}
}

// Add counts a task as a dependent of each of its dependencies if delta is 1, and takes that back
// if it is -1. The farm keeps a finished task while it has dependents.
func (d *Dependencies) Add(task *record.Task, delta int) {
	for _, id := range task.Timing().After {
		d.dependents[id] += delta
		if d.dependents[id] == 0 {
			delete(d.dependents, id)
		}
	}
}

// HasDependents reports whether a live task depends on a task, which can have ended.
func (d *Dependencies) HasDependents(id string) bool { return d.dependents[id] > 0 }

// LastNeeded returns the greatest ID that has dependents and for which the function returns true,
// or "". Any such ID would do, but all replicas must find the same.
func (d *Dependencies) LastNeeded(selects func(id string) bool) (last string) {
	for id := range d.dependents { // only maxima
		if id > last && selects(id) {
			last = id
		}
	}
	return last
}

// Wait makes a task wait for the tasks on which it depends.
func (d *Dependencies) Wait(task *record.Task) {
	for _, id := range task.Awaits() {
		d.waiting[id] = append(d.waiting[id], task)
	}
}

// WaitingFor returns the tasks that wait for the end of a task, in the order of their submission.
// The caller must not change the list.
func (d *Dependencies) WaitingFor(id string) []*record.Task { return d.waiting[id] }

// Stop ends the waiting of a task.
func (d *Dependencies) Stop(task *record.Task) {
	for i, id := range task.Options.After {
		if task.Options.EndStates[i] != record.StillLive {
			continue
		}
		waiters := d.waiting[id]
		switch at := slices.Index(waiters, task); {
		case at == 0:
			// This avoids moving the rest. A cancelled job ends up to a million tasks in this
			// order.
			TakeFirst(&waiters)
		case at > 0:
			waiters = slices.Delete(waiters, at, at+1)
		}
		d.waiting[id] = waiters
		if len(waiters) == 0 {
			delete(d.waiting, id)
		}
	}
}

// End records that a task has ended. TakeEnded returns it later if other tasks wait for it.
func (d *Dependencies) End(task *record.Task) {
	if len(d.waiting[task.ID]) > 0 {
		d.ended = append(d.ended, task)
	}
}

// HasEnded reports whether the dependents of a finished task do not know of its end yet.
func (d *Dependencies) HasEnded() bool { return len(d.ended) > 0 }

// TakeEnded removes and returns the first finished task whose dependents do not know of its end.
func (d *Dependencies) TakeEnded() *record.Task { return TakeFirst(&d.ended) }

// Take removes and returns the tasks that have waited for the end of a task, or for the event of a
// job. Tasks that were submitted after that end go on waiting, for a retry of the task that has
// ended. more reports whether some are left for another call.
func (d *Dependencies) Take(end PendingEvent) (taken []*record.Task, more bool) {
	if strings.HasPrefix(end.Name, jobEndPrefix) {
		return d.takeJobWaiters(end)
	}
	waiters := d.waiting[end.Name]
	firstLater := slices.IndexFunc(waiters, func(task *record.Task) bool { return task.Order > end.UpTo })
	if firstLater < 0 {
		delete(d.waiting, end.Name)
		return waiters, false
	}
	d.waiting[end.Name] = slices.Clone(waiters[firstLater:])
	return waiters[:firstLater], false
}

// WaitAgain undoes Take for a reply, which is the message that depends on a request and brings its
// outcome to the sender. A reply waits again if its request has failed, but can still be retried.
func (d *Dependencies) WaitAgain(reply *record.Task) {
	id := reply.Binding().Request
	i, _ := slices.BinarySearchFunc(d.waiting[id], reply, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	d.waiting[id] = slices.Insert(d.waiting[id], i, reply)
}

// CanWaitAgain checks whether the condition of a retried task can still hold. The task must have
// the present states of its dependencies in EndStates.
func (d *Dependencies) CanWaitAgain(task *record.Task) record.Result {
	timing := task.Timing()
	if timing.Evaluate() == record.ConditionFailed {
		return record.Refuse(record.Conflict, "%s%s", timing.FailureReason(), timing.RetryAdvice())
	}
	for i, state := range []byte(timing.EndStates) {
		if id := timing.After[i]; state == record.StillLive && len(d.waiting[id]) >= record.MaxDependents {
			return record.RefuseTemporarily("%d tasks wait for task %s, which is the limit", record.MaxDependents, id)
		}
	}
	return record.Result{Code: record.OK}
}

// jobEndPrefix and the ID of a job form the name of the job's event. The event occurs when the job
// ends, and when it has finished hashing the results of its earlier jobs
// (Pipelines.ContinueDigest). The space keeps the name apart from the IDs of tasks.
const jobEndPrefix = "job "

// maxJobWaitersAtOnce limits the result of Take for the event of a job, because MaxDependents does
// not limit the tasks that wait for it.
const maxJobWaitersAtOnce = 256

// Await replaces the dependencies of a pipeline's task by one event: the ID of a task, or the event
// of a job. With an empty event, the task has no dependency. The task must be live, and must not be
// waiting. The caller starts the wait.
func (d *Dependencies) Await(task *record.Task, event string) {
	d.Add(task, -1)
	options := task.EnsureOptions()
	options.After, options.AfterWhen, options.EndStates = nil, 0, ""
	if event != "" {
		options.After = []string{event}
		options.AfterWhen = record.AllFinished
		options.EndStates = string([]byte{record.StillLive})
	}
	d.Add(task, 1)
}

// QueueJobEvent queues the event of a job, if tasks wait for it. These tasks will then examine
// their earlier jobs again. order is the Order of the newest task.
func (d *Dependencies) QueueJobEvent(job *record.Job, order uint64, events *EventQueue) {
	if name := jobEndPrefix + job.ID; len(d.waiting[name]) > 0 {
		events.Push(PendingEvent{Name: name, UpTo: order, State: record.HasSucceeded})
	}
}

// takeJobWaiters is Take for the event of a job. It takes at most maxJobWaitersAtOnce tasks.
func (d *Dependencies) takeJobWaiters(end PendingEvent) (taken []*record.Task, more bool) {
	waiters := d.waiting[end.Name]
	precedesEvent := func(i int) bool { return i < len(waiters) && waiters[i].Order <= end.UpTo }
	n := 0
	for n < maxJobWaitersAtOnce && precedesEvent(n) {
		n++
	}
	taken = slices.Clone(waiters[:n])
	more = precedesEvent(n)
	clear(waiters[:n])
	d.waiting[end.Name] = waiters[n:]
	if n == len(waiters) {
		delete(d.waiting, end.Name)
	}
	return taken, more
}
