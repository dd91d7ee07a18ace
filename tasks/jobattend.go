package tasks

import (
	"context"

	"farm/tasks/internal/job/record"
)

// Attendance states whether a job with Map.Here is meant to run without a client. When a farm
// command starts a local farm, it holds the unfinished jobs that are Attended, because their
// clients have ended.
type Attendance string

// The kinds of attendance. It is empty for other jobs, and for those that began below feature
// level 5.
const (
	Attended Attendance = record.Attended // the last map has waited for the results
	Detached Attendance = record.Detached // the last map has only submitted the inputs
	Held     Attendance = record.Held     // no input starts until a map continues the job, or the attendance changes
)

// AttendJob sets the attendance of a job. One that has ended or is cancelled cannot be held.
func (c *Client) AttendJob(ctx context.Context, id string, a Attendance) (*Job, error) {
	return jobOrError(c.farm.AttendJob(ctx, id, string(a)))
}
