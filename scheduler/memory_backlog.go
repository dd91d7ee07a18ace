package scheduler

import (
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A backlog has the live tasks of one owner, such as one handler in one queue, at one depth of
// subtasks.
//
// One dead worker can fill the memory budget with its tasks. If the farm then refused all work,
// that outage would stop every other service. So a full memory budget stops only the work that adds
// to a large backlog. A backlog is large if it exceeds its equal share of an allowance, so the
// small ones together need little memory.
//
// Long-lived memory is what a healthy service holds for long: its namespaces, and its sleeping
// timers. A share would be far too small for that, so long-lived memory can grow to half of the
// limit. For example, mails fill the memory budget of a shop with 50,000 customers. The farm
// refuses further mails, but takes a new customer with its timer.
//
// Long-lived memory comes in pools: the namespaces, the delayed tasks of each owner, and the wanted
// tasks. A wanted task is a failed one, such as a timer or reply, whose repair an object or a loop
// awaits. It never expires.

const (
	allowanceDivisor = 8 // the allowance has limit/allowanceDivisor bytes
	minShares        = 8 // least number of shares in the allowance, so that the first backlog leaves some
	longLivedDivisor = 2 // long-lived memory is large from limit/longLivedDivisor bytes on

	// A task can start now if fewer than shortQueue tasks wait in each of its namespaces, and fewer
	// than fewCandidates wait for its workers.
	shortQueue    = 16
	fewCandidates = 256
)

// backlogShare returns the bytes from which a backlog is large. After an upgrade or with a smaller
// node, the memory in use can reach twice the limit, and then all backlogs are large. Wanted tasks
// do not count for that, because only further work removes them: a deployment with a fix, and
// retries.
func (s *State) backlogShare() uint64 {
	limit := s.memory.Limit().Bytes
	if s.memoryOfWork()-s.retention.WantedMemory() >= 2*limit {
		return 0
	}
	return limit / allowanceDivisor / uint64(max(s.memory.Backlogs.Len(), minShares))
}

// spareBytesIn returns the bytes that a backlog or pool of long-lived memory can still take in a
// full memory budget.
func (s *State) spareBytesIn(id record.BacklogID) uint64 {
	share, longLived := s.backlogShare(), s.memory.Limit().Bytes/longLivedDivisor
	// From 150% of the limit, the farm has no memory left to favour the pools.
	if s.isFarAboveLimit() {
		longLived = share
	}
	switch id.LongLived {
	case record.NamespaceLongLived:
		return bytesBelow(longLived, s.namespaces.Footprint())
	case record.FailureLongLived: // the wanted tasks
		return bytesBelow(longLived, s.retention.WantedMemory())
	}
	spare := bytesBelow(share, s.memory.Backlogs.Get(id).Bytes)
	all := s.memory.Backlogs.Get(record.BacklogID{Owner: id.Owner, Depth: record.AllDepths})
	// Delayed tasks count as long-lived memory while few of them are due.
	if due := all.Bytes - all.Sleeping; id.Owner.Delayed && due < share {
		spare = max(spare, bytesBelow(longLived, all.Bytes))
	}
	return spare
}

// bytesBelow returns limit minus used, or 0 if that is negative.
func bytesBelow(limit, used uint64) uint64 { return limit - min(used, limit) }

// addsToBacklog reports whether a submission that needs memory must wait for it.
func (s *State) addsToBacklog(cmd *record.Submit) bool {
	return s.Level < since.OwnBacklogs || s.joinsLargeBacklog(s.deployments.Sketch(cmd, nil /* parent */, s.moment()))
}

// retryAddsToBacklog is addsToBacklog for a finished task that would run again.
func (s *State) retryAddsToBacklog(id string) bool {
	return s.Level < since.OwnBacklogs || s.joinsLargeBacklog(s.sketchOfRetry(id))
}

// exceedsShare is addsToBacklog for a new job or step. All jobs are one backlog, and so are all
// steps.
func (s *State) exceedsShare(usedBytes uint64) bool {
	return s.Level < since.OwnBacklogs || usedBytes >= s.backlogShare()
}

// joinsLargeBacklog reports whether a task would add to a large backlog or pool of long-lived
// memory. The task is a sketch: it does not exist yet, and has only the fields that decide its
// backlog.
func (s *State) joinsLargeBacklog(task *record.Task) bool {
	if s.Level < since.OwnLongLivedMemory {
		return s.legacyJoinsLargeBacklog(task, false /* continuesTimer */)
	}
	_, isLarge := s.largeBacklogOf(task, nil /* parent */)
	return isLarge
}

// sketchOfRetry is like Deployments.Sketch for a finished task that would run again.
func (s *State) sketchOfRetry(id string) *record.Task {
	task := s.Task(id) // a copy
	task.NotBefore = task.StartOfRetry(s.moment())
	if task.CallsMethod() {
		task.Options.Deployment = s.DeploymentOf(task.Namespace)
	}
	return task
}

// largeBacklogOf returns the large backlog or pool of long-lived memory to which a new task would
// add. parent can be nil.
func (s *State) largeBacklogOf(task, parent *record.Task) (id record.BacklogID, isLarge bool) {
	id = record.BacklogID{LongLived: record.NamespaceLongLived}
	if s.spareBytesIn(id) == 0 && slices.ContainsFunc(task.PlaceNames(), s.namespaces.Lacks) {
		// It would create a namespace.
		return id, true
	}
	id = s.memory.BacklogOf(task)
	followsTimer := parent != nil && parent.StartsLate()
	// Each tick of a timer is a subtask of the tick before, so a series passes through all depths.
	// largeBacklogOfReport never stops a later tick, so the first is checked against all depths.
	if task.StartsLate() && !followsTimer {
		id.Depth = record.AllDepths
	}
	return id, s.spareBytesIn(id) == 0 && !s.bypassesBacklog(task)
}

// bypassesBacklog reports whether a new task is accepted although its backlog is large. That is so
// if it can start now, and will probably end without waiting. One stuck namespace or key thus does
// not stop the others of its kind.
//
// A start proves nothing if the tasks of the backlog tend to wait again afterwards. In an outage
// they fail and wait for a retry, so the exception ends when such tasks fill a share. Tasks also
// wait again when they block. But many blocked tasks are normal, and the new task may be the one
// that wakes them, so they end the exception only when they fill a quarter of the limit.
func (s *State) bypassesBacklog(task *record.Task) bool {
	backlog := s.memory.Backlogs.Get(s.memory.BacklogOf(task))
	// Returned and Blocked count the bytes of the tasks that wait again after an attempt.
	growsAfterStart := backlog.Returned >= s.backlogShare() || backlog.Blocked >= s.memory.Limit().Bytes/reserveDivisor
	return !growsAfterStart && s.canStartNow(task) && !s.isFarAboveLimit()
}

// canStartNow reports whether a new task would wait for at most a few others.
func (s *State) canStartNow(task *record.Task) bool {
	isCrowded := func(name string) bool {
		ns := s.namespaces.Get(name)
		return ns != nil && len(ns.Tasks)-ns.Running+len(s.deferredTasks.In(name)) >= shortQueue
	}
	if task.NotBefore != 0 || len(task.Timing().After) > 0 || slices.ContainsFunc(task.PlaceNames(), isCrowded) {
		return false
	}
	demand := placement.Demand{Queue: task.Options.QueueName(), Needs: task.Needs(), JobLimit: placement.JobLimit{Job: task.Job}}
	if task.Options != nil {
		demand.Key = task.Options.Key
	}
	if task.Kind != record.Run { // it needs no worker
		return true
	}
	// No limit may hold the task back, and the tasks before it must fit into one share.
	tasksPerShare := int(s.backlogShare()/record.TaskMemory) + 1
	return s.placement.WouldStartSoon(demand, min(fewCandidates, tasksPerShare))
}

// largeBacklogOfReport returns a large backlog or pool of long-lived memory that the success of a
// task would enlarge. children are its subtasks.
//
// The task frees its own memory, so one subtask can be exempt:
//
//   - Its successor, which takes its place in a series, such as the next tick of a timer.
//   - Without a successor, any one subtask, if the task's own backlog has two shares. That backlog
//     can then drain into another large one. Clients can fill a backlog up to one share, so with
//     that threshold they could make the other backlog grow without end.
func (s *State) largeBacklogOfReport(task *record.Task, children []*record.Submit, newNamespaces int) (id record.BacklogID, found bool) {
	var large []record.BacklogID // an element for each subtask or namespace that adds to one
	longLived := record.BacklogID{LongLived: record.NamespaceLongLived}
	if s.spareBytesIn(longLived) == 0 {
		large = slices.Repeat([]record.BacklogID{longLived}, newNamespaces)
	}
	ownBacklog := s.memory.BacklogOf(task)
	hasSuccessor := false // a subtask has taken the place that the task leaves
	failures := record.BacklogID{LongLived: record.FailureLongLived}
	// Retries are the way to shrink the pool of failures, so that pool must not stop them.
	isRepair := task.Timing().RetryID != nil
	for _, child := range children {
		sketch := s.deployments.Sketch(child, task, s.moment())
		childBacklog := s.memory.BacklogOf(sketch)
		largeID, isLarge := s.largeBacklogOf(sketch, task)
		isNextTick := ownBacklog.Owner.Delayed && childBacklog.Owner == ownBacklog.Owner
		// The subtask joins a large backlog that the task, or a timer among its ancestors, has left.
		refillsBacklog := isLarge && (childBacklog == ownBacklog || s.resumesTimer(childBacklog.Owner, task))
		switch {
		case !hasSuccessor && (isNextTick || refillsBacklog):
			hasSuccessor = true
		case isLarge:
			large = append(large, largeID)
		case child.Binding != nil && !isRepair && s.spareBytesIn(failures) == 0:
			// A named timer, request or reply could stay as a failure.
			large = append(large, failures)
		}
	}
	exemptsAnyOne := !hasSuccessor && s.memory.Backlogs.Get(ownBacklog).Bytes >= 2*s.backlogShare()
	if len(large) == 0 || (len(large) == 1 && exemptsAnyOne) {
		return record.BacklogID{}, false
	}
	return large[0], true
}

// resumesTimer reports whether a subtask takes the place of a timer among its ancestors. For
// example, a timer asks another object, and the reply sets the next timer. Several descendants can
// claim that place, so the rule ends far above the limit.
func (s *State) resumesTimer(childOwner record.OwnerKey, parent *record.Task) bool {
	if !childOwner.Delayed || s.isFarAboveLimit() {
		return false
	}
	timer := s.tasks.LastTimerOf(parent)
	if timer == nil {
		return false
	}
	owner := s.memory.BacklogOf(timer).Owner
	if d := s.DeploymentOf(timer.Namespace); d != nil && timer.CallsMethod() { // a finished call does not know its deployment
		owner.Deployment = d.Pattern
	}
	return owner == childOwner
}
