package scheduler

import "cmp"

// A rerun follows an attempt that had no effect and did not fail: it lacked a namespace, its reads
// were outdated, or its condition was false. A rerun uses no retry and has no backoff.

// checkSharing checks the parts of a report that concern other namespaces and waiting. rerun reports
// whether the attempt has no effect, and by names the namespace that is the reason, if there is one.
func (s *State) checkSharing(t *TaskRecord, c *Complete) (rerun bool, by string, r Result) {
	a := c.Access
	switch {
	case a != nil && s.Level < Transactions:
		return false, "", noTransactions()
	case a == nil && (c.Status == Incomplete || c.Status == Blocked && t.IsTransaction()), a != nil && t.Home() != "" && c.Status != Incomplete:
		return false, "", refuse(Invalid, "the report does not fit the imports of the task")
	case a == nil && c.Status == Blocked:
		return true, "", s.blocked.allows(t)
	case a == nil:
		return false, "", Result{Code: OK}
	}
	if r := firstRefusal(s.accessAllowed(t, a), s.workers.machineAccessAllowed(t, c)); r.Code != OK {
		return false, "", r
	}
	if r := s.PermitsSubtask(t, s.access.actor, a.newNames(t)...); r.Code != OK {
		return false, "", r
	}
	switch {
	case c.Status == Blocked && s.Level >= WaitingHandlers:
		return true, s.Outdated(a.Reads), s.blocked.allows(t, a.newNames(t)...)
	case c.Status == Blocked:
		return true, s.Outdated(a.Reads), s.blocked.allows(t)
	case c.Status == Incomplete:
		if names := a.newNames(t); len(names) > 0 {
			by = names[0]
		}
		by = cmp.Or(by, s.Outdated(a.Reads))
		if by == "" {
			return false, "", refuse(Invalid, "the attempt could not start: %s", c.Cause)
		}
	case c.Status != Success || len(a.Writes)+len(c.Submits) == 0:
		// An attempt without effects has its place in the serial order where it has read.
	default:
		by = s.conflict(t, a)
		if by == "" {
			return false, "", s.namespaces.writesFit(a, s.Level)
		}
	}
	return by != "", by, Result{Code: OK}
}

// rerun ends an attempt without effect. The task is queued again, or blocked if no namespace is the
// reason.
func (s *State) rerun(t *TaskRecord, c *Complete, by string) {
	condition := c.Condition
	if c.Status == Success { // for the observer
		c = &Complete{Status: Incomplete, Duration: c.Duration, Access: c.Access}
		condition = Condition{Closes: true} // the only reason to block it
	} else {
		condition.Closes = false
	}
	s.retention.observer.Reported(t, c)
	s.revokeFollowers(t)
	if s.endIfCancelling(t) {
		return
	}
	if n := s.namespaces.get(t.Home()); n != nil && c.Status == Incomplete { // the task stays first
		for n.running > 1 {
			s.revoke(n.tasks[n.running-1])
		}
	}
	s.unassign(t)
	s.dequeue(t)
	t.State = Queued
	s.touch(t)
	x := t.sharing()
	switch {
	case by == "":
		x.Conflicts = 0
	case t.uses(by): // also for a false condition: a busy import must not keep the task first in its lines
		x.Conflicts++
	}
	if c.Access != nil {
		t.addImports(c.Access)
		s.updateBars(t)
	}
	if by == "" {
		s.blocked.setCondition(t, condition, s.Level)
		s.blocked.add(t)
		s.steps.stepEvent(t, s.Clock)
		s.limitWait(t, c.Until)
		s.assignCandidates() // before a queued change wakes t, which would overtake them each time
		return
	}
	x.RerunBy = by
	s.enqueue(t)
}

// wake queues the blocked tasks of a namespace that has changed. Of those with the same guard it
// queues only the oldest. Beyond the portion, it leaves that to a later entry.
func (s *State) wake(name string) {
	if !s.mayDo(waking) {
		if !s.pending.changed.has(name) {
			s.pending.changed.push(pendingEvent{name: name})
		}
		return
	}
	woken, previous := map[uint64]bool{}, uint64(0)
	s.wakeIf(name, func(t *TaskRecord) bool {
		guard := t.guardIn(name)
		if guard != 0 && (guard == previous || woken[guard]) {
			return false
		}
		woken[guard], previous = true, guard
		return true
	})
}

// wakeIf queues the blocked tasks of a namespace that it selects, the oldest first.
func (s *State) wakeIf(name string, selects func(*TaskRecord) bool) {
	for _, t := range s.blocked.take(name, selects) {
		s.entry.spend(waking, t)
		s.delayed.dropWaitLimit(t)
		t.sharing().RerunBy = name
		s.touch(t)
		s.enqueue(t)
		s.steps.followWake(t, s.Clock)
	}
}
