package scheduler

import (
	"fmt"
	"slices"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Each node holds all live tasks, open jobs, keys and namespaces in memory. One memory budget
// estimates that memory. It is a function of the records, so all replicas agree. The state does not
// know the nodes: the leader sets the limit of the memory budget from the memory of the smallest
// node, with SetMemory.
//
// At the limit the farm refuses the work of clients that would add to a backlog
// (State.addsToBacklog). Accepted tasks can go on adding subtasks and namespaces in a reserve above
// the limit. To spare the reserve, their subtasks then start before other tasks. When the reserve
// is used up too, an attempt that would add to a backlog has no effect, and its task runs again
// later (State.awaitMemory).
//
// A full memory budget thus passes these thresholds:
//
//	the limit        memoryIsFull     clients cannot add to a large backlog
//	1.25 times that  reserveIsUsed    reports cannot add to a large backlog either
//	1.5 times        isFarAboveLimit  the exceptions for timers and for tasks that start at once end
//	2 times          backlogShare     every backlog counts as large

// The reserve above the limit has limit/reserveDivisor bytes.
const reserveDivisor = 4

// Memory returns the memory budget in bytes. Its Object is the node that decides the limit, and its
// Max is 0 without a limit.
func (s *State) Memory() record.LimitUsage {
	return record.LimitUsage{Name: "memory", Used: s.memoryUsed(), Max: s.memory.Limit().Bytes, Object: s.memory.Limit().Node}
}

// memoryUsed returns the bytes that all parts of the state count in the memory budget.
func (s *State) memoryUsed() uint64 {
	keys := s.placement.Keys() * record.KeyMemory
	work := s.memory.TaskBytes() + s.steps.Footprint() + s.jobs.Footprint()
	return work + s.namespaces.Footprint() + uint64(keys) + s.retention.WantedMemory() + s.receipts.Memory()
}

// memoryOfWork returns the memory budget without Task.Causes, the texts that explain failed
// attempts. An outage gives each task of a backlog some causes, which must not use up the reserve
// for its subtasks.
func (s *State) memoryOfWork() uint64 { return s.memoryUsed() - s.memory.CauseBytes() }

// memoryIsFull reports whether the memory budget has reached its limit.
func (s *State) memoryIsFull() bool {
	limit := s.memory.Limit().Bytes
	return limit > 0 && s.memoryUsed() >= limit
}

// reserveIsUsed reports whether the memory budget has reached the end of the reserve above its
// limit.
func (s *State) reserveIsUsed() bool {
	limit := s.memory.Limit().Bytes
	return limit > 0 && s.memoryOfWork() >= limit+limit/reserveDivisor
}

// isFarAboveLimit reports whether the memory budget exceeds its limit by twice the reserve.
func (s *State) isFarAboveLimit() bool {
	limit := s.memory.Limit().Bytes
	return s.memoryOfWork() >= limit+2*(limit/reserveDivisor)
}

// needsMemory reports whether a submission is of a kind that a full memory budget can refuse. It
// does not test whether the budget is full.
func (s *State) needsMemory(cmd *record.Submit) bool {
	if s.steps.NeedsPart(cmd.Step) { // only further parts can free the memory of the step's messages
		return false
	}
	if cmd.Kind != record.Run && !s.changeNeedsMemory(cmd) {
		return false
	}
	return s.submitAdds(cmd)
}

// changeNeedsMemory reports whether a task that needs no worker creates a namespace, or would wait
// beyond the reserve. Other changes must pass, because accepted tasks may wait for them, and
// because they can remove namespaces.
func (s *State) changeNeedsMemory(cmd *record.Submit) bool {
	// keepsMemory reports whether the change would keep memory: a new namespace, or a task that
	// must wait.
	keepsMemory := func(name string) bool {
		ns := s.namespaces.Get(name)
		if ns == nil {
			return true
		}
		return len(ns.Tasks)+len(s.deferredTasks.In(name)) > 0 && s.reserveIsUsed()
	}
	if cmd.Namespace != "" && keepsMemory(cmd.Namespace) {
		return true
	}
	return slices.ContainsFunc(cmd.Options.Imports(), func(im record.Import) bool { return im.Written && keepsMemory(im.Name) })
}

// refuseForMemory returns the refusal of new work because of a full memory budget. The text names
// only what the token may see.
func (s *State) refuseForMemory(token string) record.Result {
	remedy := "wait until tasks have ended, cancel tasks, remove namespaces, or give the nodes more memory"
	if s.Level >= since.SparedTimers {
		remedy = "wait until tasks have ended, cancel tasks other than timers, remove namespaces, or give the nodes more memory"
	}
	limit := s.memory.Limit()
	// Failed timers and replies stay for as long as their objects want them. Mention them if they
	// take a large part of the budget.
	if s.retention.WantedMemory() > limit.Bytes/allowanceDivisor {
		remedy += fmt.Sprintf(`; %d finished tasks count too, because objects still want the timers and replies that "farm status" reports`, s.retention.WantedTasks())
	}
	if s.Level < since.OwnBacklogs {
		return record.NoRoom("the farm takes no new work: its tasks and namespaces fill the %d MiB that node %s has for them; "+remedy, limit.Bytes>>20, limit.Node)
	}
	return record.NoRoom("the farm takes no new work that would add to a backlog: its tasks and namespaces fill the %d MiB that node %s has for them%s; "+remedy,
		limit.Bytes>>20, limit.Node, s.largestBacklogClause(token))
}

// largestBacklogClause returns the clause of a refusal that names the largest backlog. It is empty
// if the token may not know its names.
func (s *State) largestBacklogClause(token string) string {
	if s.Level < since.OwnBacklogs {
		return ""
	}
	largest := s.memory.Backlogs.Largest()
	if token != "" && !s.Token(token).SeesBacklog(largest.Key) {
		return ""
	}
	return ", and the largest backlog has " + s.describeLargest(largest)
}

// LargestBacklog describes the largest part of the memory budget for people.
func (s *State) LargestBacklog() string { return s.describeLargest(s.memory.Backlogs.Largest()) }

// describeLargest names the largest of four parts of the memory budget: the backlogs of the given
// owner, the namespaces, the open jobs, and the finished tasks that objects still want.
func (s *State) describeLargest(owner *record.BacklogOwner) string {
	sum := owner.ByDepth[record.AllDepths]
	switch max(sum.Bytes, s.namespaces.Footprint(), s.jobs.Footprint(), s.retention.WantedMemory()) {
	case s.namespaces.Footprint():
		return fmt.Sprintf("%d namespaces", s.namespaces.Count())
	case s.jobs.Footprint():
		return fmt.Sprintf("%d open jobs", s.jobs.CountOpen())
	case s.retention.WantedMemory():
		return fmt.Sprintf("%d finished tasks that objects still want", s.retention.WantedTasks())
	}
	return owner.Key.Describe(sum.Tasks)
}
