package record

import (
	"context"
	"fmt"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// The attendances of a job in the API.
const (
	Attended = "attended"
	Detached = "detached"
	Held     = "held"
)

// AttendJob sets the attendance of a job.
func (f Farm) AttendJob(ctx context.Context, id, attendance string) (Job, error) {
	if attendance == "" {
		return Job{}, fmt.Errorf("attend job %s: %w: the attendance is empty", id, conn.ErrInvalid)
	}
	return f.CallJob(ctx, "attend", id, &api.Call{Op: &api.Call_LimitJob{LimitJob: &api.LimitJob{Id: id, Attendance: attendance}}})
}
