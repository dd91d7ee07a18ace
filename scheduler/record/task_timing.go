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

// Tags of the options in Timing. They must differ from the other tags of Options.
const (
	optBackoff  = 20
	optDeadline = 21
	optWithin   = 22
	optAt       = 23
	optKeep     = 24
	optAfter    = 25
	optEnded    = 30
	optRetryID  = 31
	optCutShort = 32
	optResent   = 33
	optNeeded   = 34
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
func (o *Timing) RetriedBy(retryID string) bool { return o.RetryID != nil && *o.RetryID == retryID }

// allowed checks the options of a client without the state.
func (o *Timing) allowed(horizon int64) Result {
	switch {
	case o.Backoff < 0 || o.BackoffMax < o.Backoff || o.BackoffMax > MaxBackoff:
		return Refuse(Invalid, "the backoff of a task is out of range: at most %d hours, the longest wait no shorter than the first", MaxBackoff/Second/3600)
	case o.Deadline < 0 || o.Within < 0 || o.Within > horizon:
		return Refuse(Invalid, "the deadline of a task is out of range: at most %d days ahead", horizon/Second/24/3600)
	case o.At < 0:
		return Refuse(Invalid, "the time at which a task is to start is out of range")
	case o.Keep != 0 && (o.Keep < MinKeep || o.Keep > MaxKeep):
		return Refuse(Invalid, "a finished task is kept for %d seconds to %d days", MinKeep/Second, MaxKeep/Second/24/3600)
	case o.EndStates != "" || o.RetryID != nil || o.Resent != 0, o.CutShort != CutShort{} || o.Needed != 0:
		return Refuse(Invalid, "the task comes with options that are not its client's")
	}
	return o.checkAfter()
}

// clone copies the options of a command.
func (o *Timing) clone() Timing {
	c := *o
	c.After, c.CutShort, c.Resent = slices.Clone(o.After), CutShort{}, 0
	c.Needed = 0
	return c
}

// none reports whether no option is set.
func (o *Timing) none() bool {
	return o.Backoff == 0 && o.BackoffMax == 0 && o.Deadline == 0 && o.Within == 0 && o.At == 0 && o.Keep == 0 &&
		len(o.After) == 0 && o.EndStates == "" && o.RetryID == nil && o.CutShort.All == 0 && o.Resent == 0
}

func (o *Timing) write(w *optionWriter) {
	whole := func(tag uint64, v int64) {
		if v != 0 {
			w.put(tag, wire.AppendInt(w.scratch[:0], v))
		}
	}
	if o.Backoff != 0 || o.BackoffMax != 0 {
		w.put(optBackoff, wire.AppendInt(wire.AppendInt(w.scratch[:0], o.Backoff), o.BackoffMax))
	}
	whole(optDeadline, o.Deadline)
	whole(optWithin, o.Within)
	whole(optAt, o.At)
	whole(optKeep, o.Keep)
	if len(o.After) > 0 {
		w.put(optAfter, AppendStrings(append(w.scratch[:0], byte(o.AfterWhen)), o.After))
	}
	if o.EndStates != "" {
		w.put(optEnded, append(w.scratch[:0], o.EndStates...))
	}
	if o.RetryID != nil {
		w.put(optRetryID, append(w.scratch[:0], *o.RetryID...))
	}
	if o.CutShort.All > 0 {
		w.put(optCutShort, append(w.scratch[:0], o.CutShort.All, o.CutShort.InVain))
	}
	whole(optResent, o.Resent)
	if o.Needed > 0 {
		w.put(optNeeded, wire.AppendBool(wire.AppendUint(w.scratch[:0], uint64(o.Needed)), o.CutShort.Insists))
	}
}

// set decodes the option with a tag. It returns false if the option is not in Timing.
func (o *Timing) set(tag uint64, r *wire.Reader) bool {
	switch tag {
	case optBackoff:
		o.Backoff, o.BackoffMax = r.Int(), r.Int()
	case optDeadline:
		o.Deadline = r.Int()
	case optWithin:
		o.Within = r.Int()
	case optAt:
		o.At = r.Int()
	case optKeep:
		o.Keep = r.Int()
	case optAfter:
		o.AfterWhen, o.After = When(r.Byte()), ReadStrings(r)
	case optEnded:
		o.EndStates = string(r.Fixed(len(r.Rest()))) // the value has no length, and takes all bytes
	case optRetryID:
		o.RetryID = new(string(r.Fixed(len(r.Rest()))))
	case optCutShort:
		o.CutShort.All, o.CutShort.InVain = r.Byte(), r.Byte()
	case optNeeded:
		o.Needed, o.CutShort.Insists = uint32(r.Uint()), r.Bool()
	case optResent:
		o.Resent = r.Int()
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
	if at := t.Timing().At; at != 0 && t.Attempt == 0 {
		return at
	}
	return t.NotBefore
}

// IsDelayed reports whether the task is in the heap of the tasks that wait for a time.
func (t *Task) IsDelayed() bool { return t.DelayIndex.InHeap() }

// Deadline returns the log time at which the task fails unless it is final; 0 means never.
func (t *Task) Deadline() int64 { return t.Timing().Deadline }

// SetDeadline computes a deadline that is relative to now.
func (t *Task) SetDeadline(now int64) {
	if o := t.Options; o != nil && o.Within > 0 {
		o.Deadline = now + o.Within
	}
}

// RenewDeadline is SetDeadline for a task that becomes live again. It removes an absolute
// deadline that has passed.
func (t *Task) RenewDeadline(at Moment) {
	t.SetDeadline(at.Now)
	if t.Deadline() <= 0 || t.Deadline() > at.Now {
		return
	}
	t.Options.Deadline = 0
	if at.Level >= since.RecordedLaterEvents {
		t.keepLaterEvents(DeadlineRemoval)
	}
}
