package scheduler

import "farm/internal/base/wire"

// A local farm ends with the command that has started it, so the unfinished job of a killed command would continue with
// the next farm in that folder. The command that starts that farm holds such a job instead. The scheduler only stores the
// attendance of a job and starts no task of a held one.

// attendedVersion is the mark before the rest of the record of a job with an Attendance.
const attendedVersion = 67

// Attendance states whether a job is meant to run without a client.
type Attendance uint8

// The kinds of attendance. A job whose client has not stated one has the zero value.
const (
	Attended Attendance = iota + 1 // a client has waited for the job
	Detached                       // its client has left it to the farm
	Held                           // only the tasks of its fold can start
)

// AttendJob sets the Attendance of a job. Attempts that have begun continue. A finished job keeps it for its retries,
// but neither it nor a cancelled one can be held. AttendJob needs the level HeldJobs.
type AttendJob struct {
	ID         string
	Attendance Attendance
}

// AppendTo implements Command.
func (c *AttendJob) AppendTo(b []byte) []byte {
	return append(wire.AppendString(append(b, cmdAttendJob), c.ID), byte(c.Attendance))
}

func (s *State) attendJob(c *AttendJob) Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < HeldJobs:
		return refuse(Invalid, "jobs can be held only from feature level %d on", HeldJobs)
	case c.Attendance < Attended || c.Attendance > Held:
		return refuse(Invalid, "the attendance of the job is unknown")
	case j == nil:
		return refuse(NotFound, "there is no job %s", c.ID)
	case j.Attendance == c.Attendance, c.Attendance == Held && (j.Finished != 0 || j.Cancelled):
		return Result{Code: Duplicate}
	}
	changesLimit := j.Attendance == Held || c.Attendance == Held
	j.Attendance = c.Attendance
	if j.Finished != 0 {
		s.rec.Put("h/"+j.ID, j.append(nil))
		return Result{Code: OK}
	}
	s.jobs.touch(j)
	if changesLimit {
		s.applyJobLimit(j)
	}
	return Result{Code: OK}
}

// endHold lets the tasks of a later retry start, when the job ends.
func (j *Job) endHold() {
	if j.Attendance == Held {
		j.Attendance = Attended
	}
}
