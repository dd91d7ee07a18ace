package tasks

// Earlier returns the jobs that a stage of a pipeline waits for, as in Map.From, Map.FromAll and
// Map.After.
func (j *Job) Earlier() (from, fromAll, after []string) {
	if j.lists == nil {
		return nil, nil, nil
	}
	return j.lists.from, j.lists.fromAll, j.lists.after
}

// IsStage reports whether the job has earlier jobs.
//
// It serves farm's own tools, and other programs do not need it.
func (j *Job) IsStage() bool {
	from, fromAll, after := j.Earlier()
	return len(from)+len(fromAll)+len(after) > 0
}

// Stages returns all jobs of the job's pipeline that the client's token can see, including this
// job. Each comes after its earlier jobs. The list is empty if the job is in no pipeline. The job
// must come from InspectJob or JobHandle.Retry.
func (j *Job) Stages() []*Job {
	if j.lists == nil {
		return nil
	}
	return j.lists.stages
}

// FailedTasks returns the number of failed tasks of the job and its fold. Cancelled and skipped
// tasks do not count.
//
// It serves farm's own tools, and other programs do not need it.
func (j *Job) FailedTasks() uint64 {
	return j.Failed - j.Cancelled - j.SkippedTasks + j.FoldFailed - j.FoldCancelled
}
