package scheduler

import (
	"strings"

	"farm/internal/work/kinds"
)

// An error that a deployed method returns to a client is the answer to that client. The task fails, but nobody has to repair
// anything: it is not parked, and its worker is not to blame. Nobody hears the error of a subtask without a reply, of a schedule's task
// or of a call with a later start, so these errors are ordinary failures.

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

// Answered reports whether the newest failure of a task is an answer.
func (t *TaskRecord) Answered() bool {
	if t.isRequest() { // see task_reply.go
		return t.State == Failed && t.tie().replied
	}
	return t.returnedError()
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
	clientListens := t.isDeployedRequest() && !t.Options.startsLate
	hasListener := clientListens || t.isRequest()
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
