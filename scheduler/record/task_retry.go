package record

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/since"
)

// A task runs again for two reasons. A user retries it after its end, with the command [Retry]. Or
// an attempt fails while the task has retries left, and the next attempt follows after a backoff.
// Each failed attempt leaves a cause, which is a short text of the form "attempt N: KIND: DETAIL",
// or "attempt N: DETAIL".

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
	// Selected means that a filter has chosen the task, as in a retry in bulk. Step then refuses
	// the tasks that only a retry by ID may repeat; see Task.AnswerIsFinal. Selected needs the
	// level FinalAnswers.
	Selected bool
}

// AppendTo implements Command.
func (c *Retry) AppendTo(b []byte) []byte {
	cmdType := byte(cmdRetry)
	if c.Selected {
		cmdType = cmdRetrySelected
	}
	b = append(b, cmdType)
	b = wire.AppendString(b, c.ID)
	return wire.AppendString(b, c.Request)
}

// StartOfRetry returns the NotBefore of a finished task that becomes live again. A task that has
// ended before its start time keeps that time if its source says so, as for a timer. All other
// tasks get 0, and can start at once: after an attempt, NotBefore is only the end of a backoff.
func (t *Task) StartOfRetry(at Moment) int64 {
	isEarly := !t.hasStarted() && t.NotBefore > at.Now // the task has ended before its start time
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
	wait := t.FullBackoff()
	// Jitter of up to a quarter spreads the retries out. It is a hash, so that all replicas agree.
	if spread := uint64(wait) / 4; spread > 0 {
		wait -= int64(hashAttempt(t.ID, t.Attempt) % spread)
	}
	return wait
}

// FullBackoff returns the nanoseconds of the wait after the last failure, before Backoff shortens
// it.
func (t *Task) FullBackoff() int64 {
	timing := t.Timing()
	wait := timing.Backoff
	for n := uint32(1); n < t.Failures && wait < timing.BackoffMax; n++ {
		wait *= 2
	}
	return min(wait, timing.BackoffMax)
}

// hashAttempt returns a hash of a task ID and an attempt.
func hashAttempt(id string, attempt uint32) uint64 {
	h := uint64(fnvOffsetBasis)
	for i := range len(id) {
		h = (h ^ uint64(id[i])) * fnvPrime
	}
	h = (h ^ uint64(attempt)) * fnvPrime
	// So far this is FNV-1a. Mix its high bits into the low ones, which the caller uses.
	const goldenRatio = 0x9e3779b97f4a7c15
	h = (h ^ h>>32) * goldenRatio
	return h ^ h>>29
}

// FailsForGoodOn reports whether a running task fails for good if its attempt ends with a status.
func (t *Task) FailsForGoodOn(status Status) bool {
	isLast := t.Failures >= t.Retries || t.Cancelling
	return status == Permanent || (status == Failure && isLast)
}

// InBackoff reports whether the task waits for its next attempt after a failure or a snooze. In
// a namespace, such a task is the first one, and it is also in State.delayed.
func (t *Task) InBackoff(now int64) bool { return t.hasStarted() && t.NotBefore > now }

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
	// Clip makes append allocate, so copies of the task keep their list.
	t.Causes = append(slices.Clip(t.Causes), cause)
	t.Facts.failure = LastFailure{}
}

// AddFailure is AddCause for a cause whose kind matters to the rules.
func (t *Task) AddFailure(f LastFailure, cause string) {
	t.AddCause(cause)
	// A task from below the level RecordedSources derives the kind from the text instead.
	if t.Facts.isRecorded() {
		t.Facts.failure = f
	}
}

// ExplainSnooze adds a cause to the task of a handler that has snoozed, which means that it asked
// to run again later. With that cause, the worker reports that the snooze has discarded subtasks or
// writes.
func (t *Task) ExplainSnooze(cause string, level uint64) {
	if level >= since.RecordedDrops && cause != "" && t.Options.WorkKind().Name == kinds.Handler {
		t.AddCause(cause)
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
	verdict := t.verdictKind()
	if verdict == source.Other {
		return "", ""
	}
	return FailureWords[verdict], withoutLabel(t.NewestCause())
}

// verdictKind returns the kind of a failure that no worker has reported. It returns source.Other
// for all other tasks, and for a refusal.
func (t *Task) verdictKind() source.Failure {
	kind := t.Failure().Kind
	isReported := len(t.Outcome) > 0 || kind == source.Returned // only a worker's report has an outcome
	if t.State != Failed || isReported || kind == source.Refused {
		return source.Other
	}
	return kind
}

// Refusal returns the reason why Step refused to execute a task that needs no worker, or to
// accept the tasks that it submitted. detail is for people. The result has no meaning for a
// task whose outcome has the reason of its failure. A client can plan a patch again that was
// refused with Conflict.
func (t *Task) Refusal() (code Code, detail string) {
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
