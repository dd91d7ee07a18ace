package scheduler

import (
	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A client can cancel a live task, stop waiting for a call, and remove a finished task before its
// retention period ends.

// cancel applies a Cancel.
func (s *State) cancel(c *record.Cancel) record.Result {
	t := s.tasks.Live(c.ID)
	if t == nil {
		if s.rec.Get("t/"+c.ID) != nil { // "t/" has the finished tasks
			return s.cancelFinished(c.ID)
		}
		return record.Refuse(record.NotFound, "there is no task %s", c.ID)
	}
	s.cancelTask(t)
	return record.Result{Code: record.OK, Order: t.Order}
}

// cancelTask cancels a queued task at once. A running task is only asked to stop, and its attempt
// can still succeed or fail.
func (s *State) cancelTask(t *record.Task) {
	s.revokeSecond(t, "")                                              // its second attempt, if it has one
	if t.State == record.Running && s.workers.Get(t.Worker).Silent() { // the worker would not answer
		s.revokeWithSuccessors(t)
	}
	if t.State == record.Queued {
		s.finish(t, record.Cancelled, nil)
		return
	}
	if !t.Cancelling {
		t.Cancelling = true
		s.touch(t)
		s.emit(record.Effect{Kind: record.StopTask, Task: t, Worker: t.Worker, Incarnation: t.Incarnation, Attempt: t.Attempt})
	}
}

// endIfCancelling ends a task that was cancelled while it ran, and reports whether it did. Each
// rule that ends an attempt without a success or failure must call it before the task waits again.
func (s *State) endIfCancelling(t *record.Task) bool {
	if !t.Cancelling {
		return false
	}
	s.finish(t, record.Cancelled, nil)
	return true
}

// detach records that the client of a call no longer waits for it.
func (s *State) detach(c *record.Detach) record.Result {
	t := s.tasks.Live(c.ID)
	if s.Level < since.FinalAnswers || t == nil || t.Source() != source.Call {
		// Only a live call of a deployed method has such a mark.
		return record.Result{Code: record.Duplicate}
	}
	t.Options.Caller |= record.CallerDetached
	s.updateSide(t)
	s.touch(t)
	return record.Result{Code: record.OK, Order: t.Order}
}

// SetDetached records in the call of a method that its client does not wait. It does nothing for
// other submissions, or if older nodes could not read that fact.
func (s *State) SetDetached(c *record.Submit) {
	if s.Level >= since.FinalAnswers && c.CallsMethod() {
		c.Options.Caller |= record.CallerDetached
	}
}

// removeTask applies a RemoveTask, unless other work still needs the task.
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
	case t.StallsLoop() && !s.retention.IsReplyToRemoved(t): // its loop waits for its repair
		return s.steps.NeededByLoop(t, s.Level)
	case s.awaitsFold(t):
		return record.Refuse(record.Conflict, "job %s has not folded the results of task %s yet", t.Job, c.ID)
	}
	return s.removeFinished(t)
}

// removeFinished removes a finished task that has passed the checks.
func (s *State) removeFinished(t *record.Task) record.Result {
	if s.jobs.NeedsRecordOf(t, s.Level) { // the job keeps the record, but lists no longer show it
		s.retention.DismissFailure(t)
		return record.Result{Code: record.OK, Order: t.Order}
	}
	s.steps.UncountFailure(t, s.Clock)
	s.retention.ForgetFinished(t, s.moment())
	if t.Source() == source.Request { // its reply has waited for a repair, and now gets an error
		s.dependencies.End(t)
	}
	return record.Result{Code: record.OK, Order: t.Order}
}

// purge applies a PurgeTask, which is a RemoveTask that also accepts a succeeded task.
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
