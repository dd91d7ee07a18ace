package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A task can have a start time and a deadline. Until its start time, a delayed task is in a heap
// and in no queue. It then gets a new Order, as if it had just been submitted. The wait between two
// attempts uses the same heap, but there the task keeps its Order.
//
// More tasks can be due than one log entry may start. The delays then follow a clock of their own,
// delayClock, which is pending.Lag behind the log time.

// startDelayed queues the delayed tasks whose time has come, or a portion of them.
func (s *State) startDelayed() {
	// A correction of the calendar has reached only some tasks, so the heap has times of two
	// calendars.
	if s.pending.Redating.By != 0 {
		return
	}
	// The delays need not lag if all due tasks fit into the work budget.
	budget := int(s.memory.WorkBudget())
	if s.Level < since.WorkBudgets || s.delayed.DueBytes(s.Clock, budget) <= budget {
		s.pending.Lag = 0
	}
	for task := s.delayed.First(); task != nil && task.NotBefore <= s.Clock; task = s.delayed.First() {
		if s.pending.Lag > 0 {
			if !s.hasBudgetFor(record.Starting) {
				return
			}
			// Other tasks can have the same time, and may not start in this entry. So move this
			// task one nanosecond earlier, and stop delayClock there. The delay of this task is
			// then over, and theirs is not.
			task.NotBefore--
			s.pending.Lag = s.Clock - task.NotBefore
			s.touch(task)
			s.entryWork.Spend(record.Starting, task)
		}
		s.DueTask = task.ID
		s.endDelay(task)
		s.DueTask = ""
	}
	s.pending.Lag = 0
	s.delayed.DropIndex() // frees the index that DelayedTasks.TimersIn may have built
}

// delayClock returns the log time up to which delays have ended: a task waits for its time exactly
// if its NotBefore is later. It is behind the clock while more tasks are due than one entry can
// start.
func (s *State) delayClock() int64 { return s.Clock - s.pending.Lag }

// endDelay queues a delayed task whose time has come.
func (s *State) endDelay(task *record.Task) {
	s.delayed.Remove(task)
	if task.Blocked() { // a blocked task whose wait has a time limit
		s.blocked.Remove(task)
		s.touch(task)
	}
	neverRan := task.Attempt == 0
	// A task in its backoff has stayed in its namespace queue, so Delayed does not count it.
	if ns := s.namespaces.Get(task.Home()); ns != nil && neverRan {
		ns.Delayed--
	}
	switch {
	case s.isOverdue(task): // it fails before a worker gets it
		s.failAtDeadline(task)
	case neverRan: // it gets its position in the namespace now
		s.renewOrder(task)
		s.touch(task)
		s.enqueueOrDefer(task)
	default: // a retry keeps its position
		s.enqueueAgain(task)
	}
}

// renewOrder gives a queued task a new Order, behind all others. A pending correction of the
// calendar or cancellation covers a range of Orders, which the task is about to leave. So
// renewOrder applies both to it now.
func (s *State) renewOrder(task *record.Task) {
	s.redate(task)
	if cancellation := s.pending.CancellationOf(task); cancellation != nil {
		s.live.ApplyCause(task, cancellation, s.Level)
		task.Cancelling = true
		s.toCancel = append(s.toCancel, task)
	}
	s.live.Remove(task)
	s.Order++
	task.Order = s.Order
	s.live.Add(task)
}

// A task fails if it is not final at its deadline. Step revokes it if it is running, and
// refuses a later report.

// failOverdue fails the tasks whose deadline has passed, or a portion of them and all that run. It
// starts with the newest one, because the end of a task can start the next one in its namespace.
func (s *State) failOverdue() {
	var overdue []*record.Task
	// leavesSome means that overdue tasks may stay in the heap. During a correction of the calendar
	// all of them do, because the heap has times of two calendars.
	leavesSome := s.pending.Redating.By != 0
	for task := s.deadlines.First(); !leavesSome && task != nil && task.Deadline() <= s.Clock; task = s.deadlines.First() {
		s.deadlines.Remove(task)
		overdue = append(overdue, task)
		s.entryWork.Spend(record.Expiring, task)
		leavesSome = !s.hasBudgetFor(record.Expiring)
	}
	if leavesSome {
		overdue = append(overdue, s.runningWhere(s.isOverdue)...)
	}
	slices.SortFunc(overdue, func(a, b *record.Task) int { return cmp.Compare(b.Order, a.Order) })
	for _, task := range overdue {
		if !task.State.Final() { // the end of another task can have ended this one
			s.DueTask = task.ID
			s.failAtDeadline(task)
			s.DueTask = ""
		}
	}
}

// isOverdue reports whether the deadline of a live task has passed. That never counts in a pause.
func (s *State) isOverdue(task *record.Task) bool {
	if s.pause.on {
		return false
	}
	if task.HasDateDeadline() && s.pending.Redating.Contains(task) {
		// The correction has not reached its deadline yet.
		return task.Deadline()+s.pending.Redating.By <= s.Clock
	}
	return task.Deadline() > 0 && task.Deadline() <= s.Clock
}

// failAtDeadline ends a task whose deadline has passed.
func (s *State) failAtDeadline(task *record.Task) {
	activity := "it waited"
	if task.State == record.Running {
		activity = "it ran"
		s.revokeWithSuccessors(task)
	}
	if s.endIfCancelling(task) {
		return
	}
	s.fail(task, source.Expired, "its deadline came while "+activity)
}

// fail makes a task fail for a reason that no worker has reported. [record.Task.Verdict] returns
// that reason.
func (s *State) fail(task *record.Task, kind source.Failure, detail string) {
	task.AddFailure(record.LastFailure{Kind: kind}, record.FailureWords[kind]+record.KindMark+detail)
	s.finish(task, record.Failed, nil /* outcome */)
}
