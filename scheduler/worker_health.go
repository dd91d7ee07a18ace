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

// updateHealth updates the health of the workers for the accepted report of a running task, before
// the attempt ends. It returns the report that counts: a Failure replaces an Unfit if no fit worker
// is left.
func (s *State) updateHealth(task *record.Task, report *record.Complete) *record.Complete {
	if s.Level < since.SickWorkers {
		return report
	}
	var tallied *record.Job // the job that counts the failure against the worker, or nil
	if report.Status == record.Failure {
		tallied = s.jobs.TalliedJob(task, s.Level)
	}
	return s.health.RecordReport(task, report, tallied, s.Clock)
}

// applyHealthChanges tells the placement which workers each task must avoid, if a quarantine or a
// cooldown has begun or ended.
func (s *State) applyHealthChanges() {
	if !s.health.ApplyMarks() { // no task must avoid other workers than before
		return
	}
	tasks := make([]*placement.Task, 0, s.tasks.Len())
	for task := range s.live.All() {
		if task.Placing.Joined() {
			tasks = append(tasks, &task.Placing)
		}
	}
	s.placement.SetAllAvoided(tasks, func(t *placement.Task) []placement.Avoid {
		return s.health.Avoided(t.Owner.(*record.Task))
	})
}

// QuarantinedFor returns the works for which a worker is quarantined.
func (s *State) QuarantinedFor(worker *record.Worker) []workers.Quarantine {
	return s.health.Quarantines(worker)
}

// Rests reports whether a worker cools down for a job, because the job's inputs keep failing there.
// It then gets these inputs only as probes, which test whether it has recovered.
func (s *State) Rests(worker, job string) bool {
	return s.health.IsInCooldown(s.workers.Get(worker), job)
}

// returnFaulted queues a running task again after a fault of its worker.
func (s *State) returnFaulted(task *record.Task, report *record.Complete) {
	s.revokeFollowers(task)
	if s.endIfCancelling(task) {
		return
	}
	cause := report.Cause                  // the cause of an Unfit attempt names the worker already
	if report.Status == record.Disturbed { // a passing fault of the worker
		cause += " on worker " + task.Worker
		s.checkpoints.CountCutShort(task)
	}
	task.AddCause("returned: " + cause)
	task.Ready = s.Clock
	worker := s.workers.Get(task.Worker)
	s.requeueWithSuccessors(task)
	if report.Status == record.Disturbed {
		task.RecordNeededTime(worker, s.placement, s.moment())
	}
}

// returnElsewhere queues a running task again whose worker does not see the client's folder in
// which the task must run.
func (s *State) returnElsewhere(task *record.Task, cause string) {
	s.workers.AddUnseen(task, cause, s.Clock)
	s.returnFaulted(task, &record.Complete{Status: record.Elsewhere, Cause: cause})
}

// WhyUnseen names the workers that have lately reported a client's folder as missing, with the
// cause of the first one. The argument is the need by which tasks ask for that folder. It returns
// "" if there is no such worker.
func (s *State) WhyUnseen(need string) string { return s.placement.WhyUnseen(need) }

// A worker that stops returns its running attempts, which costs their tasks nothing. So a task that
// needs more time than any worker lives would start again for ever. From the level Resources on, a
// task counts such attempts, and its cause says when there are too many. It still does not fail,
// because the next worker can live longer.

// cutShortAfter is the time in nanoseconds from which a returned attempt counts as begun. A worker
// returns an attempt earlier if it has no slot for it.
const cutShortAfter = record.Second / 2

// countReturn counts the current attempt of a task as cut short, if its worker returns it because
// the worker stops. It reports whether it has counted the attempt.
func (s *State) countReturn(worker *record.Worker, task *record.Task) bool {
	ranFor := s.Clock - task.Began()
	// A task behind another one in the same slot has not begun.
	if s.Level < since.Resources || !worker.Drain || ranFor < cutShortAfter || s.namespaces.FollowsInSlot(task) {
		return false
	}
	s.checkpoints.CountCutShort(task)
	seconds := (ranFor + record.Second/2) / record.Second // rounded
	if task.IsOftenCutShort() {                           // it has been cut short so often that it may never end
		task.AddCause(fmt.Sprintf("returned: workers keep stopping before the task ends, this time after %d s", seconds))
	} else {
		task.AddCause(fmt.Sprintf("returned: its worker stopped when it had run for %d s", seconds))
	}
	return true
}
