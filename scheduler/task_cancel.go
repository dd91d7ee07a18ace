package scheduler

import (
	"farm/internal/work/source"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A client can cancel a live task, stop waiting for a call, and remove a finished task before its
// retention period ends.

// cancel applies a Cancel.
func (s *State) cancel(cmd *record.Cancel) record.Result {
	task := s.tasks.Live(cmd.ID)
	if task == nil {
		if s.rec.Get(finishedTaskPrefix+cmd.ID) != nil {
			return s.cancelFinished(cmd.ID)
		}
		return record.Refuse(record.NotFound, "there is no task %s", cmd.ID)
	}
	s.cancelTask(task)
	return record.Result{Code: record.OK, Order: task.Order}
}

// cancelTask cancels a queued task at once, and also one that runs on a silent worker. Any other
// running task is only asked to stop, and its attempt can still succeed or fail.
func (s *State) cancelTask(task *record.Task) {
	s.revokeSecond(task, "" /* cause */)
	if task.State == record.Running && s.workers.Get(task.Worker).Silent() { // the worker would not answer
		s.revokeWithSuccessors(task)
	}
	if task.State == record.Queued {
		s.finish(task, record.Cancelled, nil /* outcome */)
		return
	}
	if !task.Cancelling {
		task.Cancelling = true
		s.touch(task)
		s.emit(record.Effect{Kind: record.StopTask, Task: task, Worker: task.Worker, Incarnation: task.Incarnation, Attempt: task.Attempt})
	}
}

// endIfCancelling ends a task that was cancelled while it ran, and reports whether it did. Each
// rule that ends an attempt without a success or failure must call it before the task waits again.
func (s *State) endIfCancelling(task *record.Task) bool {
	if !task.Cancelling {
		return false
	}
	s.finish(task, record.Cancelled, nil /* outcome */)
	return true
}

// detach records that the client of a call no longer waits for it. The call then loses its
// preference over background work, and an operator sees a later error.
func (s *State) detach(cmd *record.Detach) record.Result {
	task := s.tasks.Live(cmd.ID)
	if s.Level < since.FinalAnswers || task == nil || task.Source() != source.Call {
		// Only a live call of a deployed method has such a mark.
		return record.Result{Code: record.Duplicate}
	}
	task.Options.Caller |= record.CallerDetached
	s.updateShares(task)
	s.touch(task)
	return record.Result{Code: record.OK, Order: task.Order}
}

// SetDetached records in the call of a method that its client does not wait. It does nothing for
// other submissions, or if older nodes could not read that fact.
func (s *State) SetDetached(cmd *record.Submit) {
	if s.Level >= since.FinalAnswers && cmd.CallsMethod() {
		cmd.Options.Caller |= record.CallerDetached
	}
}

// removeTask removes a failed or cancelled task, or a succeeded task with output files, unless
// other work still needs it.
func (s *State) removeTask(cmd *record.RemoveTask) record.Result {
	task := s.Task(cmd.ID)
	switch {
	case task == nil:
		return record.Refuse(record.NotFound, "there is no task %s", cmd.ID)
	case task.OutputFiles() != nil && (s.jobs.FindOpen(task.Job) != nil || s.retention.Needed(task.ID, s.moment())):
		return refuseStillNeeded(task)
	case task.State != record.Failed && task.State != record.Cancelled && task.OutputFiles() == nil:
		return record.Refuse(record.Conflict, "task %s is %s: only failed and cancelled tasks can be dropped", cmd.ID, task.State)
	case s.retention.KeptForReply(task):
		return refuseNeededByReply(task)
	case task.StallsLoop() && !s.retention.IsReplyToRemoved(task): // its loop waits for its repair
		return s.steps.NeededByLoop(task, s.Level)
	case s.awaitsFold(task):
		return record.Refuse(record.Conflict, "job %s has not folded the results of task %s yet", task.Job, cmd.ID)
	}
	return s.removeFinished(task)
}

// removeFinished removes a finished task that has passed the checks.
func (s *State) removeFinished(task *record.Task) record.Result {
	if s.jobs.NeedsRecordOf(task, s.Level) { // the job keeps the record, but lists no longer show it
		s.retention.DismissFailure(task)
		return record.Result{Code: record.OK, Order: task.Order}
	}
	s.steps.UncountFailure(task, s.Clock)
	s.retention.ForgetFinished(task, s.moment())
	if task.Source() == source.Request { // its reply has waited for a repair, and now gets an error
		s.dependencies.End(task)
	}
	return record.Result{Code: record.OK, Order: task.Order}
}

// purge applies a PurgeTask, which is a RemoveTask that also accepts a succeeded task.
func (s *State) purge(cmd *record.PurgeTask) record.Result {
	task := s.Task(cmd.ID)
	switch {
	case s.Level < since.RetentionByOutcome:
		return record.Refuse(record.Invalid, "succeeded tasks can be removed only from feature level %d on", since.RetentionByOutcome)
	case task == nil:
		return record.Refuse(record.NotFound, "there is no task %s", cmd.ID)
	case !task.State.Final():
		return record.Refuse(record.Conflict, "task %s is %s: only finished tasks can be removed", cmd.ID, task.State)
	case task.State != record.Succeeded:
		return s.removeTask(&record.RemoveTask{ID: cmd.ID})
	case s.retention.KeptForReply(task):
		return refuseNeededByReply(task)
	case s.jobs.FindOpen(task.Job) != nil || s.retention.Needed(task.ID, s.moment()):
		return refuseStillNeeded(task)
	}
	s.retention.ForgetFinished(task, s.moment())
	return record.Result{Code: record.OK, Order: task.Order}
}

func refuseStillNeeded(task *record.Task) record.Result {
	return record.Refuse(record.Conflict, "task %s is still needed by its job or by a task that depends on it: wait for their end, or cancel them", task.ID)
}
