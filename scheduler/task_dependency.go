package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
)

// A task can depend on others. It is in no queue until its condition holds, and then it is
// queued behind all others. The task stores the final state of each task on which it depends,
// at the moment when that task ends. A later retry of that task therefore does not count again.
// If the condition can no longer hold, the dependent task fails.

// afterAllowed checks that the tasks on which task id depends exist, or come before it in the
// batch. This order makes cycles impossible.
func (s *State) afterAllowed(id string, o *record.Timing, b *batch) record.Result {
	for _, x := range o.After {
		switch {
		case x == id:
			return record.Refuse(record.Invalid, "task %s would wait for itself: a cycle", id)
		// The records "t/" have the finished tasks.
		case s.tasks.Live(x) == nil && s.rec.Get("t/"+x) == nil && !b.has(x):
			return record.Refuse(record.NotFound, "there is no task %s to wait for", x)
		case len(s.dependencies.WaitingFor(x))+b.waitingFor(x) >= record.MaxDependents:
			return record.Crowded("%d tasks wait for task %s, which is the limit", record.MaxDependents, x)
		}
	}
	return record.Result{Code: record.OK}
}

// recordEndStates stores the current states of the tasks on which t depends. A removed task keeps
// its stored state, unless it was not final then.
func recordEndStates(t *record.Task, tasks active.Tasks) {
	o := t.Options
	if o == nil || len(o.After) == 0 {
		return
	}
	ended := make([]byte, len(o.After))
	copy(ended, o.EndStates)
	for i, id := range o.After {
		if x := tasks.Find(id); x != nil {
			ended[i] = endState(x)
		} else if ended[i] == record.StillLive {
			ended[i] = record.IsGone
		}
	}
	o.EndStates = string(ended)
}

// endState returns the state of a task as its dependents store it.
func endState(t *record.Task) byte {
	switch t.State {
	case record.Succeeded:
		return record.HasSucceeded
	case record.Failed:
		return record.HasFailed
	case record.Cancelled:
		return record.WasCancelled
	}
	return record.StillLive
}

// mustWait evaluates the condition of a task. If the condition is open, the task starts to
// wait. If it can no longer hold, the task fails. mustWait returns false if the task can be
// queued.
func (s *State) mustWait(t *record.Task) bool {
	o := t.Timing()
	switch o.Evaluate() {
	case record.ConditionHolds:
		return false
	case record.ConditionOpen:
		s.startWaiting(t)
	default: // the condition has failed
		s.fail(t, source.Dependency, o.FailureReason())
	}
	return true
}

// startWaiting makes a task wait for the tasks on which it depends.
func (s *State) startWaiting(t *record.Task) {
	t.Awaiting = true
	s.namespaces.CountAwaiting(t, 1)
	s.dependencies.Wait(t)
}

// updateDependents tells the tasks that have waited for another one of its end, in the order of
// their submission. Beyond the work budget, it leaves that to a later entry.
func (s *State) updateDependents(end active.PendingEvent) {
	if !s.mayDo(record.Informing) {
		s.pending.Ended.Push(end)
		return
	}
	list, more := s.dependencies.Take(end)
	if more {
		s.pending.Ended.Push(end) // the rest follows later
	}
	for _, t := range list {
		s.entry.Spend(record.Informing, t)
		if t.Source() == source.Reply && !s.tasks.HasOutcomeFor(t) {
			// Its request has failed, and may still be repaired.
			s.dependencies.WaitAgain(t)
			continue
		}
		o := t.Options
		ended := []byte(o.EndStates)
		ended[slices.Index(o.After, end.Name)] = end.State
		o.EndStates = string(ended)
		s.touch(t)
		switch o.Evaluate() {
		case record.ConditionHolds:
			s.stopWaiting(t)
			s.renew(t)               // it is queued behind all others
			if !s.awaitsEarlier(t) { // a task of a pipeline looks at its earlier jobs again
				s.enqueueWhenDue(t)
			}
		case record.ConditionFailed:
			if !s.endIfDoomed(t) { // a pending cancellation or deadline comes first
				s.fail(t, source.Dependency, o.FailureReason())
			}
		}
	}
}

// stopWaiting ends the waiting of a task.
func (s *State) stopWaiting(t *record.Task) {
	t.Awaiting = false
	s.namespaces.CountAwaiting(t, -1)
	s.dependencies.Stop(t)
	s.deferredTasks.Leave(t)
}

// describeAwaited names tasks for people.
func describeAwaited(ids []string) string {
	const named = 3
	if len(ids) > named {
		return fmt.Sprintf("tasks %s and %d more", strings.Join(ids[:named], ", "), len(ids)-named)
	}
	return "task " + strings.Join(ids, ", ")
}
