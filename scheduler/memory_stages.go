package scheduler

// Below the level ownBacklogs, a full account refuses all new work. Beyond the reserve, a report can then add only one subtask
// or namespace, unless the next stage has room.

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
