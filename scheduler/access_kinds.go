package scheduler

import (
	"slices"

	"farm/internal/work/kinds"
)

// workKind returns the kind of work of a task that a worker runs. o can be nil.
func (o *TaskOptions) workKind() *kinds.Kind {
	if o == nil {
		return kinds.Of("", "")
	}
	return kinds.OfNeeds(o.Work, o.Needs)
}

// kindAllowed checks that the farm's level accepts the kind of work that options state. Its text is the
// same whether or not this build knows the kind.
func (a *accessControl) kindAllowed(o *TaskOptions, level uint64) Result {
	if o == nil || o.Work == "" {
		return Result{Code: OK}
	}
	switch k := o.workKind(); {
	case level < max(k.Level, StatedKinds) || k.Stated() == "":
		return refuse(Invalid, "feature level %d has no such kind of work", level)
	case kinds.Hosted(o.Needs): // a worker with that handler would get the task
		return refuse(Invalid, "a task of the kind %s cannot need a handler", k.Name)
	case k.Secured && a.trust.Stage < StageSecured:
		return refuse(Denied, `a farm that accepts clients without a token never runs %s, because anybody could use its machines: `+
			`secure it with "farm secure"`, k.Name.Plural())
	}
	return Result{Code: OK}
}

// mayStartKind checks that a token has the right for the kind of work that options state. The
// patterns of the token decide about the other rights.
func (a *accessControl) mayStartKind(t *Token, o *TaskOptions, level uint64) Result {
	if o == nil || o.Work == "" {
		return Result{Code: OK}
	}
	if r := a.kindAllowed(o, level); r.Code != OK {
		return r
	}
	return t.mayStart(o.workKind())
}

// mayStart checks that the token has the right for a kind of work.
func (t *Token) mayStart(k *kinds.Kind) Result {
	switch {
	case t.Role == RoleAdmin && t.Unrestricted():
	case k.Right == kinds.Administrators:
		return refuse(Denied, "token %s cannot run work of the kind %s: this needs the role admin for the whole farm", t.ID, k.Name)
	case k.Right == kinds.ByAllowance && !slices.Contains(t.Allow, string(k.Name)):
		return refuse(Denied, `token %s may not run %s: an administrator can create one with "farm token create --allow %[2]s"`, t.ID, k.Name.Plural())
	}
	return Result{Code: OK}
}

// mayPassKind checks that the attempt of a task can submit work that needs an allowance. The token of the
// task is not enough, because others have written the report. A program can submit itself, with the grants
// that it has. A handler can submit what the token of its worker allows.
func (s *State) mayPassKind(t *TaskRecord, c *Submit) Result {
	if c.Options == nil || c.Options.Work == "" || s.deployments.startsNoOwnCode(c, s.Level) {
		return Result{Code: OK}
	}
	switch k, parent := c.Options.workKind(), t.Options.workKind(); {
	case k.Right != kinds.ByAllowance, parent.Name == kinds.Handler && s.access.actor == "":
		return Result{Code: OK}
	case parent.Name == kinds.Handler:
		worker, r := s.ValidToken(s.access.actor)
		if r.Code != OK {
			return r
		}
		return worker.mayStart(k)
	case parent != k || !k.Has(kinds.Executables):
		return refuse(Denied, "a task of the kind %s cannot submit %s", parent.Name, k.Name.Plural())
	}
	if own, asked := s.AttachmentsOf(t), c.attachmentsIn(s.jobs.open[c.Job]); own == nil || asked == nil ||
		!sameAttachments(&Attachments{Program: own.Program}, &Attachments{Program: asked.Program}) {
		return refuse(Denied, "a program can submit only its own functions")
	}
	if need := lackedGrant(t.Needs(), c.Options.Needs); need != "" {
		return refuse(Denied, "a program cannot pass on %q, which it does not have", need)
	}
	return Result{Code: OK}
}

// lackedGrant returns the first grant among the needs asked that the needs had do not include, or "".
func lackedGrant(had, asked []string) string {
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
