package record

import (
	"encoding/binary"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// RetentionAfterJob is the time for which the tasks of a job remain after its end, even if their
// Retention is over. It does not apply to tasks with a retention period of their own.
const RetentionAfterJob = 3 * 24 * 3600 * Second

// inputHash returns WorkFingerprint.Input for the fingerprint of a command and its token.
func (f *WorkFingerprint) inputHash(by string) (input [inputHashBytes]byte) {
	sum := chunk.HashOf(wire.AppendUint(wire.AppendString(f.Sum[:len(f.Sum):len(f.Sum)], by), f.Terms.Repeat))
	copy(input[:], sum[:])
	return input
}

const inputHashBytes = 16

// HasInput reports whether the field Input is set. f can be nil.
func (f *WorkFingerprint) HasInput() bool { return f != nil && f.Input != [inputHashBytes]byte{} }

func (f *WorkFingerprint) FailuresOfInput() string { return "gi/" + string(f.Input[:]) }

func (t *Task) FailedInputKey() string {
	return string(binary.BigEndian.AppendUint64([]byte(t.Options.Fingerprint.FailuresOfInput()), t.Order))
}

// AwaitsRepairs reports whether the wait is a result of WaitForRepairs. w can be nil.
func (w *MemoryWait) AwaitsRepairs() bool { return w != nil && w.Backlog.LongLived == LastingLongLived }

const (
	// AwaitedRepairs continues the words "waits for".
	AwaitedRepairs = "fewer failed tasks at the destination of a message or subtask"
	// LackOfRepairs is the reason why a report has no effect.
	LackOfRepairs = `the task submits work of which too many failed tasks await a retry or removal: see "farm status"`
)

// Parked reports whether a finished task is parked.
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
