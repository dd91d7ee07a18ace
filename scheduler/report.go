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
//	applySuccess     lets the writes, subtasks and files of a success take effect
//	applyFailure     lets a failed task try again, or fail for good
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
func (s *State) complete(report *record.Complete) record.Result {
	for _, child := range report.Submits {
		s.applyPendingFor(child)
	}
	task := s.tasks.Live(report.Task)
	if task.SecondAttempt() != nil {
		return s.completeOneOfTwo(task, report)
	}
	return s.completeCurrent(task, report)
}

// completeCurrent applies a report if it belongs to the current attempt of the task. The task is
// nil if it is not live.
func (s *State) completeCurrent(task *record.Task, report *record.Complete) record.Result {
	isCurrent := task != nil && task.State == record.Running &&
		task.Attempt == report.Attempt && task.Worker == report.Worker && task.Incarnation == report.Incarnation
	if !isCurrent {
		return record.Refuse(record.Stale, "attempt %d of task %s is not the current one", report.Attempt, report.Task)
	}
	if s.namespaces.FollowsPostponed(task) {
		// The report of an earlier task of its namespace must come again first.
		return s.postponeReport(task)
	}
	ns := s.namespaces.Get(task.Home())
	if ns != nil && (ns.Tasks[0] != task || ns.Epoch != report.Epoch || ns.Version != report.BaseVersion) {
		// The attempt is current, but it did not start from the current version of the
		// namespace. The task runs again, and this attempt does not count as a failure.
		s.revokeNamespace(ns)
		return record.Refuse(record.Stale, "namespace %s is at epoch %d version %d, the attempt began from epoch %d version %d", ns.Name, ns.Epoch, ns.Version, report.Epoch, report.BaseVersion)
	}
	if task.InAdvance() { // a transaction that ran behind earlier ones, before they had committed
		if !task.ContinuesSeries(report.BaseVersion) { // likewise, it did not start from the current versions
			s.revokeTransaction(task)
			return record.Refuse(record.Stale, "attempt %d of task %s did not begin from the current versions of its namespaces", report.Attempt, report.Task)
		}
		s.namespaces.CompleteContentVersions(task, report.Access)
	}
	if s.exceedsEntry(report, ns) { // the log entry has changed too many bytes already
		return s.postponeReport(task)
	}
	s.endPostponement(task)
	// The arguments are evaluated now, before the changes.
	defer s.spendBytes(record.Reporting, s.namespaces.ChangedBytes())
	return s.applyReport(task, report, ns)
}

// applyReport applies the report of a current attempt. ns is the namespace in which it has run, or
// nil.
func (s *State) applyReport(task *record.Task, report *record.Complete, ns *record.Namespace) record.Result {
	if isDone := s.retention.MakeRoomFor(report, s.moment()); !isDone {
		return s.postponeReport(task)
	}
	verdict := s.judgeReport(task, report, ns)
	if verdict.Checked.Code == record.Missing {
		return verdict.Checked // the attempt stays current, and the worker reports it again
	}
	if r, handled := s.applyToStoreInterval(task, report, ns, verdict); handled {
		return r
	}
	s.revokeLoser(task, report) // the other attempt, if the task has two
	s.jobs.RecordUsage(task, report.Usage, s.Level)
	if s.pipelines.RefusesFurther(task, report.FoldedTo, verdict) {
		s.discardAttempt(task, report)
		return record.Result{Code: record.OK, Order: task.Order}
	}
	if report.Yield != nil { // the batch has left inputs unstarted
		if !s.mayYield(task, report) {
			s.discardAttempt(task, report)
			return record.Result{Code: record.OK, Order: task.Order}
		}
		s.yield(task, report.Yield)
	}
	s.carryOutVerdict(task, ns, verdict)
	return record.Result{Code: record.OK, Order: task.Order}
}

// judgeReport decides about the report of a current attempt. ns is the namespace in which it has
// run, or nil.
func (s *State) judgeReport(task *record.Task, report *record.Complete, ns *record.Namespace) record.Verdict {
	if r := s.completeAllowed(report, ns); r.Code != record.OK {
		return refusedVerdict(report, r, r.Detail)
	}
	// Each check runs only if those before it have passed.
	verdict := record.Verdict{Report: report, Parts: report.Parts, Checked: s.steps.StoreIntervalsAllow(task, report, s.moment())}
	if verdict.Checked.Code == record.OK {
		// This checks the imports and the waits of a transaction.
		verdict.Rerun, verdict.RerunBy, verdict.Checked = s.checkSharing(task, report)
	}
	if verdict.Checked.Code == record.OK && verdict.Succeeds() {
		// A message must not overtake an earlier one on its way into a channel.
		verdict.Rerun, verdict.RerunBy, verdict.Checked = s.keepChannelOrder(task, report.Condition)
	}
	if verdict.Checked.Code == record.OK {
		verdict.Children, verdict.Checked = s.outputsAllowed(task, report, verdict.Succeeds())
	}
	if r := verdict.Checked; r.Code != record.OK {
		return refusedVerdict(report, r, r.Code.String()+record.KindMark+r.Detail)
	}
	return verdict
}

// refusedVerdict returns the verdict by which an attempt fails for good, because a check has
// refused its report.
func refusedVerdict(report *record.Complete, checked record.Result, cause string) record.Verdict {
	failure := &record.Complete{Status: record.Permanent, Cause: cause, Outcome: report.Outcome, Duration: report.Duration, Notes: report.Notes}
	return record.Verdict{Checked: checked, Report: failure, Parts: report.Parts}
}

// completeAllowed checks the report of a current attempt. If it refuses the report, the attempt
// fails for this reason.
func (s *State) completeAllowed(report *record.Complete, ns *record.Namespace) record.Result {
	hasInvalidWait := report.Wait < 0 || report.Wait > record.MaxDelay
	hasEffects := !report.Delta.Empty() || len(report.Submits) > 0
	switch {
	case !report.Status.Known(s.Level):
		return record.Refuse(record.Invalid, "the worker reported an unknown status")
	case report.Status == record.Elsewhere && s.tasks.Live(report.Task).Options.Folder() == "":
		return record.Refuse(record.Invalid, "the worker reported a missing folder, but the task needs none")
	case report.Status == record.Snoozed && ns != nil:
		return record.Refuse(record.Invalid, "a task in a namespace cannot be put off")
	case report.Status == record.Snoozed && (hasInvalidWait || hasEffects):
		return record.Refuse(record.Invalid, "a task can be put off for 0 to %d seconds", record.MaxDelay/record.Second)
	case len(report.Outcome) > record.MaxOutcome:
		report.Outcome = nil // so that the failure does not store it
		return record.Refuse(record.Limit, "the outcome is over the limit of %d bytes", record.MaxOutcome)
	}
	if r := s.blobs.LargeResultAllowed(report.LargeResult, s.Level); r.Code != record.OK {
		return r
	}
	switch {
	case report.Status != record.Success:
		return record.Result{Code: record.OK}
	case report.Removes: // a method removes its own namespace
		return s.tasks.OwnRemovalAllowed(report, ns, s.Level)
	case ns == nil && !report.Delta.Empty(): // a private task is one without a home namespace
		return record.Refuse(record.Invalid, "a private task reported a change of a namespace")
	case ns == nil:
		return record.Result{Code: record.OK}
	}
	if r := report.Delta.Check(maxDeltaAt(s.Level), s.Level); r.Code != record.OK {
		return r
	}
	if r := s.namespaces.ChangeFits(ns, &report.Delta); r.Code != record.OK {
		return r
	}
	return s.blobs.Chunks.DeltaExists(&report.Delta)
}

// maxDeltaAt returns the greatest size of the changes of one task, in bytes.
func maxDeltaAt(level uint64) uint64 {
	if level < since.LargeVariables {
		return record.EarlyValueBytes
	}
	return record.MaxDeltaBytes
}

// outputsAllowed checks the files and the subtasks that a report leaves behind, and returns the
// submissions that create a task. It also refuses the success of a fold that is given up.
func (s *State) outputsAllowed(task *record.Task, report *record.Complete, succeeds bool) (children []*record.Submit, r record.Result) {
	if !succeeds && !keepsFailedFiles(task, report, s.Level) {
		return nil, record.Result{Code: record.OK}
	}
	if succeeds && s.FoldIsGivenUp(task) {
		return nil, record.Refuse(record.Limit, "the fold has failed for its first %d results, so it takes no others; a retry of the job tries each result", record.MaxVainFolds)
	}
	r = s.blobs.OutputFilesAllowed(task, report, s.Level)
	if r.Code != record.OK || !succeeds {
		return nil, r
	}
	// Replies and named timers get the bindings that tie them to their object.
	submits, r := s.retention.SubmitsWithBindings(task, report, s.Level)
	if r.Code != record.OK {
		return nil, r
	}
	children, r = s.submitsAllowed(task, submits)
	return children, record.FirstRefusal(r, s.checkMemoryOfOrdered(task, report, children))
}

// keepsFailedFiles reports whether a report has files, and a failure that ends its running task.
func keepsFailedFiles(task *record.Task, report *record.Complete, level uint64) bool {
	if report.Files == nil || level < since.AccountedFiles {
		return false
	}
	return task.FailsForGoodOn(report.Status)
}

// carryOutVerdict ends a running attempt. If the farm has no room for the subtasks and namespaces
// that a success would create, the success has no effect, and the task runs again later. ns is the
// namespace in which the attempt has run, or nil.
func (s *State) carryOutVerdict(task *record.Task, ns *record.Namespace, verdict record.Verdict) {
	report := verdict.Report
	s.workers.MeasureReport(task, report.Status, task.WeightOf(report.Duration, s.Level))
	// checkMemoryOfOrdered has already checked a task that must keep its order.
	if verdict.Succeeds() && !task.MustKeepOrder() {
		if wait := s.memoryWaitFor(task, report, verdict.Children); wait != nil {
			s.emit(s.namespaces.Acceptance(task))
			s.awaitMemory(task, wait)
			return
		}
	}
	if !verdict.Rerun {
		report = s.updateHealth(task, report) // the health of the workers can change the report
	}
	if verdict.Succeeds() {
		s.guardFold(task, report)
		if ns != nil {
			s.keepChanges(ns, task, report)
		}
	}
	s.emit(s.namespaces.Acceptance(task)) // after the changes, because it names the new version
	switch {
	case s.divides(task, report.Status, verdict.Parts):
		s.divide(task, report, verdict.Parts)
	case s.dividesFold(task, report.Status, verdict.Parts):
		s.divideFold(task, report, verdict.Parts)
	case verdict.Rerun:
		s.rerun(task, report, verdict.RerunBy)
	default:
		s.endAttempt(task, report, verdict.Children)
	}
}

// keepChanges applies the delta of a task that succeeds in a namespace, or counts it for the
// working copy.
func (s *State) keepChanges(ns *record.Namespace, task *record.Task, report *record.Complete) {
	if !s.steps.CountInWorkingCopy(task, report, s.Level) {
		s.applyDelta(ns, task, &report.Delta)
	}
}

// applyDelta applies the delta of a task to a namespace. An empty delta makes no new version.
func (s *State) applyDelta(ns *record.Namespace, task *record.Task, delta *record.Delta) {
	if delta.Empty() {
		return
	}
	// The markers come first, because UpdateUndoLog marks the namespace as changed by the step.
	s.updateMarkers(ns, task, delta)
	s.receipts.BeforeChange(ns, task, delta)
	s.steps.UpdateUndoLog(&s.namespaces, ns, task, delta, &s.counters)
	s.gate.BeforeChange(ns, task, delta, s.moment())
	s.namespaces.Apply(ns, task.ID, delta, s.Clock)
	s.blocked.MarkChanged(ns.Name)
}

// endAttempt finishes a task after its report was accepted, or lets it try again.
func (s *State) endAttempt(task *record.Task, report *record.Complete, children []*record.Submit) {
	s.retention.Observer.Reported(task, report)
	s.blocked.DropCondition(task)
	s.jobs.TallyReport(task, report, s.Level)
	s.steps.AddToHistory(task, report, s.moment())
	task.InputsDone = report.InputsDone // only the last attempt counts, so a task that runs again resets it
	if keepsFailedFiles(task, report, s.Level) {
		s.blobs.HoldOutputFiles(task, report.Files, false /* byDefault */)
	}
	switch report.Status {
	case record.Success:
		s.applySuccess(task, report, children)
	case record.Stopped:
		s.finish(task, record.Cancelled, report.Outcome)
	case record.Snoozed: // the handler wants to run again later
		task.InputsDone = 0
		task.ExplainSnooze(report.Cause, s.Level)
		s.snooze(task, report.Wait)
	case record.Unfit, record.Disturbed: // a fault of the worker
		task.InputsDone = 0
		s.returnFaulted(task, report)
	case record.Elsewhere: // the worker does not see the folder of the task
		task.InputsDone = 0
		s.returnElsewhere(task, report.Cause)
	default: // Failure or Permanent
		s.applyFailure(task, report)
	}
}

// applySuccess lets the writes, subtasks and files of a successful attempt take effect, and
// finishes its task.
func (s *State) applySuccess(task *record.Task, report *record.Complete, children []*record.Submit) {
	if report.Access != nil { // the task is a transaction
		s.applyWrites(task, report.Access)
	}
	s.steps.CountVote(task, report) // the members of a loop can vote to stop it

	s.recordDuplicates(task, report.Submits, children)
	s.tasks.RecordPassedKey(task, children, s.moment()) // if a subtask takes over its unique key
	s.retention.ExplainEndedSubtasks(task, report.Submits, children, s.Level)
	s.createSubtasks(task, report, children)
	if len(report.Submits) > 0 && task.Options != nil {
		// No task may reuse the result, because it would not submit the subtasks.
		task.Options.Fingerprint = nil
	}

	task.RecordNamedFiles(report.Named)
	task.LargeResult = report.LargeResult
	s.blobs.KeepOutputFiles(task, report.Files, report.HasDefaultFiles(s.Level), s.Clock)
	s.blobs.HoldPassed(task, report.Passed, report.HasDefaultFiles(s.Level))
	s.jobs.CountDiscarded(task, report.Discarded, s.Level)
	s.jobs.TakeFurther(task, report.FoldedTo)

	// A method can remove its own namespace. The remarks of the task must be complete before it
	// finishes, but the namespace goes only afterwards.
	if report.Removes {
		s.remarkOnRemoval(task, task.Namespace)
		s.remarkOnEndedRequests(task, task.Namespace)
		s.prepareOwnRemoval(task)
	}
	s.finish(task, record.Succeeded, report.Outcome)
	if report.Removes {
		s.removeOwnNamespace(task)
	}
}

// applyFailure counts a failed attempt. The task tries again if it has a retry left, and fails
// otherwise.
func (s *State) applyFailure(task *record.Task, report *record.Complete) {
	// The retries that the task has used in a lost store interval count too.
	task.Failures += 1 + s.steps.TakeUsedRetries(task)
	failure := record.DecodeFailure(report.Cause)
	task.AddFailure(failure, report.Cause)
	// A task in a store interval gets no retry of its own, because the interval repeats as a whole.
	hasRetry := task.Failures <= task.RetriesAfter(failure.Kind) && s.steps.StoreIntervalOf(task) == nil
	if report.Status == record.Failure && hasRetry && !task.Cancelling {
		task.InputsDone = 0
		task.KeepOutcome(report.Outcome, s.Level)
		s.retryAfterBackoff(task)
		return
	}
	task.LargeResult = report.LargeResult // results of the inputs that did not fail
	if report.InputsDone > 0 {
		s.jobs.CountDiscarded(task, report.Discarded, s.Level)
	}
	s.countFailedInputs(task, report.FailedInputs)
	s.finish(task, record.Failed, report.Outcome)
}

// createSubtasks creates the checked subtasks of a successful report, with its timers and replies.
// Call it before finish, which could otherwise end the task's job.
func (s *State) createSubtasks(task *record.Task, report *record.Complete, children []*record.Submit) {
	replaced := s.retention.RecordBindings(task, report) // the named timers that the report replaces or cancels
	task.SentNothing = true
	// While the memory is full, subtasks can get a higher priority, so that started work ends
	// first.
	for _, child := range task.HurrySubtasks(children, s.memoryIsFull()) {
		s.retention.FreeIDOfSubtask(child, s.moment())
		subtask := s.createTask(child, task, task.SubtaskToken())
		if subtask.Origin() != "" { // only a message has an origin
			task.SentNothing = false
		}
	}
	s.cancelReplaced(task, replaced)
}

// finish makes a task final. In the same entry it stores the finished record, updates the job,
// and creates a fold task if necessary.
func (s *State) finish(task *record.Task, final record.TaskState, outcome []byte) {
	// Take the task from its worker and out of all waits, and release what it has used there.
	if task.State == record.Running {
		s.unassign(task)
	}
	task.DropResumable()
	s.blocked.DropCondition(task)
	s.dequeue(task)
	s.deadlines.Remove(task)
	s.placement.Leave(&task.Placing)
	s.otherTimers.Remove(task)
	s.messages.EndCall(task)
	task.DropFailedAttempts()
	task.DropPlace()
	s.memory.Waits.Remove(task)
	s.uniqueKeys.Release(task, false /* begun */)
	if task.Kind == record.PatchChunks {
		s.blobs.Chunks.UnpinBody(task.Body)
	}
	// Give the task its result, and tell its pipeline, its reply and its step.
	s.blobs.Chunks.Pin(task.LargeResult)
	task.State = final
	task.Outcome = outcome
	task.Finished = s.Clock
	if job := s.pipelines.StageOf(task); job != nil {
		s.dependencies.Await(task, "") // drops the event for which it has waited
		if final == record.Failed {
			task.CountSkipped(job)
		}
	}
	task.RecallCauses() // reads them from the disk now, because waiting clients do not have the lock
	s.markReplied(task)
	s.retention.Bindings().MarkEnded(task)
	s.steps.OnTaskEnded(task, s.Clock)
	s.leaveStep(task)
	s.memory.Count(task)

	// Count the task for the statistics of the farm.
	switch final {
	case record.Succeeded:
		s.ended.succeeded++
		s.receipts.RecordSuccess(task)
	case record.Failed:
		isOutdated := s.Level >= since.OutdatedUncounted && task.Outdated()
		if !isOutdated && !task.OnlySkipped() {
			s.ended.failed++
		}
	default:
		// A void task belongs to a store or to a lost store interval, and does not count.
		if s.Level < since.UncountedDrops || !task.IsVoid() {
			s.ended.cancelled++
		}
	}
	// Move the task from the live ones to the finished ones.
	s.tasks.Remove(task)
	s.live.Remove(task)
	s.dependencies.Add(task, -1)
	if task.Stored {
		s.rec.Delete(liveTaskPrefix + task.ID)
	}
	s.storeFinished(task)

	// Tell the leader, the dependents and the job.
	s.emit(record.Effect{Kind: record.TaskEnded, Task: task})
	s.dependencies.End(task)
	if task.Job != "" {
		s.countTaskInJob(s.jobs.FindOpen(task.Job), task)
	} else if task.Namespace != "" {
		s.recordEndOfBegin(task) // the task may have begun the fold of a job
	}
}

// unassign takes a running task from its worker. The task keeps its position in its namespace,
// unless it is a transaction.
func (s *State) unassign(task *record.Task) {
	s.endSpeculation(task)
	s.retention.Observer.Unassigned(task)
	// Keys and owners that take turns get their next turn behind all others. With 0, they keep it.
	var turnOrder uint64
	if (s.Level >= since.FairKeys && task.Placing.HasKey()) || s.placement.TakesTurns(&task.Placing) {
		s.Order++
		turnOrder = s.Order
	}
	series := task.Series()
	shared := len(series) > 1 // another attempt still uses the slot
	if ns := s.namespaces.Get(task.Home()); ns != nil {
		ns.Running--
		shared = ns.Running > 0
	}
	s.placement.Release(s.workers.Detach(task, shared, s.Level), turnOrder)
	if len(series) > 1 && series[0] == task {
		s.restartAge(series[1]) // the next transaction of the series begins only now
	}
	if task.InAdvance() {
		task.Options.Sharing.InAdvance = false
	}
	s.leavePlaces(task)
}

// leavePlaces removes a transaction from its namespace queues. The transaction must not be a
// candidate. A task that is no transaction has no Places, so it leaves no queue here.
func (s *State) leavePlaces(task *record.Task) {
	places := task.Places
	task.Places, task.Stranded = nil, false
	if task.Granted() {
		task.Options.Sharing.Granted = false
	}
	if task.Standing() != record.InNamespaceQueues {
		s.setStanding(task, record.InNamespaceQueues)
	}
	s.leaveNamespaceQueues(task, places)
}

// leaveNamespaceQueues removes a transaction from some namespace queues, and lets these continue.
func (s *State) leaveNamespaceQueues(task *record.Task, places []*record.Namespace) {
	for _, ns := range places {
		ns.Remove(task)
	}
	for _, ns := range places {
		// The deferred tasks of the namespace may have their turn now.
		s.deferredTasks.MarkChanged(ns.Name)
		s.enqueueNamespace(ns)
		s.removeIfUnused(ns)
	}
}

// dequeue removes a task from all queues.
func (s *State) dequeue(task *record.Task) {
	if task.Blocked() {
		s.blocked.Remove(task)
		s.delayed.DropWaitLimit(task)
		return
	}
	wasAwaiting := task.Awaiting // it waits for other tasks or its step, outside the namespace queue
	if wasAwaiting {
		s.stopWaiting(task)
	}
	if task.Home() == "" { // a task without a namespace, or a transaction
		s.delayed.Remove(task)
		s.placement.Dequeue(&task.Placing)
		s.leavePlaces(task)
		return
	}
	ns := s.namespaces.Get(task.Home())
	if task.IsDelayed() {
		s.delayed.Remove(task)
		// A task in its backoff stays in the queue, and Delayed does not count it.
		if !task.InBackoff(s.delayClock()) {
			ns.Delayed--
		}
	}
	if wasAwaiting {
		s.removeIfUnused(ns)
		return
	}
	ns.Dequeue(s.placement) // its first task is no longer a candidate
	if ns.Running > 0 && ns.Tasks[0] == task {
		s.restartAge(ns.Tasks[1]) // it was assigned in advance
	}
	ns.Remove(task)
	s.enqueueNamespace(ns)
	s.removeIfUnused(ns)
}

// removeIfUnused removes a namespace that no task has changed and for which none waits.
func (s *State) removeIfUnused(ns *record.Namespace) {
	isInUse := len(ns.Tasks) > 0 || ns.Delayed > 0 || ns.Exists()
	if isInUse || ns.Gone || s.steps.IntervalIn(ns.Name) != nil {
		return
	}
	s.namespaces.Remove(ns)
	s.emit(record.Effect{Kind: record.NamespaceRemoved, Namespace: ns.Name})
}

// storeFinished keeps a task that has just become final. A void task gets no record: for example,
// it has only opened a fast-path run, or belongs to a store or to a lost store interval. The
// messages of a loop would displace all other tasks, so those that no user will ask for
// (IsSpentMessage) stay only if a task or an object needs them.
func (s *State) storeFinished(task *record.Task) {
	// A message with a Binding is a timer, request or reply, whose object may still need it.
	isSpent := task.IsSpentMessage() && !s.dependencies.HasDependents(task.ID) && task.Options.Binding == nil
	if task.State == record.Succeeded {
		// The success can speak against the retry of an earlier failure.
		record.LaterEventList{Rec: s.rec}.RecordSuccess(task, s.Level)
	}
	if task.IsVoid() || isSpent {
		s.blobs.Chunks.Unpin(task.LargeResult)
		s.retention.ReleaseFinished(task, s.moment())
		return
	}
	// Watch for later events that would speak against a retry of the task.
	if task.State != record.Succeeded && s.Level >= since.RecordedLaterEvents {
		record.LaterEventList{Rec: s.rec}.Watch(task, s.namespaces.GetOrEmpty(task.Namespace))
	}
	encoded := s.encoder.record(task)
	s.rec.Put(finishedTaskPrefix+task.ID, encoded)
	s.retention.RetainTask(task, task.RetainedBytes(len(encoded)), s.moment())
}
