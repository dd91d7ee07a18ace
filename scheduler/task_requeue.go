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
func (s *State) requeueWithSuccessors(task *record.Task) {
	if task.State != record.Running {
		return
	}
	if task.Home() == "" { // a task without a namespace, or a transaction
		s.requeue(task)
		if task.InBackoff(s.delayClock()) {
			s.delay(task)
			return
		}
		s.enqueue(task)
		return
	}
	ns := s.namespaces.Get(task.Home())
	for ns.Running > 0 && ns.Tasks[ns.Running-1] != task {
		s.revoke(ns.Tasks[ns.Running-1])
	}
	s.requeue(task)
	s.enqueueNamespace(ns)
}

// requeue changes a running task to queued. It keeps its position in its namespace. The caller
// must queue it for assignment.
func (s *State) requeue(task *record.Task) {
	s.revokeFollowers(task)
	s.unassign(task)
	task.State = record.Queued
	s.touch(task)
	if ns := s.namespaces.Get(task.Home()); ns != nil {
		index := sortRequeued(ns)
		s.endClaimsBehind(ns, index)
	}
}

// sortRequeued moves the first queued task of a namespace, which has just been running, behind
// older ones. It returns the new index of that task.
func sortRequeued(ns *record.Namespace) int {
	i := ns.Running
	for ; i+1 < len(ns.Tasks) && ns.Tasks[i+1].Order < ns.Tasks[i].Order; i++ {
		ns.Tasks[i], ns.Tasks[i+1] = ns.Tasks[i+1], ns.Tasks[i]
	}
	return i
}

// enqueueAgain queues a task that already has a position in its namespace.
func (s *State) enqueueAgain(task *record.Task) {
	if task.Home() == "" {
		s.enqueue(task)
		return
	}
	s.enqueueNamespace(s.namespaces.Get(task.Namespace))
}

// revoke takes a running task back from its worker, and tells the worker.
func (s *State) revoke(task *record.Task) {
	s.revokeFollowers(task) // the rest of its series comes first, or the worker would return those tasks
	s.emit(record.Effect{Kind: record.Revoked, Task: task, Worker: task.Worker, Incarnation: task.Incarnation, Attempt: task.Attempt, Namespace: task.Home()})
	s.requeue(task)
	if task.Cancelling && s.Level >= since.RevokedCancellations {
		s.toCancel = append(s.toCancel, task)
	}
}

// revokeWithSuccessors revokes a running task and the later tasks of its namespace that build
// on it.
func (s *State) revokeWithSuccessors(task *record.Task) {
	ns := s.namespaces.Get(task.Home())
	switch {
	case ns == nil:
		s.revoke(task)
	case ns.Tasks[0] == task:
		s.revokeNamespace(ns)
	default:
		for task.State == record.Running {
			s.revoke(ns.Tasks[ns.Running-1])
		}
	}
}

// revokeNamespace revokes all running tasks of a namespace and ends its placement.
func (s *State) revokeNamespace(ns *record.Namespace) {
	for ns.Running > 0 {
		s.revoke(ns.Tasks[ns.Running-1])
	}
	ns.Worker, ns.Incarnation = "", 0
	s.namespaces.Touch(ns)
	s.enqueueNamespace(ns)
}

// returnAttempts applies a Return. It ignores the attempts that are no longer current.
func (s *State) returnAttempts(cmd *record.Return) record.Result {
	worker := s.workers.Get(cmd.Worker)
	if worker == nil || worker.Incarnation != cmd.Incarnation {
		return record.Refuse(record.Stale, "incarnation %d of worker %s is not the current one", cmd.Incarnation, cmd.Worker)
	}
	if !cmd.LacksNamespace { // the worker had no free slot
		s.stopAssigningAhead(worker, cmd.Attempts)
	}
	for _, ref := range cmd.Attempts {
		task := s.tasks.AttemptOn(worker, ref)
		if task == nil { // the attempt is no longer current
			continue
		}
		if s.isOneOfTwo(task) { // the other attempt goes on
			s.endOneOfTwo(s.tasks.Live(task.ID), ref.Number, record.Revoked, "" /* cause */)
			continue
		}
		s.revokeFollowers(task)
		if s.endIfCancelling(task) {
			continue
		}
		isCutShort := s.countReturn(worker, task)
		s.requeueWithSuccessors(task)
		if isCutShort {
			task.RecordNeededTime(worker, s.placement, s.moment())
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

// lowerNeededTimes lets the waiting tasks that insist on more time take a new allocation, since no
// later allocation will have more.
func (s *State) lowerNeededTimes(worker *record.Worker) {
	if s.Level < since.ThriftyAllocations || worker.Offer.Ends == 0 || !worker.IsAllocation() {
		return
	}
	left := worker.Offer.Ends - s.Clock - placement.EndMargin
	// A task that needed all the time that is left would no longer fit a moment later. So leave out
	// the time for which the worker counts as new, but at most a quarter.
	usable := left - min(left/4, record.FreshTime)
	offered := uint32(min(max(usable/record.Second, 1), record.MaxAhead/record.Second)) // in seconds
	for task := range s.live.All() {
		if task.State != record.Queued {
			continue
		}
		if timing := task.Timing(); timing.CutShort.Insists && timing.Needed > offered && task.Placing.Fits(&worker.Place) {
			timing.Needed = offered
			s.touch(task)
			task.UpdateRequirement(s.placement)
		}
	}
}

// snooze queues a running task without a namespace again, after a wait in nanoseconds.
func (s *State) snooze(task *record.Task, wait int64) {
	if s.endIfCancelling(task) {
		return
	}
	s.requeue(task)
	task.NotBefore = s.Clock + wait
	if task.NotBefore > s.delayClock() {
		s.delay(task)
		return
	}
	s.enqueue(task)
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
func (s *State) retryAfterBackoff(task *record.Task) {
	wait := task.Backoff()
	if s.fullBackoffs {
		wait = task.FullBackoff()
	}
	wait = max(wait, s.minBackoff(task))
	if wait > 0 {
		task.NotBefore = s.Clock + wait
	}
	task.Ready = s.Clock
	s.requeueWithSuccessors(task)
}

// KeepFullBackoffs stops the shortening of waits, so that a test knows when a retry starts. The
// setting is not stored, so a state that has replicas must not get it.
func (s *State) KeepFullBackoffs() { s.fullBackoffs = true }

// brokenMachineBackoff is the least backoff of an input that fails in an allocation before its job
// has a result. All allocations can be on one broken machine, and the client needs this time to
// take them out of use.
const brokenMachineBackoff = 5 * record.Second

// minBackoff returns the least backoff of a task whose attempt has just failed.
func (s *State) minBackoff(task *record.Task) int64 {
	if s.Level < since.ThriftyAllocations {
		return 0
	}
	isAllocationLabel := func(need string) bool { return record.IsAllocationLabel(need, s.Level) }
	inAllocations := task.Options != nil && slices.ContainsFunc(task.Options.Needs, isAllocationLabel)
	if worker := s.workers.Get(task.Worker); s.Level >= since.PausesInAllAllocations && worker != nil && worker.IsAllocation() {
		inAllocations = true
	}
	if job := s.jobs.TalliedJob(task, s.Level); inAllocations && job != nil && job.Tallies.Sum().Done == 0 {
		// No input of the job has a result yet.
		return brokenMachineBackoff
	}
	return 0
}

// delayNamespace delays a namespace if its first task waits for its next attempt. It returns
// false otherwise.
func (s *State) delayNamespace(ns *record.Namespace) bool {
	task := ns.Tasks[0]
	if !task.InBackoff(s.delayClock()) {
		return false
	}
	if !task.IsDelayed() {
		s.delayed.Add(task)
	}
	return true
}

// endBackoff lets a task in its backoff or delay continue as if its time had come.
func (s *State) endBackoff(task *record.Task) {
	delayed := task.IsDelayed()
	s.delayed.Remove(task)
	task.NotBefore = s.delayClock()
	s.touch(task)
	if delayed {
		s.endDelay(task)
	}
}
