package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/kinds"
)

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
	// RoleCall needs the level finalAnswers. See access_caller.go.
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
		return refuse(Denied, "token %s has the role %s, but this needs the role %s", t.ID, t.Role, strings.Join(enough, " or "))
	case t.Role == RoleAdmin && has&^(MayJoin|MayManage|MayCompute) == 0 && !t.Unrestricted(): // it could give itself more rights
		return refuse(Denied, "token %s is limited by patterns, but this needs the role admin for the whole farm", t.ID)
	}
	return Result{Code: OK}
}

// Unrestricted reports whether the patterns match all names. The role call is always restricted to its own tasks.
func (g *Grant) Unrestricted() bool {
	return g.Role != RoleCall && matchesAll(g.Namespaces) && matchesAll(g.Queues) && matchesAll(g.Handlers)
}

func matchesAll(patterns []string) bool { return slices.Contains(patterns, "*") }

func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return matches(p, name) })
}

// matches reports whether a name matches a pattern in which '*' stands for any text.
func matches(pattern, name string) bool {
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
	if !strings.Contains(name, "/") && matchesAny(patterns, name) {
		return Result{Code: OK}
	}
	return t.outside(kind, name)
}

func (t *Token) outside(kind, name string) Result {
	return refuse(Denied, "token %s does not apply to %s %s", t.ID, kind, name)
}

// CoversNamespace checks that the token applies to a namespace.
func (t *Token) CoversNamespace(name string) Result { return t.covers("namespace", t.Namespaces, name) }

// CoversQueue checks that the token applies to a queue.
func (t *Token) CoversQueue(name string) Result { return t.covers("queue", t.Queues, name) }

// OwnsQueue checks that the token may change the settings of a queue, which affect all tasks in it. The token
// must apply to all of these tasks, or have a pattern that sets the queue aside for it. Everybody shares the
// default queue.
func (t *Token) OwnsQueue(name string) Result {
	if r := t.CoversQueue(name); r.Code != OK || matchesAll(t.Namespaces) && matchesAll(t.Handlers) {
		return r
	}
	if slices.ContainsFunc(t.Queues, func(p string) bool { return matches(p, name) && !matches(p, DefaultQueue) }) {
		return Result{Code: OK}
	}
	return refuse(Denied, "token %s applies only to some of the tasks that queue %s can have, so it cannot change that queue: "+
		"use a token for all namespaces and handlers, or one whose --queue names a queue of its own", t.ID, name)
}

// SeesWorker returns the labels of a worker with those handlers to which the token applies, and reports
// whether there is such a handler.
func (t *Token) SeesWorker(has []string) (visible []string, sees bool) {
	for i := range has {
		if t.coversHandlers(has[i:i+1]).Code == OK {
			visible = append(visible, has[i])
		}
	}
	return visible, kinds.Hosted(visible)
}

// coversHandlers checks the handlers in a list of labels and handlers.
func (t *Token) coversHandlers(properties []string) Result {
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
	By        string
	Namespace string
	Queue     string // empty if the task needs no worker
	Needs     []string
	Imports   []string
}

func scopeOf(by string, kind Kind, namespace string, o *TaskOptions) Scope {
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
	r := t.coversHandlers(x.Needs)
	if r.Code == OK && x.Namespace != "" {
		r = t.CoversNamespace(x.Namespace)
	}
	for _, name := range x.Imports {
		r = firstRefusal(r, t.CoversNamespace(name))
	}
	if r.Code == OK && x.Queue != "" {
		r = t.CoversQueue(x.Queue)
	}
	if r.Code == OK && len(t.Namespaces) == 0 && x.PrivateCell() {
		r = refuse(Denied, "token %s applies only to handlers, so it cannot run cells", t.ID)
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
	case t.inherits(x.By):
		return len(x.Imports) == 0 || t.coversNames(x).Code == OK
	}
	return matchesAll(t.Namespaces) && t.coversNames(x).Code == OK
}

// SeesJob reports whether the token applies to a job that the token by has opened.
func (t *Token) SeesJob(by string) bool { return by == t.ID || t.Unrestricted() || t.inherits(by) }

// CoversTask checks that the token applies to a task. The task can be nil.
func (t *Token) CoversTask(x *TaskRecord) Result {
	if x != nil && !t.Sees(scopeOf(x.By, x.Kind, x.Namespace, x.Options)) {
		return t.outside("task", x.ID)
	}
	return Result{Code: OK}
}

// CoversJob checks that the token applies to a job. The job can be nil.
func (t *Token) CoversJob(j *Job) Result {
	switch {
	case j == nil:
		return Result{Code: OK}
	case !t.SeesJob(j.By):
		return t.outside("job", j.ID)
	case t.inherits(j.By): // a job that had finished before the hand-over can have any fold
		return t.coversFold(j.Fold)
	}
	return Result{Code: OK}
}

// CoversSchedule checks that the token applies to a schedule. The schedule can be nil.
func (t *Token) CoversSchedule(x *Schedule) Result {
	if x != nil && !t.Sees(scopeOf(x.By, Run, x.Task.Namespace, x.Task.Options)) {
		return t.outside("schedule", x.Name)
	}
	return Result{Code: OK}
}
