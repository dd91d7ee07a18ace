package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/kinds"
)

// A token with the role call changes an object only through the deployed methods. Its only commands are Submit and Detach, and it
// sees only its own tasks.
//
// Most options would give it more power than that. A unique key can suppress a timer. A label, a resource or a backoff can
// stop the line of an object. A delay or a dependency lets a call start after the revocation of the token. So this file
// lists the harmless options, and a new option is refused until it is listed.

var programNeed = kinds.Of(string(kinds.Program), "").Capability("")

// permitsCall is permits for a submission of a token with the role call. The leader has checked the rest of the body.
func (s *State) permitsCall(t *Token, c *Submit) Result {
	switch {
	case c.Kind != Run || !c.callsMethod() || c.Options.hasProgram():
		return t.onlyCalls()
	case !c.hasOnlyOptionsOfCallers():
		return refuse(Denied, "token %s has the role call, whose only options are the ID, queue, key, timeout, deadline and retention of a call", t.ID)
	case isScheduledID(c.ID): // the schedule would skip that run
		return refuse(Denied, "token %s has the role call, so it cannot use the ID %s, which has the form of a schedule's task", t.ID, c.ID)
	}
	return firstRefusal(t.coversMethod(c.Body), s.coversSubmit(t, c))
}

func (t *Token) onlyCalls() Result {
	return refuse(Denied, "token %s has the role call, so it can only call deployed methods", t.ID)
}

// coversMethod checks that a token with the role call applies to the method in the body of a task.
func (t *Token) coversMethod(body []byte) Result {
	return t.CoversMethod(kinds.CallIn(body))
}

// hasOnlyOptionsOfCallers reports whether the role call may use all options of the call of a method.
func (c *Submit) hasOnlyOptionsOfCallers() bool {
	rest := *c.Options
	rest.Work, rest.Queue, rest.Key, rest.Trace = "", "", "", ""
	rest.Deadline, rest.Within, rest.Keep = 0, 0, 0
	rest.Needs = slices.DeleteFunc(slices.Clone(rest.Needs), isMetByAllMethodWorkers)
	if rest.Attached != nil && sameAttachments(rest.Attached, rest.Attached.onlyInput()) {
		rest.Attached = nil
	}
	return rest.None() && c.Retries == 0 && c.Priority == 0 && c.Delay == 0
}

// isMetByAllMethodWorkers reports whether each worker that runs deployed methods meets a need.
func isMetByAllMethodWorkers(need string) bool {
	for level := uint64(Deployments); level >= AccountedFiles; level-- {
		if need == kinds.LevelCapability(level) {
			return true
		}
	}
	return need == programNeed
}

// couldOwn checks that a live task is a call of one of the token's methods, if the token has the role call.
func (t *Token) couldOwn(x *TaskRecord) Result {
	switch {
	case t.Role != RoleCall:
		return Result{Code: OK}
	case !x.isClientCall():
		return t.onlyCalls()
	}
	return t.coversMethod(x.ReadBody())
}

// inheritsCall reports whether a task is a call in the token's namespaces that one of its predecessors has made.
func (t *Token) inheritsCall(x Scope) bool {
	isCall := x.Namespace != "" && slices.Contains(x.Needs, programNeed)
	return isCall && t.inherits(x.By) && t.coversNames(x).Code == OK
}

// isScheduledID reports whether an ID has the form of a result of TickID or RunID.
func isScheduledID(id string) bool {
	const form = ".20261127T023000Z"
	if len(id) > len(form) {
		end := id[len(id)-len(form):]
		if end[0] == '.' && strings.Map(withoutDigit, end) == ".TZ" {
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
