package access

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// RestoreFarm makes the new node the only member, and replaces the authority if c has one.
func (a *Control) RestoreFarm(c *record.FarmRestore, at record.Moment) record.Result {
	if c.Authority == nil && a.trust.Stage < record.StageTokens { // at StageNodes no further node could join
		a.trust = &record.Trust{}
		a.rec.Delete(trustKey)
		return record.Result{Code: record.OK}
	}
	a.Audit(at, AdminEvents, "farm.restore", c.Cluster, "from a backup of "+at.Cluster)
	m := c.Member
	m.Enrolled, m.Joined = at.Now, true
	a.changeTrust(func(t *record.Trust) { t.Members = []record.Member{m} })
	a.Audit(at, AdminEvents, "node.enroll", m.Node, describeKey(m.Key))
	if c.Authority == nil {
		return record.Result{Code: record.OK}
	}
	a.changeTrust(func(t *record.Trust) {
		t.Stage, t.Chain = record.StageSecured, nil
		t.AddAuthority(*c.Authority)
	})
	earlier := a.Tokens.All()
	for _, t := range earlier {
		a.Tokens.remove(t)
	}
	// The new token comes first, because the earlier ones can fill MaxTokens.
	r := a.createFirstToken(c.Admin, at)
	for _, t := range earlier {
		if t.May(record.MayRun|record.MayCall).Code == record.OK { // other tokens own no work
			a.retire(*t)
		}
	}
	a.Tokens.findNextExpiry(at.Now)
	return r
}

// retire stores a token with which nobody can connect. Its tasks and schedules keep its rights, and
// its name becomes free for a new token.
func (a *Control) retire(t record.Token) {
	const prefix = "restored-"
	name := prefix + strings.TrimPrefix(t.Name, prefix)
	t.Name, t.By, t.Generation = name[:min(len(name), record.MaxTokenName)], record.RestoredBy, a.trust.Generation
	t.Key = chunk.HashOf([]byte("this text is longer than a public key: " + t.ID))
	a.Tokens.Put(&t)
}

// Control knows who may use the farm. It has the keys of the nodes (Trust), the tokens with their
// roles and patterns, and the audit log, and it carries out the commands that change them.
//
// It knows no tasks, jobs or schedules. So State.Permits finds the objects that a command would
// touch, and asks the token about each. And after a change of the tokens, State.followTokens
// updates the workers and tasks that depend on them.
type Control struct {
	rec      record.Records
	trust    *record.Trust
	Tokens   TokenList
	auditLog auditLog

	Actor         string // token of the command that Step is applying, or empty
	tokensChanged bool   // the command has created or removed a token, and State.followTokens has not run yet
}

func New(rec record.Records) Control {
	successors := handOvers{rec: rec, predecessors: map[string][]string{}, successors: map[string]string{}}
	return Control{
		rec:      rec,
		Tokens:   TokenList{rec: rec, byID: map[string]*record.Token{}, byKey: map[record.Fingerprint]*record.Token{}, handOvers: successors},
		auditLog: auditLog{rec: rec},
	}
}

// Load loads the trust and the counters of the audit log.
func (a *Control) Load() (err error) {
	if a.trust, err = record.DecodeTrust(a.rec.Get(trustKey)); err != nil {
		return fmt.Errorf("record %q: %w", trustKey, err)
	}
	if err := a.auditLog.load(); err != nil {
		return fmt.Errorf("record %q: %w", auditKey, err)
	}
	return nil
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

// CoversWorker checks that a worker serves only work of the token, and that it does not take
// the name of another kind of worker. old is the worker that has this name, or nil.
func (a *Control) CoversWorker(t *record.Token, c *record.WorkerUp, old *record.Worker, level uint64) record.Result {
	switch hosted := kinds.Hosted(c.Has); {
	case c.Node != "" || !hosted && level < since.WorkerMachines:
		return record.Refuse(record.Denied, "only nodes can run cells: a worker with a token needs handlers")
	case !hosted:
		return a.coversMachine(t, c, old)
	}
	if r := t.May(record.MayWork); r.Code != record.OK {
		return r
	}
	if !record.MatchesAll(t.Queues) {
		return record.Refuse(record.Denied, "token %s is limited to some queues, but a worker serves its handlers in all queues", t.ID)
	}
	if a.trust.HasNode(c.Worker) || old != nil && (old.By != "" || t.CoversHandlers(old.Has).Code != record.OK) {
		return t.Outside("worker", c.Worker)
	}
	return t.CoversHandlers(c.Has)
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

// AuditDeployment adds the event for a new version.
func (a *Control) AuditDeployment(d *record.Deployment, at record.Moment) {
	if a.trust.Stage == record.StageOpen {
		return
	}
	action, detail := "deployment.deploy", fmt.Sprintf("version %d of %s", d.Version, d.Source)
	if d.Restores != 0 {
		action, detail = "deployment.rollback", fmt.Sprintf("%s, like version %d", detail, d.Restores)
	}
	a.Audit(at, UserEvents, action, d.Pattern, strings.Join(append([]string{detail}, kinds.GrantsIn(d.Needs)...), ", "))
}

// Reaches reports whether the token of a task applies to another task.
func (a *Control) Reaches(t, other *record.Task, at record.Moment) bool {
	if t.By == "" {
		return true
	}
	token, r := a.TokenOfWork(t.By, at.Now, at.Level)
	return r.Code == record.OK && token.CoversTask(other).Code == record.OK
}

// TimerList counts timers, and names the first ones to which the token of a task applies.
func (a *Control) TimerList(t *record.Task, timers []*record.Task, at record.Moment) string {
	var titles []string
	for _, x := range timers[:min(len(timers), kinds.NamedTimers)] {
		if a.Reaches(t, x, at) {
			titles = append(titles, kinds.TimerTitle(x.ID, x.Method()))
		}
	}
	return kinds.TimerList(len(timers), titles)
}

// OwnerOfRestored returns the token of a timer that the token by restores. The timer of a tenant
// must not get the rights of an administrator, so it keeps its token while the farm has that.
func (a *Control) OwnerOfRestored(earlier, by string, at record.Moment) string {
	client := a.Tokens.Get(by)
	isAdmin := client != nil && client.Unrestricted() && client.May(record.MayManage).Code == record.OK
	if _, r := a.TokenOfWork(earlier, at.Now, at.Level); isAdmin && r.Code == record.OK {
		return earlier
	}
	return by
}

// MarkCaller marks a new call if its token has the role call.
func (a *Control) MarkCaller(t *record.Task) {
	if !t.CallsMethod() {
		return
	}
	if token := a.Tokens.Get(t.By); token != nil && token.Role == record.RoleCall {
		t.Options.Caller |= record.CallerOnlyCalls
	}
}

// AuditDrop adds the event for a namespace that a transaction has removed. The command can have
// another token than the task.
func (a *Control) AuditDrop(t *record.Task, name string, at record.Moment) {
	if a.trust.Stage != record.StageOpen {
		a.auditLog.add(UserEvents, AuditEvent{Time: at.Today, By: t.By, Action: "namespace." + record.AuditedKinds[record.Drop], Object: name, Detail: "task " + t.ID})
	}
}

// Trust returns the keys of the farm, and its stage of security.
func (a *Control) Trust() *record.Trust { return a.trust }

// KeepRightsOfNodes adds a token for each member whose key has requested unfinished work, which
// would lose its rights together with the member. hasWork has the tokens of all such work.
func (a *Control) KeepRightsOfNodes(hasWork map[string]bool) {
	for _, m := range a.trust.Members {
		if id := record.NodePrefix + m.Node; hasWork[id] {
			a.retire(record.Token{ID: id, Grant: AdminGrant(m.Node, m.Key), Created: m.Enrolled})
		}
	}
}

// Usages returns the usage of the limits of tokens, keys of nodes and audit events.
func (a *Control) Usages() []record.LimitUsage {
	return []record.LimitUsage{
		record.Usage("tokens", len(a.Tokens.byID), record.MaxTokens),
		record.Usage("node_keys", len(a.trust.Members), record.MaxMembers),
		{Name: "audit_events", Used: min(slices.Max(a.auditLog.count[:]), MaxAuditEvents), Max: MaxAuditEvents, Expires: true},
	}
}
