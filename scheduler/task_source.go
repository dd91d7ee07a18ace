package scheduler

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
)

// From the level recordedSources on, a new task records why it exists, whether a client waits for
// it, and later the kind of its failure. The rules look these facts up in the table of package
// source. A task from an earlier level never gets such a record, also after the level has risen:
// inferredFacts works them out as those levels did.

// taskFacts has the keys to the table of package source. The zero value means that a task has none recorded.
type taskFacts struct {
	source     source.Source
	awaited    bool // a client has waited; calls and requests have their own marks, see isAwaited
	unreported bool // see Submit.Unreported
	hasReceipt bool // its success has left one, see ledger.go
	failure    failure
}

// failure is the kind of the newest cause of a task.
type failure struct {
	kind source.Failure
	code Code // of the kind Refused
}

// factsVersion is the mark before the rest of the record of a task with taskFacts.
const factsVersion = 100

// The values of the byte that says whether a client has waited.
const (
	notWaited byte = iota
	surelyWaited
	mayHaveWaited

	receiptBit byte = 0x80 // joins them for taskFacts.hasReceipt
)

func (f taskFacts) append(b []byte) []byte {
	if f.source == 0 {
		return b
	}
	waited := notWaited
	if f.awaited {
		waited = surelyWaited
	} else if f.unreported {
		waited = mayHaveWaited
	}
	if f.hasReceipt {
		waited |= receiptBit
	}
	b = append(b, factsVersion, byte(f.source), waited, byte(f.failure.kind))
	if f.failure.kind == source.Refused {
		b = append(b, byte(f.failure.code))
	}
	return b
}

// readTaskFacts returns the zero value if the record of a task does not continue with the mark.
func readTaskFacts(r *wire.Reader) (f taskFacts, err error) {
	if rest := r.Rest(); len(rest) == 0 || rest[0] != factsVersion {
		return f, nil
	}
	r.Byte()
	f.source = source.Source(r.Byte())
	waited := r.Byte()
	f.hasReceipt, waited = waited&receiptBit != 0, waited&^receiptBit
	f.awaited, f.unreported = waited == surelyWaited, waited == mayHaveWaited
	f.failure.kind = source.Failure(r.Byte())
	if f.failure.kind == source.Refused {
		f.failure.code = Code(r.Byte())
	}
	if !f.source.Known() || waited > mayHaveWaited || f.failure.kind > source.Skipped {
		return f, wire.ErrCorrupt
	}
	return f, nil
}

// Source returns the reason why the task exists.
func (t *TaskRecord) Source() source.Source {
	if t.facts.source == 0 {
		return t.inferredFacts().source
	}
	return t.facts.source
}

func (t *TaskRecord) failure() failure {
	if t.facts.source == 0 {
		return t.inferredFacts().failure
	}
	return t.facts.failure
}

// recordSource gives a new task its facts, once it has its times. parent is nil for a client or schedule.
func (t *TaskRecord) recordSource(c *Submit, parent *TaskRecord, at moment) {
	if at.level < recordedSources {
		return
	}
	startsLate, awaited := t.startsLate(), c.Awaited && !c.scheduled
	if parent != nil {
		startsLate = c.isTimerLink(parent, at)
		awaited = t.Job != "" && t.Job == parent.Job && parent.facts.awaited
	}
	t.facts = taskFacts{source: t.classify(c.scheduled, startsLate), awaited: awaited}
	t.facts.unreported = c.Unreported && !awaited
}

// factsInJob returns the facts of a fold, part or replacement of a job's task.
func factsInJob(of *TaskRecord, level uint64) taskFacts {
	if level < recordedSources {
		return taskFacts{}
	}
	return taskFacts{source: source.Job, awaited: of.facts.awaited}
}

// classify returns the source of a task, given the two facts that its fields do not keep.
func (t *TaskRecord) classify(scheduled, startsLate bool) source.Source {
	switch x := t.tie(); {
	case t.Job != "":
		return source.Job
	case x.timer != "":
		return source.NamedTimer
	case x.reply != "":
		return source.Request
	case x.request != "":
		return source.Reply
	case scheduled:
		return source.Schedule
	case startsLate && t.Parent != "" && t.callsMethod():
		return source.Timer
	case startsLate:
		return source.Delayed
	case t.Parent != "" && t.Namespace != "":
		return source.Message
	case t.Parent != "":
		return source.Subtask
	case t.callsMethod() && !t.Options.hasProgram():
		return source.Call
	}
	return source.Client
}

// inferredFacts returns the facts of a task from a level below recordedSources. Those levels take
// each ID of a certain form for a schedule's, and do not know who has waited.
func (t *TaskRecord) inferredFacts() taskFacts {
	scheduled := t.Parent == "" && isScheduledID(t.ID)
	return taskFacts{source: t.classify(scheduled, t.startsLate()), failure: decodeFailure(t.newestCause())}
}

// failureWords has the words with which the causes of some kinds begin.
var failureWords = [...]string{
	source.Returned:    kinds.ReturnedError,
	source.Expired:     "expired",
	source.Dependency:  "dependency",
	source.Interrupted: "interrupted",
	source.Skipped:     "skipped",
}

// kindMark separates the kind from the detail in a cause.
const kindMark = ": "

// decodeFailure reads the format "KIND: DETAIL", in which a Complete and the records of earlier levels
// carry a failure.
func decodeFailure(cause string) failure {
	if cause == "" { // as for most tasks
		return failure{}
	}
	word, _, hasDetail := strings.Cut(cause, kindMark)
	if code := slices.Index(codeNames[:], word); code > 0 {
		return failure{source.Refused, Code(code)}
	}
	if kind := slices.Index(failureWords[:source.Refused], word); kind > 0 && hasDetail { // only Step gives the later kinds
		return failure{kind: source.Failure(kind)}
	}
	return failure{}
}
