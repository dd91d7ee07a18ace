package scheduler

import (
	"math"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A wall clock can be wrong, and is then corrected in either direction. Durations must not notice
// that, but dates must. So the state knows two times, both in unix nanoseconds:
//
//   - Log time is State.Clock. It never runs backwards, and it advances as real time passes.
//     Delays, leases, rates and nearly every other time in the state use it.
//   - Calendar time is log time plus State.Shift. Schedules use it. The leader corrects Shift when
//     the calendar differs from the wall clocks of the nodes.
//
// A date is a start time or deadline that a client has given as a calendar time. A task stores its
// dates as log times, so a correction must move them, which is called redating. For example, the
// calendar says 11:00, and a task is to start at 12:00, in 60 minutes of log time. If the calendar
// is corrected to 11:10, the task's start moves 10 minutes closer.
//
// One log entry redates only a portion of the live tasks. pending.Redating has the range of the
// remaining tasks, and the offset for their dates. A farm that is paused after a restore (see
// pause.go) accepts a correction, but puts the redating off until the pause ends.
//
// Below the feature level Calendar, log time follows the leader's wall clock forwards, and Shift is
// 0.

// Today returns the calendar time, in unix nanoseconds.
func (s *State) Today() int64 { return s.Clock + s.Shift }

// setShift corrects the calendar, and begins to redate the tasks. The state remembers only one
// pending correction, so setShift refuses a further one that it cannot add to the first.
func (s *State) setShift(cmd *record.SetShift) record.Result {
	if cmd.Shift == s.Shift {
		return record.Result{Code: record.Duplicate}
	}
	offset := s.Shift - cmd.Shift // a later calendar brings each date closer in log time
	redating := &s.pending.Redating
	isPending := redating.By != 0
	hasBegun := redating.Behind != 0
	switch {
	case !isPending:
		*redating = record.RedatingRange{By: offset, UpTo: s.Order}
	case s.pause.on && !hasBegun:
		// The pause has kept the pending correction from all tasks, so the two offsets add up. A
		// paused farm takes no new tasks, so the range keeps its end.
		redating.Add(offset)
	default:
		return record.Refuse(record.Conflict, "the last correction of the calendar has not reached all tasks yet")
	}
	s.Shift = cmd.Shift
	// In a paused farm, these three wait until endPause calls applyDue.
	if !s.pause.on {
		s.continueRedating()
		s.startDelayed()
		s.failOverdue()
	}
	return record.Result{Code: record.OK}
}

// continueRedating redates as many tasks as the work budget of this entry allows, in the order of
// Task.Order. After the last task, no correction is pending.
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
		// The new date can be in the past. A task counts as delayed only while NotBefore is after
		// delayClock, and this task must do so until startDelayed reaches it.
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
