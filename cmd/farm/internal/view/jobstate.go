package view

import "farm/tasks"

// JobWaitJSON is the reason why a job waits.
type JobWaitJSON struct {
	Cause  string `json:"cause" about:"code of the reason, such as label, cpus, paused or busy"`
	Text   string `json:"text" about:"what the job waits for, in words"`
	Remedy string `json:"remedy,omitempty" about:"what would end the wait"`
	Stuck  bool   `json:"stuck,omitempty" about:"whether the tasks wait until somebody acts"`
	Fold   bool   `json:"fold,omitempty" about:"whether they belong to the fold"`
	Tasks  uint64 `json:"tasks,omitempty" about:"their number"`
	Task   string `json:"task,omitempty" about:"the first of them"`
	Queue  string `json:"queue,omitempty" about:"their queue"`
}

// jobWait returns nil if the job does not wait.
func jobWait(j *tasks.Job) *JobWaitJSON {
	if j.Waiting.Cause == "" {
		return nil
	}
	return new(JobWaitJSON(j.Waiting))
}

// RemovedJobJSON is a removed job.
type RemovedJobJSON struct {
	ID string `json:"id" about:"ID of the job"`
}
