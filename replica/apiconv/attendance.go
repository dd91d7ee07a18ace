package apiconv

import (
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/scheduler/record"
)

// attendances has the API's name for each attendance of a job: a client waits for it (attended),
// has left it to the farm (detached), or none of its inputs may start (held).
var attendances = []string{record.Attended: "attended", record.Detached: "detached", record.Held: "held"}

// attendJob returns the command for a request with an attendance.
func attendJob(q *api.LimitJob) (record.Command, error) {
	i := slices.Index(attendances, q.Attendance)
	if i < 0 {
		return nil, fmt.Errorf("invalid attendance %.32q: use attended, detached or held", q.Attendance)
	}
	return &record.AttendJob{ID: q.Id, Attendance: record.Attendance(i)}, nil
}
