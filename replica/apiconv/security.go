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

// securityOperation returns the operation of a call about tokens, keys, backups or the audit log,
// or nil.
func securityOperation(c *api.Call) *Operation {
	nothing := func(*scheduler.State) *api.Reply { return &api.Reply{} }
	switch op := c.Op.(type) {
	case *api.Call_CreateToken:
		return createToken(op.CreateToken)
	case *api.Call_ListTokens:
		return &Operation{Reply: listTokens(op.ListTokens.GetAfter())}
	case *api.Call_RemoveToken:
		o := Change(&record.RemoveToken{ID: op.RemoveToken.GetId()}, nothing)
		o.Removes = true
		return o
	case *api.Call_HandOverToken:
		return Change(&record.HandOverToken{From: op.HandOverToken.GetFrom(), To: op.HandOverToken.GetTo()}, nothing)
	case *api.Call_RenewToken:
		return Change(&record.RenewToken{ID: op.RenewToken.GetId()}, nothing)
	case *api.Call_ConfirmBackup:
		return Change(&record.ConfirmBackup{Taken: op.ConfirmBackup.GetTaken()}, nothing)
	case *api.Call_ReadAudit:
		return &Operation{Reply: readAudit(op.ReadAudit.GetAfter())}
	case *api.Call_Enroll:
		return &Operation{Reply: nothing, Command: func(*scheduler.State, int64) (record.Command, error) {
			key, err := Fingerprint(op.Enroll.GetKey())
			return &record.Enroll{Node: op.Enroll.GetNode(), Instance: op.Enroll.GetInstance(), Key: key}, err
		}}
	}
	return nil
}

// viewer returns the token of a request, or nil if it has none. For a token that has just ended, it
// returns one without any rights.
func viewer(s *scheduler.State, by string) *record.Token {
	if by == "" {
		return nil
	}
	t, _ := s.ValidToken(by)
	return cmp.Or(t, &record.Token{ID: by})
}

// Fingerprint returns the fingerprint of a key in a request.
func Fingerprint(b []byte) (f record.Fingerprint, err error) {
	if len(b) != len(f) {
		return f, fmt.Errorf("the fingerprint of a key must have %d bytes, not %d", len(f), len(b))
	}
	return record.Fingerprint(b), nil
}

func createToken(q *api.CreateToken) *Operation {
	key, err := Fingerprint(q.GetKey())
	t := q.GetToken()
	c := &record.CreateToken{Lifetime: q.GetLifetime(), Grant: record.Grant{Name: t.GetName(), Key: key, Role: record.Role(t.GetRole()),
		Namespaces: t.GetNamespaces(), Queues: t.GetQueues(), Handlers: t.GetHandlers(), Once: t.GetOnce(), Allow: t.GetAllow()}}
	return &Operation{
		Command: func(*scheduler.State, int64) (record.Command, error) { return c, err },
		Reply: func(s *scheduler.State) *api.Reply {
			return &api.Reply{Result: &api.Reply_Security{Security: Security(s, record.TokenID(c.Name, key))}}
		},
	}
}

// tokensPerPage keeps an answer below the size of a message, even if all tokens have many patterns.
const tokensPerPage = 200

func listTokens(after string) View {
	return func(s *scheduler.State) *api.Reply {
		list := &api.TokenList{}
		for _, t := range s.Tokens() {
			if t.ID > after && len(list.Tokens) < tokensPerPage {
				list.Tokens = append(list.Tokens, token(s, t))
			}
		}
		return &api.Reply{Result: &api.Reply_Tokens{Tokens: list}}
	}
}

func token(s *scheduler.State, t *record.Token) *api.Token {
	calendar := func(logTime int64) int64 {
		if logTime == 0 {
			return 0
		}
		return logTime + s.Shift // Shift converts log time to calendar time
	}
	return &api.Token{Id: t.ID, Name: t.Name, Role: string(t.Role), Namespaces: t.Namespaces, Queues: t.Queues, Handlers: t.Handlers,
		Allow: t.Allow, Once: t.Once, Used: t.Used, Created: calendar(t.Created), Expires: calendar(t.Expires), Expired: t.Expired(s.Clock), By: t.By}
}

func readAudit(after uint64) View {
	return func(s *scheduler.State) *api.Reply {
		list := &api.AuditList{}
		for _, e := range s.AuditEvents(after, MaxListed) {
			list.Events = append(list.Events, &api.AuditEvent{Number: e.Number, Time: e.Time, By: e.By, Action: e.Action, Object: e.Object, Detail: strings.ToValidUTF8(e.Detail, "")})
		}
		return &api.Reply{Result: &api.Reply_Audit{Audit: list}}
	}
}

var stageNames = [...]string{record.StageOpen: "open", record.StageNodes: "open", record.StageTokens: "mixed", record.StageSecured: "secured"}

// Security describes the security of the farm, and the token with an ID if it is valid.
func Security(s *scheduler.State, id string) *api.Security {
	trust := s.Trust()
	v := &api.Security{Mode: stageNames[trust.Stage], Generation: trust.Generation}
	// Generation counts the farm's authorities, and the chain begins with the newest.
	if trust.Generation > 0 {
		v.Authority = (&credential.Authority{Chain: trust.Chain[:1]}).Fingerprints()[0][:]
	}
	if t, _ := s.ValidToken(id); t != nil {
		v.Token = token(s, t)
	}
	return v
}

// OnlyAccessesVariable reports whether a task only reads or sets a variable. Such a task can still
// run the JSON methods of the variable's type. Their author must not gain the rights of the reader,
// so the task must submit nothing.
func OnlyAccessesVariable(t *record.Task) bool {
	if t == nil || t.By == "" || t.Namespace == "" {
		return false
	}
	w, err := Work(t)
	// A source that is a single identifier only reads that variable.
	return err == nil && (w.Set != nil || gotoken.IsIdentifier(w.Source))
}
