package placement

import (
	"slices"
	"strings"
)

// A job with Slurm options runs in allocations, which are Slurm jobs that start workers. The tasks
// of the job need a label such as "label:slurm-options=HASH.job-MARK", in which HASH stands for the
// options and MARK for the job (kinds.AllocationOfJob). The workers that the job has started have
// this label. Those of "farm worker --slurm" belong to no job, and have only the part before
// ".job-".

// The fixed parts of the label for the allocations of a job.
const (
	allocationPrefix = "label:slurm-options="
	jobMark          = ".job-"
)

// ShareAllocations lets the workers of "farm worker --slurm" run the tasks of each job that has the
// same Slurm options. The caller must call UpdateServed afterwards.
func (p *Placement) ShareAllocations() {
	p.sharesAllocations = true
	p.AddWorkers(p.workers...) // puts the workers into the groups whose needs they meet now
}

// servesAllocation reports whether a need is the label for the allocations of a job, and the worker
// has the same label without the job's part.
func (w *Worker) servesAllocation(need string) bool {
	if w.placement == nil || !w.placement.sharesAllocations || !strings.HasPrefix(need, allocationPrefix) {
		return false
	}
	withoutJob, _, hasJob := strings.Cut(need, jobMark)
	return hasJob && slices.Contains(w.Has, withoutJob)
}
