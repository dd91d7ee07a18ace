package scheduler

import (
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// keepChanges applies the delta of a task that succeeds in a namespace, or counts it for the
// working copy.
func (s *State) keepChanges(n *record.Namespace, t *record.Task, c *record.Complete) {
	if !s.steps.CountInWorkingCopy(t, c, s.Level) {
		s.change(n, t, &c.Delta)
	}
}

// storeFinished keeps a task that has just become final. The messages of a loop would displace all
// other tasks, so they stay only while another task needs their result.
func (s *State) storeFinished(t *record.Task) {
	isSpent := t.IsSpentMessage() && !s.dependencies.HasDependents(t.ID) && t.Options.Binding == nil
	if t.State == record.Succeeded {
		record.LaterEventList{Rec: s.rec}.NoteSuccess(t, s.Level)
	}
	if t.IsVoid() || isSpent {
		s.blobs.Chunks.Unpin(t.LargeResult)
		s.retention.ReleaseFinished(t, s.moment())
		return
	}
	if t.State != record.Succeeded && s.Level >= since.RecordedLaterEvents {
		record.LaterEventList{Rec: s.rec}.Watch(t, s.namespaces.GetOrEmpty(t.Namespace))
	}
	rec := s.encoder.record(t)
	s.rec.Put("t/"+t.ID, rec)
	s.retention.RetainTask(t, t.RetainedBytes(len(rec)), s.moment())
}

// keepsFailedFiles reports whether a report has files, and a failure that ends its running task.
func keepsFailedFiles(t *record.Task, c *record.Complete, level uint64) bool {
	if c.Files == nil || level < since.AccountedFiles {
		return false
	}
	return t.EndsWith(c.Status)
}

func maxDeltaAt(level uint64) uint64 {
	if level < since.LargeVariables {
		return record.EarlyValueBytes
	}
	return record.MaxDeltaBytes
}

func (s *State) complete(c *record.Complete) record.Result {
	for _, child := range c.Submits {
		s.makeWayFor(child)
	}
	t := s.tasks.Live(c.Task)
	if t.SecondAttempt() != nil {
		return s.completeOneOfTwo(t, c)
	}
	return s.completeCurrent(t, c)
}

// completeCurrent applies a report if it belongs to the current attempt of t, which can be nil.
func (s *State) completeCurrent(t *record.Task, c *record.Complete) record.Result {
	if t == nil || t.State != record.Running || t.Attempt != c.Attempt || t.Worker != c.Worker || t.Incarnation != c.Incarnation {
		return record.Refuse(record.Stale, "attempt %d of task %s is not the current one", c.Attempt, c.Task)
	}
	if s.namespaces.FollowsPostponed(t) {
		return s.postponeReport(t)
	}
	n := s.namespaces.Get(t.Home())
	if n != nil && (n.Tasks[0] != t || n.Epoch != c.Epoch || n.Version != c.BaseVersion) {
		// The attempt is current, but it did not start from the current version of the
		// namespace. The task runs again, and this attempt does not count as a failure.
		s.revokeNamespace(n)
		return record.Refuse(record.Stale, "namespace %s is at epoch %d version %d, the attempt began from epoch %d version %d", n.Name, n.Epoch, n.Version, c.Epoch, c.BaseVersion)
	}
	if t.InAdvance() {
		if !t.ContinuesSeries(c.BaseVersion) { // likewise
			s.revokeTransaction(t)
			return record.Refuse(record.Stale, "attempt %d of task %s did not begin from the current versions of its namespaces", c.Attempt, c.Task)
		}
		s.namespaces.CompleteContentVersions(t, c.Access)
	}
	if s.exceedsEntry(c, n) {
		return s.postponeReport(t)
	}
	s.endPostponement(t)
	defer s.spendBytes(record.Reporting, s.namespaces.ChangedBytes())
	return s.applyReport(t, c, n)
}

// applyReport applies the report of a current attempt. n is the namespace in which it has run, or
// nil.
func (s *State) applyReport(t *record.Task, c *record.Complete, n *record.Namespace) record.Result {
	v := s.judgeReport(t, c, n)
	if v.Checked.Code == record.Missing {
		return v.Checked // the attempt stays current, and the worker reports it again
	}
	if r, isDealtWith := s.applyToStoreInterval(t, c, n, v); isDealtWith {
		return r
	}
	s.revokeLoser(t, c)
	s.jobs.RecordUsage(t, c.Usage, s.Level)
	if c.Yield != nil {
		if !s.mayYield(t, c) {
			s.discardAttempt(t, c)
			return record.Result{Code: record.OK, Order: t.Order}
		}
		s.yield(t, c.Yield)
	}
	s.carryOutVerdict(t, n, v)
	return record.Result{Code: record.OK, Order: t.Order}
}

// carryOutVerdict ends a running attempt. n is the namespace in which it has run, or nil.
func (s *State) carryOutVerdict(t *record.Task, n *record.Namespace, v record.Verdict) {
	c := v.Report
	s.workers.MeasureReport(t, c.Status, t.WeightOf(c.Duration, s.Level))
	if v.Succeeds() && !t.MustKeepOrder() {
		if wait := s.waitOfReport(t, c, v.Children); wait != nil {
			s.emit(s.namespaces.Acceptance(t))
			s.awaitMemory(t, wait)
			return
		}
	}
	if !v.Rerun {
		c = s.followReport(t, c)
	}
	if v.Succeeds() {
		s.guardFold(t, c)
		if n != nil {
			s.keepChanges(n, t, c)
		}
	}
	s.emit(s.namespaces.Acceptance(t)) // after the changes, because it names the new version
	switch {
	case s.divides(t, c.Status, v.Parts):
		s.divide(t, c, v.Parts)
	case s.dividesFold(t, c.Status, v.Parts):
		s.divideFold(t, c, v.Parts)
	case v.Rerun:
		s.rerun(t, c, v.RerunBy)
	default:
		s.endAttempt(t, c, v.Children)
	}
}

// endAttempt finishes a task after its report was accepted, or lets it try again.
func (s *State) endAttempt(t *record.Task, c *record.Complete, children []*record.Submit) {
	s.retention.Observer.Reported(t, c)
	s.blocked.DropCondition(t)
	s.jobs.TallyReport(t, c, s.Level)
	s.steps.AddToHistory(t, c, s.moment())
	t.InputsDone = c.InputsDone
	if keepsFailedFiles(t, c, s.Level) {
		s.blobs.HoldOutputFiles(t, c.Files, false)
	}
	switch c.Status {
	case record.Success:
		if c.Access != nil {
			s.applyWrites(t, c.Access)
		}
		s.steps.CountVote(t, c)
		s.recordDuplicates(t, c.Submits, children)
		s.tasks.RecordPassedKey(t, children, s.moment())
		s.retention.ExplainEndedSubtasks(t, c.Submits, children, s.Level)
		s.createSubtasks(t, c, children)
		if len(c.Submits) > 0 && t.Options != nil { // a task that reuses the result would not submit them
			t.Options.Fingerprint = nil
		}
		t.RecordNamedFiles(c.Named)
		t.LargeResult = c.LargeResult
		s.blobs.KeepOutputFiles(t, c.Files, c.HasDefaultFiles(s.Level), s.Clock)
		s.jobs.CountDiscarded(t, c.Discarded, s.Level)
		if c.Removes {
			s.remarkOnRemoval(t, t.Namespace)
			s.remarkOnEndedRequests(t, t.Namespace)
			s.followOwnRemoval(t)
		}
		s.finish(t, record.Succeeded, c.Outcome)
		if c.Removes {
			s.removeOwnNamespace(t)
		}
	case record.Stopped:
		s.finish(t, record.Cancelled, c.Outcome)
	case record.Snoozed:
		t.InputsDone = 0 // only the last attempt counts
		t.ExplainSnooze(c.Cause, s.Level)
		s.snooze(t, c.Wait)
	case record.Unfit, record.Disturbed:
		t.InputsDone = 0
		s.returnFaulted(t, c)
	case record.Elsewhere:
		t.InputsDone = 0
		s.returnElsewhere(t, c.Cause)
	default:
		t.Failures += 1 + s.steps.TakeUsedRetries(t)
		f := record.DecodeFailure(c.Cause)
		t.AddFailure(f, c.Cause)
		hasRetry := t.Failures <= t.RetriesAfter(f.Kind) && s.steps.StoreIntervalOf(t) == nil // a store interval repeats as a whole
		if c.Status == record.Failure && hasRetry && !t.Cancelling {
			t.InputsDone = 0
			t.KeepOutcome(c.Outcome, s.Level)
			s.retryAfterBackoff(t)
		} else {
			t.LargeResult = c.LargeResult // results of the inputs that did not fail
			if c.InputsDone > 0 {
				s.jobs.CountDiscarded(t, c.Discarded, s.Level)
			}
			s.countFailedInputs(t, c.FailedInputs)
			s.finish(t, record.Failed, c.Outcome)
		}
	}
}

// createSubtasks creates the checked subtasks of a successful report, with its timers and replies.
func (s *State) createSubtasks(t *record.Task, c *record.Complete, children []*record.Submit) {
	replaced := s.retention.RecordBindings(t, c)
	t.SentNothing = true
	for _, child := range t.HurrySubtasks(children, s.memoryIsFull()) { // before the task, and perhaps its job, becomes final
		s.retention.FreeIDOfSubtask(child, s.moment())
		if s.createTask(child, t, t.SubtaskToken()).Origin() != "" {
			t.SentNothing = false
		}
	}
	s.cancelReplaced(t, replaced)
}

// snooze queues a running private task again after a wait in nanoseconds.
func (s *State) snooze(t *record.Task, wait int64) {
	if s.endIfCancelling(t) {
		return
	}
	s.requeue(t)
	t.NotBefore = s.Clock + wait
	if t.NotBefore > s.due() {
		s.delay(t)
		return
	}
	s.enqueue(t)
}

func (s *State) returnAttempts(c *record.Return) record.Result {
	w := s.workers.Get(c.Worker)
	if w == nil || w.Incarnation != c.Incarnation {
		return record.Refuse(record.Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	}
	if !c.LacksNamespace {
		s.stopAheadAfter(w, c.Attempts)
	}
	for _, a := range c.Attempts {
		switch t := s.tasks.AttemptOn(w, a); {
		case t == nil:
		case s.hasCompetitor(t):
			s.endOneOfTwo(s.tasks.Live(t.ID), a.Number, record.Revoked, "")
		default:
			s.revokeFollowers(t)
			if s.endIfCancelling(t) {
				continue
			}
			isCutShort := s.countReturn(w, t)
			s.requeueWithSuccessors(t)
			if isCutShort {
				t.RecordNeededTime(w, s.placement, s.moment())
			}
		}
	}
	return record.Result{Code: record.OK}
}

func (s *State) cancel(c *record.Cancel) record.Result {
	t := s.tasks.Live(c.ID)
	if t == nil {
		if s.rec.Get("t/"+c.ID) != nil {
			return s.cancelFinished(c.ID)
		}
		return record.Refuse(record.NotFound, "there is no task %s", c.ID)
	}
	s.cancelTask(t)
	return record.Result{Code: record.OK, Order: t.Order}
}

func (s *State) cancelTask(t *record.Task) {
	s.revokeSecond(t, "")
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

// requeueWithSuccessors queues a running task again. It also revokes the later tasks of the same
// namespace or series, because they build on this one. It does nothing for a task that is already
// revoked.
func (s *State) requeueWithSuccessors(t *record.Task) {
	if t.State != record.Running {
		return
	}
	if t.Home() == "" {
		s.requeue(t)
		if t.InBackoff(s.due()) {
			s.delay(t)
			return
		}
		s.enqueue(t)
		return
	}
	n := s.namespaces.Get(t.Home())
	for n.Running > 0 && n.Tasks[n.Running-1] != t {
		s.revoke(n.Tasks[n.Running-1])
	}
	s.requeue(t)
	s.enqueueNamespace(n)
}

// revoke takes a running task back from its worker, and tells the worker.
func (s *State) revoke(t *record.Task) {
	s.revokeFollowers(t) // first, or the worker would return them
	s.emit(record.Effect{Kind: record.Revoked, Task: t, Worker: t.Worker, Incarnation: t.Incarnation, Attempt: t.Attempt, Namespace: t.Home()})
	s.requeue(t)
	if t.Cancelling && s.Level >= since.RevokedCancellations {
		s.cancelled = append(s.cancelled, t)
	}
}

// revokeNamespace revokes all running tasks of a namespace and ends its placement.
func (s *State) revokeNamespace(n *record.Namespace) {
	for n.Running > 0 {
		s.revoke(n.Tasks[n.Running-1])
	}
	n.Worker, n.Incarnation = "", 0
	s.namespaces.Touch(n)
	s.enqueueNamespace(n)
}

// A worker says how an attempt has ended, but the scheduler decides whether that counts. The
// functions in this file check a report and reach a verdict, without changing the state.
// applyReport carries it out.
//
// Suppose that a transaction reports a success. If a namespace that it has read has changed since,
// the verdict is to run it again. If its variables exceed a limit, the verdict is a failure with
// that cause. Otherwise the report counts as it is.

// refusedVerdict returns the verdict by which an attempt fails for good, because a check has
// refused its report.
func refusedVerdict(c *record.Complete, checked record.Result, cause string) record.Verdict {
	failure := &record.Complete{Status: record.Permanent, Cause: cause, Outcome: c.Outcome, Duration: c.Duration, Notes: c.Notes}
	return record.Verdict{Checked: checked, Report: failure, Parts: c.Parts}
}

// judgeReport decides about the report of a current attempt. n is the namespace in which it has
// run, or nil.
func (s *State) judgeReport(t *record.Task, c *record.Complete, n *record.Namespace) record.Verdict {
	if r := s.completeAllowed(c, n); r.Code != record.OK {
		return refusedVerdict(c, r, r.Detail)
	}
	v := record.Verdict{Report: c, Parts: c.Parts, Checked: s.steps.StoreIntervalsAllow(t, c, s.moment())}
	if v.Checked.Code == record.OK {
		v.Rerun, v.RerunBy, v.Checked = s.checkSharing(t, c)
	}
	if v.Checked.Code == record.OK && v.Succeeds() {
		v.Rerun, v.RerunBy, v.Checked = s.keepChannelOrder(t, c.Condition)
	}
	if v.Checked.Code == record.OK {
		v.Children, v.Checked = s.outputsAllowed(t, c, v.Succeeds())
	}
	if r := v.Checked; r.Code != record.OK {
		return refusedVerdict(c, r, r.Code.String()+record.KindMark+r.Detail)
	}
	return v
}

// completeAllowed checks the report of a current attempt. If it refuses the report, the attempt
// fails for this reason.
func (s *State) completeAllowed(c *record.Complete, n *record.Namespace) record.Result {
	hasInvalidWait := c.Wait < 0 || c.Wait > record.MaxDelay
	hasEffects := !c.Delta.Empty() || len(c.Submits) > 0
	switch {
	case !c.Status.Known(s.Level):
		return record.Refuse(record.Invalid, "the worker reported an unknown status")
	case c.Status == record.Elsewhere && s.tasks.Live(c.Task).Options.Folder() == "":
		return record.Refuse(record.Invalid, "the worker reported a missing folder, but the task needs none")
	case c.Status == record.Snoozed && n != nil:
		return record.Refuse(record.Invalid, "a task in a namespace cannot be put off")
	case c.Status == record.Snoozed && (hasInvalidWait || hasEffects):
		return record.Refuse(record.Invalid, "a task can be put off for 0 to %d seconds", record.MaxDelay/record.Second)
	case len(c.Outcome) > record.MaxOutcome:
		c.Outcome = nil
		return record.Refuse(record.Limit, "the outcome is over the limit of %d bytes", record.MaxOutcome)
	}
	if r := s.blobs.LargeResultAllowed(c.LargeResult, s.Level); r.Code != record.OK {
		return r
	}
	switch {
	case c.Status != record.Success:
		return record.Result{Code: record.OK}
	case c.Removes:
		return s.tasks.OwnRemovalAllowed(c, n, s.Level)
	case n == nil && !c.Delta.Empty():
		return record.Refuse(record.Invalid, "a private task reported a change of a namespace")
	case n == nil:
		return record.Result{Code: record.OK}
	}
	if r := c.Delta.Check(maxDeltaAt(s.Level), s.Level); r.Code != record.OK {
		return r
	}
	if r := s.namespaces.ChangeFits(n, &c.Delta); r.Code != record.OK {
		return r
	}
	return s.blobs.Chunks.DeltaExists(&c.Delta)
}

// outputsAllowed checks the files, tasks and folded results that a report leaves behind, and
// returns these tasks.
func (s *State) outputsAllowed(t *record.Task, c *record.Complete, succeeds bool) (children []*record.Submit, r record.Result) {
	if !succeeds && !keepsFailedFiles(t, c, s.Level) {
		return nil, record.Result{Code: record.OK}
	}
	if succeeds && s.FoldIsGivenUp(t) {
		return nil, record.Refuse(record.Limit, "the fold has failed for its first %d results, so it takes no others; a retry of the job tries each result", record.MaxVainFolds)
	}
	r = s.blobs.OutputFilesAllowed(t, c, s.Level)
	if r.Code != record.OK || !succeeds {
		return nil, r
	}
	submits, r := s.retention.BoundSubmits(t, c, s.Level)
	if r.Code != record.OK {
		return nil, r
	}
	children, r = s.submitsAllowed(t, submits)
	return children, record.FirstRefusal(r, s.memoryForOrdered(t, c, children))
}

// SetDetached records in the call of a method that its client does not wait. It does nothing for
// other submissions, or if older nodes could not read the mark.
func (s *State) SetDetached(c *record.Submit) {
	if s.Level >= since.FinalAnswers && c.CallsMethod() {
		c.Options.Caller |= record.CallerDetached
	}
}
