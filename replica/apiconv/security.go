package apiconv

import (
	"cmp"
	"fmt"
	gotoken "go/token"
	"strings"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/scheduler"
	"farm/scheduler/record"
)

// In a secured farm, each client has a token: a key, and the rights that the state records for it.
// The state knows a key only by its fingerprint, a hash. The farm's authority signs the
// certificates of the nodes. An open farm has neither tokens nor an authority.

// securityOperation returns the operation of a call about tokens, keys, backups or the audit log,
// or nil.
func securityOperation(call *api.Call) *Operation {
	switch op := call.Op.(type) {
	case *api.Call_CreateToken:
		return createToken(op.CreateToken)
	case *api.Call_ListTokens:
		return &Operation{Reply: listTokens(op.ListTokens.GetAfter())}
	case *api.Call_RemoveToken:
		return removal(&record.RemoveToken{ID: op.RemoveToken.GetId()}, emptyReply)
	case *api.Call_HandOverToken:
		return Change(&record.HandOverToken{From: op.HandOverToken.GetFrom(), To: op.HandOverToken.GetTo()}, emptyReply)
	case *api.Call_RenewToken:
		return Change(&record.RenewToken{ID: op.RenewToken.GetId()}, emptyReply)
	case *api.Call_ConfirmBackup:
		return Change(&record.ConfirmBackup{Taken: op.ConfirmBackup.GetTaken()}, emptyReply)
	case *api.Call_ReadAudit:
		return &Operation{Reply: readAudit(op.ReadAudit.GetAfter())}
	case *api.Call_Enroll:
		return enroll(op.Enroll)
	}
	return nil
}

// enroll returns the operation that records the key of a node.
func enroll(req *api.Enroll) *Operation {
	command := func(*scheduler.State, int64) (record.Command, error) {
		key, err := KeyFingerprint(req.GetKey())
		return &record.Enroll{Node: req.GetNode(), Instance: req.GetInstance(), Key: key}, err
	}
	return &Operation{Command: command, Reply: emptyReply}
}

// readerToken returns the token with the ID by, or nil if the caller has none. In place of a token
// that has just expired or was revoked, it returns a token without any rights.
func readerToken(s *scheduler.State, by string) *record.Token {
	if by == "" {
		return nil
	}
	token, _ := s.ValidToken(by)
	return cmp.Or(token, &record.Token{ID: by})
}

// KeyFingerprint converts the fingerprint of a key in a request, and checks its length.
func KeyFingerprint(b []byte) (f record.Fingerprint, err error) {
	if len(b) != len(f) {
		return f, fmt.Errorf("the fingerprint of a key must have %d bytes, not %d", len(f), len(b))
	}
	return record.Fingerprint(b), nil
}

func createToken(req *api.CreateToken) *Operation {
	key, keyErr := KeyFingerprint(req.GetKey())
	token := req.GetToken()
	grant := record.Grant{Name: token.GetName(), Key: key, Role: record.Role(token.GetRole()),
		Namespaces: token.GetNamespaces(), Queues: token.GetQueues(), Handlers: token.GetHandlers(), Once: token.GetOnce(), Allow: token.GetAllow()}
	cmd := &record.CreateToken{Lifetime: req.GetLifetime(), Grant: grant}
	return &Operation{
		Command: func(*scheduler.State, int64) (record.Command, error) { return cmd, keyErr },
		Reply: func(s *scheduler.State) *api.Reply {
			return &api.Reply{Result: &api.Reply_Security{Security: Security(s, record.TokenID(cmd.Name, key))}}
		},
	}
}

// tokensPerPage keeps an answer below the size of a message, even if all tokens have many patterns.
const tokensPerPage = 200

func listTokens(after string) View {
	return func(s *scheduler.State) *api.Reply {
		list := &api.TokenList{}
		for _, token := range s.Tokens() {
			if token.ID > after && len(list.Tokens) < tokensPerPage {
				list.Tokens = append(list.Tokens, describeToken(s, token))
			}
		}
		return &api.Reply{Result: &api.Reply_Tokens{Tokens: list}}
	}
}

func describeToken(s *scheduler.State, token *record.Token) *api.Token {
	calendar := func(logTime int64) int64 {
		if logTime == 0 { // no time
			return 0
		}
		return logTime + s.Shift // Shift converts log time to calendar time
	}
	return &api.Token{
		Id:         token.ID,
		Name:       token.Name,
		Role:       string(token.Role),
		Namespaces: token.Namespaces,
		Queues:     token.Queues,
		Handlers:   token.Handlers,
		Allow:      token.Allow,
		Once:       token.Once,
		Used:       token.Used,
		Created:    calendar(token.Created),
		Expires:    calendar(token.Expires),
		Expired:    token.Expired(s.Clock),
		By:         token.By,
	}
}

func readAudit(after uint64) View {
	return func(s *scheduler.State) *api.Reply {
		list := &api.AuditList{}
		for _, event := range s.AuditEvents(after, MaxListed) {
			list.Events = append(list.Events, &api.AuditEvent{
				Number: event.Number,
				Time:   event.Time,
				By:     event.By,
				Action: event.Action,
				Object: event.Object,
				Detail: strings.ToValidUTF8(event.Detail, ""),
			})
		}
		return &api.Reply{Result: &api.Reply_Audit{Audit: list}}
	}
}

// securityModeNames has the mode that clients see in each stage of securing a running farm.
var securityModeNames = [...]string{record.StageOpen: "open", record.StageNodes: "open", record.StageTokens: "mixed", record.StageSecured: "secured"}

// Security describes how the farm is secured. It adds the token with the given ID if that is valid.
func Security(s *scheduler.State, tokenID string) *api.Security {
	trust := s.Trust()
	desc := &api.Security{Mode: securityModeNames[trust.Stage], Generation: trust.Generation}
	if trust.Generation > 0 { // Generation counts the farm's authorities
		newest := &credential.Authority{Chain: trust.Chain[:1]}
		desc.Authority = newest.Fingerprints()[0][:]
	}
	if token, _ := s.ValidToken(tokenID); token != nil {
		desc.Token = describeToken(s, token)
	}
	return desc
}

// OnlyAccessesVariable reports whether a task with a token only reads or sets a variable. Such a
// task can still run user code: the JSON methods of the variable's type. The author of these
// methods must not gain the rights of the task's token, so the task must submit nothing.
func OnlyAccessesVariable(task *record.Task) bool {
	if task == nil || task.By == "" || task.Namespace == "" {
		return false
	}
	work, err := Work(task)
	// A source that is a single identifier only reads that variable.
	return err == nil && (work.Set != nil || gotoken.IsIdentifier(work.Source))
}
