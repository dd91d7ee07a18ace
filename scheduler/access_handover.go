package scheduler

import (
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Work can outlast the token that has requested it. A hand-over revokes a token, and gives its work
// to a successor. Work whose token was revoked without a successor is orphaned, and the token that
// retries it adopts it.
//
// The end of this file has two further limits on the rights of work. The patterns of a worker's
// token confine the subtasks that the worker reports. And a token lends its rights when another
// token starts its work, as in a retry.

// handOverToken gives all work of one token to another. The successor must be able to submit that
// work itself, so that a hand-over never lets it run anything beyond its rights. Tasks and jobs
// keep the ID of the old token, which [access.TokenList.OwnerOf] maps to the successor. Only
// schedules are rewritten.
func (s *State) handOverToken(cmd *record.HandOverToken) record.Result {
	if r := s.access.HandOverAllowed(cmd, s.moment()); r.Code != record.OK {
		return r
	}
	if r := s.couldSubmitWorkOf(s.Token(cmd.To), cmd.From); r.Code != record.OK {
		return r
	}
	// The tokens that still have work must keep leading to their successor.
	tokensWithWork := s.requesters(forPredecessors)
	if r := s.access.HandOver(cmd, tokensWithWork, s.moment()); r.Code != record.OK {
		return r
	}
	for _, schedule := range s.Schedules() {
		if schedule.By == cmd.From {
			s.giveSchedule(schedule, cmd.To)
		}
	}
	s.access.Audit(s.moment(), access.AdminEvents, "token.handover", cmd.From, "to token "+cmd.To)
	return record.Result{Code: record.OK}
}

// couldSubmitWorkOf checks that the successor has the rights for the lasting work of its
// predecessor: all that can still run or create tasks, such as loops, schedules and live tasks.
func (s *State) couldSubmitWorkOf(successor *record.Token, predecessor string) record.Result {
	for work := range s.lastingWorkFor(forSuccessor) {
		if s.access.Tokens.OwnerOf(work.by) != predecessor {
			continue
		}
		if r := s.couldContinue(successor, &work); r.Code != record.OK {
			r = record.Refuse(record.Conflict, "the new token could not submit %s %s: %s", lastingNouns[work.kind], work.name, r.Detail)
			r.Detail += work.howToStop()
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// couldContinue checks that a token has the rights for everything that one piece of lasting work
// will run.
func (s *State) couldContinue(successor *record.Token, work *lastingWork) record.Result {
	switch {
	case work.task != nil:
		task := work.task
		return record.FirstRefusal(successor.CouldOwn(task), s.couldSubmit(successor, task.Kind, task.Namespace, task.Options))
	case work.deployment != nil:
		return s.permits(successor, &record.Deploy{Deployment: *work.deployment})
	case work.job != nil:
		return record.FirstRefusal(successor.May(record.MayRun), successor.CoversFold(work.job.Fold))
	case work.step != nil && !work.step.NeedsItsToken():
		return record.Result{Code: record.OK}
	}
	// The work is a loop or a schedule, which creates work.next in each of its namespaces.
	r := successor.May(record.MayRun)
	for _, namespace := range work.namespaces {
		r = record.FirstRefusal(r, s.couldSubmit(successor, record.Run, namespace, work.next.Options))
	}
	return r
}

// couldSubmit checks the allowances and the patterns of a token against a task. A deployed call
// needs no allowance.
func (s *State) couldSubmit(token *record.Token, kind record.Kind, namespace string, options *record.TaskOptions) record.Result {
	r := record.Result{Code: record.OK}
	if !s.deployments.RunsNoOwnCode(namespace, "" /* job */, options, s.Level) {
		r = s.access.MayStartKind(token, options, s.Level)
	}
	if r.Code != record.OK || token.Unrestricted() {
		return r
	}
	return token.CoversWork(kind, namespace, options)
}

// giveSchedule makes a token the owner of a schedule.
func (s *State) giveSchedule(schedule *record.Schedule, token string) {
	schedule.Task = s.access.HandedTask(schedule, token, s.Level)
	schedule.By = token
	schedule.Problem = ""
	s.schedules.Put(schedule)
}

// coversTaskToRetry checks that a token with patterns can retry a task: its own, or one that it has
// inherited or can adopt.
func (s *State) coversTaskToRetry(token *record.Token, task *record.Task) record.Result {
	if !token.Inherits(task.By) && !s.access.Orphaned(task, s.moment()) {
		return token.Owns("task", task.ID, task.By)
	}
	r := record.FirstRefusal(token.CoversTask(task), token.CoversWork(task.Kind, task.Namespace, task.Options))
	if task.Job == "" {
		return r
	}
	return record.FirstRefusal(r, token.CoversJob(s.Job(task.Job)))
}

// adoptIfOrphaned gives an orphaned task to the token that retries it, which is access.Actor. The
// task that begins the fold of a job keeps its token, because the job recognises that task by their
// common token.
func (s *State) adoptIfOrphaned(task *record.Task) {
	if s.access.Actor == "" || !s.access.Orphaned(task, s.moment()) {
		return
	}
	if job, ok := strings.CutSuffix(task.ID, names.BeginSuffix); ok && s.Job(job) != nil {
		return
	}
	task.By = s.access.Actor
	if record.LeadsToMachineCode(task.Options) { // the revoked token has chosen the work
		task.Options.Outsiders |= record.OutsiderChose
	}
}

// PermitsSubtask checks that a subtask may use namespaces under its confinement: the patterns of
// the tokens whose workers have run its ancestors. workerToken is the token of the task's own
// worker, or empty.
func (s *State) PermitsSubtask(task *record.Task, workerToken string, namespaces ...string) record.Result {
	confinement := task.Options.Confinement()
	if confinement == nil {
		return record.Result{Code: record.OK}
	}
	return confinement.With(s.Token(workerToken)).Covers(namespaces...)
}

// checkConfinement checks a new subtask against its confinement. That covers the namespaces that
// the subtask names, those that it would read through the result of a dependency, and the one that
// it would change through the fold of another job than its parent's.
func (s *State) checkConfinement(parent *record.Task, child *record.Submit) record.Result {
	confinement := child.Options.Confinement()
	if confinement == nil {
		return record.Result{Code: record.OK}
	}
	used := append(child.Options.ImportNames(), child.Namespace)
	if job := s.jobs.FindOpen(child.Job); job != nil && child.Job != parent.Job {
		used = append(used, job.Fold)
	}
	for _, id := range child.Options.After[:min(len(child.Options.After), record.MaxAfter)] { // submitAllowed refuses more
		if dependency := s.Task(id); dependency != nil {
			used = append(used, dependency.Namespaces()...)
		}
	}
	return confinement.Covers(used...)
}

// CanLend reports whether a command can start work that has the rights of another token than the
// client's.
func CanLend(cmd record.Command) bool {
	as, hasToken := cmd.(*record.As)
	return hasToken && commandSpecOf(as.Command).canLend()
}

// LendingAllowed refuses a command that would start a program or command of another token, if that
// token is an administrator's or is gone. Such work may run without the sandbox. The leader makes
// this check before it proposes the command, and only below the level NotedOutsiders. From that
// level on, a task records that another token has started it.
func (s *State) LendingAllowed(actor string, cmd record.Command) record.Result {
	work := commandSpecOf(cmd).workStarted(s, cmd)
	owner, kind := work.owner, work.options.WorkKind()
	isOwnWork := actor == "" || owner == "" || owner == actor
	if s.Level >= since.NotedOutsiders || isOwnWork || kind.Right != kinds.ByAllowance {
		return record.Result{Code: record.OK}
	}
	// An owner that is known not to be an administrator has the sandbox anyway.
	if token := s.Token(owner); token != nil && token.May(record.MayManage).Code != record.OK {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Denied, "token %s cannot start %s with the rights of token %s, which may do without the sandbox: use that token, "+
		"or wait until all nodes are upgraded to feature level %d", actor, kind.Name.Plural(), owner, since.NotedOutsiders)
}
