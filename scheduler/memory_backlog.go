package scheduler

import (
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// One dead worker can fill the memory budget with its tasks. If the farm then refused all work,
// that outage would stop every other service. So a full memory budget stops only the work that adds
// to a large backlog or pool. For example, mails fill the memory budget of a shop with 50,000
// customers. The farm refuses further mails, but takes a new customer with its timer.
//
//   - A backlog has the live tasks of one owner, such as one handler in one queue, at one depth of
//     subtasks. It is large from its share on: its equal part of an allowance, which is an eighth
//     of the limit. So the small backlogs together need little memory.
//   - A pool is memory that a healthy service holds for long. A share would be far too small for
//     that, so a pool is large from half of the limit on. The pools are the namespaces, the delayed
//     tasks of each owner, and the wanted tasks.
//   - A wanted task is a failed one, such as a timer or reply, whose repair an object or a loop
//     awaits. It never expires.
//   - A sketch stands for a task that does not exist yet. It has only the fields that decide its
//     backlog.
//
// The rules tighten as the memory in use grows. From 150% of the limit (isFarAboveLimit), a pool
// gets only a share. From 200%, a share is 0.
//
// This file decides about submissions and retries, and memory_backlog_report.go about reports.

const (
	allowanceDivisor = 8 // the allowance has limit/allowanceDivisor bytes
	minShares        = 8 // least number of shares in the allowance, so that the first backlog leaves some
	longLivedDivisor = 2 // long-lived memory is large from limit/longLivedDivisor bytes on

	// A task can start now if fewer than shortQueue tasks wait in each of its namespaces, and fewer
	// than fewCandidates wait for its workers.
	shortQueue    = 16
	fewCandidates = 256
)

// addsToBacklog reports whether a full memory budget stops a submission. Below the feature level
// OwnBacklogs, it stops every submission that needs memory.
func (s *State) addsToBacklog(cmd *record.Submit) bool {
	return s.Level < since.OwnBacklogs || s.joinsLargeBacklog(s.deployments.Sketch(cmd, nil /* parent */, s.moment()))
}

// retryAddsToBacklog is addsToBacklog for a finished task that would run again.
func (s *State) retryAddsToBacklog(id string) bool {
	return s.Level < since.OwnBacklogs || s.joinsLargeBacklog(s.sketchOfRetry(id))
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

// exceedsShare is addsToBacklog for a new job or step. All jobs are one backlog, and so are all
// steps.
func (s *State) exceedsShare(usedBytes uint64) bool {
	return s.Level < since.OwnBacklogs || usedBytes >= s.backlogShare()
}

// joinsLargeBacklog reports whether the sketch of a task without a parent would add to a large
// backlog or pool.
func (s *State) joinsLargeBacklog(task *record.Task) bool {
	if s.Level < since.OwnLongLivedMemory {
		return s.legacyJoinsLargeBacklog(task, false /* continuesTimer */)
	}
	_, isLarge := s.largeBacklogOf(task, nil /* parent */)
	return isLarge
}

// largeBacklogOf returns the backlog or pool that decides about the sketch of a new task, and
// reports whether its size stops the task. parent can be nil.
func (s *State) largeBacklogOf(task, parent *record.Task) (id record.BacklogID, isLarge bool) {
	namespacePool := record.BacklogID{LongLived: record.NamespaceLongLived}
	if s.spareBytesIn(namespacePool) == 0 && slices.ContainsFunc(task.PlaceNames(), s.namespaces.Lacks) {
		return namespacePool, true // the task would create a namespace
	}
	id = s.memory.BacklogOf(task)
	// A repeating timer is a series of ticks, each a subtask of the tick before, so the series
	// moves through the backlogs of all depths. Once it runs, its next tick is always accepted. So
	// the first tick is checked against the sum of these backlogs, which AllDepths names.
	followsTimer := parent != nil && parent.StartsLate()
	if isFirstTick := task.StartsLate() && !followsTimer; isFirstTick {
		id.Depth = record.AllDepths
	}
	return id, s.spareBytesIn(id) == 0 && !s.bypassesBacklog(task)
}

// spareBytesIn returns the bytes that a backlog or pool can still take before it is large.
func (s *State) spareBytesIn(id record.BacklogID) uint64 {
	share, longLived := s.backlogShare(), s.memory.Limit().Bytes/longLivedDivisor
	// From 150% of the limit, the farm has no memory left to favour the pools.
	if s.isFarAboveLimit() {
		longLived = share
	}
	switch id.LongLived {
	case record.NamespaceLongLived:
		return bytesBelow(longLived, s.namespaces.Footprint())
	case record.FailureLongLived: // the pool of wanted tasks
		return bytesBelow(longLived, s.retention.WantedMemory())
	}
	spare := bytesBelow(share, s.memory.Backlogs.Get(id).Bytes)
	all := s.memory.Backlogs.Get(record.BacklogID{Owner: id.Owner, Depth: record.AllDepths})
	// The delayed tasks of an owner are a pool while those that are due fill less than a share.
	if due := all.Bytes - all.Sleeping; id.Owner.Delayed && due < share {
		spare = max(spare, bytesBelow(longLived, all.Bytes))
	}
	return spare
}

// backlogShare returns the share: the bytes from which a backlog is large.
//
// After an upgrade or with a smaller node, the memory in use can reach twice the limit. The share
// is then 0, so all backlogs are large. Wanted tasks do not count towards that threshold, because
// only further work removes them: a deployment with a fix, and retries.
func (s *State) backlogShare() uint64 {
	limit := s.memory.Limit().Bytes
	if s.memoryOfWork()-s.retention.WantedMemory() >= 2*limit {
		return 0
	}
	return limit / allowanceDivisor / uint64(max(s.memory.Backlogs.Len(), minShares))
}

// bytesBelow returns limit minus used, or 0 if that is negative.
func bytesBelow(limit, used uint64) uint64 { return limit - min(used, limit) }

// bypassesBacklog reports whether a new task is accepted although its backlog is large. That is so
// if the task can start now, and will probably end without waiting. One stuck namespace or key thus
// does not stop the others of its kind.
//
// The exception ends at 150% of the limit. It also ends if the tasks of the backlog tend to wait
// again after their start, which they do in two ways:
//
//   - They return, as in an outage, where they fail and wait for a retry. One share of such tasks
//     ends the exception.
//   - They block. Many blocked tasks are normal, and the new task may be the one that wakes them.
//     So only a quarter of the limit ends the exception.
func (s *State) bypassesBacklog(task *record.Task) bool {
	backlog := s.memory.Backlogs.Get(s.memory.BacklogOf(task))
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
