package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
)

// A task can depend on others, which its option After names. Its condition says how these must end.
// The task is in no queue until that condition holds, and then it is queued behind all others. The
// task stores the final state of each task on which it depends, at the moment when that task ends.
// A later retry of that task therefore does not count again. If the condition can no longer hold,
// the dependent task fails.

// dependenciesAllowed checks that the dependencies of a new task exist, or come before it in the
// batch. This order makes cycles impossible.
func (s *State) dependenciesAllowed(id string, timing *record.Timing, batch *submitBatch) record.Result {
	for _, dependency := range timing.After {
		switch {
		case dependency == id:
			return record.Refuse(record.Invalid, "task %s would wait for itself: a cycle", id)

		case s.tasks.Live(dependency) == nil && s.rec.Get(finishedTaskPrefix+dependency) == nil && !batch.has(dependency):
			return record.Refuse(record.NotFound, "there is no task %s to wait for", dependency)
		case len(s.dependencies.WaitingFor(dependency))+batch.dependentsOf(dependency) >= record.MaxDependents:
			return record.RefuseTemporarily("%d tasks wait for task %s, which is the limit", record.MaxDependents, dependency)
		}
	}
	return record.Result{Code: record.OK}
}

// recordEndStates stores the current states of the dependencies of a task, one byte for each. A
// dependency that was removed keeps its stored state, unless it was not final then.
func recordEndStates(task *record.Task, tasks active.Tasks) {
	options := task.Options
	if options == nil || len(options.After) == 0 {
		return
	}
	states := make([]byte, len(options.After))
	copy(states, options.EndStates)
	for i, id := range options.After {
		if dependency := tasks.Find(id); dependency != nil {
			states[i] = endState(dependency)
		} else if states[i] == record.StillLive {
			states[i] = record.IsGone
		}
	}
	options.EndStates = string(states)
}

// endState returns the state of a task as its dependents store it.
func endState(task *record.Task) byte {
	switch task.State {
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
func (s *State) mustWait(task *record.Task) bool {
	timing := task.Timing()
	switch timing.Evaluate() {
	case record.ConditionHolds:
		return false
	case record.ConditionOpen:
		s.startWaiting(task)
	default: // the condition has failed
		s.fail(task, source.Dependency, timing.FailureReason())
	}
	return true
}

// startWaiting makes a task wait for the tasks on which it depends.
func (s *State) startWaiting(task *record.Task) {
	task.Awaiting = true
	s.namespaces.CountAwaiting(task, 1)
	s.dependencies.Wait(task)
}

// updateDependents tells the dependents of a task that it has ended, in the order of their
// submission. Beyond the work budget, it leaves that to a later entry.
func (s *State) updateDependents(end active.PendingEvent) {
	if !s.hasBudgetFor(record.Informing) {
		s.pending.Ended.Push(end)
		return
	}
	dependents, more := s.dependencies.Take(end)
	if more {
		s.pending.Ended.Push(end) // the rest follows later
	}
	for _, task := range dependents {
		s.entryWork.Spend(record.Informing, task)
		if task.Source() == source.Reply && !s.tasks.HasOutcomeFor(task) {
			// Its request has failed, and may still be repaired.
			s.dependencies.WaitAgain(task)
			continue
		}
		options := task.Options
		states := []byte(options.EndStates)
		states[slices.Index(options.After, end.Name)] = end.State
		options.EndStates = string(states)
		s.touch(task)
		switch options.Evaluate() {
		case record.ConditionHolds:
			s.stopWaiting(task)
			s.renewOrder(task)          // it is queued behind all others
			if !s.awaitsEarlier(task) { // a task of a pipeline looks at its earlier jobs again
				s.enqueueWhenDue(task)
			}
		case record.ConditionFailed:
			if !s.endIfDoomed(task) { // a pending cancellation or deadline comes first
				s.fail(task, source.Dependency, options.FailureReason())
			}
		}
	}
}

// stopWaiting ends the wait of a task for other tasks or for its step. It does not queue the task.
func (s *State) stopWaiting(task *record.Task) {
	task.Awaiting = false
	s.namespaces.CountAwaiting(task, -1)
	s.dependencies.Stop(task)
	s.deferredTasks.Leave(task)
}

// describeAwaited names tasks for people.
func describeAwaited(ids []string) string {
	const maxNamed = 3
	if len(ids) > maxNamed {
		return fmt.Sprintf("tasks %s and %d more", strings.Join(ids[:maxNamed], ", "), len(ids)-maxNamed)
	}
	return "task " + strings.Join(ids, ", ")
}
