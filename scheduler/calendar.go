package scheduler

import (
	"math"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The state knows two times, both in unix nanoseconds:
//
//   - Log time is State.Clock. It never runs backwards, and it advances as real time passes.
//     Delays, leases, rates and other durations are measured in it, and nearly every time in
//     the state is a log time.
//   - Calendar time is log time plus State.Shift. The leader corrects Shift, in either
//     direction, when the calendar differs from the wall clocks of the nodes. The times of
//     schedules are calendar times.
//
// Times that a client gives, such as a deadline, are calendar times too. The state converts
// them to log times when the task is submitted, and again when Shift changes. Below the
// level Calendar, log time follows the leader's wall clock forwards, and Shift is 0.

// Today returns the calendar time, in unix nanoseconds.
func (s *State) Today() int64 { return s.Clock + s.Shift }

// setShift corrects the calendar. The dates of the tasks follow within the work budget, and a
// further correction is refused until they all have.
func (s *State) setShift(cmd *record.SetShift) record.Result {
	if cmd.Shift == s.Shift {
		return record.Result{Code: record.Duplicate}
	}
	// The range has the live tasks whose dates must still move, and by how much.
	redating := &s.pending.Redating
	switch {
	case redating.By == 0: // no earlier correction is pending
		// A later calendar brings each date closer in log time.
		*redating = record.RedatingRange{By: s.Shift - cmd.Shift, UpTo: s.Order}
	case s.pause.on && redating.Behind == 0: // the last correction has not begun, so the two add up
		redating.Add(s.Shift - cmd.Shift)
	default:
		return record.Refuse(record.Conflict, "the last correction of the calendar has not reached all tasks yet")
	}
	s.Shift = cmd.Shift
	if !s.pause.on {
		s.continueRedating()
		s.startDelayed()
		s.failOverdue()
	}
	return record.Result{Code: record.OK}
}

// continueRedating applies a pending correction of the calendar to a portion of the tasks.
func (s *State) continueRedating() {
	redating := &s.pending.Redating
	if redating.By == 0 {
		return
	}
	last, more := s.LiveFrom(redating.Behind, math.MaxInt, func(task *record.Task) bool {
		s.redate(task)
		return s.hasBudgetFor(record.Redating)
	})
	redating.Behind = last
	if !more {
		*redating = record.RedatingRange{}
	}
}

// redate moves the dates of a task if the correction has not reached it yet. The caller must then
// take the task out of pending.Redating: by advancing Behind, or by giving the task a new Order.
func (s *State) redate(task *record.Task) {
	hasDates := task.AwaitsDate(s.delayClock()) || task.HasDateDeadline()
	if hasDates && s.pending.Redating.Contains(task) {
		s.entryWork.Spend(record.Redating, task)
		s.moveDates(task, s.pending.Redating.By)
	}
}

// moveDates adds an offset to the start time and the deadline of a live task, as far as its client
// has given them as calendar times.
func (s *State) moveDates(task *record.Task, offset int64) {
	s.touch(task)
	if task.AwaitsDate(s.delayClock()) {
		delayed := task.IsDelayed() // not if it still waits for other tasks
		if delayed {
			s.delayed.Remove(task)
		}
		task.Options.At = max(task.Options.At+offset, 1) // 0 would mean that there is no time
		task.NotBefore = task.Options.At
		// The task must count as delayed until startDelayed reaches it.
		if s.Level >= since.WorkBudgets {
			task.NotBefore = max(task.NotBefore, s.delayClock()+1)
		}
		if delayed {
			s.delayed.Add(task)
		}
	}
	if task.HasDateDeadline() {
		s.deadlines.Remove(task)
		task.Options.Deadline = max(task.Options.Deadline+offset, 1)
		s.deadlines.Add(task)
	}
}
