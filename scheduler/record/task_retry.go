package record

import (
	"fmt"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/since"
)

// Retry makes a failed or cancelled task live again. The task keeps its ID, its checkpoints and the
// number of its attempts. Its failures and losses start again at zero, and it is queued behind all
// others. Its job, if any, is open again until the task ends.
//
// From the level EndedBackoffs on, Retry also ends the wait of a task for its next attempt, and
// changes nothing else. From the level RetriedWaits on, that includes the wait for a change of a
// namespace.
type Retry struct {
	ID      string
	Request string // ID of the client call; repeating the last one of a task changes nothing
	// Selected means that a filter has chosen the task, so that a final answer stays. It needs the
	// level FinalAnswers.
	Selected bool
}

// AppendTo implements Command.
func (c *Retry) AppendTo(b []byte) []byte {
	kind := byte(cmdRetry)
	if c.Selected {
		kind = cmdRetrySelected
	}
	return wire.AppendString(wire.AppendString(append(b, kind), c.ID), c.Request)
}

// StartOfRetry returns the NotBefore of a finished task that becomes live again. After the first
// attempt that field has only the end of a backoff.
func (t *Task) StartOfRetry(at Moment) int64 {
	isEarly := t.Attempt == 0 && t.NotBefore > at.Now // the task has ended before its start time
	if at.Level >= since.KeptStarts && isEarly && t.Source().KeepsStart() {
		return t.NotBefore
	}
	return 0
}

// SetRetryID stores the ID of a client call that retries the task, unless it is empty.
func (t *Task) SetRetryID(retryID string) {
	if retryID != "" {
		t.EnsureOptions().RetryID = new(retryID)
	}
}

// Backoff returns the nanoseconds to wait after the last failure.
func (t *Task) Backoff() int64 {
	d := t.FullBackoff()
	if spread := uint64(d) / 4; spread > 0 { // up to a quarter less, so that retries spread out
		d -= int64(hashAttempt(t.ID, t.Attempt) % spread)
	}
	return d
}

// FullBackoff returns the nanoseconds of the wait after the last failure, before Backoff shortens
// it.
func (t *Task) FullBackoff() int64 {
	o := t.Timing()
	d := o.Backoff
	for n := uint32(1); n < t.Failures && d < o.BackoffMax; n++ {
		d *= 2
	}
	return min(d, o.BackoffMax)
}

// hashAttempt returns a hash of a task ID and an attempt.
func hashAttempt(id string, attempt uint32) uint64 {
	h := uint64(hashBasis)
	for i := range len(id) {
		h = (h ^ uint64(id[i])) * hashPrime
	}
	h = (h ^ uint64(attempt)) * hashPrime
	h = (h ^ h>>32) * 0x9e3779b97f4a7c15 // the last two lines mix the bits
	return h ^ h>>29
}

// EndsWith reports whether a running task fails for good if its attempt ends with a status.
func (t *Task) EndsWith(status Status) bool {
	isLast := t.Failures >= t.Retries || t.Cancelling
	return status == Permanent || (status == Failure && isLast)
}

// InBackoff reports whether the task waits for its next attempt after a failure or a snooze. In
// a namespace, such a task is the first one, and it is also in State.delayed.
func (t *Task) InBackoff(now int64) bool { return t.Attempt > 0 && t.NotBefore > now }

// AddCause records why the current or last attempt failed.
func (t *Task) AddCause(cause string) { t.AddCauseOf(t.Attempt, cause) }

// AddCauseOf records why an attempt ended. It keeps the newest MaxCauses causes.
func (t *Task) AddCauseOf(attempt uint32, cause string) {
	cause = fmt.Sprintf("attempt %d: %s", attempt, cause)
	if len(cause) > MaxCauseBytes {
		cause = strings.Clone(cause[:MaxCauseBytes]) // or the task would hold the whole text
	}
	if len(t.Causes) == MaxCauses {
		t.Causes = t.Causes[1:]
	}
	// The full slice expression makes append allocate, so copies of the task keep their list.
	t.Causes = append(t.Causes[:len(t.Causes):len(t.Causes)], cause)
	t.Facts.failure = LastFailure{}
}

// AddFailure is AddCause for a cause whose kind matters to the rules.
func (t *Task) AddFailure(f LastFailure, cause string) {
	t.AddCause(cause)
	// A task from below the level RecordedSources derives the kind from the text instead.
	if t.Facts.Source != 0 {
		t.Facts.failure = f
	}
}

// NewestCause returns the newest cause without its "attempt N", or "".
func (t *Task) NewestCause() string {
	if len(t.Causes) == 0 {
		return ""
	}
	return withoutLabel(t.Causes[len(t.Causes)-1])
}

// withoutLabel returns the text behind the first ": ", or "".
func withoutLabel(text string) string {
	_, rest, _ := strings.Cut(text, KindMark)
	return rest
}

// Verdict returns the reason why Step failed a task without a report of a worker. kind is
// "expired", "dependency", "skipped" or "interrupted", and detail is for people. For other tasks,
// kind is empty.
func (t *Task) Verdict() (kind, detail string) {
	verdict := t.verdict()
	if verdict == source.Other {
		return "", ""
	}
	return FailureWords[verdict], withoutLabel(t.NewestCause())
}

// verdict returns the kind of a failure that no worker has reported, and source.Other for all
// others.
func (t *Task) verdict() source.Failure {
	kind := t.Failure().Kind
	if t.State != Failed || len(t.Outcome) > 0 || kind == source.Returned || kind == source.Refused {
		// Only a worker's report has an outcome.
		return source.Other
	}
	return kind
}

// Refusal returns the reason why Step refused to execute a task that needs no worker, or to
// accept the tasks that it submitted. detail is for people. The result has no meaning for a
// task whose outcome has the reason of its failure. A client can plan a patch again that was
// refused with Conflict.
func (t *Task) Refusal() (Code, string) {
	if t.State != Failed {
		return 0, ""
	}
	return t.Failure().Code, withoutLabel(t.NewestCause())
}

// Outdated reports whether the task is a change that was planned for an older version of its
// namespace. Its client has planned the change again as another task.
func (t *Task) Outdated() bool {
	code, _ := t.Refusal()
	isPlanned := t.Kind == Patch || t.Kind == PatchChunks || t.Kind == Commit
	return code == Conflict && isPlanned
}
