package placement

import (
	"slices"
	"strings"
)

// A job with Slurm options runs in allocations, which are Slurm jobs that start workers. Its tasks
// need a label that consists of allocationPrefix, a hash of the options, jobMark and a mark of the
// job (kinds.AllocationOfJob).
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

// servesAllocation reports whether a need is the label for the allocations of a job, and the worker
// has the same label without the job's part.
func (w *Worker) servesAllocation(need string) bool {
	if w.in == nil || !w.in.sharesAllocations || !strings.HasPrefix(need, allocationPrefix) {
		return false
	}
	shared, _, hasMark := strings.Cut(need, jobMark)
	return hasMark && slices.Contains(w.Has, shared)
}
