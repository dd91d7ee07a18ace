package active

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// DeploymentFor returns the version that runs a submission, or nil.
func (l *Deployments) For(c *record.Submit) *record.Deployment {
	if !c.CallsMethod() {
		return nil
	}
	return l.Of(c.Namespace)
}

// EndCall is the opposite of beginCall.
func (l Messages) EndCall(t *record.Task) {
	if t.CallsMethod() {
		t.Options.Deployment = nil
		l.remove(t)
	}
}

// OwnCodeAllowed checks that a submission brings no other code, files or grants than the deployment
// of its namespace.
func (l *Deployments) OwnCodeAllowed(c *record.Submit) record.Result {
	d := l.For(c)
	if d == nil {
		return record.Result{Code: record.OK}
	}
	other := d.DifferenceTo(c.Options)
	if other == "" {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Conflict, `namespace %s runs version %d of the deployment %s, but the call brings %s: `+
		`name only the namespace and the method, or change the deployment with "farm deploy"`, c.Namespace, d.Version, d.Pattern, other)
}

// WithoutCode returns a submission without the program, the files and the grants that a deployment
// replaces.
func (l *Deployments) WithoutCode(c *record.Submit) *record.Submit {
	if l.For(c) == nil {
		return c
	}
	x, o := *c, *c.Options
	x.Options = &o
	o.Attached = o.Attached.OnlyInput()
	o.Needs = slices.DeleteFunc(slices.Clone(o.Needs), record.BelongsToCode)
	return &x
}

// CallAllowed checks that the call of a method has code to run. A message is refused here, while
// its sender can still fail.
func (l *Deployments) CallAllowed(namespace string, o *record.TaskOptions, body []byte, level uint64) record.Result {
	d := l.Of(namespace)
	if d == nil && (o.HasProgram() || level < since.Deployments) {
		return record.Result{Code: record.OK}
	}
	switch method := kinds.CallIn(body); {
	case d == nil:
		return record.Refuse(record.NotFound, `namespace %s has no deployment that could run %.200s: use "farm deploy", or give the program with the call`, namespace, method)
	case !d.HasMethod(method):
		return record.Refuse(record.NotFound, `version %d of the deployment %s has no method %.200s: "farm deployment show" lists the methods`, d.Version, d.Pattern, method)
	}
	return record.Result{Code: record.OK}
}

// RunsNoOwnCode reports whether a task or submission is a call that only a deployment can run.
func (l *Deployments) RunsNoOwnCode(namespace, job string, o *record.TaskOptions, level uint64) bool {
	if level < since.Deployments || !record.CallsMethod(namespace, job, o) {
		return false
	}
	return !o.HasProgram() || l.Of(namespace) != nil
}

// StartsNoOwnCode is RunsNoOwnCode for a submission.
func (l *Deployments) StartsNoOwnCode(c *record.Submit, level uint64) bool {
	return l.RunsNoOwnCode(c.Namespace, c.Job, c.Options, level)
}

// CallsIn returns the live calls in the namespaces of a pattern, by their Order.
func (l *OrderedTasks) CallsIn(pattern string) []*record.Task {
	return l.Where(func(t *record.Task) bool { return t.CallsMethod() && record.Matches(pattern, t.Namespace) })
}

// The states in the pending event of a Drop.
const (
	WithTimers = 1 // it cancels all timers
	OnlyBound  = 8 // it cancels the named timers and the replies; only below the level EndedTimers
	OnlyOwn    = 9 // it cancels the messages of the namespace to itself, except for those that a loop runs or ends
)

// Cancels reports whether a task belongs to a cancellation.
func (n *PendingEvent) Cancels(t *record.Task) bool {
	switch {
	case t.Order > n.UpTo:
		return false
	case n.Remover == "":
		return t.CallsMethod() && record.Matches(n.Name, t.Namespace)
	case t.Namespace != n.Name:
		return false
	case n.State == WithTimers:
		return t.EndsWithTimers()
	case n.State == OnlyBound:
		return t.Source().Bound()
	case n.State == OnlyOwn:
		isRemover := t.ID == n.Remover // a transaction has not ended when it removes a namespace
		belongsToLoop := t.Link() != nil && t.Link().InLoop && !t.Source().Bound()
		return t.IsOwnMessage() && !isRemover && !belongsToLoop
	}
	return t.IsOwnMessage()
}

// isOwnRemoval reports whether a method has removed its own namespace.
func (n *PendingEvent) isOwnRemoval() bool {
	return n.Remover != "" && n.State == 0
}

func (n *PendingEvent) cause() string {
	if n.Remover == "" {
		return "its deployment was removed"
	}
	return "task " + n.Remover + " has removed the namespace"
}

// ApplyCause records the reason of a cancellation in a task that ends in this entry.
func (l *OrderedTasks) ApplyCause(t *record.Task, n *PendingEvent, level uint64) {
	t.AddCause(n.cause())
	if n.isOwnRemoval() {
		l.dismissMessage(t, level)
	}
}

// CancellationOf returns the unfinished cancellation that will end a task, or nil.
func (p *PendingChanges) CancellationOf(t *record.Task) *PendingEvent {
	for i := range p.Cancelled.list {
		if n := &p.Cancelled.list[i]; n.Cancels(t) {
			return n
		}
	}
	return nil
}
