package kinds

import "strings"

// AllocationLabel is the key of the label that --slurm gives the workers in its Slurm allocations.
// The value is a hash of the options of Slurm. If the allocations belong to one job of farm, a mark
// of that job follows, so that they run no other job. A worker without a mark serves all jobs with
// its hash.
const AllocationLabel = "slurm-options"

// jobMark separates the hash from the mark of a job. The scheduler's placement depends on it.
const jobMark = ".job-"

// AllocationOfJob returns the value of AllocationLabel for the allocations of one job.
func AllocationOfJob(hash, mark string) string { return hash + jobMark + mark }

// SharedAllocation returns the hash without the mark, if the label names the allocations of one
// job. A worker with only that hash also meets the need. It reports false for any other label.
func SharedAllocation(key, value string) (hash string, ok bool) {
	hash, _, hasMark := strings.Cut(value, jobMark)
	return hash, hasMark && key == AllocationLabel
}
