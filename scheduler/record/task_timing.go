package record

import (
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// Timing contains the options of a task for times and dependencies. Times are unix nanoseconds,
// durations are nanoseconds, and 0 means that the option is not set. In commands, times are
// calendar times; in the state they are log times.
type Timing struct {
	// Backoff is the wait before the first retry. It doubles with each retry, up to BackoffMax.
	Backoff, BackoffMax int64
	// Deadline is the time at which the task fails unless it is final. Within is a relative
	// deadline. It counts from the submission or from a retry, and sets Deadline.
	Deadline, Within int64
	// At is the time before which the task does not start. The state keeps it only while a
	// correction of the calendar can move it, and NotBefore is then equal to it.
	At int64
	// Keep is the retention period of the finished task. The default is Retention.
	Keep int64
	// After contains the IDs of the tasks on which this one depends. AfterWhen is the condition
	// on them.
	After     []string
	AfterWhen When

	// The fields below are part of the state. Commands do not have them.

	CutShort  CutShort // counts the attempts that stopping workers have returned
	Needed    uint32   // seconds that a worker should have left, after an attempt was cut short
	EndStates string   // one byte for each task in After, such as HasSucceeded or StillLive
	RetryID   *string  // ID of the last client call that retried the task, or nil; a pointer takes less memory
	Resent    int64    // time from Task.Started until the worker received the attempt, if it was sent again
}

// Tags of the options in Timing. They must differ from the other tags of TaskOptions.
const (
	optBackoff   = 20
	optDeadline  = 21
	optWithin    = 22
	optAt        = 23
	optKeep      = 24
	optAfter     = 25
	optEndStates = 30
	optRetryID   = 31
	optCutShort  = 32
	optResent    = 33
	optNeeded    = 34
)

// Limits of times.
const (
	MaxAhead   = 366 * 24 * 3600 * Second // of an expected duration, and the horizon below the level DistantTimes
	MaxHorizon = 100 * MaxAhead           // from now to a start time or deadline
	MaxBackoff = 24 * 3600 * Second
	MinKeep    = Second
	MaxKeep    = 90 * 24 * 3600 * Second
)

// Horizon returns the longest time from now to a start time or deadline. Times end in the year
// 2262, so the horizon stays a year before that, and no sum overflows into the past.
func (at Moment) Horizon() int64 {
	if at.Level < since.DistantTimes {
		return MaxAhead
	}
	left := math.MaxInt64 - MaxAhead - max(at.Now, at.Today)
	return min(max(left, 0), MaxHorizon)
}

// RetriedBy reports whether a client call is the last one that has retried the task.
func (tm *Timing) RetriedBy(retryID string) bool { return tm.RetryID != nil && *tm.RetryID == retryID }

// allowed checks the options of a client without the state.
func (tm *Timing) allowed(horizon int64) Result {
	switch {
	case tm.Backoff < 0 || tm.BackoffMax < tm.Backoff || tm.BackoffMax > MaxBackoff:
		return Refuse(Invalid, "the backoff of a task is out of range: at most %d hours, the longest wait no shorter than the first", MaxBackoff/Second/3600)
	case tm.Deadline < 0 || tm.Within < 0 || tm.Within > horizon:
		return Refuse(Invalid, "the deadline of a task is out of range: at most %d days ahead", horizon/Second/24/3600)
	case tm.At < 0:
		return Refuse(Invalid, "the time at which a task is to start is out of range")
	case tm.Keep != 0 && (tm.Keep < MinKeep || tm.Keep > MaxKeep):
		return Refuse(Invalid, "a finished task is kept for %d seconds to %d days", MinKeep/Second, MaxKeep/Second/24/3600)
	case tm.hasFieldsOfState():
		return Refuse(Invalid, "the task comes with options that are not its client's")
	}
	return tm.dependenciesAllowed()
}

// hasFieldsOfState reports whether a field is set that only the state may set.
func (tm *Timing) hasFieldsOfState() bool {
	return tm.EndStates != "" || tm.RetryID != nil || tm.Resent != 0 || tm.CutShort != (CutShort{}) || tm.Needed != 0
}

// clone copies the options, without the facts about earlier attempts.
func (tm *Timing) clone() Timing {
	copied := *tm
	copied.After = slices.Clone(tm.After)
	copied.CutShort, copied.Needed, copied.Resent = CutShort{}, 0, 0
	return copied
}

// none reports whether no option is set.
func (tm *Timing) none() bool {
	return tm.Backoff == 0 && tm.BackoffMax == 0 && tm.Deadline == 0 && tm.Within == 0 && tm.At == 0 && tm.Keep == 0 &&
		len(tm.After) == 0 && tm.EndStates == "" && tm.RetryID == nil && tm.CutShort.All == 0 && tm.Resent == 0
}

// write writes the options that are set, in the order of their tags.
func (tm *Timing) write(w *optionWriter) {
	putInt := func(tag uint64, v int64) {
		if v != 0 {
			w.put(tag, wire.AppendInt(w.scratch[:0], v))
		}
	}
	if tm.Backoff != 0 || tm.BackoffMax != 0 {
		w.put(optBackoff, wire.AppendInt(wire.AppendInt(w.scratch[:0], tm.Backoff), tm.BackoffMax))
	}
	putInt(optDeadline, tm.Deadline)
	putInt(optWithin, tm.Within)
	putInt(optAt, tm.At)
	putInt(optKeep, tm.Keep)
	if len(tm.After) > 0 {
		w.put(optAfter, AppendStrings(append(w.scratch[:0], byte(tm.AfterWhen)), tm.After))
	}
	if tm.EndStates != "" {
		w.put(optEndStates, append(w.scratch[:0], tm.EndStates...))
	}
	if tm.RetryID != nil {
		w.put(optRetryID, append(w.scratch[:0], *tm.RetryID...))
	}
	if tm.CutShort.All > 0 {
		w.put(optCutShort, append(w.scratch[:0], tm.CutShort.All, tm.CutShort.InVain))
	}
	putInt(optResent, tm.Resent)
	if tm.Needed > 0 {
		w.put(optNeeded, wire.AppendBool(wire.AppendUint(w.scratch[:0], uint64(tm.Needed)), tm.CutShort.Insists))
	}
}

// set decodes the option with a tag. It returns false if the option is not in Timing.
func (tm *Timing) set(tag uint64, r *wire.Reader) bool {
	switch tag {
	case optBackoff:
		tm.Backoff, tm.BackoffMax = r.Int(), r.Int()
	case optDeadline:
		tm.Deadline = r.Int()
	case optWithin:
		tm.Within = r.Int()
	case optAt:
		tm.At = r.Int()
	case optKeep:
		tm.Keep = r.Int()
	case optAfter:
		tm.AfterWhen, tm.After = When(r.Byte()), ReadStrings(r)
	case optEndStates:
		tm.EndStates = string(r.Fixed(len(r.Rest()))) // the value has no length, and takes all bytes
	case optRetryID:
		tm.RetryID = new(string(r.Fixed(len(r.Rest()))))
	case optCutShort:
		tm.CutShort.All, tm.CutShort.InVain = r.Byte(), r.Byte()
	case optNeeded:
		tm.Needed, tm.CutShort.Insists = uint32(r.Uint()), r.Bool()
	case optResent:
		tm.Resent = r.Int()
	default:
		return false
	}
	return true
}

// Timing returns the Timing of a task. The caller must not change it, because tasks without
// options share one.
func (t *Task) Timing() *Timing {
	if t.Options == nil {
		return &noTiming
	}
	return &t.Options.Timing
}

var noTiming Timing // never changed

// AskedStart returns the start time that the client of a delayed task has asked for. It is before
// NotBefore if a correction of the calendar has jumped over it, and the task waits for a later log
// entry to start it.
func (t *Task) AskedStart() int64 {
	if at := t.Timing().At; at != 0 && !t.hasStarted() {
		return at
	}
	return t.NotBefore
}

// IsDelayed reports whether the task is in the heap of the tasks that wait for a time.
func (t *Task) IsDelayed() bool { return t.DelayIndex.InHeap() }

// StartsLate reports whether a task of any source was submitted with a delay or a start time.
func (t *Task) StartsLate() bool {
	if !t.hasStarted() && t.NotBefore != 0 { // after an attempt, NotBefore is the end of a backoff
		return true
	}
	return t.Options != nil && t.Options.StartsLate
}

// Deadline returns the log time at which the task fails unless it is final; 0 means never.
func (t *Task) Deadline() int64 { return t.Timing().Deadline }

// SetDeadline computes a deadline that is relative to now.
func (t *Task) SetDeadline(now int64) {
	if options := t.Options; options != nil && options.Within > 0 {
		options.Deadline = now + options.Within
	}
}

// RenewDeadline is SetDeadline for a task that becomes live again. It removes an absolute
// deadline that has passed.
func (t *Task) RenewDeadline(at Moment) {
	t.SetDeadline(at.Now)
	if hasPassed := t.Deadline() > 0 && t.Deadline() <= at.Now; !hasPassed {
		return
	}
	t.Options.Deadline = 0
	if at.Level >= since.RecordedLaterEvents {
		t.keepLaterEvents(DeadlineRemoval)
	}
}
