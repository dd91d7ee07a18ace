package scheduler

import "farm/internal/base/wire"

// raisedVersion is the mark before the rest of the record of a job with LeastRetries.
const raisedVersion = 70

// RaiseRetries raises Job.LeastRetries. A retry goes to another worker, so a job that a broken machine has spoiled can
// then be finished. A finished job keeps the number for RetryJob. RaiseRetries needs the level RaisedRetries.
type RaiseRetries struct {
	ID      string
	Retries uint32
}

// AppendTo implements Command.
func (c *RaiseRetries) AppendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(append(b, cmdRaiseRetries), c.ID), uint64(c.Retries))
}

func (s *State) raiseRetries(c *RaiseRetries) Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < RaisedRetries:
		return refuse(Invalid, "the tasks of a job can get more retries only from feature level %d on", RaisedRetries)
	case c.Retries > MaxRetries:
		return refuse(Invalid, "a task can have at most %d retries", MaxRetries)
	case j == nil:
		return refuse(NotFound, "there is no job %s", c.ID)
	case s.access.isOutsider(j.By, s.Level): // the retries would run as the work of that token alone, see access_outsiders.go
		return refuse(Denied, "only the token that has opened job %s can give it more retries", c.ID)
	case c.Retries <= j.LeastRetries:
		return Result{Code: Duplicate}
	}
	j.LeastRetries = c.Retries
	if j.Finished != 0 {
		s.rec.Put("h/"+j.ID, j.append(nil))
	} else {
		s.jobs.touch(j)
	}
	return Result{Code: OK}
}

// startInJob applies the job of a task to an attempt that has just been assigned.
func (l *jobTable) startInJob(t *TaskRecord, level uint64) {
	if j := l.talliedJob(t, level); j != nil {
		t.Retries = max(t.Retries, j.LeastRetries)
		l.openTally(j, t.Worker)
	}
}
