package record

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/since"
)

// From the level RecordedSources on, a new task records its source, which is why it exists, whether
// a client waits for it, and later the kind of its failure. The rules look these facts up in the
// table of package source. A task from an earlier level never gets such a record, also after the
// level has risen: InferredFacts works them out as those levels did.

// TaskFacts has the facts with which the rules look a task up in the table of package source. The
// zero value means that the task is from an earlier level, and has none recorded.
type TaskFacts struct {
	Source     source.Source
	Awaited    bool // a client has waited; calls and requests have their own marks, see isAwaited
	unreported bool // a client may have waited without saying so
	HasReceipt bool // its success has left a receipt in its namespace
	failure    LastFailure
}

// isRecorded reports whether the task is from the level RecordedSources or a later one.
func (f TaskFacts) isRecorded() bool { return f.Source != 0 }

// LastFailure is the kind of the newest cause of a task.
type LastFailure struct {
	Kind source.Failure
	Code Code // only with the kind source.Refused
}

// Source returns the reason why the task exists.
func (t *Task) Source() source.Source {
	if !t.Facts.isRecorded() {
		return t.InferredFacts().Source
	}
	return t.Facts.Source
}

// Failure returns the kind of the task's newest cause.
func (t *Task) Failure() LastFailure {
	if !t.Facts.isRecorded() {
		return t.InferredFacts().failure
	}
	return t.Facts.failure
}

// RecordSource gives a new task its facts, once it has its times. parent is nil for a client or
// schedule.
func (t *Task) RecordSource(c *Submit, parent *Task, at Moment) {
	if at.Level < since.RecordedSources {
		return
	}
	startsLate := t.StartsLate()
	awaited := c.Awaited && !c.Scheduled
	if parent != nil {
		startsLate = c.IsTimerLink(parent, at)
		// Only a subtask in its parent's job inherits the wait.
		awaited = t.Job != "" && t.Job == parent.Job && parent.Facts.Awaited
	}
	t.Facts = TaskFacts{Source: t.classify(c.Scheduled, startsLate), Awaited: awaited}
	t.Facts.unreported = c.Unreported && !awaited
}

// classify returns the source of a task, given the two facts that its fields do not keep.
func (t *Task) classify(scheduled, startsLate bool) source.Source {
	binding := t.Binding()
	switch {
	case t.Job != "":
		return source.Job
	case binding.Timer != "":
		return source.NamedTimer
	case binding.Reply != "": // a request names its reply
		return source.Request
	case binding.Request != "": // a reply names its request
		return source.Reply
	case scheduled:
		return source.Schedule
	case startsLate && t.isSubtask() && t.CallsMethod():
		return source.Timer
	case startsLate:
		return source.Delayed
	case t.isSubtask() && t.Namespace != "":
		return source.Message
	case t.isSubtask():
		return source.Subtask
	case t.CallsMethod() && !t.Options.HasProgram(): // the call of a deployed method
		return source.Call
	}
	return source.Client
}

// InferredFacts returns the facts of a task from a level below RecordedSources. Those levels take
// each ID of a certain form for a schedule's, and do not know who has waited.
func (t *Task) InferredFacts() TaskFacts {
	scheduled := !t.isSubtask() && IsScheduledID(t.ID)
	return TaskFacts{Source: t.classify(scheduled, t.StartsLate()), failure: DecodeFailure(t.NewestCause())}
}

// FailureWords has the words with which the causes of some kinds begin.
var FailureWords = [...]string{
	source.Returned:    kinds.ReturnedError,
	source.Expired:     "expired",
	source.Dependency:  "dependency",
	source.Interrupted: "interrupted",
	source.Skipped:     "skipped",
}

// KindMark separates the kind from the detail in a cause.
const KindMark = ": "

// DecodeFailure reads the format "KIND: DETAIL", in which a Complete and the records of earlier
// levels carry a failure.
func DecodeFailure(cause string) LastFailure {
	if cause == "" { // as for most tasks
		return LastFailure{}
	}
	word, _, hasDetail := strings.Cut(cause, KindMark)
	if code := slices.Index(codeNames[:], word); code > 0 { // index 0 is no code
		return LastFailure{Kind: source.Refused, Code: Code(code)}
	}
	// FailureWords is indexed by the kind. A cause cannot claim the kinds from source.Refused on
	// with these words, because only Step gives them.
	if kind := slices.Index(FailureWords[:source.Refused], word); kind > 0 && hasDetail {
		return LastFailure{Kind: source.Failure(kind)}
	}
	return LastFailure{}
}

// prefixFacts is the prefix of the TaskFacts in the record of their task.
const prefixFacts = 100

// The values of the byte that says whether a client has waited.
const (
	notWaited byte = iota
	surelyWaited
	mayHaveWaited

	receiptBit byte = 0x80 // added to one of these values for TaskFacts.HasReceipt
)

func (f TaskFacts) append(b []byte) []byte {
	if !f.isRecorded() {
		return b
	}
	waited := notWaited
	if f.Awaited {
		waited = surelyWaited
	} else if f.unreported {
		waited = mayHaveWaited
	}
	if f.HasReceipt {
		waited |= receiptBit
	}
	b = append(b, prefixFacts, byte(f.Source), waited, byte(f.failure.Kind))
	if f.failure.Kind == source.Refused {
		b = append(b, byte(f.failure.Code))
	}
	return b
}

// readTaskFacts returns the zero value if the record of a task does not continue with the prefix.
func readTaskFacts(r *wire.Reader) (f TaskFacts, err error) {
	if !skipPrefix(r, prefixFacts) {
		return f, nil
	}
	f.Source = source.Source(r.Byte())
	waited := r.Byte()
	f.HasReceipt = waited&receiptBit != 0
	waited &^= receiptBit
	f.Awaited = waited == surelyWaited
	f.unreported = waited == mayHaveWaited
	f.failure.Kind = source.Failure(r.Byte())
	if f.failure.Kind == source.Refused {
		f.failure.Code = Code(r.Byte())
	}
	if !f.Source.Known() || waited > mayHaveWaited || f.failure.Kind > source.Skipped {
		return f, wire.ErrCorrupt
	}
	return f, nil
}
