package record

import "farm/internal/base/wire"

// The state counts in log time, which never runs backwards. Clients give dates in calendar time,
// which is log time plus a shift. When the leader finds that the calendar was wrong, it changes the
// shift. The start times and deadlines that clients gave as dates are stored in log time, so they
// must then be "redated". That can take several log entries.

// SetShift corrects the calendar. It needs the level Calendar.
type SetShift struct{ Shift int64 } // nanoseconds from log time to calendar time

// AppendTo implements Command.
func (c *SetShift) AppendTo(b []byte) []byte {
	return wire.AppendInt(append(b, cmdSetShift), c.Shift)
}

// RedatingRange has the live tasks that a correction of the calendar has not reached yet. Such a
// correction moves the start times and deadlines that clients gave as dates. The zero value has no
// tasks.
type RedatingRange struct {
	By           int64  // nanoseconds by which the dates of the tasks must move
	Behind, UpTo uint64 // the tasks have a Task.Order above Behind, up to and including UpTo
}

// Contains reports whether the correction has yet to reach a task.
func (r *RedatingRange) Contains(task *Task) bool {
	return r.Behind < task.Order && task.Order <= r.UpTo
}

// Add joins a further correction to one that has reached no task yet.
func (r *RedatingRange) Add(shift int64) {
	r.By += shift
	if r.By == 0 { // the two corrections cancel each other
		*r = RedatingRange{}
	}
}

// AwaitsDate reports whether the task waits for a calendar time that its client gave.
func (t *Task) AwaitsDate(now int64) bool {
	date := t.Timing().At // the state keeps At only for such a time
	return date != 0 && t.NotBefore == date && date > now
}

// HasDateDeadline reports whether the deadline is a calendar time that the client gave. Any
// other deadline is counted from the submission.
func (t *Task) HasDateDeadline() bool { return t.Deadline() > 0 && t.Timing().Within == 0 }

// LogTime converts a calendar time that a client gave to log time. The result is at least 1,
// because 0 means that there is no time.
func (at Moment) LogTime(date int64) int64 { return max(date-at.shift(), 1) }

// shift returns the nanoseconds from log time to calendar time.
func (at Moment) shift() int64 { return at.Today - at.Now }
