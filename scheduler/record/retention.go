package record

import (
	"encoding/binary"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/group"
	"farm/internal/work/source"
)

// HasValues reports whether a finished task has a large result, attachments, output files or a
// reusable result.
func (t *Task) HasValues() bool {
	return t.LargeResult != nil || t.Holds() || t.OutputFiles() != nil || t.Reusable()
}

// HasOnlyFurtherRecords reports whether a task is listed as large only because of its body or
// history. Limits displace it like an ordinary task.
func (t *Task) HasOnlyFurtherRecords() bool { return t.HasFurtherRecords() && !t.HasValues() }

// RetentionAfterJob is the time for which the tasks of a job remain after its end, even if their
// Retention is over. It does not apply to tasks with a retention period of their own.
const RetentionAfterJob = 3 * 24 * 3600 * Second

// MayBeSetup rules out most tasks without reading them. No script submits a generated ID again.
func (l *Listed) MayBeSetup() bool {
	isClientsID := !strings.Contains(l.ID, "/") && !group.IsGenerated(l.ID)
	return l.IsTask() && !l.IsResult() && isClientsID
}

// IsSetup reports whether a finished task must stay, so that its script does not run it again. That
// includes a set that has failed as outdated: a repeated request needs it to find the later try
// that has succeeded. A task with a short --keep is no setup, because its user wants it to expire.
func (t *Task) IsSetup() bool {
	hasRun := t.State == Succeeded || t.Outdated()
	isOfClient := t.Source() == source.Client || t.Source() == source.Call
	keep := t.Timing().Keep
	hasShortKeep := keep != 0 && keep < Retention
	return hasRun && isOfClient && t.Namespace != "" && !hasShortKeep
}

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

// Listed is an entry of the list of finished tasks and jobs.
type Listed struct {
	Kind byte // ListedTask or another constant below
	At   int64
	Size uint64 // bytes of its record and its large result
	ID   string
}

// Kinds of entries.
const (
	ListedNothing = 0 // the task or job is live again or was removed
	ListedTask    = 't'
	ListedParked  = 'p' // parked, see retention/kept.go; can have a large result
	ListedLarge   = 'T' // has a large body or result, attachments, output files or a fingerprint, and is not parked
	ListedJob     = 'h'
	// From the level RetentionByOutcome on, the tasks of jobs have these kinds instead of
	// ListedTask and ListedLarge.
	ListedResult      = 'r'
	ListedLargeResult = 'R'
)

func (l *Listed) IsTask() bool   { return l.Kind != ListedNothing && l.Kind != ListedJob }
func (l *Listed) IsLarge() bool  { return l.Kind == ListedLarge || l.Kind == ListedLargeResult }
func (l *Listed) IsResult() bool { return l.Kind == ListedResult || l.Kind == ListedLargeResult }

// Key returns the key of the record of a finished task or job.
func (l *Listed) Key() string {
	if l.Kind == ListedJob {
		return "h/" + l.ID
	}
	return "t/" + l.ID
}

func (l *Listed) Append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendInt(append(b, l.Kind), l.At), l.Size)
	return wire.AppendString(b, l.ID)
}

// LastingBytes adds the files that belong only to the task to its RetainedBytes. Large arguments
// are such files.
func (t *Task) LastingBytes(retained uint64) uint64 {
	if a := t.Options.AttachedOrNil(); a != nil && a.Input != nil {
		retained += a.Input.Size
	}
	if files := t.OutputFiles(); files != nil {
		retained += files.Size
	}
	return retained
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

const (
	RetentionClassPrefix = "FS/"
	ExpiryPrefix         = "FX/"
	EndPrefix            = "FE/"
	EndedTasks           = EndPrefix + "t/"
	TimeBytes            = 8
)

// Subject returns the letter with which the key of the finished task or job begins.
func (l *Listed) Subject() byte {
	if l.Kind == ListedJob {
		return ListedJob
	}
	return ListedTask
}

func (l *Listed) EndKey() string {
	b := make([]byte, 0, 64)
	b = append(append(b, EndPrefix...), l.Subject(), '/')
	return string(append(binary.BigEndian.AppendUint64(b, uint64(l.At)), l.ID...))
}

// KeySince returns the first key that a task can have which has ended at a time or later.
func KeySince(at int64) string { return (&Listed{Kind: ListedTask, At: at}).EndKey() }
