package scheduler

import (
	"math"
	"strings"

	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Work passes from one token to another in three ways. In each, the new token must be able to
// submit that work itself.
//
//   - An administrator hands over one schedule, or all work of a token.
//   - A token repeats the client call for a schedule whose token has ended, or whose token it
//     replaces.
//   - A token retries a task whose token was revoked.
//
// A token can have millions of tasks, so the hand-over of a token changes no task and no job. These
// keep the ID of the revoked token, and handOvers leads from that ID to the successor, whose rights
// they have from then on.

func (s *State) handOverToken(c *record.HandOverToken) record.Result {
	if r := s.access.HandOverAllowed(c, s.moment()); r.Code != record.OK {
		return r
	}
	if r := s.couldSubmitWorkOf(s.Token(c.To), c.From); r.Code != record.OK {
		return r
	}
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

// couldSubmitWorkOf checks that a token has the rights for the lasting work of the token from.
func (s *State) couldSubmitWorkOf(successor *record.Token, from string) record.Result {
	for w := range s.lasting(forSuccessor) {
		if s.access.Tokens.OwnerOf(w.By) != from {
			continue
		}
		if r := s.couldContinue(successor, &w); r.Code != record.OK {
			r = record.Refuse(record.Conflict, "the new token could not submit %s %s: %s", record.LastingNouns[w.Kind], w.Name, r.Detail)
			r.Detail += w.HowToStop()
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// couldContinue checks that a token has the rights for all that some work will run.
func (s *State) couldContinue(successor *record.Token, w *loops.LastingWork) record.Result {
	switch t := w.Task; {
	case t != nil:
		return record.FirstRefusal(successor.CouldOwn(t), s.couldSubmit(successor, t.Kind, t.Namespace, t.Options))
	case w.Deployment != nil:
		return s.permits(successor, &record.Deploy{Deployment: *w.Deployment})
	case w.Job != nil:
		return record.FirstRefusal(successor.May(record.MayRun), successor.CoversFold(w.Job.Fold))
	case w.Step != nil && !w.Step.NeedsItsToken():
		return record.Result{Code: record.OK}
	}
	r := successor.May(record.MayRun)
	for _, namespace := range w.Namespaces {
		r = record.FirstRefusal(r, s.couldSubmit(successor, record.Run, namespace, w.Next.Options))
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

// adoptIfOrphaned gives a task that the actor retries to that token, if the task's own token was
// revoked. The task that begins a fold stays with its job, which recognises it by their common
// token.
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
	k := t.Options.Confinement()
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
	if t := s.Token(owner); t != nil && t.May(record.MayManage).Code != record.OK {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Denied, "token %s cannot start %s with the rights of token %s, which may do without the sandbox: use that token, "+
		"or wait until all nodes are upgraded to feature level %d", actor, o.WorkKind().Name.Plural(), owner, since.NotedOutsiders)
}

// Lasting work is everything in memory that can still run or create tasks after its command. It
// keeps a token, code and files for that. So whoever takes one of these away must look at all of
// it: a deployment that drops a method, a hand-over that replaces a token, a restore that ends a
// key. These checks read one list, and the table lastingChecks says which kinds each of them gets.

// lastingCheck is a function that reads the list.
type lastingCheck uint8

const (
	forCallers       lastingCheck = iota // findCaller: who needs a deployed method?
	forSuccessor                         // couldSubmitWorkOf: what must the successor of a token be able to run?
	forPredecessors                      // handOverToken: which revoked tokens must still lead to their successor?
	forExpiredTokens                     // outdatedTokens: which expired tokens must stay?
	forNodeKeys                          // RestoreFarm: which keys of nodes must a restore keep as tokens?
	forChunkUsers                        // ChunkUsers: who suffers from a lost chunk?
	forHolds                             // liveHolds: how many references must a value have?
	lastingCheckCount
)

// exempt means that a check never needs a kind. A comment beside it gives the reason.
const exempt = math.MaxUint64

// lastingChecks has the feature level from which each check gets each kind. A check that is no rule
// of Step can get a further kind at FirstLevel. TestEachCheckDecidesEachKind fails for an empty
// column.
var lastingChecks = [lastingCheckCount][record.LastingKinds]uint64{
	forCallers: {
		record.LastingLoop:       since.LoopsAsCallers,
		record.LastingStep:       exempt, // its parts are tasks, and a resumption checks each call
		record.LastingDeployment: exempt, // it calls nothing by itself
		record.LastingVersion:    exempt, // likewise
		record.LastingSchedule:   record.FirstLevel,
		record.LastingJob:        exempt, // the tasks of a job call no methods
		record.LastingTask:       exempt, // findCaller gets the calls, which a switch needs anyway
	},
	forSuccessor: {
		record.LastingLoop:       since.LastingTokens,
		record.LastingStep:       exempt, // its parts are tasks, and a resumption checks each task
		record.LastingDeployment: record.FirstLevel,
		record.LastingVersion:    exempt, // a rollback has the token of its own client
		record.LastingSchedule:   record.FirstLevel,
		record.LastingJob:        record.FirstLevel,
		record.LastingTask:       record.FirstLevel,
	},
	forPredecessors: {
		record.LastingLoop:       record.FirstLevel,
		record.LastingStep:       exempt, // its token has live tasks, or the step only waits for its client
		record.LastingDeployment: record.FirstLevel,
		record.LastingVersion:    exempt, // a rollback has the token of its own client
		record.LastingSchedule:   exempt, // a hand-over writes the successor into each schedule
		record.LastingJob:        record.FirstLevel,
		record.LastingTask:       record.FirstLevel,
	},
	forExpiredTokens: {
		record.LastingLoop:       since.LastingTokens,
		record.LastingStep:       exempt, // it uses its token only for some entries after a command of that token
		record.LastingDeployment: record.FirstLevel,
		record.LastingVersion:    exempt, // a rollback has the token of its own client
		record.LastingSchedule:   record.FirstLevel,
		record.LastingJob:        since.LastingTokens, // its fold tasks have its token
		record.LastingTask:       record.FirstLevel,
	},
	forNodeKeys: {
		record.LastingLoop:       record.FirstLevel,
		record.LastingStep:       record.FirstLevel,
		record.LastingDeployment: record.FirstLevel,
		record.LastingVersion:    exempt, // a rollback has the token of its own client
		record.LastingSchedule:   record.FirstLevel,
		record.LastingJob:        record.FirstLevel,
		record.LastingTask:       record.FirstLevel,
	},
	forChunkUsers: {
		record.LastingLoop:       record.FirstLevel,
		record.LastingStep:       record.FirstLevel,
		record.LastingDeployment: record.FirstLevel,
		record.LastingVersion:    record.FirstLevel,
		record.LastingSchedule:   record.FirstLevel,
		record.LastingJob:        exempt, // ChunkUsers reads its record, as for a finished job
		record.LastingTask:       exempt, // likewise
	},
	forHolds: {
		record.LastingLoop:       record.FirstLevel,
		record.LastingStep:       record.FirstLevel,
		record.LastingDeployment: record.FirstLevel,
		record.LastingVersion:    record.FirstLevel,
		record.LastingSchedule:   record.FirstLevel,
		record.LastingJob:        record.FirstLevel,
		record.LastingTask:       record.FirstLevel,
	},
}

// lasting returns an iterator over the work that a check needs at the present level.
func (s *State) lasting(check lastingCheck) func(yield func(loops.LastingWork) bool) {
	return func(yield func(loops.LastingWork) bool) {
		for kind, from := range lastingChecks[check] {
			if s.Level >= from && !s.eachLasting(record.LastingKind(kind), yield) {
				return
			}
		}
	}
}

// eachLasting passes the work of one kind to yield, and returns false as soon as yield does.
func (s *State) eachLasting(kind record.LastingKind, yield func(loops.LastingWork) bool) bool {
	switch kind {
	case record.LastingLoop:
		return yieldEach(s.steps.OpenLoops(), (*loops.Step).AsLasting, yield)
	case record.LastingStep:
		return yieldEach(s.steps.Plain(), (*loops.Step).AsLasting, yield)
	case record.LastingDeployment:
		return yieldEach(s.deployments.Present(), loops.LastingDeployment, yield)
	case record.LastingVersion:
		return yieldEach(s.deployments.Earlier(), loops.AsEarlierVersion, yield)
	case record.LastingSchedule:
		return yieldEach(s.Schedules(), loops.LastingSchedule, yield)
	case record.LastingJob:
		return yieldEach(s.OpenJobs(), loops.LastingJob, yield)
	}
	for t := range s.live.All() {
		if !yield(loops.LastingTask(t)) {
			return false
		}
	}
	return true
}

func yieldEach[T any](list []T, describe func(T) loops.LastingWork, yield func(loops.LastingWork) bool) bool {
	for _, x := range list {
		if !yield(describe(x)) {
			return false
		}
	}
	return true
}

// requesters returns the tokens that have requested the work which a check needs.
func (s *State) requesters(check lastingCheck) map[string]bool {
	tokens := map[string]bool{}
	for w := range s.lasting(check) {
		tokens[w.By] = true
	}
	return tokens
}
