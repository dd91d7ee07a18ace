package scheduler

import (
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// handOverToken gives all work of one token to another. The successor must be able to submit that
// work itself, so that a hand-over never lets it run anything beyond its rights. Tasks and jobs
// keep the ID of the old token, which [access.TokenList.OwnerOf] maps to the successor. Only
// schedules are rewritten.
func (s *State) handOverToken(c *record.HandOverToken) record.Result {
	if r := s.access.HandOverAllowed(c, s.moment()); r.Code != record.OK {
		return r
	}
	if r := s.couldSubmitWorkOf(s.Token(c.To), c.From); r.Code != record.OK {
		return r
	}
	// The set has the tokens that still have work, and so must keep leading to their successor.
	if r := s.access.HandOver(c, s.requesters(forPredecessors), s.moment()); r.Code != record.OK {
		return r
	}
	for _, x := range s.Schedules() {
		if x.By == c.From {
			s.giveSchedule(x, c.To)
		}
	}
	s.access.Audit(s.moment(), access.AdminEvents, "token.handover", c.From, "to token "+c.To)
	return record.Result{Code: record.OK}
}

// couldSubmitWorkOf checks that successor has the rights for the lasting work of the token from:
// all that can still run or create tasks, such as its loops, schedules and live tasks.
func (s *State) couldSubmitWorkOf(successor *record.Token, from string) record.Result {
	for w := range s.lasting(forSuccessor) {
		if s.access.Tokens.OwnerOf(w.by) != from {
			continue
		}
		if r := s.couldContinue(successor, &w); r.Code != record.OK {
			r = record.Refuse(record.Conflict, "the new token could not submit %s %s: %s", lastingNouns[w.kind], w.name, r.Detail)
			r.Detail += w.howToStop()
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// couldContinue checks that a token has the rights for all that some work will run.
func (s *State) couldContinue(successor *record.Token, w *lastingWork) record.Result {
	switch t := w.task; {
	case t != nil:
		return record.FirstRefusal(successor.CouldOwn(t), s.couldSubmit(successor, t.Kind, t.Namespace, t.Options))
	case w.deployment != nil:
		return s.permits(successor, &record.Deploy{Deployment: *w.deployment})
	case w.job != nil:
		return record.FirstRefusal(successor.May(record.MayRun), successor.CoversFold(w.job.Fold))
	case w.step != nil && !w.step.NeedsItsToken():
		return record.Result{Code: record.OK}
	}
	r := successor.May(record.MayRun) // a loop or schedule, which creates w.next in each namespace
	for _, namespace := range w.namespaces {
		r = record.FirstRefusal(r, s.couldSubmit(successor, record.Run, namespace, w.next.Options))
	}
	return r
}

// couldSubmit checks the allowances and the patterns of a token against a task. A deployed call
// needs no allowance.
func (s *State) couldSubmit(t *record.Token, kind record.Kind, namespace string, o *record.TaskOptions) record.Result {
	r := record.Result{Code: record.OK}
	if !s.deployments.RunsNoOwnCode(namespace, "", o, s.Level) {
		r = s.access.MayStartKind(t, o, s.Level)
	}
	if r.Code != record.OK || t.Unrestricted() {
		return r
	}
	return t.CoversWork(kind, namespace, o)
}

// giveSchedule makes a token the owner of a schedule.
func (s *State) giveSchedule(x *record.Schedule, token string) {
	x.Task = s.access.HandedTask(x, token, s.Level)
	x.By, x.Problem = token, ""
	s.schedules.Put(x)
}

// mayRunAgain checks that a token with patterns can retry a task: its own, or one that it has
// inherited or can adopt.
func (s *State) mayRunAgain(t *record.Token, x *record.Task) record.Result {
	if !t.Inherits(x.By) && !s.access.Orphaned(x, s.moment()) {
		return t.Owns("task", x.ID, x.By)
	}
	r := record.FirstRefusal(t.CoversTask(x), t.CoversWork(x.Kind, x.Namespace, x.Options))
	if x.Job == "" {
		return r
	}
	return record.FirstRefusal(r, t.CoversJob(s.Job(x.Job)))
}

// adoptIfOrphaned gives a task to the token that retries it (access.Actor), if the task's own token
// was revoked and has no successor. The task that begins a fold keeps its token, because its job
// recognises it by that common token.
func (s *State) adoptIfOrphaned(t *record.Task) {
	if s.access.Actor == "" || !s.access.Orphaned(t, s.moment()) {
		return
	}
	if job, ok := strings.CutSuffix(t.ID, names.BeginSuffix); ok && s.Job(job) != nil {
		return
	}
	t.By = s.access.Actor
	if record.LeadsToMachineCode(t.Options) { // the revoked token has chosen the work
		t.Options.Outsiders |= record.OutsiderChose
	}
}

// PermitsSubtask checks that the workers of a task's ancestors let it use namespaces. worker is the
// token of the task's own worker, or empty.
func (s *State) PermitsSubtask(t *record.Task, worker string, namespaces ...string) record.Result {
	k := t.Options.Confinement() // the patterns of the ancestors' workers, or nil
	if k == nil {
		return record.Result{Code: record.OK}
	}
	return k.With(s.Token(worker)).Covers(namespaces...)
}

// staysConfined checks the namespaces that a subtask names. It also checks those that the subtask
// would read through the result of a dependency, or change through the fold of another job than its
// parent's.
func (s *State) staysConfined(parent *record.Task, c *record.Submit) record.Result {
	k := c.Options.Confinement()
	if k == nil {
		return record.Result{Code: record.OK}
	}
	names := append(c.Options.ImportNames(), c.Namespace)
	if j := s.jobs.FindOpen(c.Job); j != nil && c.Job != parent.Job {
		names = append(names, j.Fold)
	}
	for _, id := range c.Options.After[:min(len(c.Options.After), record.MaxAfter)] { // submitAllowed refuses more
		if x := s.Task(id); x != nil {
			names = append(names, x.Namespaces()...)
		}
	}
	return k.Covers(names...)
}

// CanLend reports whether a command can start work that has another token than its client call.
func CanLend(c record.Command) bool {
	as, hasToken := c.(*record.As)
	return hasToken && commandSpecOf(as.Command).canLend()
}

// LendingAllowed is the check that a leader makes before the log while the farm is below the level
// NotedOutsiders. It refuses to start the programs and commands of another token that may do
// without the sandbox. farm permits that only to administrators.
func (s *State) LendingAllowed(actor string, c record.Command) record.Result {
	work := commandSpecOf(c).workStarted(s, c)
	owner, o := work.owner, work.options
	own := actor == "" || owner == "" || owner == actor
	if s.Level >= since.NotedOutsiders || own || o.WorkKind().Right != kinds.ByAllowance {
		return record.Result{Code: record.OK}
	}
	// An owner that is known not to be an administrator has the sandbox anyway.
	if t := s.Token(owner); t != nil && t.May(record.MayManage).Code != record.OK {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Denied, "token %s cannot start %s with the rights of token %s, which may do without the sandbox: use that token, "+
		"or wait until all nodes are upgraded to feature level %d", actor, o.WorkKind().Name.Plural(), owner, since.NotedOutsiders)
}
