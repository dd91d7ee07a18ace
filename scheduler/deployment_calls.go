package scheduler

import (
	"slices"

	"farm/internal/work/kinds"
)

// A live call of a method in a deployed namespace points to the present version. That version supplies the program, the
// shared files, the grants and the least resources, whatever the task's record has. The pointer follows from the records,
// so a new version rewrites no waiting task.
//
// A new version revokes the running calls in the command that makes it the present one. So each report that Step accepts
// afterwards comes from the new code.
//
// The caller chooses only a method and its arguments, and the token that has deployed the program has chosen all the rest.
// So the caller needs no allowance for programs, and the subtasks have the rights of that other token.

// callsMethod reports whether a task or submission with these fields runs a program in its namespace. o can be nil.
func callsMethod(namespace, job string, o *TaskOptions) bool {
	if o == nil || o.Work == "" { // a cell or a handler
		return false
	}
	return kinds.CallsMethod(kinds.Target{Kind: kinds.Name(o.Work), InNamespace: namespace != "", InJob: job != ""})
}

func (c *Submit) callsMethod() bool     { return callsMethod(c.Namespace, c.Job, c.Options) }
func (t *TaskRecord) callsMethod() bool { return callsMethod(t.Namespace, t.Job, t.Options) }

// hasProgram reports whether options bring their own program. o can be nil.
func (o *TaskOptions) hasProgram() bool { return o.attached().parts()&kinds.Executables != 0 }

// deploymentFor returns the version that runs a submission, or nil.
func (l *deploymentList) deploymentFor(c *Submit) *Deployment {
	if !c.callsMethod() {
		return nil
	}
	return l.of(c.Namespace)
}

// Deployment returns the version that runs a live task, or nil.
func (t *TaskRecord) Deployment() *Deployment {
	if t.Options == nil {
		return nil
	}
	return t.Options.deployment
}

// beginCall prepares a task that becomes live, before it joins the placement.
func (s *State) beginCall(t *TaskRecord) {
	if t.callsMethod() {
		t.Options.deployment = s.DeploymentOf(t.Namespace)
		s.messages.add(t)
	}
}

// endCall is the opposite of beginCall.
func (l messageList) endCall(t *TaskRecord) {
	if t.callsMethod() {
		t.Options.deployment = nil
		l.remove(t)
	}
}

// belongsToCode reports whether a need comes with a program, so that the deployment decides it.
func belongsToCode(need string) bool {
	_, isArch := kinds.ArchOf(need)
	return isArch || kinds.IsGrant(need)
}

// Needs returns the labels, handlers and grants that the worker of a live task must have. The caller must not change them.
func (t *TaskRecord) Needs() []string {
	d := t.Deployment()
	switch {
	case t.Options == nil:
		return nil
	case d == nil:
		return t.Options.Needs
	}
	needs := d.Needs
	for _, need := range t.Options.Needs {
		if i, found := slices.BinarySearch(needs, need); !found && !belongsToCode(need) {
			needs = slices.Insert(slices.Clone(needs), i, need)
		}
	}
	return needs
}

// ownCodeAllowed checks that a submission brings no other code, files or grants than the deployment of its namespace.
func (l *deploymentList) ownCodeAllowed(c *Submit) Result {
	d := l.deploymentFor(c)
	if d == nil {
		return Result{Code: OK}
	}
	other := d.differenceTo(c.Options)
	if other == "" {
		return Result{Code: OK}
	}
	return refuse(Conflict, `namespace %s runs version %d of the deployment %s, but the call brings %s: `+
		`name only the namespace and the method, or change the deployment with "farm deploy"`, c.Namespace, d.Version, d.Pattern, other)
}

// differenceTo names what a call brings that the version does not have. It returns "" if there is nothing.
func (d *Deployment) differenceTo(o *TaskOptions) string {
	switch own := o.Attached; {
	case o.hasProgram() && !isSameProgram(own.Program, d.Attached.Program):
		return "other code"
	case own != nil && own.Shared != nil && !sameAttachments(&Attachments{Shared: own.Shared}, &Attachments{Shared: d.Attached.Shared}):
		return "other files"
	case lackedGrant(d.Needs, o.Needs) != "":
		return "further grants"
	}
	return ""
}

// isSameProgram reports whether two programs have a common architecture, and are equal for all common ones.
func isSameProgram(a, b []Executable) (common bool) {
	for i := range a {
		j := slices.IndexFunc(b, func(x Executable) bool { return x.Arch == a[i].Arch })
		if j < 0 {
			continue
		}
		if !slices.Equal(a[i].Content.Chunks, b[j].Content.Chunks) {
			return false
		}
		common = true
	}
	return common
}

// withoutCode returns a submission without the program, the files and the grants that a deployment replaces.
func (l *deploymentList) withoutCode(c *Submit) *Submit {
	if l.deploymentFor(c) == nil {
		return c
	}
	x, o := *c, *c.Options
	x.Options = &o
	o.Attached = o.Attached.onlyInput()
	o.Needs = slices.DeleteFunc(slices.Clone(o.Needs), belongsToCode)
	return &x
}

// onlyInput returns the attached arguments of a call, or nil. a can be nil.
func (a *Attachments) onlyInput() *Attachments {
	if a == nil || a.Input == nil {
		return nil
	}
	return &Attachments{Input: a.Input}
}

// callAllowed checks that the call of a method has code to run. A message is refused here, while its sender can still fail.
func (l *deploymentList) callAllowed(namespace string, o *TaskOptions, body []byte, level uint64) Result {
	d := l.of(namespace)
	if d == nil && (o.hasProgram() || level < Deployments) {
		return Result{Code: OK}
	}
	switch method := kinds.CallIn(body); {
	case d == nil:
		return refuse(NotFound, `namespace %s has no deployment that could run %.200s: use "farm deploy", or give the program with the call`, namespace, method)
	case !d.hasMethod(method):
		return refuse(NotFound, `version %d of the deployment %s has no method %.200s: "farm deployment show" lists the methods`, d.Version, d.Pattern, method)
	}
	return Result{Code: OK}
}

// runsNoOwnCode reports whether a task or submission is a call that only a deployment can run.
func (l *deploymentList) runsNoOwnCode(namespace, job string, o *TaskOptions, level uint64) bool {
	if level < Deployments || !callsMethod(namespace, job, o) {
		return false
	}
	return !o.hasProgram() || l.of(namespace) != nil
}

// startsNoOwnCode is runsNoOwnCode for a submission.
func (l *deploymentList) startsNoOwnCode(c *Submit, level uint64) bool {
	return l.runsNoOwnCode(c.Namespace, c.Job, c.Options, level)
}

// subtaskToken returns the token whose rights the subtasks of a live task have.
func (t *TaskRecord) subtaskToken() string {
	if d := t.Deployment(); d != nil {
		return d.By
	}
	return t.By
}

// permitsSubtask checks the token of a subtask.
func (s *State) permitsSubtask(parent *TaskRecord, c *Submit) Result {
	r, d := s.permitsWork(parent.subtaskToken(), c), parent.Deployment()
	if r.Code == OK || d == nil {
		return r
	}
	receiver := s.deployments.deploymentFor(c)
	staysInService := d == receiver || d.switchesWith(receiver)
	if _, lasts := s.access.tokenOfWork(d.By, s.Clock, s.Level); lasts.Code != OK && staysInService {
		r = s.coversSubmit(receiver.remainingRights(), c)
	}
	if r.Code != OK {
		r.Detail += "; a deployed method has the rights of the token that has deployed it"
	}
	return r
}

// remainingRights stands for the deploying token after its revocation, so that the messages and timers within its service go on.
func (d *Deployment) remainingRights() *Token {
	return &Token{ID: d.By, Grant: Grant{Role: RoleRun, Namespaces: []string{d.Pattern}, Queues: []string{"*"}}}
}

// callsIn returns the live calls in the namespaces of a pattern, by their Order.
func (l *liveList) callsIn(pattern string) []*TaskRecord {
	return l.where(func(t *TaskRecord) bool { return t.callsMethod() && matches(pattern, t.Namespace) })
}

// neededMethod is a method that some work needs. It is zero if there is no such work.
type neededMethod struct {
	caller, method string
	advice         string // for the end of a refusal; can be empty
}

// findCaller names a loop, one of the calls, or a schedule in the namespaces of the pattern, whose
// method is wanted. A loop comes before its parts, because cancelling those would make it fail.
func (s *State) findCaller(pattern string, calls []*TaskRecord, wanted func(method string) bool) (found neededMethod) {
	for w := range s.lasting(forCallers) {
		method := kinds.CallIn(w.next.Body)
		if !wanted(method) || !w.callsIn(pattern) {
			continue
		}
		found = neededMethod{caller: w.label(), method: method, advice: w.howToStop()}
		if w.kind == lastingLoop {
			return found
		}
		break
	}
	for _, t := range calls {
		if method := kinds.CallIn(t.ReadBody()); wanted(method) && s.pending.cancellationOf(t) == nil {
			return neededMethod{caller: "the waiting task " + t.ID, method: method}
		}
	}
	return found
}

// callsIn reports whether some work will call a method in a namespace of a pattern. A failed or
// stopped loop does not count: its user may deploy a repair, and then resumes it with any method.
func (w *lastingWork) callsIn(pattern string) bool {
	if w.step != nil && !w.step.createsParts() {
		return false
	}
	return slices.ContainsFunc(w.namespaces, func(name string) bool {
		return callsMethod(name, "", w.next.Options) && matches(pattern, name)
	})
}

// switchCalls gives live calls a new version, or none. No attempt of an earlier one can succeed afterwards.
func (s *State) switchCalls(calls []*TaskRecord, d *Deployment) {
	for _, t := range calls { // first, because the booking of an attempt depends on its version
		switch {
		case t.State != Running:
		case t.IsTransaction(): // only the report of a faulty worker makes a call one
			s.revokeTransaction(t)
		default:
			s.revokeWithSuccessors(t)
		}
	}
	for _, t := range slices.DeleteFunc(calls, func(t *TaskRecord) bool { return t.State.Final() }) {
		if t.Options.resumable != nil {
			t.dropResumable()
			s.touch(t)
		}
		t.Options.deployment = d
		s.memory.backlogs.move(t)
		s.placement.SetAvoided(&t.placing, nil) // see placement.SetRequirement
		s.placement.SetPool(&t.placing, t.deployedPool())
		t.updateRequirement(s.placement)
		s.updateBars(t)
		s.updateSide(t)
	}
	s.reviewPlaces()
}
