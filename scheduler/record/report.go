package record

import (
	"farm/internal/base/wire"
	"farm/internal/work/resources"
	"farm/internal/work/source"
)

// Verdict is the scheduler's decision about the report of a current attempt.
type Verdict struct {
	Checked Result    // OK, or the reason why the report is refused
	Report  *Complete // the worker's report, or the permanent failure that replaces a refused one
	Parts   []Part    // the tasks that the worker proposes in place of a batch that does not succeed

	Rerun    bool      // the attempt has no effect and uses no retry, so the task runs again
	RerunBy  string    // the namespace that is the reason, or "" if the task waits for a change
	Children []*Submit // the checked submissions of an attempt that succeeds
}

// Succeeds reports whether the changes, files and submissions of the attempt take effect.
func (v Verdict) Succeeds() bool { return v.Report.Status == Success && !v.Rerun }

// AttemptUsage is what an attempt has used, as its worker has measured it. A field is 0 if it is
// not known. The units are coarse, so that a small task needs few bytes.
type AttemptUsage struct {
	CPUMicros uint64 // processor time in microseconds
	PeakKiB   uint64 // peak memory
}

// The greatest usage that a worker can report for one attempt.
const (
	MaxCPUMicros = 100 * 365 * 24 * 3600 * 1_000_000 // 100 years, which fit into nanoseconds
	MaxPeakKiB   = resources.MaxMemory / resources.KiB
)

// usedVersion is the mark before the format of a task or job record that has a usage.
const usedVersion = 33

// Plausible returns the usage without the figures that are beyond their limits. They count as
// unknown, because the attempt itself may be correct.
func (u AttemptUsage) Plausible() AttemptUsage {
	if u.CPUMicros > MaxCPUMicros {
		u.CPUMicros = 0
	}
	if u.PeakKiB > MaxPeakKiB {
		u.PeakKiB = 0
	}
	return u
}

func (u AttemptUsage) Known() bool { return u != AttemptUsage{} }

func (u AttemptUsage) Append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, u.CPUMicros), u.PeakKiB)
}

func readUsage(r *wire.Reader) AttemptUsage { return AttemptUsage{r.Uint(), r.Uint()} }

// ReadRecordHead reads the owner and the usage before a task or job record, and the format of the
// record. used reports whether the record has a usage, which can be zero.
func ReadRecordHead(r *wire.Reader) (by string, u AttemptUsage, used bool, format byte) {
	by, format = ReadOwner(r)
	if format != usedVersion {
		return by, u, false, format
	}
	u = readUsage(r)
	return by, u, true, r.Byte()
}

// hasUsage reports whether the usage of any attempt is known.
func (t *Task) hasUsage() bool {
	for i := range t.Earlier {
		if t.Earlier[i].Usage.Known() {
			return true
		}
	}
	return t.Usage.Known()
}

// An error that a deployed method returns to a waiting client is the answer to that client. The
// task fails, but nobody has to repair anything: it is not parked, and its worker is not to blame.
// The table of package source decides which failures are answers, and which others a client may
// know. This file has the facts about the caller that the table needs.

// callerTraits is the set of the facts about the caller of a deployed method. The call stores them,
// because it outlasts its token.
type callerTraits uint8

const (
	CallerDetached  callerTraits = 1 << iota // the client does not wait for the outcome
	CallerOnlyCalls                          // its token has the role call
	CallerHasItems                           // the caller is the object itself, which had items then; see OutlastsObject
)

// CallerIs reports whether the client of a task has a trait.
func (t *Task) CallerIs(trait callerTraits) bool {
	return t.Options != nil && t.Options.Caller&trait != 0
}

// AnswerIsFinal reports whether no selection of tasks may repeat a failed or cancelled task. The
// cause makes no difference: after a panic or a timeout, too, the caller has been told that the
// call had no effect.
func (t *Task) AnswerIsFinal() bool {
	return t.CallerIs(CallerOnlyCalls) || t.Binding().Replied || t.Binding().Ended
}

// isAwaited reports whether a client or a reply waits for the outcome of the task, or has got it.
func (t *Task) isAwaited() bool {
	switch t.Source() {
	case source.Call:
		return !t.CallerIs(CallerDetached)
	case source.Request:
		return t.State == Failed && t.Binding().Replied
	}
	return t.Facts.Awaited
}

// Hearing returns who knows of the failure of a task, or 0 if its state is not Failed.
func (t *Task) Hearing() source.Hearing {
	if t.State != Failed {
		return 0
	}
	return t.hearingOf(t.Failure().Kind)
}

func (t *Task) hearingOf(kind source.Failure) source.Hearing {
	isCallOfLoop := t.IsPart() && t.Link().InLoop && t.Source() == source.Call
	if isCallOfLoop { // the farm has made the call, so no client can have repeated it
		return source.Unheard
	}
	return t.Source().Hearing(kind, t.isAwaited())
}

// Answered reports whether the newest failure of a task is an answer for which its caller has
// waited.
func (t *Task) Answered() bool { return t.hearingOf(t.Failure().Kind) == source.Answer }

// Heard reports whether a task has failed or is cancelled and its client may know that, and whether
// that answer is final.
func (t *Task) Heard() (heard, final bool) {
	hearing := t.Hearing()
	if t.State == Cancelled {
		hearing = t.hearingOf(source.Other)
	}
	if hearing == 0 {
		return false, false
	}
	final = t.AnswerIsFinal()
	return final || hearing != source.Unheard, final
}

// MarkLateStart marks a new call of a client if it has a delay or a start time. Backoffs and
// retries overwrite NotBefore, so that cannot tell it later.
func (t *Task) MarkLateStart(now int64) {
	if t.NotBefore > now && t.isClientCall() {
		t.Options.StartsLate = true
	}
}

// isClientCall reports whether a client has called a deployed method, for now or for later.
func (t *Task) isClientCall() bool {
	isDeployed := t.CallsMethod() && !t.Options.HasProgram()
	return isDeployed && (t.Source() == source.Call || t.Source() == source.Delayed)
}
