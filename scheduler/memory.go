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
// (memory_backlog.go). Accepted tasks can go on adding subtasks and namespaces in a reserve above
// the limit. To spare the reserve, their subtasks then start before other tasks. When the reserve
// is used up too, an attempt that would add to a backlog has no effect, and its task runs again
// later (memory_backlog.go).

// reservePart divides the limit to give the reserve above it.
const reservePart = 4

// Memory returns the memory budget in bytes. Its Object is the node that decides the limit, and its
// Max is 0 without a limit.
func (s *State) Memory() record.LimitUsage {
	return record.LimitUsage{Name: "memory", Used: s.memoryUsed(), Max: s.memory.Limit().Bytes, Object: s.memory.Limit().Node}
}

func (s *State) memoryUsed() uint64 {
	keys := s.placement.Keys() * record.KeyMemory
	return s.memory.TaskBytes() + s.steps.Footprint() + s.jobs.Footprint() + s.namespaces.Footprint() + uint64(keys) + s.retention.WantedMemory() + s.receipts.Memory()
}

// memoryIsFull reports whether the memory budget has reached its limit.
func (s *State) memoryIsFull() bool {
	limit := s.memory.Limit().Bytes
	return limit > 0 && s.memoryUsed() >= limit
}

// reserveIsUsed reports whether the memory budget has reached the end of the reserve above its
// limit.
func (s *State) reserveIsUsed() bool {
	limit := s.memory.Limit().Bytes
	return limit > 0 && s.memoryOfWork() >= limit+limit/reservePart
}

// memoryOfWork returns the memory budget without the causes. An outage gives each task of a backlog
// some causes, which must not take the room for its subtasks.
func (s *State) memoryOfWork() uint64 { return s.memoryUsed() - s.memory.CauseBytes() }

// memoryForOrdered refuses the report of a task that cannot wait for memory, once the memory budget
// is far above its limit.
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

// lackOfMemory returns the refusal for a token.
func (s *State) lackOfMemory(token string) record.Result {
	remedy := "wait until tasks have ended, cancel tasks, remove namespaces, or give the nodes more memory"
	if s.Level >= since.SparedTimers {
		remedy = "wait until tasks have ended, cancel tasks other than timers, remove namespaces, or give the nodes more memory"
	}
	limit := s.memory.Limit()
	if s.retention.WantedMemory() > limit.Bytes/allowancePart {
		remedy += fmt.Sprintf(`; %d finished tasks count too, because objects still want the timers and replies that "farm status" reports`, s.retention.WantedTasks())
	}
	if s.Level < since.OwnBacklogs {
		return record.NoRoom("the farm takes no new work: its tasks and namespaces fill the %d MiB that node %s has for them; "+remedy, limit.Bytes>>20, limit.Node)
	}
	return record.NoRoom("the farm takes no new work that would add to a backlog: its tasks and namespaces fill the %d MiB that node %s has for them%s; "+remedy,
		limit.Bytes>>20, limit.Node, s.blameBacklog(token))
}

// needsMemory reports whether a submission would add to a full memory budget.
func (s *State) needsMemory(c *record.Submit) bool {
	if s.steps.NeedsPart(c.Step) {
		return false
	}
	if c.Kind != record.Run && !s.changeNeedsMemory(c) {
		return false
	}
	return s.submitAdds(c)
}

// changeNeedsMemory reports whether a task that needs no worker creates a namespace, or would wait
// beyond the reserve. Other changes must pass, because accepted tasks may wait for them, and
// because they can remove namespaces.
func (s *State) changeNeedsMemory(c *record.Submit) bool {
	stays := func(name string) bool {
		n := s.namespaces.Get(name)
		if n == nil {
			return true
		}
		return len(n.Tasks)+len(s.deferredTasks.In(name)) > 0 && s.reserveIsUsed()
	}
	if c.Namespace != "" && stays(c.Namespace) {
		return true
	}
	return slices.ContainsFunc(c.Options.Imports(), func(im record.Import) bool { return im.Written && stays(im.Name) })
}

// This file has the rules of a full memory budget below the level OwnLongLivedMemory. Old logs and
// farms with older nodes need them exactly as they are.
//
// Below the level OwnBacklogs, a full memory budget refuses all new work. Beyond the reserve, a
// report can then add only one subtask or namespace, unless the next stage is small. The level
// OwnBacklogs has backlogs, but no long-lived memory: namespaces and delayed tasks get one share,
// like all other work.

// outgrewMemory reports whether a successful report must wait, once the reserve is used up.
func (s *State) outgrewMemory(t *record.Task, children []*record.Submit, namespaces int) bool {
	if s.Level < since.OwnBacklogs {
		return len(children)+namespaces > 1 && !s.nextDepthIsSmall(t)
	}
	return s.reportAddedToBacklog(t, s.retention.WithoutMovedTimers(t, children), namespaces)
}

// nextStageHasRoom reports whether a task can create subtasks and namespaces beyond the reserve. It
// can while the stage after its own is small. So the last stage of a pipeline always continues, and
// makes room for the stages before it. A runaway recursion stops after the counted stages, and
// namespaces, which need not end, stop at twice the limit.
func (s *State) nextDepthIsSmall(t *record.Task) bool {
	return s.memory.DepthIsSmall(t.Depth+1) && s.memoryOfWork() < 2*s.memory.Limit().Bytes
}

// joinedBacklog reports whether a task that is not live yet would add to a large backlog.
func (s *State) joinedBacklog(t *record.Task, continuesTimer bool) bool {
	share, id := s.share(), s.memory.BacklogOf(t)
	if s.namespaces.Footprint() >= share && slices.ContainsFunc(t.PlaceNames(), s.namespaces.Lacks) {
		return true
	}
	if t.StartsLate() && !continuesTimer {
		id.Depth = record.AllDepths
	}
	return s.memory.Backlogs.Get(id).Bytes >= share && !s.passesBacklog(t)
}

// reportAddedToBacklog reports whether the success of a task would let the large backlogs grow, by
// its subtasks or by a number of new namespaces. The end of the task makes room for its successor
// in a series.
func (s *State) reportAddedToBacklog(t *record.Task, children []*record.Submit, namespaces int) bool {
	added := 0
	if s.namespaces.Footprint() >= s.share() {
		added = namespaces
	}
	// A task that leaves a backlog makes room for any other. That must not hold near the share, to
	// which clients fill it again.
	makesRoom := s.memory.Backlogs.Get(s.memory.BacklogOf(t)).Bytes >= 2*s.share()
	roomIsTaken := false
	lastTimer := s.tasks.LastTimerOf(t)
	for _, c := range children {
		child := s.deployments.Sketch(c, t, s.moment())
		continuesTimer := s.continuesTimer(child, t, lastTimer)
		isSuccessor := continuesTimer || s.memory.BacklogOf(child).Undelayed() == s.memory.BacklogOf(t).Undelayed()
		if s.joinedBacklog(child, continuesTimer) {
			added++
			makesRoom = makesRoom || isSuccessor
		} else if continuesTimer {
			roomIsTaken = true
		}
	}
	if makesRoom && !roomIsTaken {
		added--
	}
	return added > 0
}

// continuesTimer reports whether a subtask is the next link of lastTimer, which can be nil. Only a
// direct successor of the same kind is certain. The others can be the end of a pipeline that
// clients keep filling, so they have a limit.
func (s *State) continuesTimer(child, parent, lastTimer *record.Task) bool {
	if lastTimer == nil || !child.StartsLate() {
		return false
	}
	isDirect, isSameKind := parent == lastTimer, s.memory.BacklogOf(child).Owner == s.memory.BacklogOf(lastTimer).Owner
	if s.isFarAboveLimit() {
		return isDirect && isSameKind
	}
	return isDirect || isSameKind
}
