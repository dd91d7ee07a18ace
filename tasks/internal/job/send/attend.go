package send

import (
	"context"

	"farm/tasks/internal/job/record"
)

// attend tells the farm whether a map with Here waits for its job, which ends a hold. It must
// precede the first input, and each wait for the job.
func (j *Job) attend(ctx context.Context) error {
	attendance := record.Attended
	if j.plan.Detached {
		attendance = record.Detached
	}
	if !j.plan.Here || j.opened.Attendance == attendance {
		return nil
	}
	_, err := j.farm.AttendJob(ctx, j.plan.ID, attendance)
	return err
}
