package record

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// As is a command that the bearer of a token has requested.
type As struct {
	Token   string // ID of the token
	Command Command
}

// WithToken returns a command as the client call of a token. If token is empty, it returns c.
func WithToken(token string, c Command) Command {
	if token == "" {
		return c
	}
	return &As{token, c}
}

// WithoutToken returns the command inside an As, or c itself.
func WithoutToken(c Command) Command {
	if as, ok := c.(*As); ok {
		return as.Command
	}
	return c
}

// AppendTo implements Command.
func (c *As) AppendTo(b []byte) []byte {
	return c.Command.AppendTo(wire.AppendString(append(b, CmdAs), c.Token))
}

func readAs(r *wire.Reader) (Command, error) {
	token, kind := r.String(), r.Byte()
	if token == "" || kind == CmdAs {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeExtensible(r, kind)
	if err != nil {
		return nil, err
	}
	return &As{token, c}, nil
}

// Owns checks that the token has created a task or schedule, whose token is by. Only then may a
// token with patterns start that work, because the work runs with the rights of its creator.
func (t *Token) Owns(kind, name, by string) Result {
	if by != t.ID {
		return Refuse(Denied, "token %s is limited by patterns, so it cannot start %s %s of another token", t.ID, kind, name)
	}
	return Result{Code: OK}
}

// CoversWork checks the namespaces, queue and handler of a task that the token wants to start.
func (t *Token) CoversWork(kind Kind, namespace string, o *TaskOptions) Result {
	scope := ScopeOf(t.ID, kind, namespace, o)
	// Programs and commands need an allowance, which Grant.Allow lists. If such a task uses no
	// namespace, the allowance takes the place of a pattern of namespaces.
	if o.WorkKind().Right == kinds.ByAllowance && scope.Namespace == "" && len(scope.Imports) == 0 {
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
	switch has := t.Role.rights() & rights; {
	case has == 0:
		var enough []string
		for _, r := range []Role{RoleRead, RoleRun, RoleWork, RoleWorker, RoleNode, RoleAdmin} {
			if r.rights()&rights != 0 {
				enough = append(enough, string(r))
			}
		}
		return Refuse(Denied, "token %s has the role %s, but this needs the role %s", t.ID, t.Role, strings.Join(enough, " or "))
	// The token qualifies only by MayJoin, MayManage or MayCompute. With these rights, an
	// administrator with patterns could give itself more rights.
	case t.Role == RoleAdmin && has&^(MayJoin|MayManage|MayCompute) == 0 && !t.Unrestricted():
		return Refuse(Denied, "token %s is limited by patterns, but this needs the role admin for the whole farm", t.ID)
	}
	return Result{Code: OK}
}

// Unrestricted reports whether the patterns match all names. A token with the role "call" is always
// restricted to its own tasks.
func (g *Grant) Unrestricted() bool {
	return g.Role != RoleCall && MatchesAll(g.Namespaces) && MatchesAll(g.Queues) && MatchesAll(g.Handlers)
}

// MatchesAll reports whether one of the patterns is "*".
func MatchesAll(patterns []string) bool { return slices.Contains(patterns, "*") }

// MatchesAny reports whether a name matches one of the patterns.
func MatchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return Matches(p, name) })
}

// Matches reports whether a name matches a pattern in which '*' stands for any text.
func Matches(pattern, name string) bool {
	text, pattern, more := strings.Cut(pattern, "*")
	name, ok := strings.CutPrefix(name, text)
	if !more {
		return ok && name == ""
	}
	for ok {
		text, pattern, more = strings.Cut(pattern, "*")
		if !more {
			return strings.HasSuffix(name, text)
		}
		_, name, ok = strings.Cut(name, text)
	}
	return false
}

func (t *Token) covers(kind string, patterns []string, name string) Result {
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
func (t *Token) CoversNamespace(name string) Result { return t.covers("namespace", t.Namespaces, name) }

// CoversQueue checks that the token applies to a queue.
func (t *Token) CoversQueue(name string) Result { return t.covers("queue", t.Queues, name) }

// OwnsQueue checks that the token may change the settings of a queue, which affect all tasks in it.
// The token must apply to all of these tasks, or have a pattern that sets the queue aside for it.
// Everybody shares the default queue.
func (t *Token) OwnsQueue(name string) Result {
	if r := t.CoversQueue(name); r.Code != OK || (MatchesAll(t.Namespaces) && MatchesAll(t.Handlers)) {
		return r
	}
	if slices.ContainsFunc(t.Queues, func(p string) bool { return Matches(p, name) && !Matches(p, DefaultQueue) }) {
		return Result{Code: OK}
	}
	return Refuse(Denied, "token %s applies only to some of the tasks that queue %s can have, so it cannot change that queue: "+
		"use a token for all namespaces and handlers, or one whose --queue names a queue of its own", t.ID, name)
}

// SeesWorker takes the labels and handlers of a worker, and returns them without the handlers to
// which the token does not apply. sees reports whether a handler is left.
func (t *Token) SeesWorker(has []string) (visible []string, sees bool) {
	for i := range has {
		if t.CoversHandlers(has[i:i+1]).Code == OK {
			visible = append(visible, has[i])
		}
	}
	return visible, kinds.Hosted(visible)
}

// CoversHandlers checks the handlers in a list of labels and handlers.
func (t *Token) CoversHandlers(properties []string) Result {
	for _, p := range properties {
		if name, ok := kinds.HandlerOf(p); ok {
			if r := t.covers("handler", t.Handlers, name); r.Code != OK {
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

// ScopeOf returns the scope of a task or schedule with these properties. o can be nil.
func ScopeOf(by string, kind Kind, namespace string, o *TaskOptions) Scope {
	x := Scope{By: by, Namespace: namespace}
	if o != nil {
		x.Queue, x.Needs, x.Imports = o.Queue, o.Needs, o.ImportNames()
	}
	if kind == Run && x.Queue == "" {
		x.Queue = DefaultQueue
	}
	return x
}

// PrivateCell reports whether the task has neither a namespace nor a handler.
func (x Scope) PrivateCell() bool {
	return x.Namespace == "" && kinds.OfNeeds("", x.Needs).Right != kinds.ByHandler
}

// coversNames checks the namespaces, queue and handler of a task.
func (t *Token) coversNames(x Scope) Result {
	r := t.CoversHandlers(x.Needs)
	if r.Code == OK && x.Namespace != "" {
		r = t.CoversNamespace(x.Namespace)
	}
	for _, name := range x.Imports {
		r = FirstRefusal(r, t.CoversNamespace(name))
	}
	if r.Code == OK && x.Queue != "" {
		r = t.CoversQueue(x.Queue)
	}
	if r.Code == OK && len(t.Namespaces) == 0 && x.PrivateCell() {
		r = Refuse(Denied, "token %s applies only to handlers, so it cannot run cells", t.ID)
	}
	return r
}

// Sees reports whether the token applies to an existing task or schedule. A private cell has no
// name that a pattern could match, so other tokens see it only if they apply to all namespaces, or
// have inherited it.
func (t *Token) Sees(x Scope) bool {
	switch {
	case x.By == t.ID:
		return true
	case t.Role == RoleCall:
		return t.inheritsCall(x)
	case !x.PrivateCell():
		return t.coversNames(x).Code == OK
	case t.Inherits(x.By):
		return len(x.Imports) == 0 || t.coversNames(x).Code == OK
	}
	return MatchesAll(t.Namespaces) && t.coversNames(x).Code == OK
}

// SeesJob reports whether the token applies to a job that was opened with the given token.
func (t *Token) SeesJob(by string) bool { return by == t.ID || t.Unrestricted() || t.Inherits(by) }

// CoversTask checks that the token applies to a task. The task can be nil.
func (t *Token) CoversTask(x *Task) Result {
	if x != nil && !t.Sees(ScopeOf(x.By, x.Kind, x.Namespace, x.Options)) {
		return t.Outside("task", x.ID)
	}
	return Result{Code: OK}
}

// CoversJob checks that the token applies to a job. The job can be nil.
func (t *Token) CoversJob(j *Job) Result {
	switch {
	case j == nil:
		return Result{Code: OK}
	case !t.SeesJob(j.By):
		return t.Outside("job", j.ID)
	// A hand-over checks only the folds of open jobs, so this fold may be beyond the patterns.
	case t.Inherits(j.By):
		return t.CoversFold(j.Fold)
	}
	return Result{Code: OK}
}

// CoversSchedule checks that the token applies to a schedule. The schedule can be nil.
func (t *Token) CoversSchedule(x *Schedule) Result {
	if x != nil && !t.Sees(ScopeOf(x.By, Run, x.Task.Namespace, x.Task.Options)) {
		return t.Outside("schedule", x.Name)
	}
	return Result{Code: OK}
}

// A token with the role "call" changes an object only through the deployed methods. Its only
// commands are Submit and Detach, and it sees only its own tasks.
//
// Most options would give it more power than that. A unique key can suppress a timer. A label, a
// resource or a backoff can stop the queue of an object. A delay or a dependency lets a call start
// after the revocation of the token. So HasOnlyOptionsOfCallers lists the harmless options, and a
// new option is refused until it is listed.

// ProgramNeed is the need of the tasks that run compiled programs.
var ProgramNeed = kinds.Of(string(kinds.Program), "").Capability("")

// OnlyCalls returns the refusal for a token with the role "call" that requests anything but the
// call of a deployed method.
func (t *Token) OnlyCalls() Result {
	return Refuse(Denied, "token %s has the role call, so it can only call deployed methods", t.ID)
}

// CoversCallBody checks that a token with the role "call" applies to the method in the body of a
// task.
func (t *Token) CoversCallBody(body []byte) Result {
	return t.CoversMethod(kinds.CallIn(body))
}

// HasOnlyOptionsOfCallers reports whether a submission has only options that a token with the role
// "call" may use. It clears these options in a copy, and requires that no other is left.
func (c *Submit) HasOnlyOptionsOfCallers() bool {
	rest := *c.Options
	rest.Work, rest.Queue, rest.Key, rest.Trace = "", "", "", ""
	rest.Deadline, rest.Within, rest.Keep = 0, 0, 0
	rest.Needs = slices.DeleteFunc(slices.Clone(rest.Needs), isMetByAllMethodWorkers)
	if rest.Attached != nil && SameAttachments(rest.Attached, rest.Attached.OnlyInput()) {
		rest.Attached = nil
	}
	return rest.None() && c.Retries == 0 && c.Priority == 0 && c.Delay == 0
}

// isMetByAllMethodWorkers reports whether each worker that runs deployed methods meets a need.
func isMetByAllMethodWorkers(need string) bool {
	// A task can need a worker that supports a feature level. The levels from AccountedFiles to
	// Deployments pass.
	for level := uint64(since.Deployments); level >= since.AccountedFiles; level-- {
		if need == kinds.LevelCapability(level) {
			return true
		}
	}
	return need == ProgramNeed
}

// CouldOwn checks that a token with the role "call" could have submitted a live task: the task must
// call one of the token's methods. Tokens with other roles always pass.
func (t *Token) CouldOwn(x *Task) Result {
	switch {
	case t.Role != RoleCall:
		return Result{Code: OK}
	case !x.isClientCall():
		return t.OnlyCalls()
	}
	return t.CoversCallBody(x.ReadBody())
}

// inheritsCall reports whether a task is the call of a method in the token's namespaces, made with
// a revoked token whose work t has inherited.
func (t *Token) inheritsCall(x Scope) bool {
	isCall := x.Namespace != "" && slices.Contains(x.Needs, ProgramNeed)
	return isCall && t.Inherits(x.By) && t.coversNames(x).Code == OK
}

// IsScheduledID reports whether an ID looks like the ID of a schedule's task, as TickID and RunID
// return it.
func IsScheduledID(id string) bool {
	const form = ".20261127T023000Z"
	if len(id) > len(form) {
		end := id[len(id)-len(form):]
		if end[0] == '.' && strings.Map(withoutDigit, end) == ".TZ" {
			return true
		}
	}
	return strings.Contains(id, RunInfix)
}

func withoutDigit(r rune) rune {
	if r >= '0' && r <= '9' {
		return -1
	}
	return r
}

// WorkKind returns the kind of work of a task that a worker runs. o can be nil.
func (o *TaskOptions) WorkKind() *kinds.Kind {
	if o == nil {
		return kinds.Of("", "")
	}
	return kinds.OfNeeds(o.Work, o.Needs)
}

// MayStart checks that the token has the right for a kind of work.
func (t *Token) MayStart(k *kinds.Kind) Result {
	switch {
	case t.Role == RoleAdmin && t.Unrestricted(): // it may start every kind
	case k.Right == kinds.Administrators:
		return Refuse(Denied, "token %s cannot run work of the kind %s: this needs the role admin for the whole farm", t.ID, k.Name)
	case k.Right == kinds.ByAllowance && !slices.Contains(t.Allow, string(k.Name)):
		return Refuse(Denied, `token %s may not run %s: an administrator can create one with "farm token create --allow %[2]s"`, t.ID, k.Name.Plural())
	}
	return Result{Code: OK}
}

// LackedGrant returns the first grant that a subtask asks for and its parent lacks, or "". had and
// asked are the needs of the parent and of the subtask. A grant is a need that gives a task access
// to the network or to a folder of its worker.
func LackedGrant(had, asked []string) string {
	for _, need := range kinds.GrantsIn(asked) {
		includes := func(has string) bool {
			g, ok := kinds.GrantOf(has)
			return ok && slices.Contains(g.Offered(), need)
		}
		if !slices.ContainsFunc(had, includes) {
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
func (t *Token) MayReadEnvironment(by string, o *TaskOptions) bool {
	// OutsiderChose is set if another token has chosen the work.
	hasChosen := by == t.ID && o.OutsiderParts()&OutsiderChose == 0
	return hasChosen || t.May(MayManage).Code == OK
}
