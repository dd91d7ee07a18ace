package scheduler

func (s *State) complete(c *Complete) Result {
	for _, child := range c.Submits {
		s.makeWayFor(child)
	}
	t := s.tasks.byID[c.Task]
	if t.SecondAttempt() != nil {
		return s.completeOneOfTwo(t, c)
	}
	return s.completeCurrent(t, c)
}

// completeCurrent applies a report if it belongs to the current attempt of t, which can be nil.
func (s *State) completeCurrent(t *TaskRecord, c *Complete) Result {
	if t == nil || t.State != Running || t.Attempt != c.Attempt || t.Worker != c.Worker || t.Incarnation != c.Incarnation {
		return refuse(Stale, "attempt %d of task %s is not the current one", c.Attempt, c.Task)
	}
	if s.namespaces.followsPostponed(t) {
		return s.postponeReport(t)
	}
	n := s.namespaces.get(t.Home())
	if n != nil && (n.tasks[0] != t || n.Epoch != c.Epoch || n.Version != c.BaseVersion) {
		// The attempt is current, but it did not start from the current version of the
		// namespace. The task runs again, and this attempt does not count as a failure.
		s.revokeNamespace(n)
		return refuse(Stale, "namespace %s is at epoch %d version %d, the attempt began from epoch %d version %d", n.Name, n.Epoch, n.Version, c.Epoch, c.BaseVersion)
	}
	if t.InAdvance() {
		if !t.continuesSeries(c.BaseVersion) { // likewise
			s.revokeTransaction(t)
			return refuse(Stale, "attempt %d of task %s did not begin from the current versions of its namespaces", c.Attempt, c.Task)
		}
		s.namespaces.completeStamps(t, c.Access)
	}
	if s.exceedsEntry(c, n) {
		return s.postponeReport(t)
	}
	s.endPostponement(t)
	defer s.spendBytes(reporting, s.namespaces.changedBytes)
	return s.applyReport(t, c, n)
}

// applyReport applies the report of a current attempt. n is the namespace in which it has run, or nil.
func (s *State) applyReport(t *TaskRecord, c *Complete, n *NamespaceRecord) Result {
	v := s.judgeReport(t, c, n)
	if v.checked.Code == Missing {
		return v.checked // the attempt stays current, and the worker reports it again
	}
	if r, isDealtWith := s.applyToStretch(t, c, n, v); isDealtWith {
		return r
	}
	s.revokeLoser(t, c)
	s.jobs.recordUsage(t, c.Usage, s.Level)
	if c.Yield != nil {
		if !s.mayYield(t, c) {
			s.discardAttempt(t, c)
			return Result{Code: OK, Order: t.Order}
		}
		s.yield(t, c.Yield)
	}
	s.carryOutVerdict(t, n, v)
	return Result{Code: OK, Order: t.Order}
}

// carryOutVerdict ends a running attempt. n is the namespace in which it has run, or nil.
func (s *State) carryOutVerdict(t *TaskRecord, n *NamespaceRecord, v verdict) {
	c := v.report
	s.workers.measureReport(t, c.Status, t.weightOf(c.Duration, s.Level))
	if v.succeeds() && !t.mustKeepOrder() {
		if wait := s.waitOfReport(t, c, v.children); wait != nil {
			s.emit(s.namespaces.acceptance(t))
			s.awaitMemory(t, wait)
			return
		}
	}
	if !v.rerun {
		c = s.followReport(t, c)
	}
	if v.succeeds() {
		s.guardFold(t, c)
		if n != nil {
			s.keepChanges(n, t, c)
		}
	}
	s.emit(s.namespaces.acceptance(t)) // after the changes, because it names the new version
	switch {
	case s.divides(t, c.Status, v.parts):
		s.divide(t, c, v.parts)
	case s.dividesFold(t, c.Status, v.parts):
		s.divideFold(t, c, v.parts)
	case v.rerun:
		s.rerun(t, c, v.rerunBy)
	default:
		s.endAttempt(t, c, v.children)
	}
}

// acceptance returns the effect that answers the report of a running task, with the version that its namespace has now.
func (d *namespaceStore) acceptance(t *TaskRecord) Effect {
	e := Effect{Kind: ReportAccepted, Task: t, Worker: t.Worker, Incarnation: t.Incarnation, Attempt: t.Attempt, Namespace: t.Home()}
	if n := d.get(t.Home()); n != nil {
		e.Version = n.Version
	}
	return e
}

// endAttempt finishes a task after its report was accepted, or lets it try again.
func (s *State) endAttempt(t *TaskRecord, c *Complete, children []*Submit) {
	s.retention.observer.Reported(t, c)
	s.blocked.dropCondition(t)
	s.jobs.tallyReport(t, c, s.Level)
	s.steps.journalReport(t, c, s.moment())
	t.inputsDone = c.InputsDone
	if keepsFailedFiles(t, c, s.Level) {
		s.blobs.holdOutputFiles(t, c.Files, false)
	}
	switch c.Status {
	case Success:
		if c.Access != nil {
			s.applyWrites(t, c.Access)
		}
		s.steps.countVote(t, c)
		s.recordDuplicates(t, c.Submits, children)
		s.tasks.recordPassedKey(t, children, s.moment())
		s.retention.explainEndedSubtasks(t, c.Submits, children, s.Level)
		s.createSubtasks(t, c, children)
		if len(c.Submits) > 0 && t.Options != nil { // a task that reuses the result would not submit them
			t.Options.Fingerprint = nil
		}
		t.recordNamedFiles(c.Named)
		t.LargeResult = c.LargeResult
		s.blobs.keepOutputFiles(t, c.Files, c.hasDefaultFiles(s.Level), s.Clock)
		s.jobs.countDiscarded(t, c.Discarded, s.Level)
		if c.Removes {
			s.remarkOnRemoval(t, t.Namespace)
			s.remarkOnEndedRequests(t, t.Namespace)
			s.followOwnRemoval(t)
		}
		s.finish(t, Succeeded, c.Outcome)
		if c.Removes {
			s.removeOwnNamespace(t)
		}
	case Stopped:
		s.finish(t, Cancelled, c.Outcome)
	case Snoozed:
		t.inputsDone = 0 // only the last attempt counts
		t.explainSnooze(c.Cause, s.Level)
		s.snooze(t, c.Wait)
	case Unfit, Disturbed:
		t.inputsDone = 0
		s.returnFaulted(t, c)
	case Elsewhere:
		t.inputsDone = 0
		s.returnElsewhere(t, c.Cause)
	default:
		t.Failures += 1 + s.steps.takeUsedRetries(t)
		f := decodeFailure(c.Cause)
		t.addFailure(f, c.Cause)
		hasRetry := t.Failures <= t.retriesAfter(f.kind) && s.steps.stretchOf(t) == nil // a stretch repeats as a whole
		if c.Status == Failure && hasRetry && !t.Cancelling {
			t.inputsDone = 0
			t.keepOutcome(c.Outcome, s.Level)
			s.retryAfterBackoff(t)
		} else {
			t.LargeResult = c.LargeResult // results of the inputs that did not fail
			if c.InputsDone > 0 {
				s.jobs.countDiscarded(t, c.Discarded, s.Level)
			}
			s.countFailedInputs(t, c.FailedInputs)
			s.finish(t, Failed, c.Outcome)
		}
	}
}

// createSubtasks creates the checked subtasks of a successful report, with its timers and replies.
func (s *State) createSubtasks(t *TaskRecord, c *Complete, children []*Submit) {
	replaced := s.retention.recordTies(t, c)
	t.sentNothing = true
	for _, child := range t.hurrySubtasks(children, s.memoryIsFull()) { // before the task, and perhaps its job, becomes final
		s.retention.freeIDOfSubtask(child, s.moment())
		if s.createTask(child, t, t.subtaskToken()).Origin() != "" {
			t.sentNothing = false
		}
	}
	s.cancelReplaced(t, replaced)
}

// snooze queues a running private task again after a wait in nanoseconds.
func (s *State) snooze(t *TaskRecord, wait int64) {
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

func (s *State) returnAttempts(c *Return) Result {
	w := s.workers.get(c.Worker)
	if w == nil || w.Incarnation != c.Incarnation {
		return refuse(Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	}
	if !c.LacksNamespace {
		s.stopAheadAfter(w, c.Attempts)
	}
	for _, a := range c.Attempts {
		switch t := s.tasks.attemptOn(w, a); {
		case t == nil:
		case s.hasRival(t):
			s.endOneOfTwo(s.tasks.byID[t.ID], a.Number, Revoked, "")
		default:
			s.revokeFollowers(t)
			if s.endIfCancelling(t) {
				continue
			}
			isCutShort := s.countReturn(w, t)
			s.requeueWithSuccessors(t)
			if isCutShort {
				t.recordNeededTime(w, s.placement, s.moment())
			}
		}
	}
	return Result{Code: OK}
}

func (s *State) cancel(c *Cancel) Result {
	t := s.tasks.byID[c.ID]
	if t == nil {
		if s.rec.Get("t/"+c.ID) != nil {
			return s.cancelFinished(c.ID)
		}
		return refuse(NotFound, "there is no task %s", c.ID)
	}
	s.cancelTask(t)
	return Result{Code: OK, Order: t.Order}
}

func (s *State) cancelTask(t *TaskRecord) {
	s.revokeSecond(t, "")
	if t.State == Running && s.workers.get(t.Worker).Silent() { // the worker would not answer
		s.revokeWithSuccessors(t)
	}
	if t.State == Queued {
		s.finish(t, Cancelled, nil)
		return
	}
	if !t.Cancelling {
		t.Cancelling = true
		s.touch(t)
		s.emit(Effect{Kind: StopTask, Task: t, Worker: t.Worker, Incarnation: t.Incarnation, Attempt: t.Attempt})
	}
}

// endIfCancelling ends a task that was cancelled while it ran, and reports whether it did. Each rule that ends an
// attempt without a success or failure must call it before the task waits again.
func (s *State) endIfCancelling(t *TaskRecord) bool {
	if !t.Cancelling {
		return false
	}
	s.finish(t, Cancelled, nil)
	return true
}

// requeueWithSuccessors queues a running task again. It also revokes the later tasks of the same
// namespace or series, because they build on this one. It does nothing for a task that is already revoked.
func (s *State) requeueWithSuccessors(t *TaskRecord) {
	if t.State != Running {
		return
	}
	if t.Home() == "" {
		s.requeue(t)
		if t.inBackoff(s.due()) {
			s.delay(t)
			return
		}
		s.enqueue(t)
		return
	}
	n := s.namespaces.get(t.Home())
	for n.running > 0 && n.tasks[n.running-1] != t {
		s.revoke(n.tasks[n.running-1])
	}
	s.requeue(t)
	s.enqueueNamespace(n)
}

// revoke takes a running task back from its worker, and tells the worker.
func (s *State) revoke(t *TaskRecord) {
	s.revokeFollowers(t) // first, or the worker would return them
	s.emit(Effect{Kind: Revoked, Task: t, Worker: t.Worker, Incarnation: t.Incarnation, Attempt: t.Attempt, Namespace: t.Home()})
	s.requeue(t)
	if t.Cancelling && s.Level >= revokedCancellations {
		s.cancelled = append(s.cancelled, t)
	}
}

// revokeNamespace revokes all running tasks of a namespace and ends its placement.
func (s *State) revokeNamespace(n *NamespaceRecord) {
	for n.running > 0 {
		s.revoke(n.tasks[n.running-1])
	}
	n.Worker, n.Incarnation = "", 0
	s.namespaces.touch(n)
	s.enqueueNamespace(n)
}
