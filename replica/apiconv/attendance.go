package apiconv

import (
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/scheduler/record"
)

// attendanceNames has the API's name for each attendance, which tells whether a job may run without
// its client. A client waits for an attended job, and has left a detached job to the farm. No input
// of a held job may start.
var attendanceNames = []string{record.Attended: "attended", record.Detached: "detached", record.Held: "held"}

// attendJob returns the command that sets the attendance of a job.
func attendJob(req *api.LimitJob) (record.Command, error) {
	i := slices.Index(attendanceNames, req.Attendance)
	if i < 0 {
		return nil, fmt.Errorf("invalid attendance %.32q: use attended, detached or held", req.Attendance)
	}
	return &record.AttendJob{ID: req.Id, Attendance: record.Attendance(i)}, nil
}
