package scheduler

import (
	"strings"

	"farm/internal/work/names"
)

// The client of a map with a fold first submits the task JOB.begin, which gives the fold fresh variables. From the level
// JobRules it need not wait for that task. The job runs its inputs meanwhile, and keeps their results in the records of
// job_foldorder.go. If the task does not succeed, the job is cancelled. The retry of the job then runs the task again.

// BeginState is the state of the task that begins the fold of a job.
type BeginState uint8

// The values of BeginState.
const (
	BeginDone BeginState = iota // the task has succeeded, or the job has none
	BeginLive
	BeginFailed
	BeginCancelled
)

// beginTask returns the task that begins the fold of a job, or nil.
func (l taskTable) beginTask(j *Job) *TaskRecord {
	if t := l.find(names.BeginID(j.ID)); t != nil && t.Namespace == j.Fold && t.Job == "" {
		return t
	}
	return nil
}

// awaitBegin lets a new job follow the task that begins its fold, if there is one.
func (s *State) awaitBegin(j *Job) {
	if s.Level < JobRules || j.Fold == "" {
		return
	}
	if t := s.tasks.beginTask(j); t != nil {
		s.followBegin(j, t)
	}
}

// recordEndOfBegin tells a job that a task has ended, if that task begins its fold.
func (s *State) recordEndOfBegin(t *TaskRecord) {
	id, ok := strings.CutSuffix(t.ID, names.BeginSuffix)
	if !ok {
		return
	}
	if j := s.jobs.open[id]; j != nil && j.Begin == BeginLive {
		s.followBegin(j, t)
	}
}

// followBegin updates an open job for the state of the task that begins its fold.
func (s *State) followBegin(j *Job, t *TaskRecord) {
	s.jobs.touch(j)
	switch t.State {
	case Succeeded:
		j.Begin = BeginDone
		j.Guard.begin(t)
	case Failed:
		j.Begin, j.FirstError = BeginFailed, t.ID
	case Cancelled:
		j.Begin = BeginCancelled
	default:
		j.Begin = BeginLive
	}
	if j.lacksBegin() && !j.Cancelled {
		s.markCancelled(j)
		j.Stop.sweepFrom = 1
		s.stopping = append(s.stopping, j)
	}
	s.endJob(j)
}

// cancelBegin cancels the task that begins the fold of a job, unless it belongs to another token.
func (s *State) cancelBegin(j *Job) {
	if j.Begin != BeginLive {
		return
	}
	if t := s.tasks.beginTask(j); t.By == j.By {
		s.cancelTask(t)
	}
}

// lacksBegin reports whether the task that begins the fold has ended without success.
func (j *Job) lacksBegin() bool { return j.Begin == BeginFailed || j.Begin == BeginCancelled }

// repeatBegin runs the task that begins the fold of a finished job again, if that is necessary. After it, the retry of
// the job must begin and call followBegin, unless t is nil.
func (s *State) repeatBegin(j *Job) (t *TaskRecord, r Result) {
	if !j.lacksBegin() {
		return nil, Result{Code: OK}
	}
	t = s.tasks.beginTask(j)
	if t == nil || t.By != j.By && t.State != Succeeded {
		return nil, refuse(Conflict, "job %s no longer has the task that begins its fold: use another ID", j.ID)
	}
	if t.State == Failed || t.State == Cancelled {
		if r := s.retry(&Retry{ID: t.ID}); r.Code != OK {
			return nil, r
		}
	}
	if j.FirstError == t.ID {
		j.FirstError = ""
	}
	return s.Task(t.ID), Result{Code: OK}
}
