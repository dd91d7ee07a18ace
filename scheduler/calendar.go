package scheduler

import (
	"math"

	"farm/internal/base/wire"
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

// SetShift corrects the calendar. It needs the level Calendar.
type SetShift struct{ Shift int64 } // nanoseconds from log time to calendar time

// AppendTo implements Command.
func (c *SetShift) AppendTo(b []byte) []byte {
	return wire.AppendInt(append(b, cmdSetShift), c.Shift)
}

// Today returns the calendar time, in unix nanoseconds.
func (s *State) Today() int64 { return s.Clock + s.Shift }

func (s *State) setShift(c *SetShift) Result {
	if c.Shift == s.Shift {
		return Result{Code: Duplicate}
	}
	switch r := &s.pending.redating; {
	case r.by == 0:
		*r = redatingRange{by: s.Shift - c.Shift, upTo: s.Order}
	case s.pause.on && r.behind == 0: // the last correction waits for the end of the pause
		r.add(s.Shift - c.Shift)
	default:
		return refuse(Conflict, "the last correction of the calendar has not reached all tasks yet")
	}
	s.Shift = c.Shift
	if !s.pause.on {
		s.redateMore()
		s.startDelayed()
		s.failOverdue()
	}
	return Result{Code: OK}
}

// redatingRange has the live tasks that a correction of the calendar has not reached yet. The zero value has none.
type redatingRange struct {
	by           int64  // nanoseconds by which their dates must move
	behind, upTo uint64 // their Orders
}

func (r *redatingRange) contains(t *TaskRecord) bool { return r.behind < t.Order && t.Order <= r.upTo }

// add joins a further correction to one that has reached no task yet.
func (r *redatingRange) add(by int64) {
	r.by += by
	if r.by == 0 {
		*r = redatingRange{}
	}
}

// redateMore moves the dates of a portion of the tasks.
func (s *State) redateMore() {
	r := &s.pending.redating
	if r.by == 0 {
		return
	}
	last, more := s.LiveFrom(r.behind, math.MaxInt, func(t *TaskRecord) bool {
		s.redate(t)
		return s.mayDo(redating)
	})
	r.behind = last
	if !more {
		*r = redatingRange{}
	}
}

// redate moves the dates of a task if the correction has not reached it yet. The caller must take it out of the range.
func (s *State) redate(t *TaskRecord) {
	hasDates := t.awaitsDate(s.due()) || t.hasDateDeadline()
	if hasDates && s.pending.redating.contains(t) {
		s.entry.spend(redating, t)
		s.moveDates(t, s.pending.redating.by)
	}
}

// awaitsDate reports whether the task waits for a calendar time that its client gave.
func (t *TaskRecord) awaitsDate(now int64) bool {
	return t.timing().At != 0 && t.NotBefore == t.timing().At && t.NotBefore > now
}

// hasDateDeadline reports whether the deadline is a calendar time that the client gave. Any
// other deadline is counted from the submission.
func (t *TaskRecord) hasDateDeadline() bool { return t.Deadline() > 0 && t.timing().Within == 0 }

// moveDates moves the log times that stand for calendar times of a live task.
func (s *State) moveDates(t *TaskRecord, by int64) {
	s.touch(t)
	if t.awaitsDate(s.due()) {
		delayed := t.isDelayed() // not if it still waits for other tasks
		if delayed {
			s.delayed.remove(t)
		}
		t.Options.At = max(t.Options.At+by, 1)
		t.NotBefore = t.Options.At
		if s.Level >= portions { // it must count as delayed until a portion starts it
			t.NotBefore = max(t.NotBefore, s.due()+1)
		}
		if delayed {
			s.delayed.add(t)
		}
	}
	if t.hasDateDeadline() {
		s.deadlines.remove(t)
		t.Options.Deadline = max(t.Options.Deadline+by, 1)
		s.deadlines.add(t)
	}
}

// logTime converts a calendar time that a client gave. The result is at least 1, because 0
// means that there is no time.
func (at moment) logTime(date int64) int64 { return max(date-at.shift(), 1) }

// shift returns the nanoseconds from log time to calendar time.
func (at moment) shift() int64 { return at.today - at.now }
