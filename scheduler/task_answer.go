package scheduler

import (
	"strings"

	"farm/internal/work/kinds"
)

// An error that a deployed method returns to a client is the answer to that client. The task fails, but nobody has to repair
// anything: it is not parked, and its worker is not to blame. Nobody hears the error of a subtask without a reply, of a schedule's task
// or of a call with a later start, so these errors are ordinary failures.
//
// Three questions about a failed call have different answers:
//
//   - Must an operator look at it? Yes, unless it is Answered. A panic is a bug, and a detached caller may never look.
//   - May its caller know of the failure? Then the caller may have acted on that, so farm advises no retry. See Heard.
//   - May a selection of tasks retry it? See answerIsFinal.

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

// SetDetached notes in the call of a method that its client does not wait. It does nothing for other submissions, or
// if older nodes could not read the note.
func (s *State) SetDetached(c *Submit) {
	if s.Level >= finalAnswers && c.callsMethod() {
		c.Options.caller |= callerDetached
	}
}

// noteCaller marks a new call if its token has the role call.
func (s *State) noteCaller(t *TaskRecord) {
	if !t.callsMethod() {
		return
	}
	if token := s.Token(t.By); token != nil && token.Role == RoleCall {
		t.Options.caller |= callerOnlyCalls
	}
}

// answerIsFinal reports whether no selection of tasks may repeat a failed or cancelled task. The cause makes no
// difference: after a panic or a timeout, too, the caller has been told that the call had no effect.
func (t *TaskRecord) answerIsFinal() bool {
	return t.callerIs(callerOnlyCalls) || t.tie().replied || t.tie().ended
}

// Heard reports whether a task is a failed or cancelled call whose caller may know that, and whether that answer is final.
func (t *TaskRecord) Heard() (heard, final bool) {
	if t.State != Failed && t.State != Cancelled {
		return false, false
	}
	final = t.answerIsFinal()
	// If its sender is gone, a declined request needs a look. But a retry would act for nobody.
	wasDeclined := t.State == Failed && t.isRequest() && t.returnedError()
	return final || wasDeclined || t.hasListener(), final
}

// hasListener reports whether a client has called a deployed method that could start at once.
func (t *TaskRecord) hasListener() bool { return t.isDeployedRequest() && !t.Options.startsLate }

// noteLateStart marks a new call of a client if it has a delay or a start time. Backoffs and retries overwrite NotBefore, so that
// cannot tell it later.
func (s *State) noteLateStart(t *TaskRecord) {
	if t.NotBefore > s.Clock && t.isDeployedRequest() {
		t.Options.startsLate = true
	}
}

// isDeployedRequest reports whether a client has called a deployed method. Below the level Deployments, each call has a program.
func (t *TaskRecord) isDeployedRequest() bool {
	isDeployed := t.callsMethod() && !t.Options.hasProgram()
	return isDeployed && t.Parent == "" && !isScheduledID(t.ID)
}

// Answered reports whether the newest failure of a task is an answer for which its caller has waited.
func (t *TaskRecord) Answered() bool {
	if t.isRequest() { // see task_reply.go
		return t.State == Failed && t.tie().replied
	}
	return t.returnedError() && !t.callerIs(callerDetached)
}

// returnedError reports whether the newest cause of a task is an error that its method has returned to a listener.
func (t *TaskRecord) returnedError() bool {
	if len(t.Causes) == 0 {
		return false
	}
	_, cause, _ := strings.Cut(t.Causes[len(t.Causes)-1], ": ") // without "attempt N"
	return t.isAnswer(cause)
}

// isAnswer reports whether a cause of an attempt of the task is an answer.
func (t *TaskRecord) isAnswer(cause string) bool {
	hasListener := t.hasListener() || t.isRequest()
	return hasListener && strings.HasPrefix(cause, kinds.ReturnedError+": ")
}

// isScheduledID reports whether an ID has the form of a result of TickID or RunID.
func isScheduledID(id string) bool {
	const form = ".20261127T023000Z"
	if len(id) > len(form) {
		end := id[len(id)-len(form):]
		if strings.Map(withoutDigit, end) == ".TZ" && end[0] == '.' {
			return true
		}
	}
	return strings.Contains(id, runMark)
}

func withoutDigit(r rune) rune {
	if r >= '0' && r <= '9' {
		return -1
	}
	return r
}
