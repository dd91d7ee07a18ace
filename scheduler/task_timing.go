package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// timesAllowed checks the times and dependencies of a submission against the state.
func (s *State) timesAllowed(c *record.Submit, b *batch) record.Result {
	if c.Options == nil {
		return record.Result{Code: record.OK}
	}
	o := &c.Options.Timing
	horizon := s.moment().Horizon()
	switch most := s.Today() + horizon; {
	case o.Deadline > most:
		return record.Refuse(record.Invalid, "the deadline of the task is more than %d days ahead", horizon/record.Second/24/3600)
	case o.At > most:
		return record.Refuse(record.Invalid, "the time at which the task is to start is more than %d days ahead", horizon/record.Second/24/3600)
	}
	return s.afterAllowed(c.ID, o, b)
}

// setTimes computes the log times of a submitted task.
func setTimes(t *record.Task, tasks active.Tasks, at record.Moment) {
	o := t.Options
	if o == nil {
		return
	}
	if start := o.At; start > 0 {
		o.At = 0
		start = at.LogTime(start)
		if start > at.Now && start > t.NotBefore {
			t.NotBefore = start
			if at.Level >= since.Calendar {
				o.At = start
			}
		}
	}
	if o.Deadline > 0 {
		o.Deadline = at.LogTime(o.Deadline)
	}
	t.SetDeadline(at.Now)
	recordEndStates(t, tasks)
}

// due returns the log time up to which delays have ended: a task waits for its time exactly if its
// NotBefore is later. It is behind the clock while more tasks are due than one entry can start.
func (s *State) due() int64 { return s.Clock - s.pending.Lag }

// startDelayed queues the delayed tasks whose time has come, or a portion of them.
func (s *State) startDelayed() {
	if s.pending.Redating.By != 0 { // the heap has times of two calendars
		return
	}
	if limit := int(s.memory.WorkBudget()); s.Level < since.WorkBudgets || s.delayed.DueBytes(s.Clock, limit) <= limit {
		s.pending.Lag = 0
	}
	for t := s.delayed.First(); t != nil && t.NotBefore <= s.Clock; t = s.delayed.First() {
		if s.pending.Lag > 0 {
			if !s.mayDo(record.Starting) {
				return
			}
			// Other tasks can have the same time. One nanosecond tells the records of the started
			// ones from theirs.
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

// endDelay queues a delayed task whose time has come.
func (s *State) endDelay(t *record.Task) {
	s.delayed.Remove(t)
	if t.Blocked() {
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

// A task fails if it is not final at its deadline. Step revokes it if it is running, and
// refuses a later report.

// isOverdue reports whether the deadline of a live task has passed. That never counts in a pause.
func (s *State) isOverdue(t *record.Task) bool {
	if s.pause.on {
		return false
	}
	if t.HasDateDeadline() && s.pending.Redating.Contains(t) {
		return t.Deadline()+s.pending.Redating.By <= s.Clock
	}
	return t.Deadline() > 0 && t.Deadline() <= s.Clock
}

// failOverdue fails the tasks whose deadline has passed, or a portion of them and all that run. It
// starts with the newest one, because the end of a task can start the next one in its namespace.
func (s *State) failOverdue() {
	var late []*record.Task
	leavesSome := s.pending.Redating.By != 0 // the heap has times of two calendars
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

// revokeWithSuccessors revokes a running task and the later tasks of its namespace that build
// on it.
func (s *State) revokeWithSuccessors(t *record.Task) {
	n := s.namespaces.Get(t.Home())
	switch {
	case n == nil:
		s.revoke(t)
	case n.Tasks[0] == t:
		s.revokeNamespace(n)
	default:
		for t.State == record.Running {
			s.revoke(n.Tasks[n.Running-1])
		}
	}
}

// A task can depend on others. It is in no queue until its condition holds, and then it is
// queued behind all others. The task stores the final state of each task on which it depends,
// at the moment when that task ends. A later retry of that task therefore does not count again.
// If the condition can no longer hold, the dependent task fails.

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

// afterAllowed checks that the tasks on which task id depends exist, or come before it in the
// batch. This order makes cycles impossible.
func (s *State) afterAllowed(id string, o *record.Timing, b *batch) record.Result {
	for _, x := range o.After {
		switch {
		case x == id:
			return record.Refuse(record.Invalid, "task %s would wait for itself: a cycle", id)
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
	default:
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

// stopWaiting ends the waiting of a task.
func (s *State) stopWaiting(t *record.Task) {
	t.Awaiting = false
	s.namespaces.CountAwaiting(t, -1)
	s.dependencies.Stop(t)
	s.deferredTasks.Leave(t)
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
		s.pending.Ended.Push(end)
	}
	for _, t := range list {
		s.entry.Spend(record.Informing, t)
		if t.Source() == source.Reply && !s.tasks.HasOutcomeFor(t) {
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
			s.renew(t) // it is queued behind all others
			if !s.awaitsEarlier(t) {
				s.enqueueWhenDue(t)
			}
		case record.ConditionFailed:
			if !s.endIfDoomed(t) {
				s.fail(t, source.Dependency, o.FailureReason())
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
