package scheduler

import (
	"cmp"
	"slices"
)

// A job succeeds only if each of its inputs has a result. Cancelling seals a job, so the job records
// whether it had received the end of its input by then. If it had not, a retry opens it for further
// tasks, and it ends only after a client has sealed it.
//
// The retry of a cancelled job begins with a Replace without a task. A Replace without items then
// lets a cancelled task run again as it is, so that its results keep their turn in the fold. Until
// the retry has handled all tasks, the job is Resuming: it neither ends nor folds results in order.

// InputEnd tells whether a job has received the end of its input.
type InputEnd uint8

// The values of InputEnd.
const (
	EndUnknown InputEnd = iota // the job is not cancelled, or it was cancelled below the level WholeJobs
	EndReceived
	EndMissing
)

// LacksEnd reports whether the job may have further inputs that it has not received.
func (j *Job) LacksEnd() bool { return !j.Sealed || j.Cancelled && j.AtCancel != EndReceived }

// resumeJob begins the retry of a cancelled job, or one that takes over from an interrupted retry.
func (s *State) resumeJob(c *Replace, j *Job) Result {
	switch {
	case c.Round <= j.Round || !j.Cancelled && !j.Resuming:
		return Result{Code: Duplicate}
	case c.Round != j.Round+1:
		return refuse(Stale, "round %d is not the next one of job %s", c.Round, j.ID)
	}
	if r := s.jobs.nextRoundAllowed(j); r.Code != OK {
		return r
	}
	begin, r := s.repeatBegin(j)
	if r.Code != OK {
		return r
	}
	forgetFailures(s.rec, j)
	j.beginRound(c.Round, s.Order, s.Level)
	s.reopenJob(j)
	if begin != nil {
		s.followBegin(j, begin)
	}
	s.endRetryStep(j)
	return Result{Code: OK}
}

// beginRound begins a retry of the job. mark is the Order of the newest task.
func (j *Job) beginRound(round, mark, level uint64) {
	if j.Cancelled && level >= WholeJobs {
		j.Sealed, j.Resuming = !j.LacksEnd(), true
		if j.FoldAt == lastPosition-1 { // the position is lost, so the job folds in order when all tasks have ended
			j.FoldAt = 0
		}
	}
	if j.Finished != 0 && j.keepsPositions(level) { // the fold must know all retried inputs before it takes the first
		j.Resuming = true
	}
	j.Round, j.Mark, j.Cancelled, j.AtCancel = round, mark, false, EndUnknown
}

// resumeTask lets a cancelled task of a job run again.
func (s *State) resumeTask(c *Replace, j *Job, t *TaskRecord) Result {
	r := s.retry(&Retry{ID: t.ID})
	if r.Code != OK {
		return r
	}
	if live := s.tasks.byID[t.ID]; live != nil && s.Level >= RaisedLimits {
		j.applyLimits(c, live, s.Level)
	}
	s.endRetryStep(j)
	return r
}

// endRetryStep updates a job after a step of its retry.
func (s *State) endRetryStep(j *Job) {
	j.Resuming = j.Resuming && s.tasks.leftToRetry(j, s.Level)
	s.beginSweep(j, 1)
	s.jobs.touch(j)
	s.endJob(j)
}

// leftToRetry reports whether the current retry of a job has not handled all tasks yet.
func (l taskTable) leftToRetry(j *Job, level uint64) (left bool) {
	l.rec.Scan("e/"+j.ID+"/", "", func(key string, value []byte) bool {
		u := mustUnfinished(key, value)
		left = u.Order <= j.Mark && l.taskToRetry(u, level) != nil
		return !left && u.Order <= j.Mark
	})
	return left
}

// TaskToRetry returns the task of u. It returns nil if farm no longer keeps that task, or the results
// that the task folds.
func (s *State) TaskToRetry(u Unfinished) *TaskRecord { return s.tasks.taskToRetry(u, s.Level) }

func (l taskTable) taskToRetry(u Unfinished, level uint64) *TaskRecord {
	t := l.unfinishedTask(u)
	if t == nil || l.lacksResultsToFold(t, level) {
		return nil
	}
	return t
}

// OnlyUnfolded reports whether an unfinished task of a job lacks nothing but the fold of its results:
// it has succeeded, or a retry has replaced its failed inputs.
func (s *State) OnlyUnfolded(t *TaskRecord) bool {
	u, there := s.unfinished.get(t.Job, t)
	if t.State == Succeeded || !there || s.Level < WholeJobs {
		return t.State == Succeeded
	}
	return u.Owed && !u.Part
}

// CancelledFolds returns the cancelled fold tasks of an ordered job in the order of their inputs.
func (s *State) CancelledFolds(j *Job) (list []*TaskRecord) {
	if !j.Ordered || j.FoldFailed == 0 {
		return nil
	}
	position, within := map[*TaskRecord]uint64{}, map[*TaskRecord]uint64{}
	s.rec.Scan("e/"+j.ID+"/", "", func(key string, value []byte) bool {
		u := mustUnfinished(key, value)
		if !isFoldID(u.Task) {
			return true
		}
		if t := s.TaskToRetry(u); t != nil && t.State == Cancelled {
			list, position[t] = append(list, t), lastPosition
			if span := j.turnOf(s.Task(t.FoldOf), s.Level); span.Count > 0 {
				position[t], within[t] = span.First, lastFolded(t)
			}
		}
		return uint64(len(list)) < j.FoldFailed
	})
	slices.SortStableFunc(list, func(a, b *TaskRecord) int {
		return cmp.Or(cmp.Compare(position[a], position[b]), cmp.Compare(within[a], within[b]))
	})
	return list
}

// countLostResults counts a failed fold for a job that ends although some results have expired before
// a retry could fold them.
func (l unfinishedTasks) countLostResults(j *Job, level uint64) {
	if level >= WholeJobs && j.Round > 0 && !j.Cancelled && j.Failed+j.FoldFailed == 0 && len(l.list(j.ID, 0, 1)) > 0 {
		j.Folds++
		j.FoldFailed++
	}
}
