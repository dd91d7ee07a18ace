package record

import (
	"context"
	"fmt"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// The attendance of a job with --here says whether a client waits for it.
const (
	Attended = "attended" // a client waits for the job
	Detached = "detached" // the job runs without a client
	Held     = "held"     // the job has lost its client, and starts no further inputs
)

// AttendJob sets the attendance of a job.
func (f Farm) AttendJob(ctx context.Context, id, attendance string) (Job, error) {
	if attendance == "" {
		return Job{}, fmt.Errorf("attend job %s: %w: the attendance is empty", id, conn.ErrInvalid)
	}
	return f.CallJob(ctx, "attend", id, &api.Call{Op: &api.Call_LimitJob{LimitJob: &api.LimitJob{Id: id, Attendance: attendance}}})
}
