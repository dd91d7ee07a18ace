package scheduler

import (
	"strconv"
	"strings"
)

// A fold task takes the results of a batch in one transaction. If that fails, the task is divided, so that in the end
// only single results fail. The attempt has no effect, and uses no retry.
//
// New tasks get the first results. The task itself keeps the last ones, because the farm keeps the results for as long as
// it is live. It moves behind the new tasks, and so do the later fold tasks of the job.
// All of them keep their places in the wait for a worker, see job_place.go.

// MaxVainFolds is the number of results for which a fold can fail before its first success.
const MaxVainFolds = 1000

// FoldIsGivenUp reports whether a task belongs to a broken fold, which would need a task for each result only to fail again. The task
// then needs no division. It must not succeed either, because the size of batches would decide which results count.
// A retry of the job tries each result. A retry of the task has its chance too, because the user may have mended the fold.
func (s *State) FoldIsGivenUp(t *TaskRecord) bool {
	if t.FoldOf == "" || s.Level < ResumedFolds {
		return false
	}
	j := s.jobs.open[t.Job]
	isBroken := j != nil && j.Round == 0 && j.Folded == 0 && j.FoldFailed >= MaxVainFolds
	isRetried := t.Failures == 0 && len(t.Earlier)+t.history.outcomes() > 0
	return isBroken && !isRetried
}

// dividesFold reports whether an attempt that ends with the given status divides a fold task.
func (s *State) dividesFold(t *TaskRecord, status Status, parts []Part) bool {
	switch {
	case t.FoldOf == "" || len(parts) < 2 || len(parts) > MaxParts || s.Level < JobRules:
		return false
	case status != Failure && status != Permanent, t.Cancelling:
		return false
	case s.jobs.open[t.Job] == nil || parts[0].ID != t.ID || len(s.tasks.byID)+len(parts) > maxLive(s.Level):
		return false
	}
	taken := map[string]bool{}
	for i, p := range parts {
		named := strings.HasPrefix(p.ID, t.FoldOf+"/") && isFoldID(p.ID)
		if len(p.Body) > MaxBodyBytes || i > 0 && (!named || taken[p.ID] || s.Task(p.ID) != nil) {
			return false
		}
		taken[p.ID] = true
	}
	return true
}

// lastFolded orders the fold tasks of one batch. The ID of a part ends with "/FIRST-LAST/fold", which are indexes in the
// batch, and LAST stays true if the part is divided again. The original task comes after all parts.
func lastFolded(t *TaskRecord) uint64 {
	_, last, _ := strings.Cut(strings.TrimPrefix(t.ID, t.FoldOf), "-")
	last, _, _ = strings.Cut(last, "/")
	index, err := strconv.ParseUint(last, 10, 64)
	if err != nil {
		return lastPosition
	}
	return index
}

// divideFold ends an attempt without effect, and queues the parts of its task.
func (s *State) divideFold(t *TaskRecord, c *Complete, parts []Part) {
	s.retention.observer.Reported(t, &Complete{Status: Incomplete, Duration: c.Duration})
	s.blocked.dropCondition(t)
	s.requeueWithSuccessors(t)
	s.setBody(t, parts[0].Body)
	j := s.jobs.open[t.Job]
	behind := s.live.where(func(x *TaskRecord) bool {
		return x.Job == j.ID && x.FoldOf != "" && x.Order >= t.Order && x.State == Queued && !x.isDelayed()
	})
	j.Folds += uint64(len(parts) - 1)
	s.jobs.touch(j)
	for _, p := range parts[1:] {
		n := s.copyTask(t, p.ID, p.Body)
		inheritPlace(n, t, 0, s.Level)
		s.addTask(n)
	}
	for _, x := range behind {
		s.dequeue(x)
		inheritPlace(x, x, 0, s.Level) // the new Order only moves it within its line
		s.renew(x)
		s.touch(x)
		s.arrive(x)
	}
}
