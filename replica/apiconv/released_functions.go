package apiconv

import (
	"farm/api"
	"farm/scheduler"
)

// Releases have exported these functions. Each call reads the whole list of unfinished tasks, so
// the leader keeps a Retry instead.

// NextRetrySteps is like [Retry.NextSteps], but returns only when it has commands or has ended.
func NextRetrySteps(s *scheduler.State, q *api.RetryJob) (steps []*scheduler.Replace, over bool, refusal *api.Error) {
	r := Retry{Request: q}
	for len(steps) == 0 && !over && refusal == nil {
		steps, over, refusal = r.NextSteps(s)
	}
	return steps, over, refusal
}

// NextToReplace returns the next failed tasks that a retry of a job must replace. over reports that
// no others remain, and known that the job exists. Expired tasks cannot be tried again.
func NextToReplace(s *scheduler.State, q *api.RetryJob) (list []*scheduler.TaskRecord, over, known bool) {
	j := s.Job(q.Id)
	if j == nil {
		return nil, true, false
	}
	r := Retry{Request: q}
	for len(list) == 0 && !over {
		list, over = r.nextTasks(s, j)
	}
	return list, over, true
}
