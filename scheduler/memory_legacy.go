package scheduler

import (
	"slices"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// These are the legacy rules of a full memory budget below the level OwnLongLivedMemory. Old logs
// and farms with older nodes need them exactly as they are.
//
// Below the level OwnBacklogs, a full memory budget refuses all new work. Beyond the reserve, a
// report can then add only one subtask or namespace, unless the tasks at the next depth are few.
// The level OwnBacklogs has backlogs, but no long-lived memory: namespaces and delayed tasks get
// one share, like all other work.

// legacyReportMustWait reports whether a successful report must wait, once the reserve is used up.
// children are the subtasks that the report creates.
func (s *State) legacyReportMustWait(task *record.Task, children []*record.Submit, newNamespaces int) bool {
	if s.Level < since.OwnBacklogs {
		return len(children)+newNamespaces > 1 && !s.nextDepthIsSmall(task)
	}
	return s.legacyReportAddsToBacklog(task, s.retention.WithoutMovedTimers(task, children), newNamespaces)
}

// nextDepthIsSmall reports whether a task can create subtasks and namespaces beyond the reserve. It
// can while the tasks at the next depth are few. So the deepest task of a chain of subtasks always
// continues, and frees memory for those above it. A runaway recursion stops after the counted
// depths, and namespaces, which need not end, stop at twice the limit.
func (s *State) nextDepthIsSmall(task *record.Task) bool {
	return s.memory.DepthIsSmall(task.Depth+1) && s.memoryOfWork() < 2*s.memory.Limit().Bytes
}

// legacyReportAddsToBacklog reports whether the success of a task would let the large backlogs
// grow, by its subtasks or by a number of new namespaces. The end of the task frees the bytes for
// its successor in a series.
func (s *State) legacyReportAddsToBacklog(task *record.Task, children []*record.Submit, newNamespaces int) bool {
	added := 0 // the tasks and namespaces by which large backlogs would grow
	if s.namespaces.Footprint() >= s.backlogShare() {
		added = newNamespaces
	}
	// A task that leaves a large backlog frees the bytes for any subtask. That must not hold near
	// the size of one share, because clients fill the backlog up to that size again.
	freesBytes := s.memory.Backlogs.Get(s.memory.BacklogOf(task)).Bytes >= 2*s.backlogShare()
	bytesAreTaken := false
	lastTimer := s.tasks.LastTimerOf(task)
	for _, child := range children {
		// The sketch is a stand-in with the fields that decide the subtask's backlog.
		sketch := s.deployments.Sketch(child, task, s.moment())
		continuesTimer := s.continuesTimer(sketch, task, lastTimer)
		isSuccessor := continuesTimer || s.memory.BacklogOf(sketch).Undelayed() == s.memory.BacklogOf(task).Undelayed()
		if s.legacyJoinsLargeBacklog(sketch, continuesTimer) {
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

// legacyJoinsLargeBacklog reports whether a task that is not live yet would add to a large backlog.
func (s *State) legacyJoinsLargeBacklog(task *record.Task, continuesTimer bool) bool {
	share, id := s.backlogShare(), s.memory.BacklogOf(task)
	if s.namespaces.Footprint() >= share && slices.ContainsFunc(task.PlaceNames(), s.namespaces.Lacks) {
		return true
	}
	if task.StartsLate() && !continuesTimer {
		id.Depth = record.AllDepths // a new series of timers will reach all depths
	}
	return s.memory.Backlogs.Get(id).Bytes >= share && !s.bypassesBacklog(task)
}

// continuesTimer reports whether a subtask is the next timer in the series of lastTimer, which can
// be nil. That is certain only if lastTimer is its parent, and has the same owner. If only one of
// the two holds, the subtask can also be the end of a pipeline that clients keep filling. It then
// counts only until the memory budget is far above its limit.
func (s *State) continuesTimer(child, parent, lastTimer *record.Task) bool {
	if lastTimer == nil || !child.StartsLate() {
		return false
	}
	isDirect := parent == lastTimer
	hasSameOwner := s.memory.BacklogOf(child).Owner == s.memory.BacklogOf(lastTimer).Owner
	if s.isFarAboveLimit() {
		return isDirect && hasSameOwner
	}
	return isDirect || hasSameOwner
}
