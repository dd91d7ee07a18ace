package record

import (
	"encoding/binary"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// Parked reports whether a task has failed, and awaits a retry or a removal. Three kinds of
// failures are not parked: those that a retry of their job or a removal has handled, those that a
// waiting sender has got as its answer, and inputs that a pipeline has skipped.
func (t *Task) Parked() bool {
	hasFailed := t.State == Failed && t.Kind == Run
	return hasFailed && t.Handling == Unhandled && !t.Answered() && !t.OnlySkipped()
}

// ExpiredFailures counts the failed tasks of one token and queue that have expired early, because
// they had a short retention period of their own (Timing.Keep).
type ExpiredFailures struct {
	By, Queue string
	Count     uint64
	Task      string // the last one that was removed
	Ended     int64  // log time of the newest failure
}

// RetentionAfterJob is the time for which the tasks of a job remain after its end, even if their
// Retention is over. It does not apply to tasks with a retention period of their own.
const RetentionAfterJob = 3 * 24 * 3600 * Second

// AwaitsRepairs reports whether a task waits because its subtasks would go to a destination with
// too many failed tasks that await a retry or removal. w can be nil.
func (w *MemoryWait) AwaitsRepairs() bool { return w != nil && w.Backlog.LongLived == LastingLongLived }

const (
	// AwaitedRepairs is the end of a sentence for people that begins with "the task waits for".
	AwaitedRepairs = "fewer failed tasks at the destination of a message or subtask"
	// LackOfRepairs is the reason why a report has no effect.
	LackOfRepairs = `the task submits work of which too many failed tasks await a retry or removal: see "farm status"`
)

// inputHash returns the value for WorkFingerprint.Input. f must be the fingerprint as the client
// has sent it, and by is the client's token.
func (f *WorkFingerprint) inputHash(by string) (input [inputHashBytes]byte) {
	// The full slice expression makes the append copy Sum.
	sum := chunk.HashOf(wire.AppendUint(wire.AppendString(f.Sum[:len(f.Sum):len(f.Sum)], by), f.Terms.Repeat))
	copy(input[:], sum[:])
	return input
}

const inputHashBytes = 16

// HasInput reports whether the field Input is set. f can be nil.
func (f *WorkFingerprint) HasInput() bool { return f != nil && f.Input != [inputHashBytes]byte{} }

// FailuresOfInput returns the prefix of the records that list the failed tasks with this input.
func (f *WorkFingerprint) FailuresOfInput() string { return "gi/" + string(f.Input[:]) }

// FailedInputKey returns the key of the record that lists a failed task under its input.
func (t *Task) FailedInputKey() string {
	return string(binary.BigEndian.AppendUint64([]byte(t.Options.Fingerprint.FailuresOfInput()), t.Order))
}
