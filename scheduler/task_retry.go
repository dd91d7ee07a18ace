package scheduler

import (
	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A failed or cancelled task keeps everything that it needs to run again. Clients can retry it,
// or remove it before its retention period ends.

func (s *State) retry(c *record.Retry) record.Result {
	t := s.Task(c.ID)
	switch {
	case len(c.Request) > record.MaxIDBytes:
		return record.Refuse(record.Invalid, "the ID of a request has %d bytes, the limit is %d", len(c.Request), record.MaxIDBytes)
	case t == nil:
		return record.Refuse(record.NotFound, "there is no task %s", c.ID)
	case t.Timing().RetriedBy(c.Request):
		return record.Result{Code: record.Duplicate, Order: t.Order}
	case s.Level >= since.EndedBackoffs && t.State == record.Queued && t.InBackoff(s.due()):
		t.SetRetryID(c.Request)
		s.endBackoff(t)
		return record.Result{Code: record.OK, Order: t.Order}
	case s.Level >= since.RetriedWaits && t.Blocked():
		t.SetRetryID(c.Request)
		s.endWait(t)
		return record.Result{Code: record.OK, Order: t.Order}
	case !t.State.Final():
		return record.Result{Code: record.Duplicate, Order: t.Order}
	case t.State == record.Succeeded:
		return record.Refuse(record.Conflict, "task %s succeeded: only failed and cancelled tasks can be retried", c.ID)
	}
	if r := s.selectionAllowsRetry(t); c.Selected && r.Code != record.OK {
		return r
	}
	if r := s.retryAllowed(t); r.Code != record.OK {
		return r
	}
	if s.steps.IsSpoilt(t) {
		s.retention.ForgetSpoilt(t, s.moment())
		return record.Result{Code: record.OK, Order: t.Order}
	}
	s.retention.RemoveRetained(t)
	s.revive(t, c.Request)
	return record.Result{Code: record.OK, Order: t.Order}
}

// selectionAllowsRetry checks that a filter may choose a finished task for a retry.
func (s *State) selectionAllowsRetry(t *record.Task) record.Result {
	const byID = `: only "farm task retry %[1]s" repeats it`
	switch {
	case t.AnswerIsFinal():
		final := record.Refuse(record.Conflict, "the answer to the caller of task %[1]s is final"+byID, t.ID)
		return record.FirstRefusal(s.retention.BindingAllowsRetry(t), final)
	case !t.Source().Bound() && s.namespaces.OutlastsObject(t): // BindingAllowsRetry refuses a bound task, even by its ID
		return record.Refuse(record.Conflict, "namespace %[2]s was removed after it had sent task %[1]s to itself"+byID, t.ID, t.Namespace)
	}
	return record.Result{Code: record.OK}
}

// revive makes a finished task live again, after retryAllowed and RemoveRetained.
func (s *State) revive(t *record.Task, retryID string) {
	s.steps.RejoinStep(t, s.Clock)
	s.reopenJobOf(t)
	s.adoptIfOrphaned(t)
	t.LeaveRecord()
	t.KeepOutcome(t.Outcome, s.Level)
	t.InheritFailedAttempt(t, s.Level)
	s.access.RecordStarter(t, s.Level)
	s.access.WidenConfinement(t, s.Clock)
	t.Failures, t.Losses, t.Cancelling, t.Outcome, t.Finished = 0, 0, false, nil, 0
	t.NotBefore = t.StartOfRetry(s.moment())
	t.LargeResult, t.Handling = nil, record.Unhandled
	if t.Options != nil {
		t.Options.CutShort, t.Options.Needed = record.CutShort{}, 0
		s.blobs.Files.Release(t.Options.Files, 0)
		t.Options.Files = nil
	}
	t.RenewDeadline(s.moment())
	if t.Kind == record.PatchChunks {
		s.blobs.Chunks.PinBody(t.Body)
	}
	t.SetRetryID(retryID)
	s.uniqueKeys.HoldAgain(t, s.Clock, s.Level)
	s.makeLive(t)
}

// endWait lets a blocked task run again although nothing has changed.
func (s *State) endWait(t *record.Task) {
	s.blocked.Remove(t)
	s.touch(t)
	s.enqueue(t)
}

// retryAllowed checks whether a finished task can become live again. It updates the stored
// states of the task's dependencies.
func (s *State) retryAllowed(t *record.Task) record.Result {
	if r := s.steps.AllowsRetry(t); r.Code != record.OK {
		return r
	}
	if r := record.FirstRefusal(s.retention.BindingAllowsRetry(t), s.roomFor(t.Namespace)); r.Code != record.OK {
		return r
	}
	if t.Options != nil {
		if r := s.queues.TaskAllowed(t.Options, s.Level); r.Code != record.OK {
			return r
		}
	}
	if r := s.uniqueKeyAvailable(t); r.Code != record.OK {
		return r
	}
	recordEndStates(t, s.tasks)
	if r := s.dependencies.CanWaitAgain(t); r.Code != record.OK {
		return r
	}
	if s.tasks.LacksResultsToFold(t, s.Level) {
		return record.Refuse(record.Conflict, "task %s, whose results it folds, is no longer kept", t.FoldOf)
	}
	if t.Job != "" {
		switch j := s.Job(t.Job); {
		case j == nil || j.Created > t.Submitted: // another job with the same ID
			return record.Refuse(record.Conflict, "job %s of the task is no longer kept", t.Job)
		case j.Cancelled:
			return record.Refuse(record.Conflict, `job %s of the task was cancelled: "farm job retry %[1]s" continues it`, t.Job)
		case j.Stop.Reached && !j.Resuming:
			return active.StillStopping(j)
		case j.Finished != 0 && s.jobs.CountOpen() >= record.MaxJobs:
			return record.Crowded("%d jobs are open, which is the limit", s.jobs.CountOpen())
		default:
			if r := s.unfinished.RetryAloneAllowed(j, t); r.Code != record.OK {
				return r
			}
		}
	}
	if t.CallsMethod() {
		if r := s.deployments.CallAllowed(t.Namespace, t.Options, t.ReadBody(), s.Level); r.Code != record.OK {
			return r
		}
	}
	if t.LacksAttachments() {
		return record.Refuse(record.Conflict, "the files of task %s are no longer kept", t.ID)
	}
	if t.Kind == record.PatchChunks {
		x, err := record.DecodeDelta(t.Body)
		if err != nil || s.blobs.Chunks.DeltaExists(&x).Code != record.OK {
			return record.Refuse(record.Conflict, "the large values of task %s are no longer kept: set them again", t.ID)
		}
	}
	return record.Result{Code: record.OK}
}

// uniqueKeyAvailable checks whether a retried task can have its unique key again.
func (s *State) uniqueKeyAvailable(t *record.Task) record.Result {
	u := t.Options.UniqueOrNil()
	if u == nil || u.While == record.WhilePeriod {
		return record.Result{Code: record.OK}
	}
	r := s.uniqueAllowed(u)
	switch {
	case r.Code != record.Duplicate:
		return r
	case s.UniqueHolder(u.Key) == t.ID && s.Level >= since.PassedKeys: // for the rest of an ancestor's period
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Conflict, "task %s has the unique key of task %s", r.Detail, t.ID)
}

// reopenJobOf opens the job of a finished task again, and no longer counts the task as failed.
func (s *State) reopenJobOf(t *record.Task) {
	if t.Job == "" {
		return
	}
	j := s.Job(t.Job)
	s.reopenJob(j)
	if j.Counted() {
		s.unfinished.Remove(j.ID, t.Order)
	}
	j.UncountCancelled(t)
	j.AddSkipped(t, -1)
	j.RecordRetried(t, s.Level)
	if !j.Stop.Reached {
		s.jobs.UncountFailedTask(j, t)
	}
	if t.FoldOf != "" {
		j.FoldFailed--
	} else {
		j.Failed--
	}
	if j.FirstError == t.ID {
		j.FirstError = ""
	}
	s.jobs.Touch(j)
}

func (s *State) removeTask(c *record.RemoveTask) record.Result {
	t := s.Task(c.ID)
	switch {
	case t == nil:
		return record.Refuse(record.NotFound, "there is no task %s", c.ID)
	case t.OutputFiles() != nil && (s.jobs.FindOpen(t.Job) != nil || s.retention.Needed(t.ID, s.moment())):
		return stillNeeded(t)
	case t.State != record.Failed && t.State != record.Cancelled && t.OutputFiles() == nil:
		return record.Refuse(record.Conflict, "task %s is %s: only failed and cancelled tasks can be dropped", c.ID, t.State)
	case s.retention.KeptForReply(t):
		return neededByReply(t)
	case t.StallsLoop() && !s.retention.IsReplyToRemoved(t):
		return s.steps.NeededByLoop(t, s.Level)
	case s.awaitsFold(t):
		return record.Refuse(record.Conflict, "job %s has not folded the results of task %s yet", t.Job, c.ID)
	}
	return s.removeFinished(t)
}

// removeFinished removes a finished task that has passed the checks.
func (s *State) removeFinished(t *record.Task) record.Result {
	if s.jobs.NeedsRecordOf(t, s.Level) {
		s.retention.DismissFailure(t)
		return record.Result{Code: record.OK, Order: t.Order}
	}
	s.steps.UncountFailure(t, s.Clock)
	s.retention.ForgetFinished(t, s.moment())
	if t.Source() == source.Request { // its reply has waited for a repair
		s.dependencies.End(t)
	}
	return record.Result{Code: record.OK, Order: t.Order}
}

func (s *State) purge(c *record.PurgeTask) record.Result {
	t := s.Task(c.ID)
	switch {
	case s.Level < since.RetentionByOutcome:
		return record.Refuse(record.Invalid, "succeeded tasks can be removed only from feature level %d on", since.RetentionByOutcome)
	case t == nil:
		return record.Refuse(record.NotFound, "there is no task %s", c.ID)
	case !t.State.Final():
		return record.Refuse(record.Conflict, "task %s is %s: only finished tasks can be removed", c.ID, t.State)
	case t.State != record.Succeeded:
		return s.removeTask(&record.RemoveTask{ID: c.ID})
	case s.retention.KeptForReply(t):
		return neededByReply(t)
	case s.jobs.FindOpen(t.Job) != nil || s.retention.Needed(t.ID, s.moment()):
		return stillNeeded(t)
	}
	s.retention.ForgetFinished(t, s.moment())
	return record.Result{Code: record.OK, Order: t.Order}
}

func stillNeeded(t *record.Task) record.Result {
	return record.Refuse(record.Conflict, "task %s is still needed by its job or by a task that depends on it: wait for their end, or cancel them", t.ID)
}

// A failed task waits before its next attempt. The wait doubles with each failure, up to a
// maximum. It is shortened by up to a quarter, so that tasks that failed together do not run
// again together. The reduction is a hash of the task ID and the attempt, so all replicas
// compute the same wait. A task whose worker was lost, or that a worker returned, does not
// wait.
//
// In a namespace, the tasks behind a waiting task also wait, because their order is guaranteed. A
// private task keeps its position in its queue. A transaction leaves its namespace queues
// meanwhile.

// KeepFullBackoffs stops the shortening of waits, so that a test knows when a retry starts. The
// setting is not stored, so a state that has replicas must not get it.
func (s *State) KeepFullBackoffs() { s.fullBackoffs = true }

// retryAfterBackoff queues a failed task again, after its backoff.
func (s *State) retryAfterBackoff(t *record.Task) {
	wait := t.Backoff()
	if s.fullBackoffs {
		wait = t.FullBackoff()
	}
	wait = max(wait, s.pauseForAnotherMachine(t))
	if wait > 0 {
		t.NotBefore = s.Clock + wait
	}
	t.Ready = s.Clock
	s.requeueWithSuccessors(t)
}

// endBackoff lets a task in its backoff or delay continue as if its time had come.
func (s *State) endBackoff(t *record.Task) {
	delayed := t.IsDelayed()
	s.delayed.Remove(t)
	t.NotBefore = s.due()
	s.touch(t)
	if delayed {
		s.endDelay(t)
	}
}

// delayNamespace delays a namespace if its first task waits for its next attempt. It returns
// false otherwise.
func (s *State) delayNamespace(n *record.Namespace) bool {
	t := n.Tasks[0]
	if !t.InBackoff(s.due()) {
		return false
	}
	if !t.IsDelayed() {
		s.delayed.Add(t)
	}
	return true
}

// fail ends a task with a Verdict.
func (s *State) fail(t *record.Task, kind source.Failure, detail string) {
	t.AddFailure(record.LastFailure{Kind: kind}, record.FailureWords[kind]+record.KindMark+detail)
	s.finish(t, record.Failed, nil)
}
