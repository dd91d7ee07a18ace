package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The retry of a job runs only the inputs that have no result. The scheduler cannot read bodies, so
// the leader reads the Unfinished tasks of the job, and proposes a Replace for each of them. The
// first Replace of a retry opens the job again.
//
// For example, input 7 has failed in the batch night.6, which has the inputs 6 to 9. The retry
// creates the task night.6/1/r1 for that input alone. night.6 keeps the other three results, but no
// longer counts as a failure of the job.

// replace carries out one step in the retry of a job.
func (s *State) replace(c *record.Replace) record.Result {
	j, t := s.Job(c.Job), s.Task(c.Task)
	switch {
	case j != nil && c.Task == "" && s.Level >= since.WholeJobs:
		// The first step in the retry of a cancelled job.
		return s.resumeJob(c, j)
	case j == nil || t == nil:
		return record.Refuse(record.NotFound, "there is no job %s with a task %s", c.Job, c.Task)
	case t.Job != j.ID || !s.unfinished.Has(j.ID, t):
		return record.Result{Code: record.Duplicate, Detail: "the task was replaced"}
	}
	if r := s.jobs.RoundAllowed(c, j, t, s.Level); r.Code != record.OK {
		return r
	}
	if j.Resuming && c.Round == j.Round && t.State == record.Cancelled && len(c.Items) == 0 {
		// A cancelled task runs again as it is.
		return s.resumeTask(c, j, t)
	}
	if r := record.FirstRefusal(s.replaceAllowed(c, t), c.ContinuedAllowed(s.Level)); r.Code != record.OK {
		return r
	}
	requires, r := s.queues.Resized(c, t, s.Level)
	if r.Code != record.OK {
		return r
	}
	if c.Round != j.Round { // the first step of this retry
		s.jobs.ForgetFailures(j)
		j.BeginRound(c.Round, s.Order, s.Level)
	}
	s.reopenJob(j)
	sealed := j.Sealed
	j.Sealed = false // so that the job cannot finish before all new tasks are counted
	for i := range c.Items {
		s.createReplacement(j, t, c, i, requires)
	}
	switch {
	case t.WasSkipped() && len(c.Items) == 0: // a pipeline has skipped all its inputs
		r = s.resumeTask(c, j, t) // it stays a batch
	case c.Last:
		s.uncountReplaced(j, t)
	}
	j.Sealed = sealed
	s.endRetryStep(j)
	return r
}

// replaceAllowed checks the items of a Replace against the old task and the limits of the farm.
func (s *State) replaceAllowed(c *record.Replace, t *record.Task) record.Result {
	if len(c.Items) > record.MaxReplacements {
		return record.Refuse(record.Limit, "%d tasks replace one, the limit is %d", len(c.Items), record.MaxReplacements)
	}
	if t.State == record.Succeeded && len(c.Items) > 0 {
		return record.Refuse(record.Invalid, "task %s succeeded: it cannot be replaced", t.ID)
	}
	if (s.OnlyUnfolded(t) || t.LacksAttachments()) && len(c.Items) > 0 {
		return record.Refuse(record.Conflict, "other tasks have replaced task %s", t.ID)
	}
	if s.Level >= since.CountedFolds && len(c.Items) > 0 && s.tasks.LacksResultsToFold(t, s.Level) { // they have expired since the leader looked
		return record.Refuse(record.Conflict, "task %s, whose results task %s folds, is no longer kept: retry the job again for its other tasks", t.FoldOf, t.ID)
	}
	if t.State == record.Cancelled && len(c.Items) == 0 && s.Level >= since.WholeJobs {
		return record.Refuse(record.Conflict, "task %s cannot run again, because job %s is not being resumed", t.ID, t.Job)
	}
	if t.Kind != record.Run && len(c.Items) > 0 {
		return record.Refuse(record.Invalid, "task %s is a change of a namespace: it cannot be replaced", t.ID)
	}
	if s.tasks.Len()+len(c.Items)+1 > maxLive(s.Level) { // 1 for a fold task
		return record.Crowded("%d tasks are waiting or running, the limit is %d", s.tasks.Len(), maxLive(s.Level))
	}
	if t.Options != nil {
		if r := s.queues.TaskAllowed(t.Options, s.Level); r.Code != record.OK {
			return r
		}
	}
	if n := s.namespaces.Get(t.Namespace); n != nil && len(n.Tasks)+len(c.Items) > record.MaxNamespaceQueue {
		return record.Crowded("%d tasks wait in namespace %s, the limit is %d", len(n.Tasks), n.Name, record.MaxNamespaceQueue)
	}
	for _, it := range c.Items {
		if len(it.Body) > record.MaxBodyBytes {
			return record.Refuse(record.Limit, "the task's body has %d bytes, the limit is %d", len(it.Body), record.MaxBodyBytes)
		}
		if !strings.Contains(it.ID, "/") || record.IsFoldID(it.ID) {
			return record.Refuse(record.Invalid, "%q is not a valid ID for a task that replaces another", it.ID)
		}
		if r := s.retention.ReplacementIDAvailable(it.ID, t, s.Level); r.Code != record.OK {
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// reopenJob opens a finished job again.
func (s *State) reopenJob(j *record.Job) {
	if j.Finished == 0 {
		return
	}
	s.retention.RemoveJobEntry(j)
	s.jobs.Reopen(j)
}

// createReplacement creates item i of a command that replaces t, unless it exists. If requires is
// nil, it has the requirements of t.
func (s *State) createReplacement(j *record.Job, t *record.Task, c *record.Replace, i int, requires *record.Requirements) {
	it := &c.Items[i]
	x := s.Task(it.ID)
	if x != nil && (x.Replaces(t) || !s.retention.YieldsID(x, s.Level)) {
		// The command is a repetition, or another task keeps the ID.
		return
	}
	s.retention.FreeID(x, s.moment())
	switch {
	case t.FoldOf != "":
		j.Folds++
	case t.Parent != "":
		j.Spawned++
		fallthrough
	default:
		j.Total++
	}
	n := s.copyTask(t, it.ID, it.Body)
	s.adoptIfOrphaned(n)
	if requires != nil {
		n.EnsureOptions().SetRequirements(requires)
	}
	j.ApplyLimits(c, n, s.Level)
	if len(c.Checkpoints) > 0 {
		s.checkpoints.HandOver(t.ID, c.Checkpoints[i], n.ID)
	}
	n.InheritFailedAttempt(t, s.Level)
	s.access.RecordStarter(n, s.Level) // whether another token has started the retry
	s.access.WidenConfinement(n, s.Clock)
	j.RecordRetried(n, s.Level)
	n.SetInputs(1, s.placement) // each input is tried again in a task of its own
	s.addTask(n)
}

// copyTask returns a new task with the job and the options of t.
func (s *State) copyTask(t *record.Task, id string, body []byte) *record.Task {
	n := &record.Task{ID: id, By: t.By, Namespace: t.Namespace, Job: t.Job, FoldOf: t.FoldOf, Kind: t.Kind, Body: body,
		Timeout: t.Timeout, Retries: t.Retries, Priority: t.Priority, Parent: t.Parent, Depth: t.Depth, Facts: factsInJob(t, s.Level)}
	if t.Options != nil {
		n.Options = t.Options.Clone()
		n.Options.RetryID, n.Options.Unique, n.Options.Span = nil, nil, record.Span{} // these belong only to the old task
		// A correction of the calendar has not reached t yet, and will not reach the new task.
		if !t.State.Final() && n.HasDateDeadline() && s.pending.Redating.Contains(t) {
			n.Options.Deadline = max(n.Options.Deadline+s.pending.Redating.By, 1)
		}
		n.Options.Remarks = t.Options.Remarks.OnlyStage()
		recordEndStates(n, s.tasks)
		n.RenewDeadline(s.moment())
	}
	return n
}

// uncountReplaced removes a replaced task from the counts of its job.
func (s *State) uncountReplaced(j *record.Job, t *record.Task) {
	replaced, _ := s.unfinished.Get(j.ID, t)
	onlyUnfolded := s.OnlyUnfolded(t)
	s.checkpoints.Remove(t.ID)
	if s.blobs.ReleaseTask(t, s.Clock) {
		s.rec.Put("t/"+t.ID, s.encoder.record(t))
	}
	s.retention.MarkReplaced(t, s.Level)
	if !onlyUnfolded {
		j.UncountCancelled(t)
		j.AddSkipped(t, -1)
	}
	s.unfinished.Remove(j.ID, t.Order)
	switch {
	case onlyUnfolded: // the job has not counted it as a failure
	case t.FoldOf != "":
		j.FoldFailed--
		j.Folds--
	default:
		j.Failed--
		j.Total--
		if t.Parent != "" {
			j.Spawned--
		}
	}
	if replaced.Owed { // its results are not folded yet
		s.foldResults(j, t)
	} else if j.Resuming && j.Ordered {
		s.jobs.QueueResults(j, t, false, s.Level) // cancelling has removed the record of its turn
	}
	if j.FirstError != t.ID {
		return
	}
	j.FirstError = ""
	for _, u := range s.Unfinished(j.ID, 0, 1) { // at most one
		j.FirstError = u.Task
	}
}

// endRetryStep updates a job after a step of its retry.
func (s *State) endRetryStep(j *record.Job) {
	j.Resuming = j.Resuming && s.tasks.LeftToRetry(j, s.Level)
	s.beginSweep(j, 1) // 1: all its live tasks are checked against its limit of failed inputs
	s.jobs.Touch(j)
	s.endJob(j)
}

// A job succeeds only if each of its inputs has a result. Cancelling seals a job, so the job
// records whether it had received the end of its input by then. If it had not, a retry opens it for
// further tasks, and it ends only after a client has sealed it.
//
// The retry of a cancelled job begins with a Replace without a task. A Replace without items then
// lets a cancelled task run again as it is, so that its results keep their turn in the fold. Until
// the retry has handled all tasks, the job is Resuming: it neither ends nor folds results in order.

// resumeJob begins the retry of a cancelled job, or one that takes over from an interrupted retry.
func (s *State) resumeJob(c *record.Replace, j *record.Job) record.Result {
	switch {
	case c.Round <= j.Round || (!j.Cancelled && !j.Resuming): // Round counts the retries of the job
		return record.Result{Code: record.Duplicate}
	case c.Round != j.Round+1:
		return record.Refuse(record.Stale, "round %d is not the next one of job %s", c.Round, j.ID)
	}
	if r := s.jobs.NextRoundAllowed(j); r.Code != record.OK {
		return r
	}
	begin, r := s.repeatBegin(j)
	if r.Code != record.OK {
		return r
	}
	s.jobs.ForgetFailures(j)
	j.BeginRound(c.Round, s.Order, s.Level)
	s.reopenJob(j)
	if begin != nil {
		s.followBegin(j, begin)
	}
	s.endRetryStep(j)
	return record.Result{Code: record.OK}
}

// resumeTask lets a cancelled task of a job run again.
func (s *State) resumeTask(c *record.Replace, j *record.Job, t *record.Task) record.Result {
	r := s.retry(&record.Retry{ID: t.ID})
	if r.Code != record.OK {
		return r
	}
	if live := s.tasks.Live(t.ID); live != nil && s.Level >= since.RaisedLimits {
		j.ApplyLimits(c, live, s.Level)
	}
	s.endRetryStep(j)
	return r
}

func (s *State) raiseRetries(c *record.RaiseRetries) record.Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < since.RaisedRetries:
		return record.Refuse(record.Invalid, "the tasks of a job can get more retries only from feature level %d on", since.RaisedRetries)
	case c.Retries > record.MaxRetries:
		return record.Refuse(record.Invalid, "a task can have at most %d retries", record.MaxRetries)
	case j == nil:
		return record.Refuse(record.NotFound, "there is no job %s", c.ID)
	// The worker would take the retries for work that the job's token alone has started.
	case s.access.IsOutsider(j.By, s.Level):
		return record.Refuse(record.Denied, "only the token that has opened job %s can give it more retries", c.ID)
	case c.Retries <= j.LeastRetries:
		return record.Result{Code: record.Duplicate}
	}
	j.LeastRetries = c.Retries
	s.jobs.Update(j)
	return record.Result{Code: record.OK}
}

// Unfinished returns up to limit tasks that a retry of the job must handle. Their Order is at
// least from. Only jobs that count their inputs have such tasks.
func (s *State) Unfinished(job string, from uint64, limit int) []record.Unfinished {
	return s.unfinished.List(job, from, limit)
}

// UnfinishedTask returns the task of u, or nil if it was removed. Another task can have the
// same ID by then.
func (s *State) UnfinishedTask(u record.Unfinished) *record.Task { return s.tasks.UnfinishedTask(u) }

// TaskToRetry returns the task of u. It returns nil if farm no longer keeps that task, or the
// results that the task folds.
func (s *State) TaskToRetry(u record.Unfinished) *record.Task { return s.tasks.TaskToRetry(u, s.Level) }

// OnlyUnfolded reports whether an unfinished task of a job lacks nothing but the fold of its
// results: it has succeeded, or a retry has replaced its failed inputs.
func (s *State) OnlyUnfolded(t *record.Task) bool {
	u, there := s.unfinished.Get(t.Job, t)
	if t.State == record.Succeeded || !there || s.Level < since.WholeJobs {
		return t.State == record.Succeeded
	}
	return u.Owed && !u.Part // its results are not folded, and no failed input is left
}

// CancelledFolds returns the cancelled fold tasks of an ordered job in the order of their inputs.
func (s *State) CancelledFolds(j *record.Job) (list []*record.Task) {
	if !j.Ordered || j.FoldFailed == 0 {
		return nil
	}
	// Sort by the first input of the batch, and then by the place among the batch's parts.
	position, within := map[*record.Task]uint64{}, map[*record.Task]uint64{}
	s.unfinished.Scan(j.ID, func(u record.Unfinished) bool {
		if !record.IsFoldID(u.Task) {
			return true
		}
		if t := s.TaskToRetry(u); t != nil && t.State == record.Cancelled {
			list, position[t] = append(list, t), record.LastPosition
			if span := j.TurnOf(s.Task(t.FoldOf), s.Level); span.Count > 0 {
				position[t], within[t] = span.First, record.LastFolded(t)
			}
		}
		return uint64(len(list)) < j.FoldFailed
	})
	slices.SortStableFunc(list, func(a, b *record.Task) int {
		return cmp.Or(cmp.Compare(position[a], position[b]), cmp.Compare(within[a], within[b]))
	})
	return list
}
