package access

import (
	"fmt"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Control has the trust, the tokens and the audit log, and applies the commands that change them.
type Control struct {
	rec      record.Records
	trust    *record.Trust
	Tokens   TokenList
	auditLog auditLog

	tokensChanged bool // the next result of TakeTokensChanged

	// Actor is the token of the command that the scheduler is applying. It is empty for the
	// commands of nodes, and for the clients of an open farm.
	Actor string
}

// New returns a Control that has loaded no record.
func New(rec record.Records) Control {
	successors := handOvers{rec: rec, predecessors: map[string][]string{}, successors: map[string]string{}}
	return Control{
		rec:      rec,
		Tokens:   TokenList{rec: rec, byID: map[string]*record.Token{}, byKey: map[record.Fingerprint]*record.Token{}, handOvers: successors},
		auditLog: auditLog{rec: rec},
	}
}

// Load reads the trust and the counters of the audit log. TokenList.Load reads the tokens.
func (a *Control) Load() (err error) {
	if a.trust, err = record.DecodeTrust(a.rec.Get(trustKey)); err != nil {
		return fmt.Errorf("record %q: %w", trustKey, err)
	}
	if err := a.auditLog.load(); err != nil {
		return fmt.Errorf("record %q: %w", auditKey, err)
	}
	return nil
}

// Usages returns the usage of the limits of tokens, keys of nodes and audit events.
func (a *Control) Usages() []record.LimitUsage {
	return []record.LimitUsage{
		record.Usage("tokens", len(a.Tokens.byID), record.MaxTokens),
		record.Usage("node_keys", len(a.trust.Members), record.MaxMembers),
		{Name: "audit_events", Used: min(slices.Max(a.auditLog.count[:]), MaxAuditEvents), Max: MaxAuditEvents, Expires: true},
	}
}

// TokenOfWork returns the token whose rights an accepted task has. Only a revocation ends these
// rights, and a hand-over replaces them.
func (a *Control) TokenOfWork(id string, now int64, level uint64) (*record.Token, record.Result) {
	id = a.Tokens.OwnerOf(id)
	if t := a.Tokens.byID[id]; t != nil && level >= since.LastingRights {
		return t, record.Result{Code: record.OK}
	}
	return a.ValidToken(id, now)
}

// Reaches reports whether the token of a task applies to another task.
func (a *Control) Reaches(t, other *record.Task, at record.Moment) bool {
	if t.By == "" {
		return true
	}
	token, r := a.TokenOfWork(t.By, at.Now, at.Level)
	return r.Code == record.OK && token.CoversTask(other).Code == record.OK
}

// KindAllowed checks that the farm's level accepts the kind of work that options state. Its text is
// the same whether or not this build knows the kind.
func (a *Control) KindAllowed(o *record.TaskOptions, level uint64) record.Result {
	if o == nil || o.Work == "" {
		return record.Result{Code: record.OK}
	}
	switch k := o.WorkKind(); {
	case level < max(k.Level, since.StatedKinds) || k.Stated() == "":
		return record.Refuse(record.Invalid, "feature level %d has no such kind of work", level)
	case kinds.Hosted(o.Needs): // a worker with that handler would get the task
		return record.Refuse(record.Invalid, "a task of the kind %s cannot need a handler", k.Name)
	case k.Secured && a.trust.Stage < record.StageSecured:
		return record.Refuse(record.Denied, `a farm that accepts clients without a token never runs %s, because anybody could use its machines: `+
			`secure it with "farm secure"`, k.Name.Plural())
	}
	return record.Result{Code: record.OK}
}

// MayStartKind checks that a token has the right for the kind of work that options state. The
// patterns of the token decide about the other rights.
func (a *Control) MayStartKind(t *record.Token, o *record.TaskOptions, level uint64) record.Result {
	if o == nil || o.Work == "" {
		return record.Result{Code: record.OK}
	}
	if r := a.KindAllowed(o, level); r.Code != record.OK {
		return r
	}
	return t.MayStart(o.WorkKind())
}

// MarkCaller sets CallerOnlyCalls in a new task that calls a method, if the token of that task has
// the role "call".
func (a *Control) MarkCaller(t *record.Task) {
	if !t.CallsMethod() {
		return
	}
	if token := a.Tokens.Get(t.By); token != nil && token.Role == record.RoleCall {
		t.Options.Caller |= record.CallerOnlyCalls
	}
}

// TimerList describes timers for a message to the client of a task. It counts all, but names only
// the first ones, as far as the token of that task applies to them.
func (a *Control) TimerList(t *record.Task, timers []*record.Task, at record.Moment) string {
	var titles []string
	for _, x := range timers[:min(len(timers), kinds.NamedTimers)] {
		if a.Reaches(t, x, at) {
			titles = append(titles, kinds.TimerTitle(x.ID, x.Method()))
		}
	}
	return kinds.TimerList(len(timers), titles)
}

// OwnerOfRestored returns the token of a timer that a client restores. earlier is the token that
// the timer had, and by is that of the client. The timer of a tenant must not get the rights of an
// administrator, so a timer that an administrator restores keeps its earlier token, unless that was
// revoked.
func (a *Control) OwnerOfRestored(earlier, by string, at record.Moment) string {
	client := a.Tokens.Get(by)
	isAdmin := client != nil && client.Unrestricted() && client.May(record.MayManage).Code == record.OK
	if _, r := a.TokenOfWork(earlier, at.Now, at.Level); isAdmin && r.Code == record.OK {
		return earlier
	}
	return by
}
