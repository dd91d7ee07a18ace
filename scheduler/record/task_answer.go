package record

import "farm/internal/work/source"

// An error that a deployed method returns to a waiting client is the answer to that client. The
// task fails, but nobody has to repair anything: it is not parked (kept for a retry or a removal),
// and its worker is not to blame. The table of package source decides which failures are answers,
// and which others a client may know. This file gives that table the facts about the caller of a
// task. Its result is the "hearing" of a failure, which says who knows of it.

// callerTraits is the set of the facts about the caller of a deployed method. The call stores them,
// because it outlasts its token.
type callerTraits uint8

// The traits of a caller.
const (
	CallerDetached  callerTraits = 1 << iota // the client does not wait for the outcome
	CallerOnlyCalls                          // its token has the role call
	// CallerHasItems means that the caller is the object itself, and that its namespace had items
	// then. So the farm can tell later whether the object was removed since.
	CallerHasItems
)

// CallerIs reports whether the client of a task has a trait.
func (t *Task) CallerIs(trait callerTraits) bool {
	return t.Options != nil && t.Options.Caller&trait != 0
}

// noHearing is the hearing of a task that has not failed.
const noHearing source.Hearing = 0

// Hearing returns who knows of the failure of a task: nobody (Unheard), perhaps a client
// (Unconfirmed), or a caller for whom it is the result (Answer). It returns 0 if the state is not
// Failed.
func (t *Task) Hearing() source.Hearing {
	if t.State != Failed {
		return noHearing
	}
	return t.hearingOf(t.Failure().Kind)
}

// hearingOf returns who would know of a failure of the given kind.
func (t *Task) hearingOf(kind source.Failure) source.Hearing {
	isCallOfLoop := t.IsPart() && t.Link().InLoop && t.Source() == source.Call
	if isCallOfLoop { // the farm has made the call, so no client can have repeated it
		return source.Unheard
	}
	return t.Source().Hearing(kind, t.isAwaited())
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

// Answered reports whether the newest failure of a task is an answer for which its caller has
// waited.
func (t *Task) Answered() bool { return t.hearingOf(t.Failure().Kind) == source.Answer }

// AnswerIsFinal reports whether a retry must name a failed or cancelled task by its ID, so that a
// retry by a filter leaves it out. That holds for the call of a token with the role "call", for a
// request whose reply has the outcome, and for a timer or reply that its object has cancelled. The
// cause makes no difference: after a panic or a timeout, too, the caller has been told that the
// call had no effect.
func (t *Task) AnswerIsFinal() bool {
	return t.CallerIs(CallerOnlyCalls) || t.Binding().Replied || t.Binding().Ended
}

// Heard reports whether the client of a failed or cancelled task may know of that end. final is the
// result of AnswerIsFinal. Both are false for tasks in other states.
func (t *Task) Heard() (heard, final bool) {
	hearing := t.Hearing()
	if t.State == Cancelled {
		hearing = t.hearingOf(source.Other) // a cancellation counts like a failure of no special kind
	}
	if hearing == noHearing {
		return false, false
	}
	final = t.AnswerIsFinal()
	return final || hearing != source.Unheard, final
}

// Unreported reports whether a failure is unheard although a client may have waited for it. Earlier
// levels record no waits, and earlier clients do not report all of them.
func (t *Task) Unreported() bool {
	return t.Hearing() == source.Unheard && t.mayLackWait()
}

// mayLackWait reports whether a client may have waited for a task although its record shows no
// wait.
func (t *Task) mayLackWait() bool {
	isUnknown := !t.Facts.isRecorded() || t.Facts.unreported
	return isUnknown && t.Source().NeedsHearing()
}

// MayBeSeen reports whether a client may know that a task has failed or is cancelled. That includes
// the tasks for which farm cannot tell: nothing records who reads the results of a job, and earlier
// levels and clients do not report each wait.
func (t *Task) MayBeSeen() bool {
	kind := t.Failure().Kind
	if t.State == Cancelled {
		kind = source.Other
	}
	isAnswered := t.CallerIs(CallerOnlyCalls) || t.Binding().Replied
	if isAnswered || t.hearingOf(kind) != source.Unheard {
		return true
	}
	return t.Source() == source.Job || t.mayLackWait()
}

// MarkLateStart marks a new call of a client if it has a delay or a start time. Backoffs and
// retries overwrite NotBefore, so NotBefore cannot tell that later.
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
