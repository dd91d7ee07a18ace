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

// startDelayed queues the delayed tasks whose time has come, or a portion of them.
func (s *State) startDelayed() {
	// A correction of the calendar has reached only some tasks, so the heap has times of two
	// calendars.
	if s.pending.Redating.By != 0 {
		return
	}
	// Lag is the time by which the starts are behind the clock. It is not needed if all due tasks
	// fit into the work budget.
	if limit := int(s.memory.WorkBudget()); s.Level < since.WorkBudgets || s.delayed.DueBytes(s.Clock, limit) <= limit {
		s.pending.Lag = 0
	}
	for t := s.delayed.First(); t != nil && t.NotBefore <= s.Clock; t = s.delayed.First() {
		if s.pending.Lag > 0 {
			if !s.mayDo(record.Starting) {
				return
			}
			// Other tasks can have the same time, and may not start in this entry. So move this
			// task one nanosecond earlier, and let due() end there. Its record then counts as
			// started, and theirs do not.
			t.NotBefore--
			s.pending.Lag = s.Clock - t.NotBefore
			s.touch(t)
			s.entry.Spend(record.Starting, t)
		}
		s.DueTask = t.ID
		s.endDelay(t)
		s.DueTask = ""
	}
	s.pending.Lag = 0
	s.delayed.DropIndex()
}

// due returns the log time up to which delays have ended: a task waits for its time exactly if its
// NotBefore is later. It is behind the clock while more tasks are due than one entry can start.
func (s *State) due() int64 { return s.Clock - s.pending.Lag }

// endDelay queues a delayed task whose time has come.
func (s *State) endDelay(t *record.Task) {
	s.delayed.Remove(t)
	if t.Blocked() { // a blocked task whose wait has a time limit
		s.blocked.Remove(t)
		s.touch(t)
	}
	first := t.Attempt == 0
	if n := s.namespaces.Get(t.Home()); n != nil && first {
		n.Delayed--
	}
	switch {
	case s.isOverdue(t): // it fails before a worker gets it
		s.failAtDeadline(t)
	case first: // it gets its position in the namespace now
		s.renew(t)
		s.touch(t)
		s.arrive(t)
	default: // a retry keeps its position
		s.enqueueAgain(t)
	}
}

// renew gives a queued task a new Order, behind all others. A pending correction of the calendar or
// cancellation covers a range of Orders, which the task is about to leave. So renew applies both to
// it now.
func (s *State) renew(t *record.Task) {
	s.redate(t)
	if n := s.pending.CancellationOf(t); n != nil {
		s.live.ApplyCause(t, n, s.Level)
		t.Cancelling = true
		s.cancelled = append(s.cancelled, t)
	}
	s.live.Remove(t)
	s.Order++
	t.Order = s.Order
	s.live.Add(t)
}

// A task fails if it is not final at its deadline. Step revokes it if it is running, and
// refuses a later report.

// failOverdue fails the tasks whose deadline has passed, or a portion of them and all that run. It
// starts with the newest one, because the end of a task can start the next one in its namespace.
func (s *State) failOverdue() {
	var late []*record.Task
	// During a correction of the calendar, the heap has times of two calendars.
	leavesSome := s.pending.Redating.By != 0
	for t := s.deadlines.First(); !leavesSome && t != nil && t.Deadline() <= s.Clock; t = s.deadlines.First() {
		s.deadlines.Remove(t)
		late = append(late, t)
		s.entry.Spend(record.Expiring, t)
		leavesSome = !s.mayDo(record.Expiring)
	}
	if leavesSome {
		late = append(late, s.runningWhere(s.isOverdue)...)
	}
	slices.SortFunc(late, func(a, b *record.Task) int { return cmp.Compare(b.Order, a.Order) })
	for _, t := range late {
		if !t.State.Final() { // the end of another task can have ended this one
			s.DueTask = t.ID
			s.failAtDeadline(t)
			s.DueTask = ""
		}
	}
}

// isOverdue reports whether the deadline of a live task has passed. That never counts in a pause.
func (s *State) isOverdue(t *record.Task) bool {
	if s.pause.on {
		return false
	}
	if t.HasDateDeadline() && s.pending.Redating.Contains(t) {
		// The correction has not reached its deadline yet.
		return t.Deadline()+s.pending.Redating.By <= s.Clock
	}
	return t.Deadline() > 0 && t.Deadline() <= s.Clock
}

// failAtDeadline ends a task whose deadline has passed.
func (s *State) failAtDeadline(t *record.Task) {
	was := "it waited"
	if t.State == record.Running {
		was = "it ran"
		s.revokeWithSuccessors(t)
	}
	if s.endIfCancelling(t) {
		return
	}
	s.fail(t, source.Expired, "its deadline came while "+was)
}

// fail makes a task fail for a reason that no worker has reported. [record.Task.Verdict] returns
// that reason.
func (s *State) fail(t *record.Task, kind source.Failure, detail string) {
	t.AddFailure(record.LastFailure{Kind: kind}, record.FailureWords[kind]+record.KindMark+detail)
	s.finish(t, record.Failed, nil)
}
