package scheduler

import (
	"farm/internal/work/source"
	"farm/internal/work/warning/caution"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A failed or cancelled task keeps everything that it needs to run again, so a client can retry it
// for as long as the farm keeps it.

// retry applies a Retry. It makes a failed or cancelled task live again, or ends the wait of a live
// task for its next attempt.
func (s *State) retry(cmd *record.Retry) record.Result {
	task := s.Task(cmd.ID)
	switch {
	case len(cmd.Request) > record.MaxIDBytes:
		return record.Refuse(record.Invalid, "the ID of a request has %d bytes, the limit is %d", len(cmd.Request), record.MaxIDBytes)
	case task == nil:
		return record.Refuse(record.NotFound, "there is no task %s", cmd.ID)
	case task.Timing().RetriedBy(cmd.Request): // the client repeats its call
		return record.Result{Code: record.Duplicate, Order: task.Order}
	case s.Level >= since.EndedBackoffs && task.State == record.Queued && task.InBackoff(s.delayClock()):
		task.SetRetryID(cmd.Request)
		s.endBackoff(task)
		return record.Result{Code: record.OK, Order: task.Order}
	case s.Level >= since.RetriedWaits && task.Blocked():
		task.SetRetryID(cmd.Request)
		s.endWait(task)
		return record.Result{Code: record.OK, Order: task.Order}
	case !task.State.Final():
		return record.Result{Code: record.Duplicate, Order: task.Order}
	case task.State == record.Succeeded:
		return record.Refuse(record.Conflict, "task %s succeeded: only failed and cancelled tasks can be retried", cmd.ID)
	}
	// Selected means that a filter has chosen the task, as in a retry in bulk.
	if r := s.bulkRetryAllowed(task); cmd.Selected && r.Code != record.OK {
		return r
	}
	if r := s.retryAllowed(task); r.Code != record.OK {
		return r
	}
	if s.steps.IsSpoilt(task) { // it has failed in a lost store interval, so its loop repeats the round
		s.retention.ForgetSpoilt(task, s.moment())
		return record.Result{Code: record.OK, Order: task.Order}
	}
	s.retention.RemoveRetained(task)
	s.revive(task, cmd.Request)
	return record.Result{Code: record.OK, Order: task.Order}
}

// endWait lets a blocked task run again although nothing has changed.
func (s *State) endWait(task *record.Task) {
	s.blocked.Remove(task)
	s.touch(task)
	s.enqueue(task)
}

// bulkRetryAllowed checks that a filter may choose a finished task for a retry.
func (s *State) bulkRetryAllowed(task *record.Task) record.Result {
	const byID = `: only "farm task retry %[1]s" repeats it`
	switch {
	case task.AnswerIsFinal():
		final := record.Refuse(record.Conflict, "the answer to the caller of task %[1]s is final"+byID, task.ID)
		return record.FirstRefusal(s.retention.BindingAllowsRetry(task), final)
	// Named timers and replies are bound to their object. For them, BindingAllowsRetry refuses this
	// case even if the retry names their ID.
	case !task.Source().Bound() && s.namespaces.OutlastsObject(task):
		return record.Refuse(record.Conflict, "namespace %[2]s was removed after it had sent task %[1]s to itself"+byID, task.ID, task.Namespace)
	}
	return record.Result{Code: record.OK}
}

// retryAllowed checks whether a finished task can become live again. It updates the stored
// states of the task's dependencies.
func (s *State) retryAllowed(task *record.Task) record.Result {
	if r := s.steps.AllowsRetry(task); r.Code != record.OK {
		return r
	}
	if r := record.FirstRefusal(s.retention.BindingAllowsRetry(task), s.checkTaskLimits(task.Namespace)); r.Code != record.OK {
		return r
	}
	if task.Options != nil {
		if r := s.queues.TaskAllowed(task.Options, s.Level); r.Code != record.OK {
			return r
		}
	}
	if r := s.uniqueKeyAvailable(task); r.Code != record.OK {
		return r
	}
	recordEndStates(task, s.tasks)
	if r := s.dependencies.CanWaitAgain(task); r.Code != record.OK {
		return r
	}
	if s.tasks.LacksResultsToFold(task, s.Level) {
		return record.Refuse(record.Conflict, "task %s, whose results it folds, is no longer kept", task.FoldOf)
	}
	if r := s.jobAllowsRetry(task); r.Code != record.OK {
		return r
	}
	if task.CallsMethod() {
		if r := s.deployments.CallAllowed(task.Namespace, task.Options, task.ReadBody(), s.Level); r.Code != record.OK {
			return r
		}
	}
	if task.LacksAttachments() {
		return record.Refuse(record.Conflict, "the files of task %s are no longer kept", task.ID)
	}
	if task.Kind == record.PatchChunks {
		delta, err := record.DecodeDelta(task.Body)
		if err != nil || s.blobs.Chunks.DeltaExists(&delta).Code != record.OK {
			return record.Refuse(record.Conflict, "the large values of task %s are no longer kept: set them again", task.ID)
		}
	}
	return record.Result{Code: record.OK}
}

// jobAllowsRetry checks that the job of a finished task, if it has one, can take the task back.
func (s *State) jobAllowsRetry(task *record.Task) record.Result {
	if task.Job == "" {
		return record.Result{Code: record.OK}
	}
	job := s.Job(task.Job)
	switch {
	case job == nil || job.Created > task.Submitted: // gone, or another job with the same ID
		return record.Refuse(record.Conflict, "job %s of the task is no longer kept", task.Job)
	case job.Cancelled:
		return record.Refuse(record.Conflict, `job %s of the task was cancelled: "farm job retry %[1]s" continues it`, task.Job)
	case job.Stop.Reached && !job.Resuming: // the job has reached its limit of failed inputs
		return active.RefuseRetryWhileStopping(job)
	case isFinished(job) && s.jobs.CountOpen() >= record.MaxJobs:
		return record.RefuseTemporarily("%d jobs are open, which is the limit", s.jobs.CountOpen())
	}
	return s.unfinished.RetryAloneAllowed(job, task)
}

// uniqueKeyAvailable checks whether a retried task can have its unique key again.
func (s *State) uniqueKeyAvailable(task *record.Task) record.Result {
	unique := task.Options.UniqueOrNil()
	if unique == nil || unique.While == record.WhilePeriod { // a key for a period is not taken again
		return record.Result{Code: record.OK}
	}
	r := s.uniqueAllowed(unique)
	switch {
	case r.Code != record.Duplicate:
		return r
	case s.UniqueHolder(unique.Key) == task.ID && s.Level >= since.PassedKeys:
		// The task still holds the key, for the rest of an ancestor's period.
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Conflict, "task %s has the unique key of task %s", r.Detail, task.ID)
}

// revive makes a finished task live again. The caller has checked it with retryAllowed, and has
// taken it from the finished tasks.
func (s *State) revive(task *record.Task, retryID string) {
	s.steps.RejoinStep(task, s.Clock)
	s.reopenJobOf(task)
	s.adoptIfOrphaned(task)
	task.CloneBuffers() // copies its bytes out of the record
	task.KeepOutcome(task.Outcome, s.Level)
	task.InheritFailedAttempt(task, s.Level) // prefers another worker than the last one
	s.access.RecordStarter(task, s.Level)    // whether another token has started the retry
	s.access.WidenConfinement(task, s.Clock)
	// Forget how the task has ended, and give it all its retries again.
	task.Failures, task.Losses = 0, 0
	task.Cancelling = false
	task.Finished = 0
	task.Outcome, task.LargeResult = nil, nil
	task.NotBefore = task.StartOfRetry(s.moment())
	task.Handling = record.Unhandled
	if task.Options != nil {
		task.Options.CutShort = record.CutShort{}
		task.Options.Needed = 0
		s.blobs.Files.Release(task.Options.Files, 0) // 0: its output files go at once
		task.Options.Files = nil
	}
	task.RenewDeadline(s.moment())
	if task.Kind == record.PatchChunks {
		s.blobs.Chunks.PinBody(task.Body)
	}
	task.SetRetryID(retryID)
	s.uniqueKeys.HoldAgain(task, s.Clock, s.Level)
	s.makeLive(task)
}

// reopenJobOf opens the job of a finished task again, and no longer counts the task as failed.
func (s *State) reopenJobOf(task *record.Task) {
	if task.Job == "" {
		return
	}
	job := s.Job(task.Job)
	s.reopenJob(job)
	if job.Counted() {
		s.unfinished.Remove(job.ID, task.Order)
	}
	job.UncountCancelled(task)
	job.AddSkipped(task, -1)
	job.RecordRetried(task, s.Level)
	if !job.Stop.Reached {
		s.jobs.UncountFailedTask(job, task)
	}
	if task.FoldOf != "" {
		job.FoldFailed--
	} else {
		job.Failed--
	}
	if job.FirstError == task.ID {
		job.FirstError = ""
	}
	s.jobs.Touch(job)
}

// farm knows the history of a task, but not whether its work is still wanted. So it advises no
// retry, and shows the facts that speak against one: the cautions. They depend on the time and on
// other records, so they are derived for each read, and no rule of the state machine depends on
// them. [record.LaterEventList] keeps the events that they need.

// Cautions returns the codes of package caution for a failed or cancelled task, and the reason why
// a retry would be refused, or "". now is the log time, which can be later than the last entry.
func (s *State) Cautions(task *record.Task, now int64) (codes []string, refusal string) {
	now = max(now, s.Clock)
	refusal = s.refusalOfRetry(task)
	laterEvents := record.LaterEventList{Rec: s.rec}.Of(task) // the events since its failure
	add := func(code string, applies bool) {
		if applies {
			codes = append(codes, code)
		}
	}
	add(caution.Seen, task.MayBeSeen())
	add(caution.Unique, task.Options.UniqueOrNil() != nil)
	startsEarly := task.Attempt == 0 && task.NotBefore > now && task.StartOfRetry(s.moment()) == 0
	add(caution.Early, startsEarly) // a retry would run before the task's start time
	hasPassedDeadline := task.Deadline() > 0 && task.Deadline() <= now
	add(caution.Late, laterEvents&record.DeadlineRemoval != 0 || hasPassedDeadline)
	add(caution.Once, task.LossLimit() == 1 || task.Failure().Kind == source.Interrupted)
	add(caution.NoNamespace, laterEvents&record.NamespaceRemoval != 0 || s.namespaces.RetryCreatesNamespace(task))
	add(caution.Overtaken, laterEvents&record.LaterMessage != 0)
	add(caution.Refused, refusal != "")
	return codes, refusal
}

// refusalOfRetry returns the reason why a retry in bulk would leave a task as it is, or "".
func (s *State) refusalOfRetry(task *record.Task) string {
	trial := *task // retryAllowed notes the states of the dependencies in the options
	if task.Options != nil {
		trial.Options = new(*task.Options)
	}
	return record.FirstRefusal(s.retryAllowed(&trial), s.bulkRetryAllowed(task)).Detail
}

// KeyHasSucceeded reports whether a task with the unique key of a failed or cancelled task has
// succeeded since that failure. isKnown is false if the task has no key, or has ended at an earlier
// level.
func (s *State) KeyHasSucceeded(task *record.Task) (hasSucceeded, isKnown bool) {
	hasSucceeded = record.LaterEventList{Rec: s.rec}.Of(task)&record.KeySuccess != 0
	isKnown = task.LaterEvents().Watched&record.KeySuccess != 0
	return hasSucceeded, isKnown
}
