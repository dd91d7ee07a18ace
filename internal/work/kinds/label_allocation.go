package kinds

import "strings"

// AllocationLabel is the key of the label that --slurm gives its workers. The value is a hash of
// the options of Slurm. If the allocations belong to one job, a mark of that job follows, so that
// they run no other job. A worker without a mark serves all jobs with its hash.
const AllocationLabel = "slurm-options"

// jobMark is part of a rule of the scheduler, see its file internal/placement/allocation.go.
const jobMark = ".job-"

// AllocationOfJob returns the value of AllocationLabel for the allocations of one job.
func AllocationOfJob(hash, mark string) string { return hash + jobMark + mark }

// SharedAllocation returns the other value of a label with which a worker also meets the need for a
// value. It reports false if there is none.
func SharedAllocation(key, value string) (string, bool) {
	hash, _, hasMark := strings.Cut(value, jobMark)
	return hash, hasMark && key == AllocationLabel
}
