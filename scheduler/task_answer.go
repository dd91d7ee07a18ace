package scheduler

import "farm/internal/work/source"

// An error that a deployed method returns to a waiting client is the answer to that client. The task
// fails, but nobody has to repair anything: it is not parked, and its worker is not to blame. The table
// of package source decides which failures are answers, and which others a client may know. This file has
// the facts about the caller that the table needs.

// callerTraits is the set of the facts about the caller of a deployed method. The call stores them, because it outlasts its token.
type callerTraits uint8

const (
	callerDetached  callerTraits = 1 << iota // the client does not wait for the outcome
	callerOnlyCalls                          // its token has the role call
	callerHasItems                           // the caller is the object itself, which had items then; see outlastsObject
)

// callerIs reports whether the client of a task has a trait.
func (t *TaskRecord) callerIs(trait callerTraits) bool {
	return t.Options != nil && t.Options.caller&trait != 0
}

// SetDetached records in the call of a method that its client does not wait. It does nothing for other submissions, or
// if older nodes could not read the mark.
func (s *State) SetDetached(c *Submit) {
	if s.Level >= finalAnswers && c.callsMethod() {
		c.Options.caller |= callerDetached
	}
}

// markCaller marks a new call if its token has the role call.
func (a *accessControl) markCaller(t *TaskRecord) {
	if !t.callsMethod() {
		return
	}
	if token := a.token(t.By); token != nil && token.Role == RoleCall {
		t.Options.caller |= callerOnlyCalls
	}
}

// answerIsFinal reports whether no selection of tasks may repeat a failed or cancelled task. The cause makes no
// difference: after a panic or a timeout, too, the caller has been told that the call had no effect.
func (t *TaskRecord) answerIsFinal() bool {
	return t.callerIs(callerOnlyCalls) || t.tie().replied || t.tie().ended
}

// isAwaited reports whether a client or a reply waits for the outcome of the task, or has got it.
func (t *TaskRecord) isAwaited() bool {
	switch t.Source() {
	case source.Call:
		return !t.callerIs(callerDetached)
	case source.Request:
		return t.State == Failed && t.tie().replied
	}
	return t.facts.awaited
}

// Hearing returns who knows of the failure of a task, or 0 if its state is not Failed.
func (t *TaskRecord) Hearing() source.Hearing {
	if t.State != Failed {
		return 0
	}
	return t.hearingOf(t.failure().kind)
}

func (t *TaskRecord) hearingOf(kind source.Failure) source.Hearing {
	isCallOfLoop := t.isPart() && t.link().inLoop && t.Source() == source.Call
	if isCallOfLoop { // the farm has made the call, so no client can have repeated it
		return source.Unheard
	}
	return t.Source().Hearing(kind, t.isAwaited())
}

// Answered reports whether the newest failure of a task is an answer for which its caller has waited.
func (t *TaskRecord) Answered() bool { return t.hearingOf(t.failure().kind) == source.Answer }

// Heard reports whether a task has failed or is cancelled and its client may know that, and whether
// that answer is final.
func (t *TaskRecord) Heard() (heard, final bool) {
	hearing := t.Hearing()
	if t.State == Cancelled {
		hearing = t.hearingOf(source.Other)
	}
	if hearing == 0 {
		return false, false
	}
	final = t.answerIsFinal()
	return final || hearing != source.Unheard, final
}

// markLateStart marks a new call of a client if it has a delay or a start time. Backoffs and retries
// overwrite NotBefore, so that cannot tell it later.
func (t *TaskRecord) markLateStart(now int64) {
	if t.NotBefore > now && t.isClientCall() {
		t.Options.startsLate = true
	}
}

// isClientCall reports whether a client has called a deployed method, for now or for later.
func (t *TaskRecord) isClientCall() bool {
	isDeployed := t.callsMethod() && !t.Options.hasProgram()
	return isDeployed && (t.Source() == source.Call || t.Source() == source.Delayed)
}
