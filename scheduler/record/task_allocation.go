package record

import (
	"slices"
	"strings"

	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// "farm run --slurm" asks the batch system Slurm for allocations, which are shares of machines for
// a limited time, and starts workers in them. Two special labels tie tasks to these workers.

// AllocationNeed begins the label that a job of "farm run --slurm" requires, and that only the
// workers in its allocations have. The user has not chosen this label, so two rules differ from
// other labels: the subtasks in the job inherit it, and the reuse of results ignores it.
const AllocationNeed = NeedLabel + "slurm-options="

// OwnAllocationNeed is the label of --own-allocation. Each of its workers runs one attempt, and
// drains from the start of it.
const OwnAllocationNeed = NeedLabel + "slurm-allocation=own"

// RunsOneAttempt reports whether a worker runs only one attempt in its life (OwnAllocationNeed).
// Such a worker would return each further attempt that it gets in advance.
func (w *Worker) RunsOneAttempt(level uint64) bool {
	return level >= since.SingleAttempts && w.Slots == 1 && slices.Contains(w.Has, OwnAllocationNeed)
}

// NeedsOwnAllocation reports whether the task is an input of a job with --own-allocation.
func (t *Task) NeedsOwnAllocation() bool {
	return t.Namespace == "" && t.Options != nil && slices.Contains(t.Options.Needs, OwnAllocationNeed)
}

func isLabel(need string) bool { return strings.HasPrefix(need, NeedLabel) }

// IsAllocationLabel reports whether the rules of AllocationNeed apply to a need of a task.
func IsAllocationLabel(need string, level uint64) bool {
	return level >= since.AllocationLabels && strings.HasPrefix(need, AllocationNeed)
}

// IsAllocation reports whether --slurm has started the worker, and so starts another one for a task
// that waits.
func (w *Worker) IsAllocation() bool {
	return slices.ContainsFunc(w.Has, func(property string) bool { return strings.HasPrefix(property, AllocationNeed) })
}

// WithAllocationLabel keeps a subtask of a job in the allocations of its parent, unless it asks for
// labels or a handler itself.
func (c *Submit) WithAllocationLabel(parent *Task, level uint64) *Submit {
	if c.Job == "" || parent.Options == nil {
		return c
	}
	i := slices.IndexFunc(parent.Options.Needs, func(need string) bool { return IsAllocationLabel(need, level) })
	if i < 0 {
		return c
	}
	var options TaskOptions
	if c.Options != nil {
		options = *c.Options
	}
	needsHandler := kinds.HasHandlers(options.Needs)
	if needsHandler || slices.ContainsFunc(options.Needs, isLabel) {
		return c
	}
	options.Needs = append(slices.Clone(options.Needs), parent.Options.Needs[i])
	slices.Sort(options.Needs)
	copied := *c
	copied.Options = &options
	return &copied
}
