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
func (s *State) setShift(c *record.SetShift) record.Result {
	if c.Shift == s.Shift {
		return record.Result{Code: record.Duplicate}
	}
	switch r := &s.pending.Redating; {
	case r.By == 0: // no earlier correction is pending
		// A later calendar brings each date closer in log time.
		*r = record.RedatingRange{By: s.Shift - c.Shift, UpTo: s.Order}
	case s.pause.on && r.Behind == 0: // the last correction waits for the end of the pause
		r.Add(s.Shift - c.Shift)
	default:
		return record.Refuse(record.Conflict, "the last correction of the calendar has not reached all tasks yet")
	}
	s.Shift = c.Shift
	if !s.pause.on {
		s.redateMore()
		s.startDelayed()
		s.failOverdue()
	}
	return record.Result{Code: record.OK}
}

// redateMore moves the dates of a portion of the tasks.
func (s *State) redateMore() {
	r := &s.pending.Redating
	if r.By == 0 {
		return
	}
	last, more := s.LiveFrom(r.Behind, math.MaxInt, func(t *record.Task) bool {
		s.redate(t)
		return s.mayDo(record.Redating)
	})
	r.Behind = last
	if !more {
		*r = record.RedatingRange{}
	}
}

// redate moves the dates of a task if the correction has not reached it yet. The caller must then
// take the task out of pending.Redating: by advancing Behind, or by giving the task a new Order.
func (s *State) redate(t *record.Task) {
	hasDates := t.AwaitsDate(s.due()) || t.HasDateDeadline()
	if hasDates && s.pending.Redating.Contains(t) {
		s.entry.Spend(record.Redating, t)
		s.moveDates(t, s.pending.Redating.By)
	}
}

// moveDates moves the log times that stand for calendar times of a live task.
func (s *State) moveDates(t *record.Task, by int64) {
	s.touch(t)
	if t.AwaitsDate(s.due()) {
		delayed := t.IsDelayed() // not if it still waits for other tasks
		if delayed {
			s.delayed.Remove(t)
		}
		t.Options.At = max(t.Options.At+by, 1) // 0 would mean that there is no time
		t.NotBefore = t.Options.At
		// The task must count as delayed until startDelayed reaches it. due is the time up to which
		// delays have ended.
		if s.Level >= since.WorkBudgets {
			t.NotBefore = max(t.NotBefore, s.due()+1)
		}
		if delayed {
			s.delayed.Add(t)
		}
	}
	if t.HasDateDeadline() {
		s.deadlines.Remove(t)
		t.Options.Deadline = max(t.Options.Deadline+by, 1)
		s.deadlines.Add(t)
	}
}
