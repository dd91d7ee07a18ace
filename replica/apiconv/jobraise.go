package apiconv

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/scheduler/record"
)

// raiseTimeout raises the timeout in a command that retries t to the minimum in the request, if the
// timeout of t is lower. It returns the command.
func raiseTimeout(q *api.RetryJob, t *record.Task, step *record.Replace) *record.Replace {
	if t.Kind != record.Run {
		return step
	}
	limit := taskopts.TimeLimit(time.Duration(t.Timeout), kindOf(t.Options).Name == kinds.Command)
	if step.Timeout == 0 && int64(limit) < q.LeastTimeout {
		step.Timeout = q.LeastTimeout
	}
	return step
}

// showChangedLimits adds the limits that retries have changed to the description of a job.
func showChangedLimits(v *api.Job, j *record.Job) {
	if l := j.Changed; l != (record.ChangedLimits{}) {
		v.Changed = &api.JobLimits{Timeout: l.Timeout, Cpus: l.CPUs, Memory: l.Memory}
	}
}
