package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/kinds"
)

// A job of "farm run --slurm" requires a label that only the workers in its allocations have. The user has not chosen this label,
// so two rules differ from other labels: the subtasks in the job inherit it, and the reuse of results ignores it.
const allocationNeed = NeedLabel + "slurm-options="

// ownAllocationNeed is the label of --own-allocation. Each of its workers runs one attempt, and drains from the start of it.
const ownAllocationNeed = NeedLabel + "slurm-allocation=own"

// runsOneAttempt reports whether a worker would return each attempt that it gets in advance.
func (w *Worker) runsOneAttempt(level uint64) bool {
	return level >= singleAttempts && w.Slots == 1 && slices.Contains(w.Has, ownAllocationNeed)
}

// needsOwnAllocation reports whether the task is an input of a job with --own-allocation.
func (t *TaskRecord) needsOwnAllocation() bool {
	return t.Namespace == "" && t.Options != nil && slices.Contains(t.Options.Needs, ownAllocationNeed)
}

func isLabel(need string) bool { return strings.HasPrefix(need, NeedLabel) }

func isAllocationLabel(need string, level uint64) bool {
	return level >= allocationLabels && strings.HasPrefix(need, allocationNeed)
}

// isAllocation reports whether --slurm has started the worker, and so starts another one for a task that waits.
func (w *Worker) isAllocation() bool {
	return slices.ContainsFunc(w.Has, func(has string) bool { return strings.HasPrefix(has, allocationNeed) })
}

// machinePause is the least backoff of an input that fails in an allocation before its job has a result. All allocations can be
// on one broken machine, and the client needs this time to take them out of use.
const machinePause = 5 * second

// pauseForAnotherMachine returns the least backoff of a task whose attempt has just failed.
func (s *State) pauseForAnotherMachine(t *TaskRecord) int64 {
	if s.Level < thriftyAllocations {
		return 0
	}
	inAllocations := t.Options != nil && slices.ContainsFunc(t.Options.Needs, func(need string) bool { return isAllocationLabel(need, s.Level) })
	if w := s.workers.get(t.Worker); s.Level >= pausesInAllAllocations && w != nil && w.isAllocation() {
		inAllocations = true
	}
	if j := s.jobs.talliedJob(t, s.Level); inAllocations && j != nil && j.Tallies.Sum().Done == 0 {
		return machinePause
	}
	return 0
}

// withAllocationLabel keeps a subtask of a job in the allocations of its parent, unless it asks for labels or a handler itself.
func (c *Submit) withAllocationLabel(parent *TaskRecord, level uint64) *Submit {
	if c.Job == "" || parent.Options == nil {
		return c
	}
	i := slices.IndexFunc(parent.Options.Needs, func(need string) bool { return isAllocationLabel(need, level) })
	if i < 0 {
		return c
	}
	x, o := *c, TaskOptions{}
	if c.Options != nil {
		o = *c.Options
	}
	if kinds.Hosted(o.Needs) || slices.ContainsFunc(o.Needs, isLabel) {
		return c
	}
	o.Needs = append(slices.Clone(o.Needs), parent.Options.Needs[i])
	slices.Sort(o.Needs)
	x.Options = &o
	return &x
}
