package record

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// This file decides what a token may do. A client call must pass two checks:
//
//   - The [Role] of the token must have the [Right] for the call (Token.May).
//   - The patterns of the token must match the namespaces, the queue and the handlers that the call
//     names. The token then "applies to" these names, or "covers" them (the methods Covers...).
//
// A task or schedule has several such names, which its [Scope] collects. A token "sees" the work
// that it has requested, and other work whose scope it covers.

// Role is a set of rights.
type Role string

// The roles of tokens.
const (
	RoleRead  Role = "read"
	RoleRun   Role = "run"
	RoleWork  Role = "work"
	RoleAdmin Role = "admin"
	RoleNode  Role = "node"
	// RoleWorker needs the level WorkerMachines.
	RoleWorker Role = "worker"
	// RoleCall can only call deployed methods. It needs the level FinalAnswers.
	RoleCall Role = "call"
)

// Right is the permission for one kind of client call. Rights can be combined with '|'.
type Right uint8

// The rights.
const (
	MayRead      Right = 1 << iota
	MayRun             // submit and change tasks, jobs, schedules and namespaces
	MayWork            // serve handlers
	MayConfigure       // change the settings of queues
	MayJoin            // add a node
	MayManage          // manage tokens and nodes, and read the audit log
	MayCompute         // run cells as a worker machine
	MayCall            // call deployed methods and read these calls; MayRun and MayRead include that
)

func (r Role) rights() Right {
	switch r {
	case RoleRead:
		return MayRead
	case RoleRun:
		return MayRead | MayRun
	case RoleWork:
		return MayRead | MayWork
	case RoleAdmin:
		return MayRead | MayRun | MayWork | MayConfigure | MayJoin | MayManage | MayCompute
	case RoleNode:
		return MayJoin
	case RoleWorker:
		return MayCompute
	case RoleCall:
		return MayCall
	}
	return 0
}

// May checks that the token has at least one of the rights.
func (t *Token) May(rights Right) Result {
	granted := t.Role.rights() & rights
	if granted == 0 {
		return Refuse(Denied, "token %s has the role %s, but this needs the role %s", t.ID, t.Role, strings.Join(rolesWithAny(rights), " or "))
	}
	// With these rights, an administrator with patterns could give itself more rights.
	const farmWideRights = MayJoin | MayManage | MayCompute
	needsWholeFarm := granted&^farmWideRights == 0
	if t.Role == RoleAdmin && needsWholeFarm && !t.Unrestricted() {
		return Refuse(Denied, "token %s is limited by patterns, but this needs the role admin for the whole farm", t.ID)
	}
	return Result{Code: OK}
}

// rolesWithAny returns the names of the roles that a refusal suggests for one of the rights.
func rolesWithAny(rights Right) (roles []string) {
	for _, role := range []Role{RoleRead, RoleRun, RoleWork, RoleWorker, RoleNode, RoleAdmin} {
		if role.rights()&rights != 0 {
			roles = append(roles, string(role))
		}
	}
	return roles
}

// Unrestricted reports whether the patterns match all names. A token with the role "call" is always
// restricted to its own tasks.
func (g *Grant) Unrestricted() bool {
	return g.Role != RoleCall && MatchesAll(g.Namespaces) && MatchesAll(g.Queues) && MatchesAll(g.Handlers)
}

// HasPatterns reports whether a token, which can be nil, applies only to some namespaces or queues.
func (t *Token) HasPatterns() bool { return t != nil && !t.Unrestricted() }

// MatchesAll reports whether one of the patterns is "*".
func MatchesAll(patterns []string) bool { return slices.Contains(patterns, "*") }

// MatchesAny reports whether a name matches one of the patterns.
func MatchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return Matches(pattern, name) })
}

// Matches reports whether a name matches a pattern in which '*' stands for any text.
func Matches(pattern, name string) bool {
	// The stars divide the pattern into literals. The name must begin with the first literal, end
	// with the last, and have the others between them in their order.
	literal, pattern, hasStar := strings.Cut(pattern, "*")
	rest, ok := strings.CutPrefix(name, literal)
	if !hasStar {
		return ok && rest == ""
	}
	for ok {
		literal, pattern, hasStar = strings.Cut(pattern, "*")
		if !hasStar {
			return strings.HasSuffix(rest, literal)
		}
		_, rest, ok = strings.Cut(rest, literal)
	}
	return false
}

// coversName checks that one of the patterns matches a name. kind is the noun for the refusal, such
// as "queue".
func (t *Token) coversName(kind string, patterns []string, name string) Result {
	// A name with a slash could reach the records of another namespace.
	if !strings.Contains(name, "/") && MatchesAny(patterns, name) {
		return Result{Code: OK}
	}
	return t.Outside(kind, name)
}

// Outside returns the refusal for an object to which the token does not apply.
func (t *Token) Outside(kind, name string) Result {
	return Refuse(Denied, "token %s does not apply to %s %s", t.ID, kind, name)
}

// CoversNamespace checks that the token applies to a namespace.
func (t *Token) CoversNamespace(name string) Result {
	return t.coversName("namespace", t.Namespaces, name)
}

// CoversQueue checks that the token applies to a queue.
func (t *Token) CoversQueue(name string) Result { return t.coversName("queue", t.Queues, name) }

// OwnsQueue checks that the token may change the settings of a queue, which affect all tasks in it.
// The token must apply to all of these tasks, or have a pattern that sets the queue aside for it.
// Everybody shares the default queue.
func (t *Token) OwnsQueue(name string) Result {
	if r := t.CoversQueue(name); r.Code != OK {
		return r
	}
	if MatchesAll(t.Namespaces) && MatchesAll(t.Handlers) {
		return Result{Code: OK}
	}
	setsAside := func(pattern string) bool { return Matches(pattern, name) && !Matches(pattern, DefaultQueue) }
	if slices.ContainsFunc(t.Queues, setsAside) {
		return Result{Code: OK}
	}
	return Refuse(Denied, "token %s applies only to some of the tasks that queue %s can have, so it cannot change that queue: "+
		"use a token for all namespaces and handlers, or one whose --queue names a queue of its own", t.ID, name)
}

// SeesWorker takes the labels and handlers of a worker, and returns them without the handlers to
// which the token does not apply. sees reports whether a handler is left.
func (t *Token) SeesWorker(properties []string) (visible []string, sees bool) {
	for i := range properties {
		if t.CoversHandlers(properties[i:i+1]).Code == OK {
			visible = append(visible, properties[i])
		}
	}
	return visible, kinds.HasHandlers(visible)
}

// CoversHandlers checks the handlers in a list of labels and handlers.
func (t *Token) CoversHandlers(properties []string) Result {
	for _, property := range properties {
		if name, ok := kinds.HandlerOf(property); ok {
			if r := t.coversName("handler", t.Handlers, name); r.Code != OK {
				return r
			}
		}
	}
	return Result{Code: OK}
}

// Scope contains the properties of a task or schedule that decide which tokens apply to it.
type Scope struct {
	By        string // ID of the token that has requested it
	Namespace string
	Queue     string   // empty if the task needs no worker
	Needs     []string // labels and handlers, as in TaskOptions.Needs
	Imports   []string // names of the imported namespaces
}

// ScopeOf returns the scope of a task or schedule with these properties. options can be nil.
func ScopeOf(by string, kind Kind, namespace string, options *TaskOptions) Scope {
	scope := Scope{By: by, Namespace: namespace}
	if options != nil {
		scope.Queue, scope.Needs, scope.Imports = options.Queue, options.Needs, options.ImportNames()
	}
	if kind == Run && scope.Queue == "" {
		scope.Queue = DefaultQueue
	}
	return scope
}

// AppendKey appends bytes that are equal only for equal scopes.
func (s Scope) AppendKey(b []byte) []byte {
	b = wire.AppendString(b, s.By)
	b = wire.AppendString(b, s.Namespace)
	b = wire.AppendString(b, s.Queue)
	return AppendStrings(AppendStrings(b, s.Needs), s.Imports)
}

// PrivateCell reports whether the task has neither a namespace nor a handler.
func (s Scope) PrivateCell() bool {
	return s.Namespace == "" && kinds.OfNeeds("", s.Needs).Right != kinds.ByHandler
}

// coversNames checks the namespaces, queue and handler of a task.
func (t *Token) coversNames(scope Scope) Result {
	r := t.CoversHandlers(scope.Needs)
	if r.Code == OK && scope.Namespace != "" {
		r = t.CoversNamespace(scope.Namespace)
	}
	for _, name := range scope.Imports {
		r = FirstRefusal(r, t.CoversNamespace(name))
	}
	if r.Code == OK && scope.Queue != "" {
		r = t.CoversQueue(scope.Queue)
	}
	if r.Code == OK && len(t.Namespaces) == 0 && scope.PrivateCell() {
		r = Refuse(Denied, "token %s applies only to handlers, so it cannot run cells", t.ID)
	}
	return r
}

// Owns checks that the token is the creator of a task or schedule. Only then may a token with
// patterns start that work, because the work runs with the rights of its creator. kind and name
// describe the work in the refusal.
func (t *Token) Owns(kind, name, creator string) Result {
	if creator != t.ID {
		return Refuse(Denied, "token %s is limited by patterns, so it cannot start %s %s of another token", t.ID, kind, name)
	}
	return Result{Code: OK}
}

// CoversWork checks the namespaces, queue and handler of a task that the token wants to start.
func (t *Token) CoversWork(kind Kind, namespace string, options *TaskOptions) Result {
	scope := ScopeOf(t.ID, kind, namespace, options)
	// Programs and commands need an allowance, which Grant.Allow lists. If such a task uses no
	// namespace, the allowance takes the place of a pattern of namespaces.
	usesNamespace := scope.Namespace != "" || len(scope.Imports) > 0
	if options.WorkKind().Right == kinds.ByAllowance && !usesNamespace {
		return t.CoversQueue(scope.Queue) // only the queue is left to check
	}
	return t.coversNames(scope)
}

// CoversFold checks that the token could run the folds of a job. The namespace is empty if the job
// has none.
func (t *Token) CoversFold(namespace string) Result {
	if namespace == "" {
		return Result{Code: OK}
	}
	return t.coversNames(ScopeOf(t.ID, Run, namespace, nil))
}

// Sees reports whether the token applies to an existing task or schedule. A private cell has no
// name that a pattern could match, so other tokens see it only if they apply to all namespaces, or
// have inherited the work of its token (see HandOverToken).
func (t *Token) Sees(scope Scope) bool {
	switch {
	case scope.By == t.ID:
		return true
	case t.Role == RoleCall:
		return t.inheritsCall(scope)
	case !scope.PrivateCell():
		return t.coversNames(scope).Code == OK
	case t.Inherits(scope.By):
		return len(scope.Imports) == 0 || t.coversNames(scope).Code == OK
	}
	return MatchesAll(t.Namespaces) && t.coversNames(scope).Code == OK
}

// SeesJob reports whether the token applies to a job that was opened with the given token.
func (t *Token) SeesJob(creator string) bool {
	return creator == t.ID || t.Unrestricted() || t.Inherits(creator)
}

// CoversTask checks that the token applies to a task. The task can be nil.
func (t *Token) CoversTask(task *Task) Result {
	if task != nil && !t.Sees(ScopeOf(task.By, task.Kind, task.Namespace, task.Options)) {
		return t.Outside("task", task.ID)
	}
	return Result{Code: OK}
}

// CoversJob checks that the token applies to a job. The job can be nil.
func (t *Token) CoversJob(job *Job) Result {
	switch {
	case job == nil:
		return Result{Code: OK}
	case !t.SeesJob(job.By):
		return t.Outside("job", job.ID)
	// A hand-over checks only the folds of open jobs, so this fold may be beyond the patterns.
	case t.Inherits(job.By):
		return t.CoversFold(job.Fold)
	}
	return Result{Code: OK}
}

// CoversSchedule checks that the token applies to a schedule. The schedule can be nil.
func (t *Token) CoversSchedule(schedule *Schedule) Result {
	if schedule != nil && !t.Sees(ScopeOf(schedule.By, Run, schedule.Task.Namespace, schedule.Task.Options)) {
		return t.Outside("schedule", schedule.Name)
	}
	return Result{Code: OK}
}

// MayStart checks that the token has the right for a kind of work.
func (t *Token) MayStart(kind *kinds.Kind) Result {
	switch {
	case t.Role == RoleAdmin && t.Unrestricted(): // it may start every kind
		return Result{Code: OK}
	case kind.Right == kinds.Administrators:
		return Refuse(Denied, "token %s cannot run work of the kind %s: this needs the role admin for the whole farm", t.ID, kind.Name)
	case kind.Right == kinds.ByAllowance && !slices.Contains(t.Allow, string(kind.Name)):
		return Refuse(Denied, `token %s may not run %s: an administrator can create one with "farm token create --allow %[2]s"`, t.ID, kind.Name.Plural())
	}
	return Result{Code: OK}
}

// LackedGrant returns the first grant that a subtask asks for and its parent lacks, or "". A grant
// in this sense has nothing to do with the type Grant: it is a need that gives a task access to the
// network or to a folder of its worker.
func LackedGrant(parentNeeds, subtaskNeeds []string) string {
	for _, need := range kinds.GrantsIn(subtaskNeeds) {
		offersNeed := func(parentNeed string) bool {
			grant, ok := kinds.GrantOf(parentNeed)
			return ok && slices.Contains(grant.Offered(), need)
		}
		if !slices.ContainsFunc(parentNeeds, offersNeed) {
			return need
		}
	}
	return ""
}

// MayReadEnvironment reports whether the token may read the values of the environment variables of
// a task or schedule that belongs to the given token. These values are often secrets, so only
// administrators and the token that has chosen them may. A token that has adopted the work by a
// retry, or has received it by a hand-over, has not chosen them. No rule of Step depends on the
// answer.
func (t *Token) MayReadEnvironment(owner string, options *TaskOptions) bool {
	otherTokenChose := options.OutsiderParts()&OutsiderChose != 0
	hasChosen := owner == t.ID && !otherTokenChose
	return hasChosen || t.May(MayManage).Code == OK
}
