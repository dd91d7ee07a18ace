package scheduler

import (
	"fmt"
	"math"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The memory budget has a reserve above its limit. Beyond that reserve, the farm discards an
// attempt that would enlarge a large backlog. Its task then waits as in a backoff, and so do the
// tasks behind it in its namespace.
//
// Each further attempt repeats what a handler does outside farm, so the task must not poll for
// memory. It records which backlog has stopped it, and how many bytes it needs. Once a second, the
// state ends as many waits as the free bytes allow, the oldest first. For example, 1,000 deposits
// wait, because each of them submits one mail. If the mail worker returns and sends ten mails,
// about ten deposits run again. If an operator cancels the mails, all of them do, as many in each
// second as the work budget allows.
//
// The wait also has a time limit, because the next attempt may need less memory, for example after
// a new deployment. Below the level OwnLongLivedMemory, only that limit ends it.

const (
	firstMemoryWait      = 10 * record.Second // time limit of a wait; it doubles with each attempt
	memoryDoublings      = 8                  // at most
	memoryReviewInterval = record.Second      // time between two searches for waits that can end
)

// memoryWaitFor returns the wait that a successful report must begin, because it adds too much to
// take effect now. It returns nil if the report can take effect.
func (s *State) memoryWaitFor(task *record.Task, report *record.Complete, children []*record.Submit) *record.MemoryWait {
	// A report also waits if its subtasks go where too many failed tasks await a retry or removal.
	if wait := s.retention.RepairWaitOf(task, children); wait != nil {
		return wait
	}
	if !s.reserveIsUsed() {
		return nil
	}
	newNamespaces := 0
	if report.Access != nil {
		for i := range report.Access.Writes {
			if write := &report.Access.Writes[i]; !write.OnlyDrops() && s.namespaces.Lacks(write.Namespace) {
				newNamespaces++
			}
		}
	}
	var id record.BacklogID
	var mustWait bool
	if s.Level < since.OwnLongLivedMemory {
		mustWait = s.legacyReportMustWait(task, children, newNamespaces)
	} else {
		id, mustWait = s.largeBacklogOfReport(task, s.retention.WithoutMovedTimers(task, children), newNamespaces)
	}
	if !mustWait || s.steps.TakesDespiteMemory(task, s.memoryOfWork(), s.memory.Limit().Bytes, s.Level) {
		return nil
	}
	bytes := newNamespaces * record.NamespaceMemory
	for _, child := range children {
		// A larger body is not kept in memory.
		bytes += s.deployments.Sketch(child, task, s.moment()).Footprint() + min(len(child.Body), record.SeparateBodyBytes)
	}
	return &record.MemoryWait{Backlog: new(id), Bytes: uint64(bytes)}
}

// checkMemoryOfOrdered refuses the report of a task that cannot wait for memory, because later
// tasks would overtake it. It does so once the memory budget is far above its limit, or if the
// report would have to wait for the repair of failed tasks.
func (s *State) checkMemoryOfOrdered(task *record.Task, report *record.Complete, children []*record.Submit) record.Result {
	if !task.MustKeepOrder() {
		return record.Result{Code: record.OK}
	}
	wait := s.memoryWaitFor(task, report, children)
	if wait == nil {
		return record.Result{Code: record.OK}
	}
	if wait.AwaitsRepairs() {
		return record.Refuse(record.Limit, record.LackOfRepairs)
	}
	isTooFar := s.isFarAboveLimit()
	if s.Level < since.OwnBacklogs {
		isTooFar = s.memoryUsed() >= 2*s.memory.Limit().Bytes
	}
	if !isTooFar {
		return record.Result{Code: record.OK}
	}
	r := record.Refuse(record.Limit, "node %s has no memory for the subtasks and namespaces that the task creates", s.memory.Limit().Node)
	r.Detail += s.largestBacklogClause(task.By)
	return r
}

// awaitMemory ends an attempt without effect, and lets its task try again later. That uses no
// retry.
func (s *State) awaitMemory(task *record.Task, wait *record.MemoryWait) {
	s.blocked.DropCondition(task)
	s.revokeFollowers(task)
	if s.endIfCancelling(task) {
		return
	}
	if wait.AwaitsRepairs() {
		task.AddCause("returned: " + record.LackOfRepairs)
	} else {
		cause := fmt.Sprintf("returned: node %s has no memory for the subtasks and namespaces that the task creates", s.memory.Limit().Node)
		task.AddCause(cause + s.largestBacklogClause(task.By))
	}
	task.NotBefore = s.Clock + firstMemoryWait<<min(task.Attempt-1, memoryDoublings)
	if s.Level >= since.OwnLongLivedMemory {
		task.MemoryWait = wait
		s.memory.Waits.Add(task)
	}
	if s.Level >= since.NamedDiscards && s.steps.HasWorkingCopy(task) {
		// The worker must drop its copy, which has the loop's uncommitted changes too.
		s.steps.LoseStoreInterval(s.steps.StoreIntervalOf(task), "the farm's memory was too full for the messages of namespace "+task.Namespace, s.Clock)
	}
	task.Ready = s.Clock
	s.requeueWithSuccessors(task)
	if ns := s.namespaces.Get(task.Home()); ns != nil {
		// The home worker's copy has the discarded change, so the worker must drop it.
		s.revokeNamespace(ns)
	}
}

// endMemoryWaits lets tasks run again whose reports would now fit. It acts in the first entry of
// each second. previous is the time of the entry before.
func (s *State) endMemoryWaits(previous int64) {
	if previous/memoryReviewInterval == s.Clock/memoryReviewInterval {
		return
	}
	for _, waiters := range s.memory.Waits.ByAge() { // a list of tasks for each backlog
		free := s.freeBytesFor(waiters.Backlog)
		for free > 0 && waiters.First() != nil && s.hasBudgetFor(record.Releasing) {
			task := waiters.First()
			free = bytesBelow(free, task.MemoryWait.Bytes)
			s.entryWork.Spend(record.Releasing, task)
			s.memory.Waits.Remove(task)
			s.touch(task)
			if task.InBackoff(s.delayClock()) {
				s.endBackoff(task)
			}
		}
	}
}

// freeBytesFor returns the bytes that reports can now add to a backlog.
func (s *State) freeBytesFor(id record.BacklogID) uint64 {
	limit := s.memory.Limit().Bytes
	// A wait for repairs needs no memory, and has a special ID: LastingLongLived, with the
	// retention class of the failed tasks in Owner.Work.
	awaitsRepairs := id.LongLived == record.LastingLongLived
	if awaitsRepairs && s.retention.IsDestinationFull(id.Owner.Work) {
		return 0
	}
	if awaitsRepairs || limit == 0 { // 0 means that the farm has no limit
		return math.MaxUint64
	}
	return max(bytesBelow(limit+limit/reserveDivisor, s.memoryOfWork()), s.spareBytesIn(id))
}

// nextMemoryReview returns the time at which endMemoryWaits has work, or 0.
func (s *State) nextMemoryReview() int64 {
	if !s.memory.Waits.Any(func(id record.BacklogID) bool { return s.freeBytesFor(id) > 0 }) {
		return 0
	}
	return (s.Clock/memoryReviewInterval + 1) * memoryReviewInterval
}
