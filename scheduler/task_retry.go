package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/work/source"
)

// A failed or cancelled task keeps everything that it needs to run again. Clients can retry it,
// or remove it before its retention period ends.

// Retry makes a failed or cancelled task live again. The task keeps its ID, its checkpoints and the
// number of its attempts. Its failures and losses start again at zero, and it is queued behind all
// others. Its job, if any, is open again until the task ends.
//
// From the level EndedBackoffs on, Retry also ends the wait of a task for its next attempt, and changes nothing else.
// From the level retriedWaits on, that includes the wait for a change of a namespace.
type Retry struct {
	ID      string
	Request string // ID of the client call; repeating the last one of a task changes nothing
	// Selected means that a filter has chosen the task, so that a final answer stays. It needs the level finalAnswers.
	Selected bool
}

// RemoveTask removes a failed or cancelled task, or one with output files. A job keeps the records
// of its failed and cancelled tasks, see job_failure.go.
type RemoveTask struct{ ID string }

// PurgeTask is like RemoveTask, but also removes a task that has succeeded. It needs the level RetentionByOutcome.
type PurgeTask struct{ ID string }

// AppendTo implements Command.
func (c *PurgeTask) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdPurgeTask), c.ID)
}

// AppendTo implements Command.
func (c *Retry) AppendTo(b []byte) []byte {
	kind := byte(cmdRetry)
	if c.Selected {
		kind = cmdRetrySelected
	}
	return wire.AppendString(wire.AppendString(append(b, kind), c.ID), c.Request)
}

// AppendTo implements Command.
func (c *RemoveTask) AppendTo(b []byte) []byte { return wire.AppendString(append(b, cmdDiscard), c.ID) }

func (s *State) retry(c *Retry) Result {
	t := s.Task(c.ID)
	switch {
	case len(c.Request) > MaxIDBytes:
		return refuse(Invalid, "the ID of a request has %d bytes, the limit is %d", len(c.Request), MaxIDBytes)
	case t == nil:
		return refuse(NotFound, "there is no task %s", c.ID)
	case t.timing().retriedBy(c.Request):
		return Result{Code: Duplicate, Order: t.Order}
	case s.Level >= EndedBackoffs && t.State == Queued && t.inBackoff(s.due()):
		t.setRetryID(c.Request)
		s.endBackoff(t)
		return Result{Code: OK, Order: t.Order}
	case s.Level >= retriedWaits && t.Blocked():
		t.setRetryID(c.Request)
		s.endWait(t)
		return Result{Code: OK, Order: t.Order}
	case !t.State.Final():
		return Result{Code: Duplicate, Order: t.Order}
	case t.State == Succeeded:
		return refuse(Conflict, "task %s succeeded: only failed and cancelled tasks can be retried", c.ID)
	}
	if r := s.selectionAllowsRetry(t); c.Selected && r.Code != OK {
		return r
	}
	if r := s.retryAllowed(t); r.Code != OK {
		return r
	}
	if s.steps.isSpoilt(t) {
		s.steps.repairSpoilt(t, &s.retention, s.moment())
		return Result{Code: OK, Order: t.Order}
	}
	s.retention.removeRetained(t)
	s.revive(t, c.Request)
	return Result{Code: OK, Order: t.Order}
}

// selectionAllowsRetry checks that a filter may choose a finished task for a retry.
func (s *State) selectionAllowsRetry(t *TaskRecord) Result {
	const byID = `: only "farm task retry %[1]s" repeats it`
	switch {
	case t.answerIsFinal():
		final := refuse(Conflict, "the answer to the caller of task %[1]s is final"+byID, t.ID)
		return firstRefusal(s.retention.tieAllowsRetry(t), final)
	case !t.Source().Tied() && s.namespaces.outlastsObject(t): // tieAllowsRetry refuses a tied task, even by its ID
		return refuse(Conflict, "namespace %[2]s was removed after it had sent task %[1]s to itself"+byID, t.ID, t.Namespace)
	}
	return Result{Code: OK}
}

// revive makes a finished task live again, after retryAllowed and removeRetained.
func (s *State) revive(t *TaskRecord, retryID string) {
	s.steps.rejoinStep(t, s.Clock)
	s.reopenJobOf(t)
	s.adoptIfOrphaned(t)
	t.leaveRecord()
	t.keepOutcome(t.Outcome, s.Level)
	t.inheritSetback(t, s.Level)
	s.access.recordStarter(t, s.Level)
	s.access.widenConfinement(t, s.Clock)
	t.Failures, t.Losses, t.Cancelling, t.Outcome, t.Finished = 0, 0, false, nil, 0
	t.NotBefore = t.startOfRetry(s.moment())
	t.LargeResult, t.handling = nil, Unhandled
	if t.Options != nil {
		t.Options.cutShort, t.Options.needed = cutShort{}, 0
		s.blobs.files.release(t.Options.files, 0)
		t.Options.files = nil
	}
	t.renewDeadline(s.moment())
	if t.Kind == PatchChunks {
		s.blobs.chunks.pinBody(t.Body)
	}
	t.setRetryID(retryID)
	s.uniqueKeys.holdAgain(t, s.Clock, s.Level)
	s.makeLive(t)
}

// startOfRetry returns the NotBefore of a finished task that becomes live again. After the first
// attempt that field has only the end of a backoff.
func (t *TaskRecord) startOfRetry(at moment) int64 {
	isEarly := t.Attempt == 0 && t.NotBefore > at.now
	if at.level >= keptStarts && isEarly && t.Source().KeepsStart() {
		return t.NotBefore
	}
	return 0
}

// endWait lets a blocked task run again although nothing has changed.
func (s *State) endWait(t *TaskRecord) {
	s.blocked.remove(t)
	s.touch(t)
	s.enqueue(t)
}

// setRetryID stores the ID of a client call that retries the task, unless it is empty.
func (t *TaskRecord) setRetryID(retryID string) {
	if retryID != "" {
		t.options().retryID = new(retryID)
	}
}

// options returns the options of a task, and creates them if necessary.
func (t *TaskRecord) options() *TaskOptions {
	if t.Options == nil {
		t.Options = &TaskOptions{}
	}
	return t.Options
}

// retryAllowed checks whether a finished task can become live again. It updates the stored
// states of the task's dependencies.
func (s *State) retryAllowed(t *TaskRecord) Result {
	if r := s.steps.allowsRetry(t); r.Code != OK {
		return r
	}
	if r := firstRefusal(s.retention.tieAllowsRetry(t), s.roomFor(t.Namespace)); r.Code != OK {
		return r
	}
	if t.Options != nil {
		if r := s.queues.hasRoomFor(t.Options, s.Level); r.Code != OK {
			return r
		}
	}
	if r := s.uniqueKeyAvailable(t); r.Code != OK {
		return r
	}
	t.recordEndStates(s.tasks)
	if r := s.dependencies.canWaitAgain(t); r.Code != OK {
		return r
	}
	if s.tasks.lacksResultsToFold(t, s.Level) {
		return refuse(Conflict, "task %s, whose results it folds, is no longer kept", t.FoldOf)
	}
	if t.Job != "" {
		switch j := s.Job(t.Job); {
		case j == nil || j.Created > t.Submitted: // another job with the same ID
			return refuse(Conflict, "job %s of the task is no longer kept", t.Job)
		case j.Cancelled:
			return refuse(Conflict, `job %s of the task was cancelled: "farm job retry %[1]s" continues it`, t.Job)
		case j.Stop.Reached && !j.Resuming:
			return stillStopping(j)
		case j.Finished != 0 && len(s.jobs.open) >= MaxJobs:
			return crowded("%d jobs are open, which is the limit", len(s.jobs.open))
		default:
			if r := s.unfinished.retryAloneAllowed(j, t); r.Code != OK {
				return r
			}
		}
	}
	if t.callsMethod() {
		if r := s.deployments.callAllowed(t.Namespace, t.Options, t.ReadBody(), s.Level); r.Code != OK {
			return r
		}
	}
	if t.lacksAttachments() {
		return refuse(Conflict, "the files of task %s are no longer kept", t.ID)
	}
	if t.Kind == PatchChunks {
		x, err := DecodeDelta(t.Body)
		if err != nil || s.blobs.chunks.deltaExists(&x).Code != OK {
			return refuse(Conflict, "the large values of task %s are no longer kept: set them again", t.ID)
		}
	}
	return Result{Code: OK}
}

// uniqueKeyAvailable checks whether a retried task can have its unique key again.
func (s *State) uniqueKeyAvailable(t *TaskRecord) Result {
	u := t.Options.unique()
	if u == nil || u.While == WhilePeriod {
		return Result{Code: OK}
	}
	r := s.uniqueAllowed(u)
	switch {
	case r.Code != Duplicate:
		return r
	case s.UniqueHolder(u.Key) == t.ID && s.Level >= passedKeys: // for the rest of an ancestor's period
		return Result{Code: OK}
	}
	return refuse(Conflict, "task %s has the unique key of task %s", r.Detail, t.ID)
}

// reopenJobOf opens the job of a finished task again, and no longer counts the task as failed.
func (s *State) reopenJobOf(t *TaskRecord) {
	if t.Job == "" {
		return
	}
	j := s.Job(t.Job)
	s.reopenJob(j)
	if j.counted() {
		s.unfinished.remove(j.ID, t.Order)
	}
	j.uncountCancelled(t)
	j.addSkipped(t, -1)
	j.recordRetried(t, s.Level)
	if !j.Stop.Reached {
		j.uncountFailedTask(t, s.rec)
	}
	if t.FoldOf != "" {
		j.FoldFailed--
	} else {
		j.Failed--
	}
	if j.FirstError == t.ID {
		j.FirstError = ""
	}
	s.jobs.touch(j)
}

func (s *State) discard(c *RemoveTask) Result {
	t := s.Task(c.ID)
	switch {
	case t == nil:
		return refuse(NotFound, "there is no task %s", c.ID)
	case t.OutputFiles() != nil && (s.jobs.open[t.Job] != nil || s.retention.needed(t.ID, s.moment())):
		return stillNeeded(t)
	case t.State != Failed && t.State != Cancelled && t.OutputFiles() == nil:
		return refuse(Conflict, "task %s is %s: only failed and cancelled tasks can be dropped", c.ID, t.State)
	case s.retention.keptForReply(t):
		return neededByReply(t)
	case t.stallsLoop() && !s.retention.isReplyToRemoved(t):
		return s.steps.neededByLoop(t, s.Level)
	case s.awaitsFold(t):
		return refuse(Conflict, "job %s has not folded the results of task %s yet", t.Job, c.ID)
	}
	return s.discardFailed(t)
}

// discardFailed removes a finished task that has passed the checks.
func (s *State) discardFailed(t *TaskRecord) Result {
	if s.jobs.jobKeeps(t, s.Level) {
		s.retention.dismissFailure(t)
		return Result{Code: OK, Order: t.Order}
	}
	s.steps.uncountFailure(t, s.Clock)
	s.retention.forgetFinished(t, s.moment())
	if t.Source() == source.Request { // its reply has waited for a repair
		s.dependencies.end(t)
	}
	return Result{Code: OK, Order: t.Order}
}

func (s *State) purge(c *PurgeTask) Result {
	t := s.Task(c.ID)
	switch {
	case s.Level < RetentionByOutcome:
		return refuse(Invalid, "succeeded tasks can be removed only from feature level %d on", RetentionByOutcome)
	case t == nil:
		return refuse(NotFound, "there is no task %s", c.ID)
	case !t.State.Final():
		return refuse(Conflict, "task %s is %s: only finished tasks can be removed", c.ID, t.State)
	case t.State != Succeeded:
		return s.discard(&RemoveTask{ID: c.ID})
	case s.retention.keptForReply(t):
		return neededByReply(t)
	case s.jobs.open[t.Job] != nil || s.retention.needed(t.ID, s.moment()):
		return stillNeeded(t)
	}
	s.retention.forgetFinished(t, s.moment())
	return Result{Code: OK, Order: t.Order}
}

func stillNeeded(t *TaskRecord) Result {
	return refuse(Conflict, "task %s is still needed by its job or by a task that depends on it: wait for their end, or cancel them", t.ID)
}
