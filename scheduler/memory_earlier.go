package scheduler

import "slices"

// This file has the rules of a full account below the level ownStocks. Old logs and farms with
// older nodes need them exactly as they are.
//
// Below the level ownBacklogs, a full account refuses all new work. Beyond the reserve, a report
// can then add only one subtask or namespace, unless the next stage is small. The level ownBacklogs
// has backlogs, but no stocks: namespaces and delayed tasks get one share, like all other work.

// outgrewMemory reports whether a successful report must wait, once the reserve is used up.
func (s *State) outgrewMemory(t *TaskRecord, children []*Submit, namespaces int) bool {
	if s.Level < ownBacklogs {
		return len(children)+namespaces > 1 && !s.nextStageHasRoom(t)
	}
	return s.reportAddedToBacklog(t, s.retention.withoutMovedTimers(t, children), namespaces)
}

// A stage consists of the live tasks with the same Depth.
const (
	countedStages = 8  // number of the first stages, which can pass the reserve
	stagePart     = 32 // divides the limit to give the bytes up to which such a stage takes tasks beyond the reserve
)

// nextStageHasRoom reports whether a task can create subtasks and namespaces beyond the reserve. It can while the stage after
// its own is small. So the last stage of a pipeline always continues, and makes room for the stages before it. A runaway
// recursion stops after the counted stages, and namespaces, which need not end, stop at twice the limit.
func (s *State) nextStageHasRoom(t *TaskRecord) bool {
	limit, next := s.memory.limit.Bytes, t.Depth+1
	return next < countedStages && s.memory.stages[next] <= limit/stagePart && s.memoryOfWork() < 2*limit
}

// joinedBacklog reports whether a task that is not live yet would add to a large backlog.
func (s *State) joinedBacklog(t *TaskRecord, continuesTimer bool) bool {
	share, id := s.share(), s.memory.backlogOf(t)
	if s.namespaces.footprint() >= share && slices.ContainsFunc(t.placeNames(), s.namespaces.lacks) {
		return true
	}
	if t.startsLate() && !continuesTimer {
		id.depth = allDepths
	}
	return s.memory.backlogs.get(id).bytes >= share && !s.passesBacklog(t)
}

// reportAddedToBacklog reports whether the success of a task would let the large backlogs grow, by its subtasks or by a number of
// new namespaces. The end of the task makes room for its successor in a series.
func (s *State) reportAddedToBacklog(t *TaskRecord, children []*Submit, namespaces int) bool {
	added := 0
	if s.namespaces.footprint() >= s.share() {
		added = namespaces
	}
	// A task that leaves a backlog makes room for any other. That must not hold near the share, to which clients fill it again.
	makesRoom := s.memory.backlogs.get(s.memory.backlogOf(t)).bytes >= 2*s.share()
	roomIsTaken := false
	lastTimer := s.tasks.lastTimerOf(t)
	for _, c := range children {
		child := s.deployments.sketch(c, t, s.moment())
		continuesTimer := s.continuesTimer(child, t, lastTimer)
		isSuccessor := continuesTimer || s.memory.backlogOf(child).undelayed() == s.memory.backlogOf(t).undelayed()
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

func (id backlogID) undelayed() backlogID {
	id.owner.delayed = false
	return id
}

// continuesTimer reports whether a subtask is the next link of lastTimer, which can be nil. Only a direct successor of the
// same kind is certain. The others can be the end of a pipeline that clients keep filling, so they have a limit.
func (s *State) continuesTimer(child, parent, lastTimer *TaskRecord) bool {
	if lastTimer == nil || !child.startsLate() {
		return false
	}
	isDirect, isSameKind := parent == lastTimer, s.memory.backlogOf(child).owner == s.memory.backlogOf(lastTimer).owner
	if s.isFarAboveLimit() {
		return isDirect && isSameKind
	}
	return isDirect || isSameKind
}
