package scheduler

import (
	"fmt"
	"slices"

	"farm/internal/work/source"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A fault of a worker is not the task's. An attempt that ends as Unfit or Disturbed uses no retry,
// and the task runs elsewhere. Only when every suitable worker is unfit does the last report count
// as a failure.
//
// After a failure or a fault, a task prefers the other workers. If only workers with marks (see
// workers/health.go) have capacity, the task is held: it waits for a better worker while there is
// one. Tasks are not held earlier, because each combination of avoided workers costs the placement
// a group.

// followReport updates the health of the workers for the accepted report of a running task, before
// the attempt ends. It returns the report that counts.
func (s *State) followReport(t *record.Task, c *record.Complete) *record.Complete {
	if s.Level < since.SickWorkers {
		return c
	}
	s.followStreak(t, c)
	switch {
	case c.Status == record.Success && len(s.health.ByWorker) > 0:
		s.followSuccess(t)
	case c.Status == record.Failure && t.Source().Answers() && record.DecodeFailure(c.Cause).Kind == source.Returned:
	case c.Status == record.Failure && t.Failures >= t.Retries:
		s.followLastFailure(t, c.Cause)
	case c.Status == record.Failure:
		w := s.workers.Get(t.Worker)
		s.health.Failed(w, t, c.Cause, false, s.Clock)
		t.AddFailedAttempt(record.FailedOn{Worker: t.Worker, At: s.Clock, Host: s.health.Machines.HostOf(w)})
	case c.Status == record.Disturbed:
		s.health.Failed(s.workers.Get(t.Worker), t, c.Cause, false, s.Clock)
		t.AddFailedAttempt(record.FailedOn{Worker: t.Worker, At: s.Clock})
	case c.Status == record.Unfit:
		return s.followUnfit(t, c)
	}
	return c
}

func (s *State) followSuccess(t *record.Task) {
	work, list := t.Work(), t.FailedAttempts().List
	s.health.Succeeded(s.workers.All(), s.workers.Get(t.Worker), work, s.Clock)
	differs := !slices.ContainsFunc(list, func(f record.FailedOn) bool { return f.Worker == t.Worker && f.At != 0 })
	for _, f := range list {
		s.health.Confirm(s.workers.Get(f.Worker), work, f, differs, s.Clock)
	}
}

// followLastFailure takes the task for a bad one. Its failure counts only against a worker that has
// just been quarantined.
func (s *State) followLastFailure(t *record.Task, cause string) {
	work, w := t.Work(), s.workers.Get(t.Worker)
	for _, f := range t.FailedAttempts().List {
		s.health.Acquit(s.workers.Get(f.Worker), work, f)
	}
	if d := s.health.Get(w, work); d != nil && d.Pause > 0 {
		s.health.Failed(w, t, cause, false, s.Clock)
	}
}

// followUnfit returns a failure instead of the report if no worker is left for the task.
func (s *State) followUnfit(t *record.Task, c *record.Complete) *record.Complete {
	again := t.FailedAttempts().WasUnfit(t.Worker)
	s.health.Failed(s.workers.Get(t.Worker), t, c.Cause, true, s.Clock)
	t.AddFailedAttempt(record.FailedOn{Worker: t.Worker, At: s.Clock, Unfit: true})
	if !t.Cancelling && !s.hasFitWorker(t) {
		t.FailedAttempts().BeginRound()
		return &record.Complete{Status: record.Failure, Cause: c.Cause, Outcome: c.Outcome, Duration: c.Duration}
	}
	if again && !t.IsTransaction() { // a transaction would lose its place in its namespace queues
		t.NotBefore = s.Clock + record.RefaultPause
	}
	return c
}

// hasFitWorker reports whether a task should try a further worker after unfit ones. In a large farm
// it tries only some of those that were unfit for other tasks of its work, so that a wrong name of
// a program fails each task soon.
func (s *State) hasFitWorker(t *record.Task) bool {
	x, work := t.FailedAttempts(), t.Work()
	return x.Unfit < record.MaxUnfit && s.placement.HasWorker(&t.Placing, func(w *placement.Worker) bool {
		d := s.health.Get(w.Owner.(*record.Worker), work)
		return !x.WasUnfit(w.ID) && (x.Unfit < record.MaxFailedAttempts || d == nil || !d.Unfit)
	})
}

// returnFaulted queues a running task again after a fault of its worker.
func (s *State) returnFaulted(t *record.Task, c *record.Complete) {
	s.revokeFollowers(t)
	if s.endIfCancelling(t) {
		return
	}
	cause := c.Cause // that of Unfit names the worker
	if c.Status == record.Disturbed {
		cause += " on worker " + t.Worker
		s.checkpoints.CountCutShort(t)
	}
	t.AddCause("returned: " + cause)
	t.Ready = s.Clock
	w := s.workers.Get(t.Worker)
	s.requeueWithSuccessors(t)
	if c.Status == record.Disturbed {
		t.RecordNeededTime(w, s.placement, s.moment())
	}
}

// followHealth applies the changes of the workers' health to the tasks.
func (s *State) followHealth() {
	h := &s.health
	if !h.MarksChanged && !h.WorksChanged {
		return
	}
	s.placement.UpdateServed() // no transaction gains or loses its last worker by that
	if h.WorksChanged {
		tasks := make([]*placement.Task, 0, s.tasks.Len())
		for t := range s.live.All() {
			if t.Placing.Joined() {
				tasks = append(tasks, &t.Placing)
			}
		}
		s.placement.SetAllAvoided(tasks, func(t *placement.Task) []placement.Avoid { return h.Avoided(t.Owner.(*record.Task)) })
	}
	h.MarksChanged, h.WorksChanged = false, false
}

// A worker that stops returns its running attempts, which costs their tasks nothing. So a task that
// needs more time than any worker lives would start again for ever. From the level Resources on, a
// task counts such attempts, and its cause says when there are too many. It still does not fail,
// because the next worker can live longer.

// cutShortAfter is the time in nanoseconds from which a returned attempt counts as begun. A worker
// returns an attempt earlier if it has no slot for it.
const cutShortAfter = record.Second / 2

// countReturn counts the current attempt of a task if its worker returns it because the worker
// stops, and reports whether it has.
func (s *State) countReturn(w *record.Worker, t *record.Task) bool {
	ran := s.Clock - t.Began()
	if s.Level < since.Resources || !w.Drain || ran < cutShortAfter || s.namespaces.FollowsInSlot(t) {
		return false
	}
	s.checkpoints.CountCutShort(t)
	if seconds := (ran + record.Second/2) / record.Second; t.Circling() {
		t.AddCause(fmt.Sprintf("returned: workers keep stopping before the task ends, this time after %d s", seconds))
	} else {
		t.AddCause(fmt.Sprintf("returned: its worker stopped when it had run for %d s", seconds))
	}
	return true
}
