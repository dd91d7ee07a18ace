package scheduler

import (
	"fmt"
	"math"
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// One dead worker can fill the memory budget with its tasks. If the farm then refused all work,
// that outage would stop every other service. So a full memory budget stops only the work that adds
// to a large backlog. A backlog is large if it exceeds its equal share of an allowance, so the
// small ones together need little memory.
//
// Long-lived memory is what a healthy service holds for long: its namespaces, and its sleeping
// timers. A share would be far too small for that, so long-lived memory can grow to half of the
// limit. For example, mails fill the memory budget of a shop with 50,000 customers. The farm
// refuses further mails, but takes a new customer with its timer.

const (
	allowancePart = 8 // divides the limit to give the allowance
	leastShares   = 8 // of the allowance, so that the first backlog leaves memory for others
	longLivedPart = 2 // divides the limit to give the size from which long-lived memory is large

	shortQueue    = 16  // waiting tasks of a namespace behind which a task can still start now
	fewCandidates = 256 // the same for the tasks that wait for its workers
)

// share returns the bytes from which a backlog is large. An upgrade or a smaller node can put the
// memory budget far above its limit. At twice the limit, all backlogs are large. Wanted failures do
// not count for that, because only further work removes them: a deployment with a fix, and retries.
func (s *State) share() uint64 {
	limit := s.memory.Limit().Bytes
	if s.memoryOfWork()-s.retention.WantedMemory() >= 2*limit {
		return 0
	}
	return limit / allowancePart / uint64(max(s.memory.Backlogs.Len(), leastShares))
}

// isFarAboveLimit reports whether the memory budget has passed its reserve by as much again.
func (s *State) isFarAboveLimit() bool {
	limit := s.memory.Limit().Bytes
	return s.memoryOfWork() >= limit+2*(limit/reservePart)
}

// spareIn returns the bytes that a backlog or pool of long-lived memory can still take in a full
// memory budget.
func (s *State) spareIn(id record.BacklogID) uint64 {
	share, longLived := s.share(), s.memory.Limit().Bytes/longLivedPart
	if s.isFarAboveLimit() {
		longLived = share
	}
	switch id.LongLived {
	case record.NamespaceLongLived:
		return bytesBelow(longLived, s.namespaces.Footprint())
	case record.FailureLongLived:
		return bytesBelow(longLived, s.retention.WantedMemory())
	}
	spare := bytesBelow(share, s.memory.Backlogs.Get(id).Bytes)
	all := s.memory.Backlogs.Get(record.BacklogID{Owner: id.Owner, Depth: record.AllDepths})
	if due := all.Bytes - all.Sleeping; id.Owner.Delayed && due < share {
		spare = max(spare, bytesBelow(longLived, all.Bytes))
	}
	return spare
}

func bytesBelow(limit, used uint64) uint64 { return limit - min(used, limit) }

// addsToBacklog reports whether a submission that needs memory must wait for it.
func (s *State) addsToBacklog(c *record.Submit) bool {
	return s.Level < since.OwnBacklogs || s.joinsLargeBacklog(s.deployments.Sketch(c, nil, s.moment()))
}

// retryAddsToBacklog is addsToBacklog for a finished task that would run again.
func (s *State) retryAddsToBacklog(id string) bool {
	return s.Level < since.OwnBacklogs || s.joinsLargeBacklog(s.sketchOfRetry(id))
}

// exceedsShare is addsToBacklog for a new job or step. All jobs are one backlog, and so are all
// steps.
func (s *State) exceedsShare(used uint64) bool {
	return s.Level < since.OwnBacklogs || used >= s.share()
}

// joinsLargeBacklog reports whether a sketched task would add to a large backlog or pool of
// long-lived memory.
func (s *State) joinsLargeBacklog(t *record.Task) bool {
	if s.Level < since.OwnLongLivedMemory {
		return s.joinedBacklog(t, false)
	}
	_, isLarge := s.largeBacklogOf(t, nil)
	return isLarge
}

// sketchOfRetry is sketch for a finished task that would run again.
func (s *State) sketchOfRetry(id string) *record.Task {
	t := s.Task(id) // a copy
	t.NotBefore = t.StartOfRetry(s.moment())
	if t.CallsMethod() {
		t.Options.Deployment = s.DeploymentOf(t.Namespace)
	}
	return t
}

// largeBacklogOf returns the large backlog or pool of long-lived memory to which a new task would
// add. parent can be nil.
func (s *State) largeBacklogOf(t, parent *record.Task) (id record.BacklogID, found bool) {
	id = record.BacklogID{LongLived: record.NamespaceLongLived}
	if s.spareIn(id) == 0 && slices.ContainsFunc(t.PlaceNames(), s.namespaces.Lacks) {
		return id, true
	}
	id = s.memory.BacklogOf(t)
	followsTimer := parent != nil && parent.StartsLate()
	if t.StartsLate() && !followsTimer { // a new series will reach all depths, and nothing stops it then
		id.Depth = record.AllDepths
	}
	return id, s.spareIn(id) == 0 && !s.passesBacklog(t)
}

// passesBacklog reports whether a new task would end without joining its large backlog. One stuck
// namespace or key must not stop the others of its kind.
//
// In an outage each task starts at once, and joins the backlog afterwards. So does a blocked task,
// but many of these are normal, and the new task may be the one that wakes them.
func (s *State) passesBacklog(t *record.Task) bool {
	b := s.memory.Backlogs.Get(s.memory.BacklogOf(t))
	growsAfterStart := b.Returned >= s.share() || b.Blocked >= s.memory.Limit().Bytes/reservePart
	return !growsAfterStart && s.canStartNow(t) && !s.isFarAboveLimit()
}

// canStartNow reports whether a new task would wait for at most a few others.
func (s *State) canStartNow(t *record.Task) bool {
	isCrowded := func(name string) bool {
		n := s.namespaces.Get(name)
		return n != nil && len(n.Tasks)-n.Running+len(s.deferredTasks.In(name)) >= shortQueue
	}
	if t.NotBefore != 0 || len(t.Timing().After) > 0 || slices.ContainsFunc(t.PlaceNames(), isCrowded) {
		return false
	}
	d := placement.Demand{Queue: t.Options.QueueName(), Needs: t.Needs(), JobLimit: placement.JobLimit{Job: t.Job}}
	if t.Options != nil {
		d.Key = t.Options.Key
	}
	return t.Kind != record.Run || s.placement.Flows(d, min(fewCandidates, int(s.share()/record.TaskMemory)+1))
}

// largeBacklogOfReport returns a large backlog or pool of long-lived memory that the success of a
// task would enlarge.
//
// The end of the task pays for one subtask. That is its successor in a series, such as the next
// tick of a timer. A task that leaves a backlog of two shares pays for any subtask, so that a
// pipeline can drain. With one share, clients would keep filling the pipeline.
func (s *State) largeBacklogOfReport(t *record.Task, children []*record.Submit, namespaces int) (id record.BacklogID, found bool) {
	var large []record.BacklogID
	if longLived := (record.BacklogID{LongLived: record.NamespaceLongLived}); s.spareIn(longLived) == 0 {
		large = slices.Repeat([]record.BacklogID{longLived}, namespaces)
	}
	own, hasSuccessor := s.memory.BacklogOf(t), false
	failures := record.BacklogID{LongLived: record.FailureLongLived}
	isRepair := t.Timing().RetryID != nil // somebody has retried it
	for _, c := range children {
		child := s.deployments.Sketch(c, t, s.moment())
		next := s.memory.BacklogOf(child)
		continuesTimer := own.Owner.Delayed && next.Owner == own.Owner
		id, isLarge := s.largeBacklogOf(child, t)
		refillsBacklog := isLarge && (next == own || s.resumesTimer(next.Owner, t))
		switch {
		case !hasSuccessor && (continuesTimer || refillsBacklog):
			hasSuccessor = true
		case isLarge:
			large = append(large, id)
		case c.Binding != nil && !isRepair && s.spareIn(failures) == 0:
			large = append(large, failures)
		}
	}
	paysForAny := !hasSuccessor && s.memory.Backlogs.Get(own).Bytes >= 2*s.share()
	if len(large) == 0 || (len(large) == 1 && paysForAny) {
		return record.BacklogID{}, false
	}
	return large[0], true
}

// resumesTimer reports whether a subtask takes the place of a timer among its ancestors. For
// example, a timer asks another object, and the reply sets the next timer. Several descendants can
// claim that place, so the rule ends far above the limit.
func (s *State) resumesTimer(next record.OwnerKey, parent *record.Task) bool {
	if !next.Delayed || s.isFarAboveLimit() {
		return false
	}
	timer := s.tasks.LastTimerOf(parent)
	if timer == nil {
		return false
	}
	owner := s.memory.BacklogOf(timer).Owner
	if d := s.DeploymentOf(timer.Namespace); d != nil && timer.CallsMethod() { // a finished call has none
		owner.Deployment = d.Pattern
	}
	return owner == next
}

// LargestBacklog describes the largest part of the memory budget for people.
func (s *State) LargestBacklog() string { return s.describeLargest(s.memory.Backlogs.Largest()) }

func (s *State) describeLargest(o *record.BacklogOwner) string {
	sum := o.ByDepth[record.AllDepths]
	switch max(sum.Bytes, s.namespaces.Footprint(), s.jobs.Footprint(), s.retention.WantedMemory()) {
	case s.namespaces.Footprint():
		return fmt.Sprintf("%d namespaces", s.namespaces.Count())
	case s.jobs.Footprint():
		return fmt.Sprintf("%d open jobs", s.jobs.CountOpen())
	case s.retention.WantedMemory():
		return fmt.Sprintf("%d finished tasks that objects still want", s.retention.WantedTasks())
	}
	return o.Key.Describe(sum.Tasks)
}

// blameBacklog returns the clause of a refusal that names the largest backlog. It is empty if the
// token may not know its names.
func (s *State) blameBacklog(token string) string {
	if s.Level < since.OwnBacklogs {
		return ""
	}
	largest := s.memory.Backlogs.Largest()
	if token != "" && !s.Token(token).SeesBacklog(largest.Key) {
		return ""
	}
	return ", and the largest backlog has " + s.describeLargest(largest)
}

// Beyond the reserve, the farm discards an attempt that would enlarge a large backlog. Its task
// then waits as in a backoff, and so do the tasks behind it in its namespace.
//
// Each further attempt repeats what a handler does outside farm, so the task must not poll for
// memory. It records which backlog has stopped it, and how many bytes it needs. Once a second, the
// state ends as many waits as the free bytes allow, the oldest first. For example, 1,000 deposits
// wait with one receipt each. If the mail worker returns and sends ten mails, about ten deposits
// run again. If an operator cancels the mails, all of them do, one portion each second.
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
		bytes += s.deployments.Sketch(child, t, s.moment()).Footprint() + min(len(child.Body), record.SeparateBodyBytes)
	}
	return &record.MemoryWait{Backlog: new(id), Bytes: uint64(bytes)}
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
	if s.Level >= since.NamedDiscards && s.steps.HasWorkingCopy(t) { // the working copy goes with the home worker's copy
		s.steps.LoseStoreInterval(s.steps.StoreIntervalOf(t), "the farm's memory was too full for the messages of namespace "+t.Namespace, s.Clock)
	}
	t.Ready = s.Clock
	s.requeueWithSuccessors(t)
	if n := s.namespaces.Get(t.Home()); n != nil { // the home worker's copy has the change
		s.revokeNamespace(n)
	}
}

// freeFor returns the bytes that reports can now add to a backlog.
func (s *State) freeFor(id record.BacklogID) uint64 {
	limit := s.memory.Limit().Bytes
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

// endMemoryWaits lets tasks run again whose reports would now fit. It acts in the first entry of
// each second. previous is the time of the entry before.
func (s *State) endMemoryWaits(previous int64) {
	if previous/memoryReview == s.Clock/memoryReview {
		return
	}
	for _, l := range s.memory.Waits.ByAge() {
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
