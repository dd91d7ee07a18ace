package record

import "farm/internal/base/wire"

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
	By           int64  // nanoseconds by which their dates must move
	Behind, UpTo uint64 // they have a Task.Order above Behind, up to and including UpTo
}

// Contains reports whether the correction has yet to reach a task.
func (r *RedatingRange) Contains(t *Task) bool { return r.Behind < t.Order && t.Order <= r.UpTo }

// Add joins a further correction to one that has reached no task yet.
func (r *RedatingRange) Add(by int64) {
	r.By += by
	if r.By == 0 { // the two corrections cancel each other
		*r = RedatingRange{}
	}
}

// AwaitsDate reports whether the task waits for a calendar time that its client gave.
func (t *Task) AwaitsDate(now int64) bool {
	// The state keeps Timing.At only for such a time.
	return t.Timing().At != 0 && t.NotBefore == t.Timing().At && t.NotBefore > now
}

// HasDateDeadline reports whether the deadline is a calendar time that the client gave. Any
// other deadline is counted from the submission.
func (t *Task) HasDateDeadline() bool { return t.Deadline() > 0 && t.Timing().Within == 0 }

// LogTime converts a calendar time that a client gave. The result is at least 1, because 0
// means that there is no time.
func (at Moment) LogTime(date int64) int64 { return max(date-at.shift(), 1) }

// shift returns the nanoseconds from log time to calendar time.
func (at Moment) shift() int64 { return at.Today - at.Now }
