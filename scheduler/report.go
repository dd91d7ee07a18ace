package scheduler

import (
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A worker reports the end of an attempt with a Complete. The worker says how the attempt has
// ended, but the scheduler decides whether that counts. The report takes this way:
//
//	complete         finds the task
//	completeCurrent  refuses the report of an attempt that is no longer current
//	applyReport      gets the verdict, and carries it out
//	judgeReport      reaches the verdict, without changing the state
//	completeAllowed  checks the status, the sizes and the changes of the namespace
//	outputsAllowed   checks the files and the subtasks
//	carryOutVerdict  applies the changes, and lets the task end, run again or be divided
//	keepChanges      makes the changes the next version of the namespace
//	endAttempt       decides by the status whether the task finishes or tries again
//	createSubtasks   creates the tasks that the attempt has submitted
//	finish           makes the task final, and tells its step, its job and its dependents
//	unassign         frees the worker's slot
//	dequeue          takes the task out of its namespace queue, so that the next one goes on
//	storeFinished    writes the record of the finished task
//
// Suppose that a transaction reports a success. If a namespace that it has read has changed since,
// the verdict is to run it again. If its variables exceed a limit, the verdict is a failure with
// that cause. Otherwise the report counts as it is. All checks come before the first change that the
// report makes, so the changes, files and subtasks of an attempt take effect together or not at all.
//
// The calls into other files concern loops, transactions, jobs, second attempts and the health of
// workers. They do little or nothing for a task without that feature. When the rule returns,
// [State.assignReady] starts the tasks that the report has released.

// complete applies the report of a worker.
func (s *State) complete(c *record.Complete) record.Result {
	for _, child := range c.Submits {
		s.makeWayFor(child) // ends or starts the tasks whose pending changes concern the subtask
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
		// The report of an earlier task of its namespace must come again first.
		return s.postponeReport(t)
	}
	n := s.namespaces.Get(t.Home())
	if n != nil && (n.Tasks[0] != t || n.Epoch != c.Epoch || n.Version != c.BaseVersion) {
		// The attempt is current, but it did not start from the current version of the
		// namespace. The task runs again, and this attempt does not count as a failure.
		s.revokeNamespace(n)
		return record.Refuse(record.Stale, "namespace %s is at epoch %d version %d, the attempt began from epoch %d version %d", n.Name, n.Epoch, n.Version, c.Epoch, c.BaseVersion)
	}
	if t.InAdvance() { // a transaction that ran behind earlier ones, before they had committed
		if !t.ContinuesSeries(c.BaseVersion) { // likewise, it did not start from the current versions
			s.revokeTransaction(t)
			return record.Refuse(record.Stale, "attempt %d of task %s did not begin from the current versions of its namespaces", c.Attempt, c.Task)
		}
		s.namespaces.CompleteContentVersions(t, c.Access)
	}
	if s.exceedsEntry(c, n) { // the log entry has changed too many bytes already
		return s.postponeReport(t)
	}
	s.endPostponement(t)
	// The arguments are evaluated now, before the changes.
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
	s.revokeLoser(t, c) // the other attempt, if the task has two
	s.jobs.RecordUsage(t, c.Usage, s.Level)
	if c.Yield != nil { // the batch has left inputs unstarted
		if !s.mayYield(t, c) {
			s.discardAttempt(t, c)
			return record.Result{Code: record.OK, Order: t.Order}
		}
		s.yield(t, c.Yield)
	}
	s.carryOutVerdict(t, n, v)
	return record.Result{Code: record.OK, Order: t.Order}
}

// judgeReport decides about the report of a current attempt. n is the namespace in which it has
// run, or nil.
func (s *State) judgeReport(t *record.Task, c *record.Complete, n *record.Namespace) record.Verdict {
	if r := s.completeAllowed(c, n); r.Code != record.OK {
		return refusedVerdict(c, r, r.Detail)
	}
	v := record.Verdict{Report: c, Parts: c.Parts, Checked: s.steps.StoreIntervalsAllow(t, c, s.moment())}
	if v.Checked.Code == record.OK {
		// This checks the imports and the waits of a transaction.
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

// refusedVerdict returns the verdict by which an attempt fails for good, because a check has
// refused its report.
func refusedVerdict(c *record.Complete, checked record.Result, cause string) record.Verdict {
	failure := &record.Complete{Status: record.Permanent, Cause: cause, Outcome: c.Outcome, Duration: c.Duration, Notes: c.Notes}
	return record.Verdict{Checked: checked, Report: failure, Parts: c.Parts}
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
		c.Outcome = nil // so that the failure does not store it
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
	case n == nil && !c.Delta.Empty(): // a private task is one without a home namespace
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

// maxDeltaAt returns the greatest size of the changes of one task, in bytes.
func maxDeltaAt(level uint64) uint64 {
	if level < since.LargeVariables {
		return record.EarlyValueBytes
	}
	return record.MaxDeltaBytes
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

// keepsFailedFiles reports whether a report has files, and a failure that ends its running task.
func keepsFailedFiles(t *record.Task, c *record.Complete, level uint64) bool {
	if c.Files == nil || level < since.AccountedFiles {
		return false
	}
	return t.EndsWith(c.Status)
}

// carryOutVerdict ends a running attempt. n is the namespace in which it has run, or nil.
func (s *State) carryOutVerdict(t *record.Task, n *record.Namespace, v record.Verdict) {
	c := v.Report
	s.workers.MeasureReport(t, c.Status, t.WeightOf(c.Duration, s.Level))
	// memoryForOrdered has already checked a task that must keep its order.
	if v.Succeeds() && !t.MustKeepOrder() {
		if wait := s.waitOfReport(t, c, v.Children); wait != nil {
			s.emit(s.namespaces.Acceptance(t))
			s.awaitMemory(t, wait)
			return
		}
	}
	if !v.Rerun {
		c = s.followReport(t, c) // the health of the workers can change the report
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

// keepChanges applies the delta of a task that succeeds in a namespace, or counts it for the
// working copy.
func (s *State) keepChanges(n *record.Namespace, t *record.Task, c *record.Complete) {
	if !s.steps.CountInWorkingCopy(t, c, s.Level) {
		s.change(n, t, &c.Delta)
	}
}

// change applies the delta of a task to a namespace. An empty delta makes no new version.
func (s *State) change(n *record.Namespace, t *record.Task, c *record.Delta) {
	if c.Empty() {
		return
	}
	s.updateMarkers(n, t, c) // first, because followChange marks the namespace as changed by the step
	s.receipts.FollowChange(n, t, c)
	s.steps.UpdateUndoLog(&s.namespaces, n, t, c, &s.counters)
	s.gate.FollowChange(n, t, c, s.moment())
	s.namespaces.Apply(n, t.ID, c, s.Clock)
	s.blocked.MarkChanged(n.Name)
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
		s.tasks.RecordPassedKey(t, children, s.moment()) // if a subtask takes over its unique key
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
	default: // Failure or Permanent
		// The retries that the task has used in a lost store interval count too.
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
	replaced := s.retention.RecordBindings(t, c) // the named timers that the report replaces or cancels
	t.SentNothing = true
	for _, child := range t.HurrySubtasks(children, s.memoryIsFull()) { // before the task, and perhaps its job, becomes final
		s.retention.FreeIDOfSubtask(child, s.moment())
		if s.createTask(child, t, t.SubtaskToken()).Origin() != "" { // only a message has an origin
			t.SentNothing = false
		}
	}
	s.cancelReplaced(t, replaced)
}

// finish makes a task final. In the same entry it stores the finished record, updates the job,
// and creates a fold task if necessary.
func (s *State) finish(t *record.Task, st record.TaskState, outcome []byte) {
	if t.State == record.Running {
		s.unassign(t)
	}
	t.DropResumable()
	s.blocked.DropCondition(t)
	s.dequeue(t)
	s.deadlines.Remove(t)
	s.placement.Leave(&t.Placing)
	s.otherTimers.Remove(t)
	s.messages.EndCall(t)
	t.DropFailedAttempts()
	t.DropPlace()
	s.memory.Waits.Remove(t)
	s.uniqueKeys.Release(t, false) // false: the task has ended
	if t.Kind == record.PatchChunks {
		s.blobs.Chunks.UnpinBody(t.Body)
	}
	s.blobs.Chunks.Pin(t.LargeResult)
	t.State, t.Outcome, t.Finished = st, outcome, s.Clock
	if j := s.pipelines.StageOf(t); j != nil {
		s.dependencies.Await(t, "") // drops the event for which it has waited
		if st == record.Failed {
			t.CountSkipped(j)
		}
	}
	t.RecallCauses() // the clients that wait for the task read its causes without the lock
	s.markReplied(t)
	s.retention.Bindings().MarkEnded(t)
	s.steps.FollowEnd(t, s.Clock)
	s.leaveStep(t)
	s.memory.Count(t)
	switch st {
	case record.Succeeded:
		s.ended.succeeded++
		s.receipts.FollowSuccess(t)
	case record.Failed:
		isOutdated := s.Level >= since.OutdatedUncounted && t.Outdated()
		if !isOutdated && !t.OnlySkipped() {
			s.ended.failed++
		}
	default:
		// A void task belongs to a store or to a lost store interval, and does not count.
		if s.Level < since.UncountedDrops || !t.IsVoid() {
			s.ended.cancelled++
		}
	}
	s.tasks.Remove(t)
	s.live.Remove(t)
	s.dependencies.Add(t, -1)
	if t.Stored {
		s.rec.Delete("q/" + t.ID) // the record of the live task
	}
	s.storeFinished(t)
	s.emit(record.Effect{Kind: record.TaskEnded, Task: t})
	s.dependencies.End(t)
	if t.Job != "" {
		s.countJob(s.jobs.FindOpen(t.Job), t)
	} else if t.Namespace != "" {
		s.recordEndOfBegin(t)
	}
}

// unassign takes a running task from its worker. The task keeps its position in its namespace,
// unless it is a transaction.
func (s *State) unassign(t *record.Task) {
	s.endSpeculation(t)
	s.retention.Observer.Unassigned(t)
	served := uint64(0) // if not 0, its key or owner gets its next turn behind all others
	if (s.Level >= since.FairKeys && t.Placing.HasKey()) || s.placement.TakesTurns(&t.Placing) {
		s.Order++
		served = s.Order
	}
	series := t.Series()
	shared := len(series) > 1 // another attempt still uses the slot
	if n := s.namespaces.Get(t.Home()); n != nil {
		n.Running--
		shared = n.Running > 0
	}
	s.placement.Release(s.workers.Detach(t, shared, s.Level), served)
	if len(series) > 1 && series[0] == t {
		s.restartAge(series[1]) // the next transaction of the series begins only now
	}
	if t.InAdvance() {
		t.Options.Sharing.InAdvance = false
	}
	s.leavePlaces(t)
}

// leavePlaces removes a transaction from its namespace queues. It must not be a candidate.
func (s *State) leavePlaces(t *record.Task) {
	places := t.Places
	t.Places, t.Stranded = nil, false
	if t.Granted() {
		t.Options.Sharing.Granted = false
	}
	if t.Standing() != record.InNamespaceQueues {
		s.setStanding(t, record.InNamespaceQueues)
	}
	s.leaveNamespaceQueues(t, places)
}

// leaveNamespaceQueues removes a transaction from some namespace queues, and lets these continue.
func (s *State) leaveNamespaceQueues(t *record.Task, places []*record.Namespace) {
	for _, n := range places {
		n.Remove(t)
	}
	for _, n := range places {
		// Deferred tasks may have their turn now, because the messages behind a cell that has left
		// are not due.
		s.deferredTasks.MarkChanged(n.Name)
		s.enqueueNamespace(n)
		s.removeIfUnused(n)
	}
}

// dequeue removes a task from all queues.
func (s *State) dequeue(t *record.Task) {
	if t.Blocked() {
		s.blocked.Remove(t)
		s.delayed.DropWaitLimit(t)
		return
	}
	held := t.Awaiting // it waits for other tasks or its step, outside the namespace queue
	if held {
		s.stopWaiting(t)
	}
	if t.Home() == "" {
		s.delayed.Remove(t)
		s.placement.Dequeue(&t.Placing)
		s.leavePlaces(t)
		return
	}
	n := s.namespaces.Get(t.Home())
	if t.IsDelayed() {
		s.delayed.Remove(t)
		// A task in its backoff stays in the queue, and Delayed does not count it.
		if !t.InBackoff(s.due()) {
			n.Delayed--
		}
	}
	if held {
		s.removeIfUnused(n)
		return
	}
	n.Dequeue(s.placement)
	if n.Running > 0 && n.Tasks[0] == t {
		s.restartAge(n.Tasks[1]) // it was assigned in advance
	}
	n.Remove(t)
	s.enqueueNamespace(n)
	s.removeIfUnused(n)
}

// removeIfUnused removes a namespace that no task has changed and for which none waits.
func (s *State) removeIfUnused(n *record.Namespace) {
	isInUse := len(n.Tasks) > 0 || n.Delayed > 0 || n.Exists()
	if isInUse || n.Gone || s.steps.IntervalIn(n.Name) != nil {
		return
	}
	s.namespaces.Remove(n)
	s.emit(record.Effect{Kind: record.NamespaceRemoved, Namespace: n.Name})
}

// storeFinished keeps a task that has just become final. The messages of a loop would displace all
// other tasks, so they stay only while another task needs their result.
func (s *State) storeFinished(t *record.Task) {
	// A message with a Binding is a timer, request or reply, whose object may still need it.
	isSpent := t.IsSpentMessage() && !s.dependencies.HasDependents(t.ID) && t.Options.Binding == nil
	if t.State == record.Succeeded {
		record.LaterEventList{Rec: s.rec}.NoteSuccess(t, s.Level)
	}
	if t.IsVoid() || isSpent {
		s.blobs.Chunks.Unpin(t.LargeResult)
		s.retention.ReleaseFinished(t, s.moment())
		return
	}
	// Watch for later events that would speak against a retry of the task.
	if t.State != record.Succeeded && s.Level >= since.RecordedLaterEvents {
		record.LaterEventList{Rec: s.rec}.Watch(t, s.namespaces.GetOrEmpty(t.Namespace))
	}
	rec := s.encoder.record(t)
	s.rec.Put("t/"+t.ID, rec)
	s.retention.RetainTask(t, t.RetainedBytes(len(rec)), s.moment())
}
