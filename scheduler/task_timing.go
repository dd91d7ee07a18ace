package scheduler

import (
	"math"
	"slices"

	"farm/internal/base/wire"
)

// Timing contains the options of a task for times and dependencies. Times are unix nanoseconds,
// durations are nanoseconds, and 0 means that the option is not set. In commands, times are
// calendar times; in the state they are log times.
type Timing struct {
	// Backoff is the wait before the first retry. It doubles with each retry, up to BackoffMax.
	// See task_backoff.go.
	Backoff, BackoffMax int64
	// Deadline is the time at which the task fails unless it is final. Within is a relative
	// deadline. It counts from the submission or from a retry, and sets Deadline. See
	// task_deadline.go.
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

	cutShort  cutShort // beside AfterWhen, so that the options take less memory
	needed    uint32   // seconds, see task_needed.go
	endStates string   // a byte with the state of each task in After when it ended, see task_dependency.go
	retryID   *string  // ID of the last client call that retried the task, or nil; a pointer takes less memory
	resent    int64    // time from TaskRecord.Started until the worker received the attempt, if it was sent again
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
	MaxAhead   = 366 * 24 * 3600 * second // of an expected duration, and the horizon below the level distantTimes
	maxHorizon = 100 * MaxAhead           // from now to a start time or deadline
	MaxBackoff = 24 * 3600 * second
	MinKeep    = second
	MaxKeep    = 90 * 24 * 3600 * second
)

// horizon returns the longest time from now to a start time or deadline. Times end in the year
// 2262, so the horizon stays a year before that, and no sum overflows into the past.
func (at moment) horizon() int64 {
	if at.level < distantTimes {
		return MaxAhead
	}
	left := math.MaxInt64 - MaxAhead - max(at.now, at.today)
	return min(max(left, 0), maxHorizon)
}

// retriedBy reports whether a client call is the last one that has retried the task.
func (o *Timing) retriedBy(retryID string) bool { return o.retryID != nil && *o.retryID == retryID }

// none reports whether no option is set.
func (o *Timing) none() bool {
	return o.Backoff == 0 && o.BackoffMax == 0 && o.Deadline == 0 && o.Within == 0 && o.At == 0 && o.Keep == 0 &&
		len(o.After) == 0 && o.endStates == "" && o.retryID == nil && o.cutShort.all == 0 && o.resent == 0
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
		w.put(optAfter, appendStrings(append(w.scratch[:0], byte(o.AfterWhen)), o.After))
	}
	if o.endStates != "" {
		w.put(optEnded, append(w.scratch[:0], o.endStates...))
	}
	if o.retryID != nil {
		w.put(optRetryID, append(w.scratch[:0], *o.retryID...))
	}
	if o.cutShort.all > 0 {
		w.put(optCutShort, append(w.scratch[:0], o.cutShort.all, o.cutShort.inVain))
	}
	whole(optResent, o.resent)
	if o.needed > 0 {
		w.put(optNeeded, wire.AppendBool(wire.AppendUint(w.scratch[:0], uint64(o.needed)), o.cutShort.insists))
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
		o.AfterWhen, o.After = When(r.Byte()), readStrings(r)
	case optEnded:
		o.endStates = string(r.Fixed(len(r.Rest())))
	case optRetryID:
		o.retryID = new(string(r.Fixed(len(r.Rest()))))
	case optCutShort:
		o.cutShort.all, o.cutShort.inVain = r.Byte(), r.Byte()
	case optNeeded:
		o.needed, o.cutShort.insists = uint32(r.Uint()), r.Bool()
	case optResent:
		o.resent = r.Int()
	default:
		return false
	}
	return true
}

// clone copies the options of a command.
func (o *Timing) clone() Timing {
	c := *o
	c.After, c.cutShort, c.resent = slices.Clone(o.After), cutShort{}, 0
	c.needed = 0
	return c
}

// allowed checks the options of a client without the state.
func (o *Timing) allowed(horizon int64) Result {
	switch {
	case o.Backoff < 0 || o.BackoffMax < o.Backoff || o.BackoffMax > MaxBackoff:
		return refuse(Invalid, "the backoff of a task is out of range: at most %d hours, the longest wait no shorter than the first", MaxBackoff/second/3600)
	case o.Deadline < 0 || o.Within < 0 || o.Within > horizon:
		return refuse(Invalid, "the deadline of a task is out of range: at most %d days ahead", horizon/second/24/3600)
	case o.At < 0:
		return refuse(Invalid, "the time at which a task is to start is out of range")
	case o.Keep != 0 && (o.Keep < MinKeep || o.Keep > MaxKeep):
		return refuse(Invalid, "a finished task is kept for %d seconds to %d days", MinKeep/second, MaxKeep/second/24/3600)
	case o.endStates != "" || o.retryID != nil || o.resent != 0, o.cutShort != cutShort{} || o.needed != 0:
		return refuse(Invalid, "the task comes with options that are not its client's")
	}
	return o.checkAfter()
}

// timesAllowed checks the times and dependencies of a submission against the state.
func (s *State) timesAllowed(c *Submit, b *batch) Result {
	if c.Options == nil {
		return Result{Code: OK}
	}
	o := &c.Options.Timing
	horizon := s.moment().horizon()
	switch most := s.Today() + horizon; {
	case o.Deadline > most:
		return refuse(Invalid, "the deadline of the task is more than %d days ahead", horizon/second/24/3600)
	case o.At > most:
		return refuse(Invalid, "the time at which the task is to start is more than %d days ahead", horizon/second/24/3600)
	}
	return s.afterAllowed(c.ID, o, b)
}

// setTimes computes the log times of a submitted task.
func (t *TaskRecord) setTimes(tasks taskTable, at moment) {
	o := t.Options
	if o == nil {
		return
	}
	if start := o.At; start > 0 {
		o.At = 0
		start = at.logTime(start)
		if start > at.now && start > t.NotBefore {
			t.NotBefore = start
			if at.level >= Calendar {
				o.At = start
			}
		}
	}
	if o.Deadline > 0 {
		o.Deadline = at.logTime(o.Deadline)
	}
	t.setDeadline(at.now)
	t.recordEndStates(tasks)
}

// timing returns the Timing of a task. The caller must not change it, because tasks without
// options share one.
func (t *TaskRecord) timing() *Timing {
	if t.Options == nil {
		return &noTiming
	}
	return &t.Options.Timing
}

var noTiming Timing // never changed
