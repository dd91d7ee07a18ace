package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/source"
)

// A task can depend on others. It is in no queue until its condition holds, and then it is
// queued behind all others. The task stores the final state of each task on which it depends,
// at the moment when that task ends. A later retry of that task therefore does not count again.
// If the condition can no longer hold, the dependent task fails.

// When is the condition on the tasks on which a task depends.
type When uint8

// The conditions of a dependent task.
const (
	AllSucceeded When = iota + 1 // all succeeded
	AnySucceeded                 // at least one succeeded
	AllFinished                  // all are final
)

// Limits of dependencies.
const (
	MaxAfter      = 100    // tasks on which one task depends
	MaxDependents = 10_000 // tasks that wait for the same task
)

// States of a task on which another one depends.
const (
	stillLive    = 0
	hasSucceeded = 1
	hasFailed    = 2
	wasCancelled = 3
	isGone       = 4 // removed; its final state is unknown
)

func endState(t *TaskRecord) byte {
	switch t.State {
	case Succeeded:
		return hasSucceeded
	case Failed:
		return hasFailed
	case Cancelled:
		return wasCancelled
	}
	return stillLive
}

func (o *Timing) checkAfter() Result {
	if len(o.After) == 0 {
		if o.AfterWhen != 0 {
			return refuse(Invalid, "the task waits for no other, and says when")
		}
		return Result{Code: OK}
	}
	if o.AfterWhen < AllSucceeded || o.AfterWhen > AllFinished {
		return refuse(Invalid, "the task does not say what must have become of those it waits for")
	}
	if len(o.After) > MaxAfter {
		return refuse(Limit, "the task waits for %d others, the limit is %d", len(o.After), MaxAfter)
	}
	for i, id := range o.After {
		if slices.Contains(o.After[:i], id) {
			return refuse(Invalid, "the task waits for %s twice", id)
		}
	}
	return Result{Code: OK}
}

// afterAllowed checks that the tasks on which task id depends exist, or come before it in the
// batch. This order makes cycles impossible.
func (s *State) afterAllowed(id string, o *Timing, b *batch) Result {
	for _, x := range o.After {
		switch {
		case x == id:
			return refuse(Invalid, "task %s would wait for itself: a cycle", id)
		case s.tasks.byID[x] == nil && s.rec.Get("t/"+x) == nil && !b.has(x):
			return refuse(NotFound, "there is no task %s to wait for", x)
		case len(s.dependencies.waiting[x])+b.waitingFor(x) >= MaxDependents:
			return crowded("%d tasks wait for task %s, which is the limit", MaxDependents, x)
		}
	}
	return Result{Code: OK}
}

// recordEndStates stores the current states of the tasks on which t depends. A removed task keeps
// its stored state, unless it was not final then.
func (t *TaskRecord) recordEndStates(tasks taskTable) {
	o := t.Options
	if o == nil || len(o.After) == 0 {
		return
	}
	ended := make([]byte, len(o.After))
	copy(ended, o.endStates)
	for i, id := range o.After {
		if x := tasks.find(id); x != nil {
			ended[i] = endState(x)
		} else if ended[i] == stillLive {
			ended[i] = isGone
		}
	}
	o.endStates = string(ended)
}

// canWaitAgain checks whether the condition of a retried task can still hold. recordEndStates must
// have stored the states.
func (d *dependencies) canWaitAgain(t *TaskRecord) Result {
	o := t.timing()
	if o.evaluate() == conditionFailed {
		return refuse(Conflict, "%s%s", o.failureReason(), o.seeFailedDependency())
	}
	for i, e := range []byte(o.endStates) {
		if id := o.After[i]; e == stillLive && len(d.waiting[id]) >= MaxDependents {
			return crowded("%d tasks wait for task %s, which is the limit", MaxDependents, id)
		}
	}
	return Result{Code: OK}
}

// Awaits returns the IDs of the tasks for which t still waits.
func (t *TaskRecord) Awaits() (ids []string) {
	o := t.timing()
	if t.State != Queued || o.evaluate() != conditionOpen {
		return nil
	}
	for i, id := range o.After {
		if o.endStates[i] == stillLive {
			ids = append(ids, id)
		}
	}
	return ids
}

// condition is the state of a task's condition.
type condition uint8

const (
	conditionHolds condition = iota
	conditionOpen
	conditionFailed
)

// evaluate evaluates the condition.
func (o *Timing) evaluate() condition {
	live, succeeded := 0, 0
	for _, e := range []byte(o.endStates) {
		switch e {
		case stillLive:
			live++
		case hasSucceeded:
			succeeded++
		}
	}
	all := len(o.endStates)
	switch {
	case all == 0, o.AfterWhen == AnySucceeded && succeeded > 0, o.AfterWhen == AllFinished && live == 0, succeeded == all:
		return conditionHolds
	case o.AfterWhen == AllSucceeded && live+succeeded < all, live == 0:
		return conditionFailed
	}
	return conditionOpen
}

// dependencies knows which live tasks depend on which tasks.
type dependencies struct {
	waiting map[string][]*TaskRecord // waiting tasks by the ID for which they wait, in the order of submission
	count   map[string]int           // number of live tasks by the ID on which they depend, finished ones included
	ended   []*TaskRecord            // finished tasks whose dependents do not know it yet
}

func newDependencies() dependencies {
	return dependencies{waiting: map[string][]*TaskRecord{}, count: map[string]int{}}
}

// add adds by, which is 1 or -1, to the number of live tasks that depend on each task in t.After.
// Those tasks are kept meanwhile, because t may read their results.
func (d *dependencies) add(t *TaskRecord, by int) {
	for _, id := range t.timing().After {
		d.count[id] += by
		if d.count[id] == 0 {
			delete(d.count, id)
		}
	}
}

// wait makes a task wait for the tasks on which it depends.
func (d *dependencies) wait(t *TaskRecord) {
	for _, id := range t.Awaits() {
		d.waiting[id] = append(d.waiting[id], t)
	}
}

// stop ends the waiting of a task.
func (d *dependencies) stop(t *TaskRecord) {
	for i, id := range t.Options.After {
		if t.Options.endStates[i] != stillLive {
			continue
		}
		list := d.waiting[id]
		switch i := slices.Index(list, t); {
		case i == 0: // a cancelled job ends its tasks in this order, and they can be a million
			takeFirst(&list)
		case i > 0:
			list = slices.Delete(list, i, i+1)
		}
		d.waiting[id] = list
		if len(list) == 0 {
			delete(d.waiting, id)
		}
	}
}

// end records that a task has ended. updateDependents gets it later if other tasks wait for it.
func (d *dependencies) end(t *TaskRecord) {
	if len(d.waiting[t.ID]) > 0 {
		d.ended = append(d.ended, t)
	}
}

// take removes and returns the tasks that have waited for the end in a pending event. Later ones wait for a retry of that task.
// more reports whether some are left for another call.
func (d *dependencies) take(end pendingEvent) (taken []*TaskRecord, more bool) {
	if strings.HasPrefix(end.name, jobEndPrefix) {
		return d.takeSome(end)
	}
	list := d.waiting[end.name]
	later := slices.IndexFunc(list, func(t *TaskRecord) bool { return t.Order > end.upTo })
	if later < 0 {
		delete(d.waiting, end.name)
		return list, false
	}
	d.waiting[end.name] = slices.Clone(list[later:])
	return list[:later], false
}

// seeFailedDependency returns the clause of a refusal that leads to the task whose retry must come
// first, or "" if no retry can help.
func (o *Timing) seeFailedDependency() string {
	i := slices.IndexFunc([]byte(o.endStates), func(e byte) bool { return e != hasSucceeded && e != stillLive })
	if i < 0 || o.endStates[i] == isGone {
		return ""
	}
	return fmt.Sprintf(`: "farm task retry %s" must come first`, o.After[i])
}

// failureReason describes why the condition can no longer hold.
func (o *Timing) failureReason() string {
	if o.AfterWhen == AnySucceeded {
		return fmt.Sprintf("none of the %d tasks it was to run after succeeded", len(o.After))
	}
	for i, e := range []byte(o.endStates) {
		switch e {
		case hasFailed:
			return fmt.Sprintf("task %s, which it was to run after, failed", o.After[i])
		case wasCancelled:
			return fmt.Sprintf("task %s, which it was to run after, was cancelled", o.After[i])
		case isGone:
			return fmt.Sprintf("task %s, which it was to run after, is no longer kept", o.After[i])
		}
	}
	return ""
}

// mustWait evaluates the condition of a task. If the condition is open, the task starts to
// wait. If it can no longer hold, the task fails. mustWait returns false if the task can be
// queued.
func (s *State) mustWait(t *TaskRecord) bool {
	o := t.timing()
	switch o.evaluate() {
	case conditionHolds:
		return false
	case conditionOpen:
		s.startWaiting(t)
	default:
		s.fail(t, source.Dependency, o.failureReason())
	}
	return true
}

// startWaiting makes a task wait for the tasks on which it depends.
func (s *State) startWaiting(t *TaskRecord) {
	t.awaiting = true
	s.namespaces.countAwaiting(t, 1)
	s.dependencies.wait(t)
}

// stopWaiting ends the waiting of a task.
func (s *State) stopWaiting(t *TaskRecord) {
	t.awaiting = false
	s.namespaces.countAwaiting(t, -1)
	s.dependencies.stop(t)
	if t.isWithheld() {
		s.latecomers.leaveGate(t, &s.steps)
	}
	if t.isLatecomer() {
		s.latecomers.remove(t)
		s.steps.countLatePart(t, -1)
	}
	s.latecomers.leaveRoute(t)
}

// countAwaiting adds by to the numbers of tasks that wait for others, in the queue and in the
// namespace of a task.
func (d *namespaceStore) countAwaiting(t *TaskRecord, by int) {
	t.placing.CountDeferred(by)
	if n := d.get(t.Home()); n != nil {
		n.delayed += int32(by)
	}
}

// updateDependents tells the tasks that have waited for another one of its end, in the order of their submission. Beyond the
// portion, it leaves that to a later entry.
func (s *State) updateDependents(end pendingEvent) {
	if !s.mayDo(informing) {
		s.pending.ended.push(end)
		return
	}
	list, more := s.dependencies.take(end)
	if more {
		s.pending.ended.push(end)
	}
	for _, t := range list {
		s.entry.spend(informing, t)
		if t.Source() == source.Reply && !s.tasks.hasOutcomeFor(t) {
			s.dependencies.waitAgain(t)
			continue
		}
		o := t.Options
		ended := []byte(o.endStates)
		ended[slices.Index(o.After, end.name)] = end.state
		o.endStates = string(ended)
		s.touch(t)
		switch o.evaluate() {
		case conditionHolds:
			s.stopWaiting(t)
			s.renew(t) // it is queued behind all others
			if !s.awaitsEarlier(t) {
				s.enqueueWhenDue(t)
			}
		case conditionFailed:
			if !s.endIfDoomed(t) {
				s.fail(t, source.Dependency, o.failureReason())
			}
		}
	}
}

// describeAwaited names tasks for people.
func describeAwaited(ids []string) string {
	const named = 3
	if len(ids) > named {
		return fmt.Sprintf("tasks %s and %d more", strings.Join(ids[:named], ", "), len(ids)-named)
	}
	return "task " + strings.Join(ids, ", ")
}
