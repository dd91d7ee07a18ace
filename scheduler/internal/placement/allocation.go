package placement

import (
	"slices"

	"farm/internal/work/label"
)

// ShareAllocations lets the workers of "farm worker --slurm" meet the label of a job with their options, see label.Allocation.
// UpdateServed must follow.
func (p *Placement) ShareAllocations() {
	p.sharesAllocations = true
	p.AddWorkers(p.workers...)
}

// servesAllocation reports whether a need is that for the allocations of a job, and the worker can take their place.
func (w *Worker) servesAllocation(need string) bool {
	if w.in == nil || !w.in.sharesAllocations {
		return false
	}
	shared, ok := label.SharedCapability(need)
	return ok && slices.Contains(w.Has, shared)
}
