package scheduler

import "farm/internal/work/kinds"

// A worker can run the programs and commands of one token without the sandbox. But a task keeps its token when another
// token retries it, and the tasks of a schedule or of a handler have the token of their origin. Such a task records that
// an outsider has had a part in it, and its worker then does not take it for the work of its token alone.
//
// For example, Ann's command has failed on her own machine, which runs her work without the
// sandbox. If Bob retries that task, he decides that it runs a second time, so it gets the part
// outsiderStarted, and Ann's worker treats it like the work of a stranger. A retry by Ann removes
// the part. But if a handler on Bob's worker has submitted the command for a task of Ann, Bob has
// chosen its text. It has the part outsiderChose, which stays through every retry.

// optOutsiders is the tag of TaskOptions.outsiders.
const optOutsiders = 190

// outsiders is the set of the parts that other tokens have had in a task.
type outsiders uint8

const (
	// outsiderStarted means that another token has retried the task, or has run or resumed its schedule. It ends
	// when the token of the task does so itself.
	outsiderStarted outsiders = 1 << iota
	// outsiderChose means that another token has chosen the work. A retry does not change that.
	outsiderChose
)

func (o *TaskOptions) outsiderParts() outsiders {
	if o == nil {
		return 0
	}
	return o.outsiders
}

// Requester returns the token by which a worker decides about the sandbox. If another token has had a part in the
// task, the result is the ID of no token. A deployment offers its methods to all callers, so they are no outsiders.
func (t *TaskRecord) Requester() string {
	if d := t.Deployment(); d != nil {
		return d.By
	}
	if t.Options.outsiderParts() != 0 {
		return t.By + kinds.WithOutsider
	}
	return t.By
}

// isOutsider reports whether the current command comes from a token other than owner, and whether the level records that.
func (a *accessControl) isOutsider(owner string, level uint64) bool {
	return level >= NotedOutsiders && a.actor != "" && a.actor != owner
}

// afterStart returns the parts of outsiders in some work of owner that the current command starts.
func (a *accessControl) afterStart(o *TaskOptions, owner string, level uint64) outsiders {
	parts := o.outsiderParts()
	switch {
	case !leadsToMachineCode(o), a.actor == "":
		return parts
	case a.isOutsider(owner, level):
		return parts | outsiderStarted
	}
	return parts &^ outsiderStarted
}

// leadsToMachineCode reports whether a task is a program or command, or can submit one. A cell cannot.
func leadsToMachineCode(o *TaskOptions) bool { return o.workKind().Name != kinds.Cell }

// recordStarter records who runs a task again.
func (a *accessControl) recordStarter(t *TaskRecord, level uint64) {
	if t.Options != nil {
		t.Options.outsiders = a.afterStart(t.Options, t.By, level)
	}
}

// inheritOutsiders passes the parts of outsiders on to a new child. The bearer of a worker's token chooses what its
// handlers submit.
func (a *accessControl) inheritOutsiders(child, parent *TaskRecord, level uint64) {
	if !leadsToMachineCode(child.Options) {
		return
	}
	child.Options.outsiders |= parent.Options.outsiderParts()
	if parent.Options.workKind().Name == kinds.Handler && a.isOutsider(parent.By, level) {
		child.Options.outsiders |= outsiderChose
	}
}

// withOutsiders returns the task of a schedule with other parts of outsiders.
func (c *Submit) withOutsiders(parts outsiders) *Submit {
	if c.Options.outsiderParts() == parts || !leadsToMachineCode(c.Options) {
		return c
	}
	x := *c
	x.Options = c.Options.clone()
	x.Options.outsiders = parts
	return &x
}

// startedTask returns the task of a schedule that the current command runs or resumes.
func (a *accessControl) startedTask(x *Schedule, level uint64) *Submit {
	return x.Task.withOutsiders(a.afterStart(x.Task.Options, x.By, level))
}

// handedTask returns the task of a schedule that the current command hands over to a token. A token that takes a
// schedule itself accepts its work.
func (a *accessControl) handedTask(x *Schedule, token string, level uint64) *Submit {
	switch {
	case a.actor == token:
		return x.Task.withOutsiders(0)
	case a.isOutsider(token, level) && x.By != token:
		return x.Task.withOutsiders(outsiderChose)
	}
	return x.Task
}

// CanLend reports whether a command can start work that has another token than its client call.
func CanLend(c Command) bool {
	as, hasToken := c.(*As)
	return hasToken && rowOf(as.Command).canLend()
}

// LendingAllowed is the check that a leader makes before the log while the farm is below the level NotedOutsiders. It
// refuses to start the programs and commands of another token that may do without the sandbox. farm permits that only to
// administrators.
func (s *State) LendingAllowed(actor string, c Command) Result {
	work := rowOf(c).workStarted(s, c)
	owner, o := work.owner, work.options
	own := actor == "" || owner == "" || owner == actor
	if s.Level >= NotedOutsiders || own || o.workKind().Right != kinds.ByAllowance {
		return Result{Code: OK}
	}
	if t := s.Token(owner); t != nil && t.May(MayManage).Code != OK {
		return Result{Code: OK}
	}
	return refuse(Denied, "token %s cannot start %s with the rights of token %s, which may do without the sandbox: use that token, "+
		"or wait until all nodes are upgraded to feature level %d", actor, o.workKind().Name.Plural(), owner, NotedOutsiders)
}
