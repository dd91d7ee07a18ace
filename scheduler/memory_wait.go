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
// wait with one receipt each. If the mail worker returns and sends ten mails, about ten deposits
// run again. If an operator cancels the mails, all of them do, as many in each second as the work
// budget allows.
//
// The wait also has a time limit, because the next attempt may need less memory, for example after
// a new deployment. Below the level OwnLongLivedMemory, only that limit ends it.

const (
	firstMemoryWait = 10 * record.Second // it doubles with each attempt
	memoryDoublings = 8
	memoryReview    = record.Second // time between two searches for waits that can end
)

// waitOfReport returns nil unless a successful report adds too much to take effect now.
func (s *State) waitOfReport(t *record.Task, c *record.Complete, children []*record.Submit) *record.MemoryWait {
	// A report also waits if its subtasks go where too many failed tasks await a retry or removal.
	if wait := s.retention.WaitForRepairs(t, children); wait != nil || !s.reserveIsUsed() {
		return wait
	}
	namespaces := 0
	if c.Access != nil {
		for i := range c.Access.Writes {
			if w := &c.Access.Writes[i]; !w.OnlyDrops() && s.namespaces.Lacks(w.Namespace) {
				namespaces++
			}
		}
	}
	var id record.BacklogID
	var mustWait bool
	if s.Level < since.OwnLongLivedMemory {
		mustWait = s.outgrewMemory(t, children, namespaces)
	} else {
		id, mustWait = s.largeBacklogOfReport(t, s.retention.WithoutMovedTimers(t, children), namespaces)
	}
	if !mustWait || s.steps.TakesDespiteMemory(t, s.memoryOfWork(), s.memory.Limit().Bytes, s.Level) {
		return nil
	}
	bytes := namespaces * record.NamespaceMemory
	for _, child := range children {
		// A larger body is not kept in memory.
		bytes += s.deployments.Sketch(child, t, s.moment()).Footprint() + min(len(child.Body), record.SeparateBodyBytes)
	}
	return &record.MemoryWait{Backlog: new(id), Bytes: uint64(bytes)}
}

// memoryForOrdered refuses the report of a task that cannot wait for memory, because later tasks
// would overtake it. It does so once the memory budget is far above its limit, or if the report
// would have to wait for the repair of failed tasks.
func (s *State) memoryForOrdered(t *record.Task, c *record.Complete, children []*record.Submit) record.Result {
	if !t.MustKeepOrder() {
		return record.Result{Code: record.OK}
	}
	switch wait := s.waitOfReport(t, c, children); {
	case wait == nil:
		return record.Result{Code: record.OK}
	case wait.AwaitsRepairs():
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
	r.Detail += s.blameBacklog(t.By)
	return r
}

// awaitMemory ends an attempt without effect, and lets its task try again later. That uses no
// retry.
func (s *State) awaitMemory(t *record.Task, wait *record.MemoryWait) {
	s.blocked.DropCondition(t)
	s.revokeFollowers(t)
	if s.endIfCancelling(t) {
		return
	}
	if wait.AwaitsRepairs() {
		t.AddCause("returned: " + record.LackOfRepairs)
	} else {
		cause := fmt.Sprintf("returned: node %s has no memory for the subtasks and namespaces that the task creates", s.memory.Limit().Node)
		t.AddCause(cause + s.blameBacklog(t.By))
	}
	t.NotBefore = s.Clock + firstMemoryWait<<min(t.Attempt-1, memoryDoublings)
	if s.Level >= since.OwnLongLivedMemory {
		t.MemoryWait = wait
		s.memory.Waits.Add(t)
	}
	if s.Level >= since.NamedDiscards && s.steps.HasWorkingCopy(t) {
		// The worker must drop its copy, which has the loop's uncommitted changes too.
		s.steps.LoseStoreInterval(s.steps.StoreIntervalOf(t), "the farm's memory was too full for the messages of namespace "+t.Namespace, s.Clock)
	}
	t.Ready = s.Clock
	s.requeueWithSuccessors(t)
	if n := s.namespaces.Get(t.Home()); n != nil {
		// The home worker's copy has the discarded change, so the worker must drop it.
		s.revokeNamespace(n)
	}
}

// endMemoryWaits lets tasks run again whose reports would now fit. It acts in the first entry of
// each second. previous is the time of the entry before.
func (s *State) endMemoryWaits(previous int64) {
	if previous/memoryReview == s.Clock/memoryReview {
		return
	}
	for _, l := range s.memory.Waits.ByAge() { // a list of tasks for each backlog
		for free := s.freeFor(l.Backlog); free > 0 && l.First() != nil && s.mayDo(record.Releasing); {
			t := l.First()
			free = bytesBelow(free, t.MemoryWait.Bytes)
			s.entry.Spend(record.Releasing, t)
			s.memory.Waits.Remove(t)
			s.touch(t)
			if t.InBackoff(s.due()) {
				s.endBackoff(t)
			}
		}
	}
}

// freeFor returns the bytes that reports can now add to a backlog.
func (s *State) freeFor(id record.BacklogID) uint64 {
	limit := s.memory.Limit().Bytes
	// LastingLongLived stands for a wait for repairs, which needs no memory. Owner.Work then names
	// the class of the failed tasks.
	if id.LongLived == record.LastingLongLived && s.retention.IsDestinationFull(id.Owner.Work) {
		return 0
	}
	if id.LongLived == record.LastingLongLived || limit == 0 {
		return math.MaxUint64
	}
	return max(bytesBelow(limit+limit/reservePart, s.memoryOfWork()), s.spareIn(id))
}

// nextMemoryReview returns the time at which endMemoryWaits has work, or 0.
func (s *State) nextMemoryReview() int64 {
	if !s.memory.Waits.Any(func(id record.BacklogID) bool { return s.freeFor(id) > 0 }) {
		return 0
	}
	return (s.Clock/memoryReview + 1) * memoryReview
}
