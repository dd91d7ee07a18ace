package record

import (
	"encoding/binary"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// Parked reports whether a task has failed, and awaits a retry or a removal. A failure that is an
// answer for its sender is not parked.
func (t *Task) Parked() bool {
	hasFailed := t.State == Failed && t.Kind == Run
	return hasFailed && t.Handling == Unhandled && !t.Answered() && !t.OnlySkipped()
}

// ExpiredFailures counts the failed tasks of one token and queue that a short Keep has removed.
type ExpiredFailures struct {
	By, Queue string
	Count     uint64
	Task      string // the last one that was removed
	Ended     int64  // log time of the newest failure
}

// RetentionAfterJob is the time for which the tasks of a job remain after its end, even if their
// Retention is over. It does not apply to tasks with a retention period of their own.
const RetentionAfterJob = 3 * 24 * 3600 * Second

// AwaitsRepairs reports whether a task waits because a destination of its subtasks has too many
// kept failures. w can be nil.
func (w *MemoryWait) AwaitsRepairs() bool { return w != nil && w.Backlog.LongLived == LastingLongLived }

const (
	// AwaitedRepairs continues the words "waits for".
	AwaitedRepairs = "fewer failed tasks at the destination of a message or subtask"
	// LackOfRepairs is the reason why a report has no effect.
	LackOfRepairs = `the task submits work of which too many failed tasks await a retry or removal: see "farm status"`
)

// inputHash returns WorkFingerprint.Input for the fingerprint of a command and its token.
func (f *WorkFingerprint) inputHash(by string) (input [inputHashBytes]byte) {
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
