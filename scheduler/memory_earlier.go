package scheduler

import (
	"slices"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// These are the rules of a full memory budget below the level OwnLongLivedMemory. Old logs and
// farms with older nodes need them exactly as they are.
//
// Below the level OwnBacklogs, a full memory budget refuses all new work. Beyond the reserve, a
// report can then add only one subtask or namespace, unless the tasks at the next depth are few.
// The level OwnBacklogs has backlogs, but no long-lived memory: namespaces and delayed tasks get
// one share, like all other work.

// outgrewMemory reports whether a successful report must wait, once the reserve is used up.
// namespaces is the number of namespaces that the report creates.
func (s *State) outgrewMemory(t *record.Task, children []*record.Submit, namespaces int) bool {
	if s.Level < since.OwnBacklogs {
		return len(children)+namespaces > 1 && !s.nextDepthIsSmall(t)
	}
	return s.reportAddedToBacklog(t, s.retention.WithoutMovedTimers(t, children), namespaces)
}

// nextDepthIsSmall reports whether a task can create subtasks and namespaces beyond the reserve. It
// can while the tasks at the next depth are few. So the last link of a chain of subtasks always
// continues, and frees memory for the links before it. A runaway recursion stops after the counted
// depths, and namespaces, which need not end, stop at twice the limit.
func (s *State) nextDepthIsSmall(t *record.Task) bool {
	return s.memory.DepthIsSmall(t.Depth+1) && s.memoryOfWork() < 2*s.memory.Limit().Bytes
}

// reportAddedToBacklog reports whether the success of a task would let the large backlogs grow, by
// its subtasks or by a number of new namespaces. The end of the task frees the bytes for its
// successor in a series.
func (s *State) reportAddedToBacklog(t *record.Task, children []*record.Submit, namespaces int) bool {
	added := 0
	if s.namespaces.Footprint() >= s.share() {
		added = namespaces
	}
	// A task that leaves a large backlog frees the bytes for any subtask. That must not hold near
	// the size of one share, because clients fill the backlog up to that size again.
	freesBytes := s.memory.Backlogs.Get(s.memory.BacklogOf(t)).Bytes >= 2*s.share()
	bytesAreTaken := false
	lastTimer := s.tasks.LastTimerOf(t)
	for _, c := range children {
		// child is a stand-in with the fields that decide the subtask's backlog.
		child := s.deployments.Sketch(c, t, s.moment())
		continuesTimer := s.continuesTimer(child, t, lastTimer)
		isSuccessor := continuesTimer || s.memory.BacklogOf(child).Undelayed() == s.memory.BacklogOf(t).Undelayed()
		if s.joinedBacklog(child, continuesTimer) {
			added++
			freesBytes = freesBytes || isSuccessor
		} else if continuesTimer {
			bytesAreTaken = true // the next timer uses the freed bytes
		}
	}
	if freesBytes && !bytesAreTaken {
		added--
	}
	return added > 0
}

// joinedBacklog reports whether a task that is not live yet would add to a large backlog.
func (s *State) joinedBacklog(t *record.Task, continuesTimer bool) bool {
	share, id := s.share(), s.memory.BacklogOf(t)
	if s.namespaces.Footprint() >= share && slices.ContainsFunc(t.PlaceNames(), s.namespaces.Lacks) {
		return true
	}
	if t.StartsLate() && !continuesTimer {
		id.Depth = record.AllDepths // a new series of timers will reach all depths
	}
	return s.memory.Backlogs.Get(id).Bytes >= share && !s.passesBacklog(t)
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
