package security

import (
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/replica/internal/errs"
	"farm/scheduler/record"
)

// This file has the special rules for tokens with the role "call".

// OnlyCalls reports whether a token has the role "call", which permits only calls of deployed
// methods. The token can be nil.
func OnlyCalls(token *record.Token) bool { return token != nil && token.Role == record.RoleCall }

// statusRule returns the rule of a status request. Each client must learn the members and its own
// token, so a token with the role "call" may ask for these. The service tells it nothing else.
func statusRule(req *api.GetStatus) rule {
	if req.GetMembers() || req.GetOwn() {
		return rule{right: record.MayRead | record.MayCall}
	}
	return rule{right: record.MayRead}
}

// checkCallOnlyWork refuses work that has more than a method and its arguments. The scheduler
// checks the method and the options, but cannot decode the work. The work can be nil.
func checkCallOnlyWork(token *record.Token, work *api.Work) *api.Error {
	permitted := &api.Work{Call: work.GetCall(), Inputs: work.GetInputs(), IsMessage: work.GetIsMessage(), Encoded: work.GetEncoded(), FileAttributes: work.GetFileAttributes()}
	if proto.Size(work) == proto.Size(permitted) { // each further field adds to the size, even an unknown one
		return nil
	}
	return errs.API(api.Code_DENIED, "token %s has the role call, so it can send only the name and the input of a deployed method", token.ID)
}
