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
// A token has a role, allowances and patterns. The role must permit the command. To start a program
// or a shell command, the token also needs the allowance for that kind of work. The patterns must
// cover every object that the command touches or could receive data from. Functions such as
// coversSubmit find these objects, and ask the [record.Token] about each.

// applyAccessCommand applies a command about tokens or trust.
func (s *State) applyAccessCommand(cmd record.Command) (r record.Result) {
	control, at := &s.access, s.moment()
	switch cmd := cmd.(type) {
	case *record.CreateToken:
		r = control.CreateToken(cmd, s.outdatedTokens(), at)
	case *record.RemoveToken:
		r = control.RemoveToken(cmd, at)
	case *record.HandOverToken:
		r = s.handOverToken(cmd)
	case *record.RenewToken:
		r = control.RenewToken(cmd, at)
	case *record.Secure:
		r = control.Secure(cmd, at)
	case *record.Rotate:
		r = control.Rotate(cmd, at)
	case *record.Enroll:
		r = control.Enroll(cmd, at)
	case *record.ChangeMember:
		r = control.ChangeMember(cmd, at)
	default:
		panic(fmt.Sprintf("scheduler: Step of %T", cmd))
	}
	s.followTokens()
	return r
}

// outdatedTokens returns the tokens that have expired long ago, and whose rights no work needs.
func (s *State) outdatedTokens() []*record.Token {
	longAgo := s.Clock - record.ExpiredTokenRetention
	outdated := s.access.Tokens.Where(func(t *record.Token) bool { return t.Expired(longAgo) })
	if len(outdated) == 0 || s.Level < since.LastingRights {
		return outdated
	}
	needed := map[string]bool{}
	for work := range s.lastingWorkFor(forExpiredTokens) { // all that can still run or create tasks
		needed[s.access.Tokens.OwnerOf(work.by)] = true // after a hand-over, the successor
	}
	return slices.DeleteFunc(outdated, func(t *record.Token) bool { return needed[t.ID] })
}

// Permits checks that a token may request a command. A command without a token is always permitted.
func (s *State) Permits(tokenID string, cmd record.Command) record.Result {
	if tokenID == "" {
		return record.Result{Code: record.OK}
	}
	token, r := s.access.ValidToken(tokenID, s.Clock)
	if r.Code != record.OK {
		return r
	}
	return s.permits(token, cmd)
}

// permitsWork is Permits for a command that an accepted task of the token requests. The task keeps
// its rights when the token expires.
func (s *State) permitsWork(tokenID string, cmd record.Command) record.Result {
	if tokenID == "" {
		return record.Result{Code: record.OK}
	}
	token, r := s.access.TokenOfWork(tokenID, s.Clock, s.Level)
	if r.Code != record.OK {
		return r
	}
	return s.permits(token, cmd)
}

// permits checks the role, the allowances and the patterns of a token against a command.
func (s *State) permits(token *record.Token, cmd record.Command) record.Result {
	if call, ok := cmd.(*record.Submit); ok && token.Role == record.RoleCall {
		return s.permitsCall(token, call)
	}
	spec := commandSpecOf(cmd)
	right := spec.rightFor(cmd)
	if right == noRight {
		return record.Refuse(record.Denied, "only nodes can request this command")
	}
	r := token.May(right)
	if work := spec.workStarted(s, cmd); !work.exempt { // the kind of work may need an allowance
		r = record.FirstRefusal(r, s.access.MayStartKind(token, work.options, s.Level))
	}
	// Even a token without patterns is checked for a WorkerUp, because no token may take the name
	// of another worker.
	_, isWorker := cmd.(*record.WorkerUp)
	if r.Code != record.OK || (token.Unrestricted() && !isWorker) {
		return r
	}
	return spec.coversCommand(s, token, cmd)
}

// PermitsNamespace checks that the tasks of a token may use a namespace.
func (s *State) PermitsNamespace(tokenID, name string) record.Result {
	if tokenID == "" {
		return record.Result{Code: record.OK}
	}
	token, r := s.access.TokenOfWork(tokenID, s.Clock, s.Level)
	if r.Code != record.OK {
		return r
	}
	return token.CoversNamespace(name)
}

// coversRetry checks that the token may run a task again.
func (s *State) coversRetry(token *record.Token, cmd *record.Retry) record.Result {
	task := s.Task(cmd.ID)
	if task == nil {
		return record.Result{Code: record.OK}
	}
	r := s.coversTaskToRetry(token, task)
	unique := task.Options.UniqueOrNil()
	if unique == nil || unique.While == record.WhilePeriod || s.Level < since.ScopedUniqueKeys {
		return r // the retry does not take a unique key
	}
	return record.FirstRefusal(r, s.coversUniqueKey(token, unique.Key))
}

// coversSubmit checks a new task, and all existing objects from which it could receive data.
func (s *State) coversSubmit(token *record.Token, cmd *record.Submit) record.Result {
	r := record.FirstRefusal(token.CoversWork(cmd.Kind, cmd.Namespace, cmd.Options), token.CoversTask(s.Task(cmd.ID)))
	if cmd.Job != "" {
		r = record.FirstRefusal(r, token.CoversJob(s.Job(cmd.Job)))
	}
	if cmd.Kind == record.Fork {
		// The Body names the namespace that is copied.
		r = record.FirstRefusal(r, token.CoversNamespace(wire.NewReader(cmd.Body).String()))
	}
	if u := cmd.Options.UniqueOrNil(); u != nil {
		r = record.FirstRefusal(r, s.coversUniqueKey(token, u.Key))
	}
	if cmd.Options != nil {
		// submitAllowed refuses more than MaxAfter dependencies.
		for _, id := range cmd.Options.After[:min(len(cmd.Options.After), record.MaxAfter)] {
			r = record.FirstRefusal(r, token.CoversTask(s.Task(id)))
		}
	}
	return r
}

// coversUniqueKey checks that the token applies to the task that holds a unique key, if there is
// one.
func (s *State) coversUniqueKey(token *record.Token, key string) record.Result {
	holder, held := s.uniqueKeys.Owner(key)
	if !held || holder.Expired(s.Clock) {
		return record.Result{Code: record.OK}
	}
	r := token.CoversTask(s.Task(holder.Task))
	if s.Level < since.ScopedUniqueKeys {
		return r
	}
	// A key can outlast the record of its task, so the key has the scope of that task too.
	if r.Code != record.OK || (holder.Scope != nil && !token.Sees(*holder.Scope)) {
		return record.Refuse(record.Denied, "token %s does not apply to the task that holds the unique key %s: use another key", token.ID, key)
	}
	return r
}

// FeedsHandlerOf reports whether a running task of the token's handlers depends on a task. The
// handler may then read that task to get its result.
func (s *State) FeedsHandlerOf(token *record.Token, dependency string) bool {
	// Only a token that serves handlers in all queues qualifies.
	if token.May(record.MayWork).Code != record.OK || !record.MatchesAll(token.Queues) {
		return false
	}
	needsResult := func(t *record.Task) bool {
		return t != nil && slices.Contains(t.Timing().After, dependency) && s.InputOf(t, dependency) != nil
	}
	for _, worker := range s.workers.All() {
		runsHandlersOfToken := kinds.HasHandlers(worker.Has) && token.CoversHandlers(worker.Has).Code == record.OK
		if runsHandlersOfToken && slices.ContainsFunc(worker.Tasks, needsResult) {
			return true
		}
	}
	return false
}

// InputOf returns the task with an ID, whose result the dependent task needs as a dependency or for
// a fold. It returns nil if that task is gone, or if the ID now belongs to a task that the
// dependent task's token must not read.
func (s *State) InputOf(dependent *record.Task, id string) *record.Task {
	input := s.Task(id)
	if input == nil {
		return nil
	}
	if active.HasTakenFoldedID(input, dependent, s.Level) { // a later task has reused the ID
		return nil
	}
	hasSameJob := dependent.Job != "" && input.Job == dependent.Job
	if dependent.By == "" || input.By == dependent.By || hasSameJob {
		return input
	}
	token := s.Token(s.access.Tokens.OwnerOf(dependent.By))
	if token != nil && token.CoversTask(input).Code != record.OK {
		return nil
	}
	// Without a token to ask, only the age can tell: a younger task cannot be the input.
	if token == nil && input.Submitted > dependent.Submitted {
		return nil
	}
	return input
}

// permitsCall is permits for a token with the role "call", which may only call deployed methods. It
// checks which method the body names. The leader has checked the rest of the body.
func (s *State) permitsCall(token *record.Token, cmd *record.Submit) record.Result {
	switch {
	case cmd.Kind != record.Run || !cmd.CallsMethod() || cmd.Options.HasProgram():
		return token.RefuseNonCall()
	case !cmd.HasOnlyOptionsOfCallers():
		return record.Refuse(record.Denied, "token %s has the role call, whose only options are the ID, queue, key, timeout, deadline and retention of a call", token.ID)
	case record.IsScheduledID(cmd.ID): // the schedule would skip that run
		return record.Refuse(record.Denied, "token %s has the role call, so it cannot use the ID %s, which has the form of a schedule's task", token.ID, cmd.ID)
	}
	return record.FirstRefusal(token.CoversCallBody(cmd.Body), s.coversSubmit(token, cmd))
}

// permitsSubtaskKind checks that a running task may submit a subtask whose kind of work needs an
// allowance. The parent's token is not enough, because a worker has written the report. A program
// can submit itself, with the grants that it has. A handler can submit the kinds that the token of
// its worker allows.
func (s *State) permitsSubtaskKind(parent *record.Task, child *record.Submit) record.Result {
	if child.Options == nil || child.Options.Work == "" || s.deployments.StartsNoOwnCode(child, s.Level) {
		// A cell, a handler or a deployed call.
		return record.Result{Code: record.OK}
	}
	kind, parentKind := child.Options.WorkKind(), parent.Options.WorkKind()
	switch {
	case kind.Right != kinds.ByAllowance:
		return record.Result{Code: record.OK}
	// access.Actor is the token of the reporting worker. It is empty in an open farm.
	case parentKind.Name == kinds.Handler && s.access.Actor == "":
		return record.Result{Code: record.OK}
	case parentKind.Name == kinds.Handler:
		workerToken, r := s.ValidToken(s.access.Actor)
		if r.Code != record.OK {
			return r
		}
		return workerToken.MayStart(kind)
	case parentKind != kind || !kind.Has(kinds.Executables):
		return record.Refuse(record.Denied, "a task of the kind %s cannot submit %s", parentKind.Name, kind.Name.Plural())
	}
	own, asked := s.AttachmentsOf(parent), child.AttachmentsIn(s.jobs.FindOpen(child.Job))
	isSameProgram := own != nil && asked != nil &&
		record.SameAttachments(&record.Attachments{Program: own.Program}, &record.Attachments{Program: asked.Program})
	if !isSameProgram {
		return record.Refuse(record.Denied, "a program can submit only its own functions")
	}
	if need := record.LackedGrant(parent.Needs(), child.Options.Needs); need != "" {
		return record.Refuse(record.Denied, "a program cannot pass on %q, which it does not have", need)
	}
	return record.Result{Code: record.OK}
}

// adminRules is the command spec of the commands that need the role "admin" for the whole farm. The
// type rules explains the fields.
var adminRules = rules[record.Command]{
	needsRight:     mayManage[record.Command],
	checkPatterns:  refusePatterns[record.Command],
	startsWork:     startsNothing[record.Command],
	lendsRights:    no,
	needsDisk:      never[record.Command],
	needsMemory:    never[record.Command],
	holdsFiles:     holdsNoFiles[record.Command],
	audit:          doNothing[record.Command], // commands about tokens and trust add their own events
	reviewStranded: doNothing[record.Command],
	continuesLater: never[record.Command],
	inPause:        pauseAccepts[record.Command],
}

// enrollRules is the command spec of Enroll, with which a node joins a secured farm.
var enrollRules = rules[*record.Enroll]{
	needsRight:     func(*record.Enroll) record.Right { return record.MayJoin },
	checkPatterns:  allowPatterns[*record.Enroll], // a node has no patterns
	startsWork:     startsNothing[*record.Enroll],
	lendsRights:    no,
	needsDisk:      never[*record.Enroll],
	needsMemory:    never[*record.Enroll],
	holdsFiles:     holdsNoFiles[*record.Enroll],
	audit:          doNothing[*record.Enroll], // access.Control.Enroll adds the event
	reviewStranded: doNothing[*record.Enroll],
	continuesLater: never[*record.Enroll],
	inPause:        pauseAccepts[*record.Enroll],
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

// AuditEvents returns at most limit events of the audit log, beginning behind the given number.
func (s *State) AuditEvents(after uint64, limit int) []access.AuditEvent {
	return s.access.AuditEvents(after, limit)
}

// Trust returns the farm's keys and its stage of security.
func (s *State) Trust() *record.Trust { return s.access.Trust() }
