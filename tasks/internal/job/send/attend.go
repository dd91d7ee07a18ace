package send

import (
	"context"

	"farm/tasks/internal/job/record"
)

// setAttendance tells the farm whether a map with Here waits for its job or is detached. After a
// restart, a local farm holds a job whose client was waiting: it starts no further inputs. Either
// attendance lets the job go on. Call setAttendance before the first input.
func (j *Job) setAttendance(ctx context.Context) error {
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
