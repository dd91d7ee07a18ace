package placement

import (
	"slices"
	"strings"
)

// The parts of the need for the allocations of one job, see kinds.AllocationOfJob.
const (
	allocationPrefix = "label:slurm-options="
	jobMark          = ".job-"
)

// ShareAllocations lets the workers of "farm worker --slurm" meet the label of a job with their
// options. UpdateServed must follow.
func (p *Placement) ShareAllocations() {
	p.sharesAllocations = true
	p.AddWorkers(p.workers...)
}

// servesAllocation reports whether a need is that for the allocations of a job, and the worker can
// replace them.
func (w *Worker) servesAllocation(need string) bool {
	if w.in == nil || !w.in.sharesAllocations || !strings.HasPrefix(need, allocationPrefix) {
		return false
	}
	shared, _, hasMark := strings.Cut(need, jobMark)
	return hasMark && slices.Contains(w.Has, shared)
}
