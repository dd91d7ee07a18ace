package access

import (
	"fmt"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Control decides who may use the farm. It has the trust (the stage of security and the keys of the
// nodes), the tokens and the audit log, and applies the commands that change them.
type Control struct {
	rec      record.Records
	trust    *record.Trust
	Tokens   TokenList
	auditLog auditLog

	tokensChanged bool // since the last call of TakeTokensChanged

	// Actor is the ID of the token of the command that the scheduler is applying. It is empty for
	// the commands of nodes, and for the clients of an open farm.
	Actor string
}

// New returns a Control that has loaded no record.
func New(rec record.Records) Control {
	return Control{
		rec: rec,
		Tokens: TokenList{
			rec:       rec,
			byID:      map[string]*record.Token{},
			byKey:     map[record.Fingerprint]*record.Token{},
			handOvers: handOvers{rec: rec, predecessors: map[string][]string{}, successors: map[string]string{}},
		},
		auditLog: auditLog{rec: rec},
	}
}

// Load reads the trust and the counters of the audit log. TokenList.Load reads the tokens.
func (c *Control) Load() (err error) {
	if c.trust, err = record.DecodeTrust(c.rec.Get(trustKey)); err != nil {
		return fmt.Errorf("record %q: %w", trustKey, err)
	}
	if err := c.auditLog.load(); err != nil {
		return fmt.Errorf("record %q: %w", auditKey, err)
	}
	return nil
}

// Usages returns the usage of the limits of tokens, keys of nodes and audit events.
func (c *Control) Usages() []record.LimitUsage {
	// Each class of events has its own limit, so the fullest class counts.
	keptEvents := min(slices.Max(c.auditLog.count[:]), MaxAuditEvents)
	return []record.LimitUsage{
		record.Usage("tokens", len(c.Tokens.byID), record.MaxTokens),
		record.Usage("node_keys", len(c.trust.Members), record.MaxMembers),
		{Name: "audit_events", Used: keptEvents, Max: MaxAuditEvents, Expires: true},
	}
}

// TokenOfWork returns the token whose rights an accepted task has. id is the token that has
// submitted the task. After a hand-over, the successor of that token takes its place. A revocation
// ends the rights. An expiry ends them only below the level LastingRights.
func (c *Control) TokenOfWork(id string, now int64, level uint64) (*record.Token, record.Result) {
	id = c.Tokens.OwnerOf(id)
	if token := c.Tokens.byID[id]; token != nil && level >= since.LastingRights {
		return token, record.Result{Code: record.OK}
	}
	return c.ValidToken(id, now)
}

// Reaches reports whether the token of a task has the right to access another task.
func (c *Control) Reaches(task, other *record.Task, at record.Moment) bool {
	if task.By == "" { // no token limits the task
		return true
	}
	token, r := c.TokenOfWork(task.By, at.Now, at.Level)
	return r.Code == record.OK && token.CoversTask(other).Code == record.OK
}

// KindAllowed checks that the farm accepts the kind of work that the options state, such as a
// program or a command. The options can be nil.
func (c *Control) KindAllowed(options *record.TaskOptions, level uint64) record.Result {
	if !statesKind(options) {
		return record.Result{Code: record.OK}
	}
	kind := options.WorkKind()
	canBeStated := level >= max(kind.Level, since.StatedKinds) && kind.Stated() != ""
	switch {
	case !canBeStated:
		// The text omits the kind, so that builds which do not know it give the same result.
		return record.Refuse(record.Invalid, "feature level %d has no such kind of work", level)
	case kinds.HasHandlers(options.Needs): // a worker with that handler would get the task
		return record.Refuse(record.Invalid, "a task of the kind %s cannot need a handler", kind.Name)
	case kind.Secured && c.trust.Stage < record.StageSecured:
		return record.Refuse(record.Denied, `a farm that accepts clients without a token never runs %s, because anybody could use its machines: `+
			`secure it with "farm secure"`, kind.Name.Plural())
	}
	return record.Result{Code: record.OK}
}

// statesKind reports whether the options name their kind of work. Cells and handlers do not.
func statesKind(options *record.TaskOptions) bool { return options != nil && options.Work != "" }

// MayStartKind is KindAllowed, and also checks that a token may start that kind of work. It does
// not check the patterns of the token.
func (c *Control) MayStartKind(token *record.Token, options *record.TaskOptions, level uint64) record.Result {
	if !statesKind(options) {
		return record.Result{Code: record.OK}
	}
	if r := c.KindAllowed(options, level); r.Code != record.OK {
		return r
	}
	return token.MayStart(options.WorkKind())
}

// MarkCaller sets the flag CallerOnlyCalls in a new task that calls a method, if the token of that
// task has the role "call", which permits only the calls of methods.
func (c *Control) MarkCaller(task *record.Task) {
	if !task.CallsMethod() {
		return
	}
	if token := c.Tokens.Get(task.By); token != nil && token.Role == record.RoleCall {
		task.Options.Caller |= record.CallerOnlyCalls
	}
}

// TimerList describes timers for a message to the client of a task. The text counts all timers. It
// names the first kinds.MaxListedTimers, except for those that the token of the task cannot access.
func (c *Control) TimerList(task *record.Task, timers []*record.Task, at record.Moment) string {
	var titles []string
	for _, timer := range timers[:min(len(timers), kinds.MaxListedTimers)] {
		if c.Reaches(task, timer, at) {
			titles = append(titles, kinds.TimerTitle(timer.ID, timer.Method()))
		}
	}
	return kinds.TimerList(len(timers), titles)
}

// OwnerOfRestored returns the ID of the token for a timer that a client restores. That is the token
// of the client, unless the client is an administrator. The timer of a tenant must not get the
// rights of an administrator, so it then keeps its earlier token, if that still has rights.
func (c *Control) OwnerOfRestored(earlierID, clientID string, at record.Moment) string {
	client := c.Tokens.Get(clientID)
	isAdmin := client != nil && client.Unrestricted() && client.May(record.MayManage).Code == record.OK
	if _, r := c.TokenOfWork(earlierID, at.Now, at.Level); isAdmin && r.Code == record.OK {
		return earlierID
	}
	return clientID
}
