package record

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// A token with the role "call" changes an object, which is a namespace of a deployment, only
// through the deployed methods. Its only commands are Submit and Detach, and it sees only its own
// tasks.
//
// Most options would give it more power than that. A unique key can suppress a timer. A label, a
// resource or a backoff can stop the queue of an object. A delay or a dependency lets a call start
// after the revocation of the token. So HasOnlyOptionsOfCallers lists the harmless options, and a
// new option is refused until it is listed.

// ProgramNeed is the need of the tasks that run compiled programs.
var ProgramNeed = kinds.Of(string(kinds.Program), "").Capability("")

// RefuseNonCall returns the refusal for a token with the role "call" that requests anything but the
// call of a deployed method.
func (t *Token) RefuseNonCall() Result {
	return Refuse(Denied, "token %s has the role call, so it can only call deployed methods", t.ID)
}

// CoversCallBody checks that a token with the role "call" applies to the method in the body of a
// task.
func (t *Token) CoversCallBody(body []byte) Result {
	return t.CoversMethod(kinds.CallIn(body))
}

// CoversMethod checks that a token with the role call applies to a method.
func (t *Token) CoversMethod(method string) Result {
	return t.coversName("method", t.Handlers, method)
}

// HasOnlyOptionsOfCallers reports whether a submission has only options that a token with the role
// "call" may use. It clears these options in a copy, and requires that no other is left.
func (c *Submit) HasOnlyOptionsOfCallers() bool {
	rest := *c.Options
	rest.Work, rest.Queue, rest.Key, rest.Trace = "", "", "", ""
	rest.Deadline, rest.Within, rest.Keep = 0, 0, 0
	rest.Needs = slices.DeleteFunc(slices.Clone(rest.Needs), isMetByAllMethodWorkers)
	// Large arguments are attached as an input bundle. Any other attachment stays in the copy.
	if rest.Attached != nil && SameAttachments(rest.Attached, rest.Attached.OnlyInput()) {
		rest.Attached = nil
	}
	return rest.None() && c.Retries == 0 && c.Priority == 0 && c.Delay == 0
}

// isMetByAllMethodWorkers reports whether each worker that runs deployed methods meets a need.
func isMetByAllMethodWorkers(need string) bool {
	// A task can need a worker that supports a feature level. A worker that runs deployed methods
	// supports the levels from AccountedFiles to Deployments.
	for level := uint64(since.Deployments); level >= since.AccountedFiles; level-- {
		if need == kinds.LevelCapability(level) {
			return true
		}
	}
	return need == ProgramNeed
}

// CouldOwn checks that a token with the role "call" could have submitted a live task: the task must
// call one of the token's methods. Tokens with other roles always pass.
func (t *Token) CouldOwn(task *Task) Result {
	switch {
	case t.Role != RoleCall:
		return Result{Code: OK}
	case !task.isClientCall():
		return t.RefuseNonCall()
	}
	return t.CoversCallBody(task.ReadBody())
}

// inheritsCall reports whether a task is the call of a method in the token's namespaces, made with
// a revoked token whose work the token has inherited.
func (t *Token) inheritsCall(scope Scope) bool {
	isCall := scope.Namespace != "" && slices.Contains(scope.Needs, ProgramNeed)
	return isCall && t.Inherits(scope.By) && t.coversNames(scope).Code == OK
}
