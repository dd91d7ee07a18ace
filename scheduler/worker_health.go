package scheduler

import (
	"fmt"

	"farm/scheduler/internal/placement"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// An attempt can end because of its worker, and not because of its task. [workers.Health] judges
// the workers, and quarantines them or lets them cool down. The rules here feed it with reports,
// apply its decisions to the waiting tasks, and queue a task again whose attempt was not to blame.
// A worker is judged for each "work": the tasks with the same job, token, needs and resources.

// followReport updates the health of the workers for the accepted report of a running task, before
// the attempt ends. It returns the report that counts.
func (s *State) followReport(t *record.Task, c *record.Complete) *record.Complete {
	if s.Level < since.SickWorkers {
		return c
	}
	var tallied *record.Job // the job that counts the failure against the worker, or nil
	if c.Status == record.Failure {
		tallied = s.jobs.TalliedJob(t, s.Level)
	}
	return s.health.FollowReport(t, c, tallied, s.Clock)
}

// followHealth applies the changes of the workers' health to the tasks.
func (s *State) followHealth() {
	if !s.health.ApplyMarks() { // no worker's marks have changed
		return
	}
	tasks := make([]*placement.Task, 0, s.tasks.Len())
	for t := range s.live.All() {
		if t.Placing.Joined() {
			tasks = append(tasks, &t.Placing)
		}
	}
	s.placement.SetAllAvoided(tasks, func(t *placement.Task) []placement.Avoid { return s.health.Avoided(t.Owner.(*record.Task)) })
}

// QuarantinedFor returns the works for which a worker is quarantined.
func (s *State) QuarantinedFor(w *record.Worker) []workers.Quarantine { return s.health.Quarantines(w) }

// Rests reports whether a worker cools down for a job, because the job's inputs keep failing there.
// It then gets these inputs only as probes, which test whether it has recovered.
func (s *State) Rests(worker, job string) bool {
	return s.health.CoolsDown(s.workers.Get(worker), job)
}

// returnFaulted queues a running task again after a fault of its worker.
func (s *State) returnFaulted(t *record.Task, c *record.Complete) {
	s.revokeFollowers(t)
	if s.endIfCancelling(t) {
		return
	}
	cause := c.Cause                  // the cause of an Unfit attempt names the worker already
	if c.Status == record.Disturbed { // a passing fault of the worker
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

// returnElsewhere queues a running task again whose worker does not see the client's folder in
// which the task must run.
func (s *State) returnElsewhere(t *record.Task, cause string) {
	s.workers.AddUnseen(t, cause, s.Clock)
	s.returnFaulted(t, &record.Complete{Status: record.Elsewhere, Cause: cause})
}

// WhyUnseen names the workers that have lately not seen the folder of a need, with the cause of the
// first one. It returns "" if there is none.
func (s *State) WhyUnseen(need string) string { return s.placement.WhyUnseen(need) }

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
	// A task behind another one in the same slot has not begun.
	if s.Level < since.Resources || !w.Drain || ran < cutShortAfter || s.namespaces.FollowsInSlot(t) {
		return false
	}
	s.checkpoints.CountCutShort(t)
	// A circling task has been cut short so often that it may never end.
	if seconds := (ran + record.Second/2) / record.Second; t.Circling() {
		t.AddCause(fmt.Sprintf("returned: workers keep stopping before the task ends, this time after %d s", seconds))
	} else {
		t.AddCause(fmt.Sprintf("returned: its worker stopped when it had run for %d s", seconds))
	}
	return true
}
