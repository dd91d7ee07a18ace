package scheduler

import (
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Step checks the rights of a token when it applies the token's command. So no command takes effect
// after the log entry that revokes its token. Commands without a token come from the nodes
// themselves, or from the clients of an open farm, and have all rights.
//
// A token needs the role for a command, and its patterns must cover every object that the command
// touches or could receive data from. Functions such as coversSubmit find these objects, and ask
// the [record.Token] about each.

// stepAccess applies a command about tokens or trust.
func (s *State) stepAccess(c record.Command) (r record.Result) {
	a, at := &s.access, s.moment()
	switch c := c.(type) {
	case *record.CreateToken:
		r = a.CreateToken(c, s.outdatedTokens(), at)
	case *record.RemoveToken:
		r = a.RemoveToken(c, at)
	case *record.HandOverToken:
		r = s.handOverToken(c)
	case *record.RenewToken:
		r = a.RenewToken(c, at)
	case *record.Secure:
		r = a.Secure(c, at)
	case *record.Rotate:
		r = a.Rotate(c, at)
	case *record.Enroll:
		r = a.Enroll(c, at)
	case *record.ChangeMember:
		r = a.ChangeMember(c, at)
	default:
		panic(fmt.Sprintf("scheduler: Step of %T", c))
	}
	s.followTokens()
	return r
}

// outdatedTokens returns the tokens that have expired long ago, and whose rights no work needs.
func (s *State) outdatedTokens() []*record.Token {
	list := s.access.Tokens.Where(func(t *record.Token) bool { return t.Expired(s.Clock - record.ExpiredTokenRetention) })
	if len(list) == 0 || s.Level < since.LastingRights {
		return list
	}
	needed := map[string]bool{}
	// forExpiredTokens selects all work that can still run or create tasks.
	for w := range s.lasting(forExpiredTokens) {
		needed[s.access.Tokens.OwnerOf(w.by)] = true // after a hand-over, the successor
	}
	return slices.DeleteFunc(list, func(t *record.Token) bool { return needed[t.ID] })
}

// Permits checks that a token may request a command. An empty token may request all commands.
func (s *State) Permits(token string, c record.Command) record.Result {
	if token == "" {
		return record.Result{Code: record.OK}
	}
	t, r := s.access.ValidToken(token, s.Clock)
	if r.Code != record.OK {
		return r
	}
	return s.permits(t, c)
}

// permitsWork is Permits for a command that an accepted task of the token requests.
func (s *State) permitsWork(token string, c record.Command) record.Result {
	if token == "" {
		return record.Result{Code: record.OK}
	}
	t, r := s.access.TokenOfWork(token, s.Clock, s.Level)
	if r.Code != record.OK {
		return r
	}
	return s.permits(t, c)
}

// permits checks the role, the allowances and the patterns of a token against a command.
func (s *State) permits(t *record.Token, c record.Command) record.Result {
	if call, ok := c.(*record.Submit); ok && t.Role == record.RoleCall {
		return s.permitsCall(t, call)
	}
	row := commandSpecOf(c) // the command spec
	right := row.rightFor(c)
	if right == 0 {
		return record.Refuse(record.Denied, "only nodes can request this command")
	}
	r := t.May(right)
	if work := row.workStarted(s, c); !work.exempt { // the kind of work may need an allowance
		r = record.FirstRefusal(r, s.access.MayStartKind(t, work.options, s.Level))
	}
	// Even a token without patterns is checked for a WorkerUp, because no token may take the name
	// of another worker.
	_, isWorker := c.(*record.WorkerUp)
	if r.Code != record.OK || (t.Unrestricted() && !isWorker) {
		return r
	}
	return row.coversCommand(s, t, c)
}

// PermitsNamespace checks that the tasks of a token may use a namespace.
func (s *State) PermitsNamespace(token, name string) record.Result {
	if token == "" {
		return record.Result{Code: record.OK}
	}
	t, r := s.access.TokenOfWork(token, s.Clock, s.Level)
	if r.Code != record.OK {
		return r
	}
	return t.CoversNamespace(name)
}

// coversRetry checks that the token may run a task again.
func (s *State) coversRetry(t *record.Token, c *record.Retry) record.Result {
	x := s.Task(c.ID)
	if x == nil {
		return record.Result{Code: record.OK}
	}
	r := s.mayRunAgain(t, x)
	u := x.Options.UniqueOrNil()
	if u == nil || u.While == record.WhilePeriod || s.Level < since.ScopedUniqueKeys {
		return r // the retry does not take a unique key
	}
	return record.FirstRefusal(r, s.coversUniqueKey(t, u.Key))
}

// coversSubmit checks a new task, and all existing objects from which it could receive data.
func (s *State) coversSubmit(t *record.Token, c *record.Submit) record.Result {
	r := record.FirstRefusal(t.CoversWork(c.Kind, c.Namespace, c.Options), t.CoversTask(s.Task(c.ID)))
	if c.Job != "" {
		r = record.FirstRefusal(r, t.CoversJob(s.Job(c.Job)))
	}
	if c.Kind == record.Fork {
		// The Body names the namespace that is copied.
		r = record.FirstRefusal(r, t.CoversNamespace(wire.NewReader(c.Body).String()))
	}
	if u := c.Options.UniqueOrNil(); u != nil {
		r = record.FirstRefusal(r, s.coversUniqueKey(t, u.Key))
	}
	if c.Options != nil {
		// submitAllowed refuses more than MaxAfter dependencies.
		for _, id := range c.Options.After[:min(len(c.Options.After), record.MaxAfter)] {
			r = record.FirstRefusal(r, t.CoversTask(s.Task(id)))
		}
	}
	return r
}

// coversUniqueKey checks that the token applies to the task that holds a unique key, if there is
// one.
func (s *State) coversUniqueKey(t *record.Token, key string) record.Result {
	h, held := s.uniqueKeys.Owner(key)
	if !held || h.Expired(s.Clock) {
		return record.Result{Code: record.OK}
	}
	r := t.CoversTask(s.Task(h.Task))
	if s.Level >= since.ScopedUniqueKeys && (r.Code != record.OK || (h.Scope != nil && !t.Sees(*h.Scope))) {
		return record.Refuse(record.Denied, "token %s does not apply to the task that holds the unique key %s: use another key", t.ID, key)
	}
	return r
}

// FeedsHandlerOf reports whether a running task of the token's handlers depends on a task. The
// handler may then read that task to get its result.
func (s *State) FeedsHandlerOf(t *record.Token, id string) bool {
	// Only a token that serves handlers in all queues qualifies.
	if t.May(record.MayWork).Code != record.OK || !record.MatchesAll(t.Queues) {
		return false
	}
	for _, w := range s.workers.All() {
		// Hosted tells whether the worker runs handlers.
		if kinds.Hosted(w.Has) && t.CoversHandlers(w.Has).Code == record.OK &&
			slices.ContainsFunc(w.Tasks, func(x *record.Task) bool {
				return x != nil && slices.Contains(x.Timing().After, id) && s.InputOf(x, id) != nil
			}) {
			return true
		}
	}
	return false
}

// InputOf returns the task whose result t needs as a dependency or for a fold. It returns nil if
// that task is gone, also if its ID now belongs to a task that the token of t must not read.
func (s *State) InputOf(t *record.Task, id string) *record.Task {
	x := s.Task(id)
	switch token := s.Token(s.access.Tokens.OwnerOf(t.By)); {
	case x != nil && active.HasTakenFoldedID(x, t, s.Level): // x is a later task that has reused the ID
		return nil
	case x == nil || t.By == "" || x.By == t.By || t.Job != "" && x.Job == t.Job:
		// Nothing to check, or the same token or job.
	// If the token of t is gone, a task that is younger than t cannot be its input.
	case token != nil && token.CoversTask(x).Code != record.OK, token == nil && x.Submitted > t.Submitted:
		return nil
	}
	return x
}

// permitsCall is permits for a submission of a token with the role "call". The leader has checked
// the rest of the body.
func (s *State) permitsCall(t *record.Token, c *record.Submit) record.Result {
	switch {
	case c.Kind != record.Run || !c.CallsMethod() || c.Options.HasProgram():
		return t.OnlyCalls()
	case !c.HasOnlyOptionsOfCallers():
		return record.Refuse(record.Denied, "token %s has the role call, whose only options are the ID, queue, key, timeout, deadline and retention of a call", t.ID)
	case record.IsScheduledID(c.ID): // the schedule would skip that run
		return record.Refuse(record.Denied, "token %s has the role call, so it cannot use the ID %s, which has the form of a schedule's task", t.ID, c.ID)
	}
	return record.FirstRefusal(t.CoversCallBody(c.Body), s.coversSubmit(t, c))
}

// mayPassKind checks that the attempt of the task t can submit c, if c is work that needs an
// allowance. The token of t is not enough, because a worker has written the report. A program can
// submit itself, with the grants that it has. A handler can submit the kinds that the token of its
// worker allows.
func (s *State) mayPassKind(t *record.Task, c *record.Submit) record.Result {
	if c.Options == nil || c.Options.Work == "" || s.deployments.StartsNoOwnCode(c, s.Level) {
		// A cell, a handler or a deployed call.
		return record.Result{Code: record.OK}
	}
	switch k, parent := c.Options.WorkKind(), t.Options.WorkKind(); {
	// access.Actor is the token of the reporting worker. It is empty in an open farm.
	case k.Right != kinds.ByAllowance, parent.Name == kinds.Handler && s.access.Actor == "":
		return record.Result{Code: record.OK}
	case parent.Name == kinds.Handler:
		worker, r := s.ValidToken(s.access.Actor)
		if r.Code != record.OK {
			return r
		}
		return worker.MayStart(k)
	case parent != k || !k.Has(kinds.Executables):
		return record.Refuse(record.Denied, "a task of the kind %s cannot submit %s", parent.Name, k.Name.Plural())
	}
	if own, asked := s.AttachmentsOf(t), c.AttachmentsIn(s.jobs.FindOpen(c.Job)); own == nil || asked == nil ||
		!record.SameAttachments(&record.Attachments{Program: own.Program}, &record.Attachments{Program: asked.Program}) {
		return record.Refuse(record.Denied, "a program can submit only its own functions")
	}
	if need := record.LackedGrant(t.Needs(), c.Options.Needs); need != "" {
		return record.Refuse(record.Denied, "a program cannot pass on %q, which it does not have", need)
	}
	return record.Result{Code: record.OK}
}

// adminRules is the command spec of the commands that need the role "admin" for the whole farm. The
// type rules explains the fields.
var adminRules = rules[record.Command]{
	right:     mayManage[record.Command],
	covers:    noPatterns[record.Command],
	starts:    startsNothing[record.Command],
	lends:     no,
	adds:      never[record.Command],
	backlog:   never[record.Command],
	holds:     holdsNothing[record.Command],
	audit:     nothing[record.Command], // commands about tokens and trust add their own events
	review:    nothing[record.Command],
	continues: never[record.Command],
	paused:    pauseAccepts[record.Command],
}

var enrollRules = rules[*record.Enroll]{
	right:     func(*record.Enroll) record.Right { return record.MayJoin },
	covers:    anyPatterns[*record.Enroll], // a node has no patterns
	starts:    startsNothing[*record.Enroll],
	lends:     no,
	adds:      never[*record.Enroll],
	backlog:   never[*record.Enroll],
	holds:     holdsNothing[*record.Enroll],
	audit:     nothing[*record.Enroll], // enroll adds the event
	review:    nothing[*record.Enroll],
	continues: never[*record.Enroll],
	paused:    pauseAccepts[*record.Enroll],
}

// Token returns the token with an ID, even if it has expired, or nil.
func (s *State) Token(id string) *record.Token { return s.access.Tokens.Get(id) }

// Tokens returns all tokens, sorted by ID.
func (s *State) Tokens() []*record.Token { return s.access.Tokens.All() }

// TokenWithKey returns the token that has a key, or nil.
func (s *State) TokenWithKey(key record.Fingerprint) *record.Token {
	return s.access.Tokens.WithKey(key)
}

// ValidToken returns the token with an ID. The code is Denied if the token was revoked or has
// expired.
func (s *State) ValidToken(id string) (*record.Token, record.Result) {
	return s.access.ValidToken(id, s.Clock)
}

// AuditEvents returns the first kept events whose numbers are greater than after, at most limit.
func (s *State) AuditEvents(after uint64, limit int) (out []access.AuditEvent) {
	return s.access.AuditEvents(after, limit)
}

// Trust returns the farm's keys and its stage of security.
func (s *State) Trust() *record.Trust { return s.access.Trust() }
