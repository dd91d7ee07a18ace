package scheduler

import (
	"slices"
	"strings"

	"farm/internal/work/kinds"
)

// A job of "farm run --slurm" requires a label that only the workers in its allocations have. The user has not chosen this label,
// so two rules differ from other labels: the subtasks in the job inherit it, and the reuse of results ignores it.
const allocationNeed = NeedLabel + "slurm-options="

func isLabel(need string) bool { return strings.HasPrefix(need, NeedLabel) }

func isAllocationLabel(need string, level uint64) bool {
	return level >= allocationLabels && strings.HasPrefix(need, allocationNeed)
}

// withAllocationLabel keeps a subtask of a job in the allocations of its parent, unless it asks for labels or a handler itself.
func (s *State) withAllocationLabel(c *Submit, parent *TaskRecord) *Submit {
	if c.Job == "" || parent.Options == nil {
		return c
	}
	i := slices.IndexFunc(parent.Options.Needs, func(need string) bool { return isAllocationLabel(need, s.Level) })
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
