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
	// This refusal applies only if a filter has selected the task.
	if r := s.selectionAllowsRetry(t); c.Selected && r.Code != record.OK {
		return r
	}
	if r := s.retryAllowed(t); r.Code != record.OK {
		return r
	}
	if s.steps.IsSpoilt(t) { // it has failed in a lost store interval, so its loop repeats the round
		s.retention.ForgetSpoilt(t, s.moment())
		return record.Result{Code: record.OK, Order: t.Order}
	}
	s.retention.RemoveRetained(t)
	s.revive(t, c.Request)
	return record.Result{Code: record.OK, Order: t.Order}
}

// endWait lets a blocked task run again although nothing has changed.
func (s *State) endWait(t *record.Task) {
	s.blocked.Remove(t)
	s.touch(t)
	s.enqueue(t)
}

// selectionAllowsRetry checks that a filter may choose a finished task for a retry.
func (s *State) selectionAllowsRetry(t *record.Task) record.Result {
	const byID = `: only "farm task retry %[1]s" repeats it`
	switch {
	case t.AnswerIsFinal():
		final := record.Refuse(record.Conflict, "the answer to the caller of task %[1]s is final"+byID, t.ID)
		return record.FirstRefusal(s.retention.BindingAllowsRetry(t), final)
	// BindingAllowsRetry refuses a named timer or a reply in that case, even if the retry names its
	// ID.
	case !t.Source().Bound() && s.namespaces.OutlastsObject(t):
		return record.Refuse(record.Conflict, "namespace %[2]s was removed after it had sent task %[1]s to itself"+byID, t.ID, t.Namespace)
	}
	return record.Result{Code: record.OK}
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
		case j == nil || j.Created > t.Submitted: // gone, or another job with the same ID
			return record.Refuse(record.Conflict, "job %s of the task is no longer kept", t.Job)
		case j.Cancelled:
			return record.Refuse(record.Conflict, `job %s of the task was cancelled: "farm job retry %[1]s" continues it`, t.Job)
		case j.Stop.Reached && !j.Resuming: // the job has reached its limit of failed inputs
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
	if u == nil || u.While == record.WhilePeriod { // a key for a period is not taken again
		return record.Result{Code: record.OK}
	}
	r := s.uniqueAllowed(u)
	switch {
	case r.Code != record.Duplicate:
		return r
	case s.UniqueHolder(u.Key) == t.ID && s.Level >= since.PassedKeys:
		// t still holds it, for the rest of an ancestor's period.
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Conflict, "task %s has the unique key of task %s", r.Detail, t.ID)
}

// revive makes a finished task live again. The caller has checked it with retryAllowed, and has
// taken it from the finished tasks.
func (s *State) revive(t *record.Task, retryID string) {
	s.steps.RejoinStep(t, s.Clock)
	s.reopenJobOf(t)
	s.adoptIfOrphaned(t)
	t.LeaveRecord() // copies its bytes out of the record
	t.KeepOutcome(t.Outcome, s.Level)
	t.InheritFailedAttempt(t, s.Level) // prefers another worker than the last one
	s.access.RecordStarter(t, s.Level) // whether another token has started the retry
	s.access.WidenConfinement(t, s.Clock)
	t.Failures, t.Losses, t.Cancelling, t.Outcome, t.Finished = 0, 0, false, nil, 0
	t.NotBefore = t.StartOfRetry(s.moment())
	t.LargeResult, t.Handling = nil, record.Unhandled
	if t.Options != nil {
		t.Options.CutShort, t.Options.Needed = record.CutShort{}, 0
		s.blobs.Files.Release(t.Options.Files, 0) // 0: its output files go at once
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

// farm knows the history of a task, but not whether its work is still wanted. So it advises no
// retry, and shows the facts that speak against one: the cautions. They depend on the time and on
// other records, so they are derived for each read, and no rule of the state machine depends on
// them. [record.LaterEventList] keeps the events that they need.

// Cautions returns the codes of package caution for a failed or cancelled task, and the reason why
// a retry would be refused, or "". now is the log time, which can be later than the last entry.
func (s *State) Cautions(t *record.Task, now int64) (codes []string, refusal string) {
	now = max(now, s.Clock)
	refusal = s.refusalOfRetry(t)
	followed := record.LaterEventList{Rec: s.rec}.Of(t) // the events since its failure
	add := func(code string, applies bool) {
		if applies {
			codes = append(codes, code)
		}
	}
	add(caution.Seen, t.MayBeSeen())
	add(caution.Unique, t.Options.UniqueOrNil() != nil)
	add(caution.Early, t.Attempt == 0 && t.NotBefore > now && t.StartOfRetry(s.moment()) == 0)
	hasPassedDeadline := t.Deadline() > 0 && t.Deadline() <= now
	add(caution.Late, followed&record.DeadlineRemoval != 0 || hasPassedDeadline)
	add(caution.Once, t.LossLimit() == 1 || t.Failure().Kind == source.Interrupted)
	add(caution.NoNamespace, followed&record.NamespaceRemoval != 0 || s.namespaces.RetryCreatesNamespace(t))
	add(caution.Overtaken, followed&record.LaterMessage != 0)
	add(caution.Refused, refusal != "")
	return codes, refusal
}

// refusalOfRetry returns the reason why a retry in bulk would leave a task as it is, or "".
func (s *State) refusalOfRetry(t *record.Task) string {
	trial := *t // retryAllowed notes the states of the dependencies in the options
	if t.Options != nil {
		trial.Options = new(*t.Options)
	}
	return record.FirstRefusal(s.retryAllowed(&trial), s.selectionAllowsRetry(t)).Detail
}

// KeyHasSucceeded reports whether a task with the unique key of a failed or cancelled task has
// succeeded since that failure. isKnown is false if the task has no key, or has ended at an earlier
// level.
func (s *State) KeyHasSucceeded(t *record.Task) (hasSucceeded, isKnown bool) {
	return record.LaterEventList{Rec: s.rec}.Of(t)&record.KeySuccess != 0, t.LaterEvents().Watched&record.KeySuccess != 0
}
