package apiconv

import (
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/scheduler"
)

// attendances has the name of each scheduler.Attendance in the API.
var attendances = []string{scheduler.Attended: "attended", scheduler.Detached: "detached", scheduler.Held: "held"}

// attendJob returns the command for a request with an attendance.
func attendJob(q *api.LimitJob) (scheduler.Command, error) {
	i := slices.Index(attendances, q.Attendance)
	if i < 0 {
		return nil, fmt.Errorf("invalid attendance %.32q: use attended, detached or held", q.Attendance)
	}
	return &scheduler.AttendJob{ID: q.Id, Attendance: scheduler.Attendance(i)}, nil
}
