package scheduler

import (
	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// MaxJobConcurrency is the greatest limit of a job.
const MaxJobConcurrency = MaxLive

// limitedVersion is the mark before the rest of the record of a job with a limit.
const limitedVersion = 36

// LimitJob sets the number of a job's attempts that can run at the same time, or removes the limit if that is 0. The
// tasks of the fold do not count. Attempts beyond a new limit continue. A finished job keeps the limit for its retries.
// LimitJob needs the level JobLimits.
type LimitJob struct {
	ID          string
	Concurrency uint32
}

// AppendTo implements Command.
func (c *LimitJob) AppendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(append(b, cmdLimitJob), c.ID), uint64(c.Concurrency))
}

func (s *State) limitJob(c *LimitJob) Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < JobLimits:
		return refuse(Invalid, "jobs can have a limit only from feature level %d on", JobLimits)
	case c.Concurrency > MaxJobConcurrency:
		return refuse(Invalid, "the limit of running attempts is too high: use at most %d", MaxJobConcurrency)
	case j == nil:
		return refuse(NotFound, "there is no job %s", c.ID)
	case j.Concurrency == c.Concurrency:
		return Result{Code: Duplicate}
	}
	j.Concurrency = c.Concurrency
	if j.Finished != 0 {
		s.rec.Put("h/"+j.ID, j.append(nil))
		return Result{Code: OK}
	}
	s.jobs.touch(j)
	s.applyJobLimit(j)
	return Result{Code: OK}
}

// applyJobLimit passes a change of limitOf on to the tasks of an unfinished job.
func (s *State) applyJobLimit(j *Job) {
	if j.Total == 0 { // a new job need not search all live tasks
		return
	}
	for _, t := range s.live.where(func(t *TaskRecord) bool { return t.Job == j.ID && t.placing.Joined() }) {
		s.placement.Unclaim(&t.placing) // it counts for the old limit
		s.placement.SetJobLimit(&t.placing, j.limitOf(t), t.State == Running)
		if a := t.SecondAttempt(); a != nil {
			s.placement.SetJobLimit(&a.placing, j.limitOf(t), true)
		}
	}
	s.reviewClaims(func(t *TaskRecord) bool { return t.Job == j.ID })
}

// limitOf returns the limit that applies to a task of the job. j can be nil.
func (j *Job) limitOf(t *TaskRecord) placement.JobLimit {
	if j == nil || t.FoldOf != "" {
		return placement.JobLimit{}
	}
	return placement.JobLimit{Job: j.ID, Concurrency: j.Concurrency, Held: j.Attendance == Held}
}
