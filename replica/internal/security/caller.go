package security

import (
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/replica/internal/errs"
	"farm/scheduler/record"
)

// OnlyCalls reports whether a token has the role "call", which permits only calls of deployed
// methods. The token can be nil.
func OnlyCalls(t *record.Token) bool { return t != nil && t.Role == record.RoleCall }

// statusRule returns the rule of a question for the status. Each client must learn the members and
// its own token, and the service tells a token with the role "call" nothing else.
func statusRule(q *api.GetStatus) rule {
	if q.GetMembers() || q.GetOwn() {
		return rule{right: record.MayRead | record.MayCall}
	}
	return rule{right: record.MayRead}
}

// checkWorkOfCaller refuses work that has more than a method and its arguments. The scheduler
// checks the method and the options, but cannot decode the work. w can be nil.
func checkWorkOfCaller(t *record.Token, w *api.Work) *api.Error {
	permitted := &api.Work{Call: w.GetCall(), Inputs: w.GetInputs(), IsMessage: w.GetIsMessage(), Encoded: w.GetEncoded(), FileAttributes: w.GetFileAttributes()}
	if proto.Size(w) == proto.Size(permitted) { // each further field adds to the size, even an unknown one
		return nil
	}
	return errs.API(api.Code_DENIED, "token %s has the role call, so it can send only the name and the input of a deployed method", t.ID)
}
