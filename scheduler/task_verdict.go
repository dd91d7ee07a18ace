package scheduler

// A worker says how an attempt has ended, but the scheduler decides whether that counts. The functions
// in this file check a report and reach a verdict, without changing the state. applyReport carries it out.
//
// Suppose that a transaction reports a success. If a namespace that it has read has changed since,
// the verdict is to run it again. If its variables exceed a limit, the verdict is a failure with that
// cause. Otherwise the report counts as it is.

// verdict is the scheduler's decision about the report of a current attempt.
type verdict struct {
	checked Result    // OK, or the reason why the report is refused
	report  *Complete // the worker's report, or the permanent failure that replaces a refused one
	parts   []Part    // the tasks that the worker proposes in place of a batch that does not succeed

	rerun    bool      // the attempt has no effect and uses no retry, so the task runs again
	rerunBy  string    // the namespace that is the reason, or "" if the task waits for a change
	children []*Submit // the checked submissions of an attempt that succeeds
}

// succeeds reports whether the changes, files and submissions of the attempt take effect.
func (v verdict) succeeds() bool { return v.report.Status == Success && !v.rerun }

// refusedVerdict returns the verdict by which an attempt fails for good, because a check has refused its report.
func refusedVerdict(c *Complete, checked Result, cause string) verdict {
	failure := &Complete{Status: Permanent, Cause: cause, Outcome: c.Outcome, Duration: c.Duration, Notes: c.Notes}
	return verdict{checked: checked, report: failure, parts: c.Parts}
}

// judgeReport decides about the report of a current attempt. n is the namespace in which it has run, or nil.
func (s *State) judgeReport(t *TaskRecord, c *Complete, n *NamespaceRecord) verdict {
	if r := s.completeAllowed(c, n); r.Code != OK {
		return refusedVerdict(c, r, r.Detail)
	}
	v := verdict{report: c, parts: c.Parts, checked: s.steps.stretchesAllow(t, c, s.moment())}
	if v.checked.Code == OK {
		v.rerun, v.rerunBy, v.checked = s.checkSharing(t, c)
	}
	if v.checked.Code == OK && v.succeeds() {
		v.rerun, v.rerunBy, v.checked = s.keepChannelOrder(t, c.Condition)
	}
	if v.checked.Code == OK {
		v.children, v.checked = s.outputsAllowed(t, c, v.succeeds())
	}
	if r := v.checked; r.Code != OK {
		return refusedVerdict(c, r, r.Code.String()+kindMark+r.Detail)
	}
	return v
}

// completeAllowed checks the report of a current attempt. If it refuses the report, the attempt
// fails for this reason.
func (s *State) completeAllowed(c *Complete, n *NamespaceRecord) Result {
	hasInvalidWait := c.Wait < 0 || c.Wait > maxDelay
	hasEffects := !c.Delta.Empty() || len(c.Submits) > 0
	switch {
	case !c.Status.known(s.Level):
		return refuse(Invalid, "the worker reported an unknown status")
	case c.Status == Elsewhere && s.tasks.byID[c.Task].Options.folder() == "":
		return refuse(Invalid, "the worker reported a missing folder, but the task needs none")
	case c.Status == Snoozed && n != nil:
		return refuse(Invalid, "a task in a namespace cannot be put off")
	case c.Status == Snoozed && (hasInvalidWait || hasEffects):
		return refuse(Invalid, "a task can be put off for 0 to %d seconds", maxDelay/second)
	case len(c.Outcome) > MaxOutcome:
		c.Outcome = nil
		return refuse(Limit, "the outcome is over the limit of %d bytes", MaxOutcome)
	}
	if r := s.blobs.largeResultAllowed(c.LargeResult, s.Level); r.Code != OK {
		return r
	}
	switch {
	case c.Status != Success:
		return Result{Code: OK}
	case c.Removes:
		return s.tasks.ownRemovalAllowed(c, n, s.Level)
	case n == nil && !c.Delta.Empty():
		return refuse(Invalid, "a private task reported a change of a namespace")
	case n == nil:
		return Result{Code: OK}
	}
	if r := c.Delta.check(maxDeltaAt(s.Level), s.Level); r.Code != OK {
		return r
	}
	if r := s.namespaces.changeFits(n, &c.Delta); r.Code != OK {
		return r
	}
	return s.blobs.chunks.deltaExists(&c.Delta)
}

// outputsAllowed checks the files, tasks and folded results that a report leaves behind, and returns these tasks.
func (s *State) outputsAllowed(t *TaskRecord, c *Complete, succeeds bool) (children []*Submit, r Result) {
	if !succeeds && !keepsFailedFiles(t, c, s.Level) {
		return nil, Result{Code: OK}
	}
	if succeeds && s.FoldIsGivenUp(t) {
		return nil, refuse(Limit, "the fold has failed for its first %d results, so it takes no others; a retry of the job tries each result", MaxVainFolds)
	}
	r = s.blobs.outputFilesAllowed(t, c, s.Level)
	if r.Code != OK || !succeeds {
		return nil, r
	}
	submits, r := s.retention.tiedSubmits(t, c, s.Level)
	if r.Code != OK {
		return nil, r
	}
	children, r = s.submitsAllowed(t, submits)
	return children, firstRefusal(r, s.memoryForOrdered(t, c, children))
}
