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
func (s *State) replace(cmd *record.Replace) record.Result {
	job, task := s.Job(cmd.Job), s.Task(cmd.Task)
	switch {
	case job != nil && cmd.Task == "" && s.Level >= since.WholeJobs:
		// The first step in the retry of a cancelled job.
		return s.resumeJob(cmd, job)
	case job == nil || task == nil:
		return record.Refuse(record.NotFound, "there is no job %s with a task %s", cmd.Job, cmd.Task)
	case task.Job != job.ID || !s.unfinished.Has(job.ID, task): // no retry has to handle the task
		return record.Result{Code: record.Duplicate, Detail: "the task was replaced"}
	}
	if r := s.jobs.RoundAllowed(cmd, job, task, s.Level); r.Code != record.OK {
		return r
	}
	if job.Resuming && cmd.Round == job.Round && task.State == record.Cancelled && len(cmd.Items) == 0 {
		// A cancelled task runs again as it is.
		return s.resumeTask(cmd, job, task)
	}
	if r := record.FirstRefusal(s.replaceAllowed(cmd, task), cmd.ContinuedAllowed(s.Level)); r.Code != record.OK {
		return r
	}
	requires, r := s.queues.ResizedRequirements(cmd, task, s.Level) // nil unless the retry changes the resources
	if r.Code != record.OK {
		return r
	}
	if cmd.Round != job.Round { // Round counts the retries of the job, so a new one begins
		s.jobs.ForgetFailures(job)
		job.BeginRound(cmd.Round, s.Order, s.Level)
	}
	s.reopenJob(job)
	if cmd.Refolds && job.Plan != nil {
		job.Plan.StartOver()
	}
	wasSealed := job.Sealed
	job.Sealed = false // so that the job cannot finish before all new tasks are counted
	for i := range cmd.Items {
		s.createReplacement(job, task, cmd, i, requires)
	}
	switch {
	case task.WasSkipped() && len(cmd.Items) == 0: // a pipeline has skipped all its inputs
		r = s.resumeTask(cmd, job, task) // it stays a batch
	case cmd.Last: // no further Replace for this task follows
		s.uncountReplaced(job, task)
	}
	job.Sealed = wasSealed
	s.endRetryStep(job)
	return r
}

// replaceAllowed checks the items of a Replace against the old task and the limits of the farm.
func (s *State) replaceAllowed(cmd *record.Replace, task *record.Task) record.Result {
	hasItems := len(cmd.Items) > 0
	switch {
	case len(cmd.Items) > record.MaxReplacements:
		return record.Refuse(record.Limit, "%d tasks replace one, the limit is %d", len(cmd.Items), record.MaxReplacements)
	case task.State == record.Succeeded && hasItems:
		return record.Refuse(record.Invalid, "task %s succeeded: it cannot be replaced", task.ID)
	case (s.OnlyUnfolded(task) || task.LacksAttachments()) && hasItems:
		return record.Refuse(record.Conflict, "other tasks have replaced task %s", task.ID)
	// The results can have expired since the leader looked.
	case s.Level >= since.CountedFolds && hasItems && s.tasks.LacksResultsToFold(task, s.Level):
		return record.Refuse(record.Conflict, "task %s, whose results task %s folds, is no longer kept: retry the job again for its other tasks", task.FoldOf, task.ID)
	case task.State == record.Cancelled && !hasItems && s.Level >= since.WholeJobs:
		return record.Refuse(record.Conflict, "task %s cannot run again, because job %s is not being resumed", task.ID, task.Job)
	case task.Kind != record.Run && hasItems:
		return record.Refuse(record.Invalid, "task %s is a change of a namespace: it cannot be replaced", task.ID)
	}
	if s.tasks.Len()+len(cmd.Items)+1 > maxLive(s.Level) { // 1 for a fold task
		return record.RefuseTemporarily("%d tasks are waiting or running, the limit is %d", s.tasks.Len(), maxLive(s.Level))
	}
	if task.Options != nil {
		if r := s.queues.TaskAllowed(task.Options, s.Level); r.Code != record.OK {
			return r
		}
	}
	if ns := s.namespaces.Get(task.Namespace); ns != nil && len(ns.Tasks)+len(cmd.Items) > record.MaxNamespaceQueue {
		return record.RefuseTemporarily("%d tasks wait in namespace %s, the limit is %d", len(ns.Tasks), ns.Name, record.MaxNamespaceQueue)
	}
	for _, item := range cmd.Items {
		if len(item.Body) > record.MaxBodyBytes {
			return record.Refuse(record.Limit, "the task's body has %d bytes, the limit is %d", len(item.Body), record.MaxBodyBytes)
		}
		// The slash keeps the ID apart from all IDs that a client can choose.
		if !strings.Contains(item.ID, "/") || record.IsFoldID(item.ID) {
			return record.Refuse(record.Invalid, "%q is not a valid ID for a task that replaces another", item.ID)
		}
		if r := s.retention.ReplacementIDAvailable(item.ID, task, s.Level); r.Code != record.OK {
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// reopenJob opens a finished job again.
func (s *State) reopenJob(job *record.Job) {
	if !isFinished(job) {
		return
	}
	s.retention.RemoveJobEntry(job)
	s.jobs.Reopen(job)
}

// createReplacement creates the task for the item of a Replace at an index, unless that task
// exists. If requires is nil, the new task has the requirements of the old task.
func (s *State) createReplacement(job *record.Job, old *record.Task, cmd *record.Replace, index int, requires *record.Requirements) {
	item := &cmd.Items[index]
	holder := s.Task(item.ID)
	if holder != nil && (holder.Replaces(old) || !s.retention.YieldsID(holder, s.Level)) {
		// The command is a repetition, or another task keeps the ID.
		return
	}
	s.retention.FreeID(holder, s.moment())
	switch {
	case old.FoldOf != "":
		job.Folds++
	case old.Parent != "":
		job.Spawned++
		job.Total++
	default:
		job.Total++
	}
	replacement := s.copyTask(old, item.ID, item.Body)
	s.adoptIfOrphaned(replacement)
	if requires != nil {
		replacement.EnsureOptions().SetRequirements(requires)
	}
	job.ApplyLimits(cmd, replacement, s.Level)
	if len(cmd.Checkpoints) > 0 {
		s.checkpoints.HandOver(old.ID, cmd.Checkpoints[index], replacement.ID)
	}
	replacement.InheritFailedAttempt(old, s.Level)
	s.access.RecordStarter(replacement, s.Level) // whether another token has started the retry
	s.access.WidenConfinement(replacement, s.Clock)
	job.RecordRetried(replacement, s.Level)
	replacement.SetInputs(1, s.placement) // each input is tried again in a task of its own
	s.addTask(replacement)
}

// copyTask returns a new task with the job and the options of the original. The new task is not
// live yet.
func (s *State) copyTask(original *record.Task, id string, body []byte) *record.Task {
	copied := &record.Task{
		ID: id, Body: body, Kind: original.Kind, By: original.By,
		Namespace: original.Namespace, Job: original.Job, FoldOf: original.FoldOf,
		Timeout: original.Timeout, Retries: original.Retries, Priority: original.Priority,
		Parent: original.Parent, Depth: original.Depth, Facts: factsInJob(original, s.Level),
	}
	if original.Options != nil {
		copied.Options = original.Options.Clone()
		// These three options belong only to the original.
		copied.Options.RetryID = nil
		copied.Options.Unique = nil
		copied.Options.Span = record.Span{}
		// A correction of the calendar has not reached the original yet, and will not reach the
		// copy.
		if !original.State.Final() && copied.HasDateDeadline() && s.pending.Redating.Contains(original) {
			copied.Options.Deadline = max(copied.Options.Deadline+s.pending.Redating.By, 1) // 0 would mean none
		}
		copied.Options.Remarks = original.Options.Remarks.OnlyStage()
		recordEndStates(copied, s.tasks)
		copied.RenewDeadline(s.moment())
	}
	return copied
}

// uncountReplaced removes a replaced task from the counts of its job, and folds those results of
// the task that are not folded yet.
func (s *State) uncountReplaced(job *record.Job, task *record.Task) {
	replaced, _ := s.unfinished.Get(job.ID, task)
	onlyUnfolded := s.OnlyUnfolded(task)
	s.checkpoints.Remove(task.ID)
	if s.blobs.ReleaseTask(task, s.Clock) { // the record must show that it holds no attachments
		s.rec.Put(finishedTaskPrefix+task.ID, s.encoder.record(task))
	}
	s.retention.MarkReplaced(task, s.Level)
	if !onlyUnfolded {
		job.UncountCancelled(task)
		job.AddSkipped(task, -1)
	}
	s.unfinished.Remove(job.ID, task.Order)
	if !onlyUnfolded { // otherwise the job has not counted the task as a failure
		uncountFailedTask(job, task)
	}
	if replaced.Owed { // its results are not folded yet
		s.foldResults(job, task)
	} else if job.Resuming && job.Ordered {
		// Cancelling has removed the task's entry in the order of the fold. A new entry without
		// results passes the turn on to the next task.
		s.jobs.QueueResults(job, task, false /* results */, s.Level)
	}
	if job.FirstError != task.ID {
		return
	}
	job.FirstError = ""
	if next := s.Unfinished(job.ID, 0 /* from */, 1 /* limit */); len(next) > 0 {
		job.FirstError = next[0].Task
	}
}

// uncountFailedTask takes a failed task out of the totals of its job.
func uncountFailedTask(job *record.Job, task *record.Task) {
	if task.FoldOf != "" {
		job.FoldFailed--
		job.Folds--
		return
	}
	job.Failed--
	job.Total--
	if task.Parent != "" {
		job.Spawned--
	}
}

// endRetryStep updates a job after a step of its retry.
func (s *State) endRetryStep(job *record.Job) {
	job.Resuming = job.Resuming && s.tasks.LeftToRetry(job, s.Level)
	s.beginSweep(job, firstOrder) // the job may have reached its limit of failed inputs meanwhile
	s.jobs.Touch(job)
	s.finishJobIfDone(job)
}

// A job succeeds only if each of its inputs has a result. Cancelling seals a job, so the job
// records whether it had received the end of its input by then. If it had not, a retry opens it for
// further tasks, and it ends only after a client has sealed it.
//
// The retry of a cancelled job begins with a Replace without a task. A Replace without items then
// lets a cancelled task run again as it is, so that its results keep their turn in the fold. Until
// the retry has handled all tasks, the job is Resuming: it neither ends nor folds results in order.

// resumeJob begins the retry of a cancelled job, or one that takes over from an interrupted retry.
func (s *State) resumeJob(cmd *record.Replace, job *record.Job) record.Result {
	switch {
	case cmd.Round <= job.Round || (!job.Cancelled && !job.Resuming): // Round counts the retries of the job
		return record.Result{Code: record.Duplicate}
	case cmd.Round != job.Round+1:
		return record.Refuse(record.Stale, "round %d is not the next one of job %s", cmd.Round, job.ID)
	}
	if r := s.jobs.NextRoundAllowed(job); r.Code != record.OK {
		return r
	}
	begin, r := s.repeatBegin(job)
	if r.Code != record.OK {
		return r
	}
	s.jobs.ForgetFailures(job)
	job.BeginRound(cmd.Round, s.Order, s.Level)
	s.reopenJob(job)
	if begin != nil {
		s.applyBeginState(job, begin)
	}
	s.endRetryStep(job)
	return record.Result{Code: record.OK}
}

// resumeTask lets a cancelled task of a job run again.
func (s *State) resumeTask(cmd *record.Replace, job *record.Job, task *record.Task) record.Result {
	r := s.retry(&record.Retry{ID: task.ID})
	if r.Code != record.OK {
		return r
	}
	if live := s.tasks.Live(task.ID); live != nil && s.Level >= since.RaisedLimits {
		job.ApplyLimits(cmd, live, s.Level)
	}
	s.endRetryStep(job)
	return r
}

// raiseRetries raises the least number of retries for the tasks of a job.
func (s *State) raiseRetries(cmd *record.RaiseRetries) record.Result {
	job := s.Job(cmd.ID)
	switch {
	case s.Level < since.RaisedRetries:
		return record.Refuse(record.Invalid, "the tasks of a job can get more retries only from feature level %d on", since.RaisedRetries)
	case cmd.Retries > record.MaxRetries:
		return record.Refuse(record.Invalid, "a task can have at most %d retries", record.MaxRetries)
	case job == nil:
		return record.Refuse(record.NotFound, "there is no job %s", cmd.ID)
	// Further attempts would run with the rights of the job's token, and the worker could not tell
	// that another token has caused them.
	case s.access.IsOutsider(job.By, s.Level):
		return record.Refuse(record.Denied, "only the token that has opened job %s can give it more retries", cmd.ID)
	case cmd.Retries <= job.LeastRetries:
		return record.Result{Code: record.Duplicate}
	}
	job.LeastRetries = cmd.Retries
	s.jobs.Update(job)
	return record.Result{Code: record.OK}
}

// Unfinished returns up to limit tasks that a retry of the job must handle, beginning at an Order.
// Only jobs that count their inputs have such tasks.
func (s *State) Unfinished(job string, from uint64, limit int) []record.Unfinished {
	return s.unfinished.List(job, from, limit)
}

// UnfinishedTask returns the task of an entry, or nil if it was removed. Another task can have the
// same ID by then.
func (s *State) UnfinishedTask(entry record.Unfinished) *record.Task {
	return s.tasks.UnfinishedTask(entry)
}

// TaskToRetry returns the task of an entry. It returns nil if farm no longer keeps that task, or
// the results that the task folds.
func (s *State) TaskToRetry(entry record.Unfinished) *record.Task {
	return s.tasks.TaskToRetry(entry, s.Level)
}

// OnlyUnfolded reports whether an unfinished task of a job lacks nothing but the fold of its
// results: it has succeeded, or a retry has replaced its failed inputs.
func (s *State) OnlyUnfolded(task *record.Task) bool {
	entry, ok := s.unfinished.Get(task.Job, task)
	if task.State == record.Succeeded {
		return true
	}
	if !ok || s.Level < since.WholeJobs {
		return false
	}
	return entry.Owed && !entry.Part // its results are not folded, and no failed input is left
}

// CancelledFolds returns the cancelled fold tasks of an ordered job in the order of their inputs.
func (s *State) CancelledFolds(job *record.Job) (folds []*record.Task) {
	if !job.Ordered || job.FoldFailed == 0 {
		return nil
	}
	// Sort by the first input of the batch, and then by the place among the batch's parts.
	position, placeInBatch := map[*record.Task]uint64{}, map[*record.Task]uint64{}
	s.unfinished.Scan(job.ID, func(u record.Unfinished) bool {
		if !record.IsFoldID(u.Task) {
			return true
		}
		if task := s.TaskToRetry(u); task != nil && task.State == record.Cancelled {
			folds = append(folds, task)
			position[task] = record.LastPosition // a fold task without a turn comes last
			if span := job.TurnOf(s.Task(task.FoldOf), s.Level); span.Count > 0 {
				position[task] = span.First
				placeInBatch[task] = record.LastFolded(task)
			}
		}
		return uint64(len(folds)) < job.FoldFailed
	})
	slices.SortStableFunc(folds, func(a, b *record.Task) int {
		return cmp.Or(cmp.Compare(position[a], position[b]), cmp.Compare(placeInBatch[a], placeInBatch[b]))
	})
	return folds
}
