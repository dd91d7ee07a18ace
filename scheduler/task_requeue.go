package scheduler

import (
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// An attempt can end without finishing its task: it fails with retries left, the handler snoozes,
// the worker returns it, or the scheduler revokes it. The task is then Queued again with its old
// Order, so it stays ahead of younger tasks.
//
// A worker gets the tasks of a namespace in advance, and each builds on the changes of those before
// it. So whenever one of them is queued again, its successors are revoked.

// requeueWithSuccessors queues a running task again. It also revokes the later tasks of the same
// namespace or series, because they build on this one. It does nothing for a task that is already
// revoked.
func (s *State) requeueWithSuccessors(t *record.Task) {
	if t.State != record.Running {
		return
	}
	if t.Home() == "" { // no home worker has later tasks of its namespace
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

// requeue changes a running task to queued. It keeps its position in its namespace. The caller
// must queue it for assignment.
func (s *State) requeue(t *record.Task) {
	s.revokeFollowers(t)
	s.unassign(t)
	t.State = record.Queued
	s.touch(t)
	if n := s.namespaces.Get(t.Home()); n != nil {
		s.sortRequeued(n)
	}
}

// sortRequeued moves the first queued task, which has just been running, behind older ones.
func (s *State) sortRequeued(n *record.Namespace) {
	i := n.Running
	for ; i+1 < len(n.Tasks) && n.Tasks[i+1].Order < n.Tasks[i].Order; i++ {
		n.Tasks[i], n.Tasks[i+1] = n.Tasks[i+1], n.Tasks[i]
	}
	s.endClaimsBehind(n, i)
}

// enqueueAgain queues a task that already has a position in its namespace.
func (s *State) enqueueAgain(t *record.Task) {
	if t.Home() == "" {
		s.enqueue(t)
		return
	}
	s.enqueueNamespace(s.namespaces.Get(t.Namespace))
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

// revokeWithSuccessors revokes a running task and the later tasks of its namespace that build
// on it.
func (s *State) revokeWithSuccessors(t *record.Task) {
	n := s.namespaces.Get(t.Home())
	switch {
	case n == nil:
		s.revoke(t)
	case n.Tasks[0] == t:
		s.revokeNamespace(n)
	default:
		for t.State == record.Running {
			s.revoke(n.Tasks[n.Running-1])
		}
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

// returnAttempts applies a Return. It ignores the attempts that are no longer current.
func (s *State) returnAttempts(c *record.Return) record.Result {
	w := s.workers.Get(c.Worker)
	if w == nil || w.Incarnation != c.Incarnation {
		return record.Refuse(record.Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	}
	if !c.LacksNamespace { // the worker had no free slot
		s.stopAheadAfter(w, c.Attempts)
	}
	for _, a := range c.Attempts {
		switch t := s.tasks.AttemptOn(w, a); {
		case t == nil: // the attempt is no longer current
		case s.hasCompetitor(t): // the task has a second attempt, which goes on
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

// An attempt that a stopping worker has cut short shows that its task needs more time than the
// attempt had. From the level ThriftyAllocations on, the task remembers that time, and prefers the
// workers that have more left. An allocation is a worker that farm has started through Slurm.
//
// A task that an allocation has returned also insists on such a worker, because its wait causes a
// new allocation. The task may still finish in less time, if it keeps a restart file. So the need
// falls to the lifetime of each new allocation that is too short.

// offerWholeLifetime lets the waiting tasks that insist on more time take a new allocation, since
// no later one will have more.
func (s *State) offerWholeLifetime(w *record.Worker) {
	if s.Level < since.ThriftyAllocations || w.Offer.Ends == 0 || !w.IsAllocation() {
		return
	}
	left := w.Offer.Ends - s.Clock - placement.EndMargin
	// Offer the seconds that are left, without the time for which the worker counts as new, but at
	// least three quarters of them.
	offered := uint32(min(max((left-min(left/4, record.FreshTime))/record.Second, 1), record.MaxAhead/record.Second))
	for t := range s.live.All() {
		if t.State != record.Queued {
			continue
		}
		if o := t.Timing(); o.CutShort.Insists && o.Needed > offered && t.Placing.Fits(&w.Place) {
			o.Needed = offered
			s.touch(t)
			t.UpdateRequirement(s.placement)
		}
	}
}

// snooze queues a running task without a namespace again, after a wait in nanoseconds.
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

// A failed task waits before its next attempt. The wait doubles with each failure, up to a
// maximum. It is shortened by up to a quarter, so that tasks that failed together do not run
// again together. The reduction is a hash of the task ID and the attempt, so all replicas
// compute the same wait. A task whose worker was lost, or that a worker returned, does not
// wait.
//
// In a namespace, the tasks behind a waiting task also wait, because their order is guaranteed. A
// private task keeps its position in its queue. A transaction leaves its namespace queues
// meanwhile.

// retryAfterBackoff queues a failed task again, after its backoff.
func (s *State) retryAfterBackoff(t *record.Task) {
	wait := t.Backoff()
	if s.fullBackoffs {
		wait = t.FullBackoff()
	}
	wait = max(wait, s.pauseForAnotherMachine(t))
	if wait > 0 {
		t.NotBefore = s.Clock + wait
	}
	t.Ready = s.Clock
	s.requeueWithSuccessors(t)
}

// KeepFullBackoffs stops the shortening of waits, so that a test knows when a retry starts. The
// setting is not stored, so a state that has replicas must not get it.
func (s *State) KeepFullBackoffs() { s.fullBackoffs = true }

// machinePause is the least backoff of an input that fails in an allocation before its job has a
// result. All allocations can be on one broken machine, and the client needs this time to take them
// out of use.
const machinePause = 5 * record.Second

// pauseForAnotherMachine returns the least backoff of a task whose attempt has just failed.
func (s *State) pauseForAnotherMachine(t *record.Task) int64 {
	if s.Level < since.ThriftyAllocations {
		return 0
	}
	inAllocations := t.Options != nil && slices.ContainsFunc(t.Options.Needs, func(need string) bool { return record.IsAllocationLabel(need, s.Level) })
	if w := s.workers.Get(t.Worker); s.Level >= since.PausesInAllAllocations && w != nil && w.IsAllocation() {
		inAllocations = true
	}
	if j := s.jobs.TalliedJob(t, s.Level); inAllocations && j != nil && j.Tallies.Sum().Done == 0 {
		// No input of the job has a result yet.
		return machinePause
	}
	return 0
}

// delayNamespace delays a namespace if its first task waits for its next attempt. It returns
// false otherwise.
func (s *State) delayNamespace(n *record.Namespace) bool {
	t := n.Tasks[0]
	if !t.InBackoff(s.due()) {
		return false
	}
	if !t.IsDelayed() {
		s.delayed.Add(t)
	}
	return true
}

// endBackoff lets a task in its backoff or delay continue as if its time had come.
func (s *State) endBackoff(t *record.Task) {
	delayed := t.IsDelayed()
	s.delayed.Remove(t)
	t.NotBefore = s.due() // due is the time up to which delays have ended
	s.touch(t)
	if delayed {
		s.endDelay(t)
	}
}
