package scheduler

import (
	"math"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A map can have a limit of failed inputs. It reaches the limit at the failure that is number
// Stop.After in the order of the inputs. The job then takes no later inputs, and a sweep cancels
// those that it has. The earlier ones go on. If one of them fails, the job stops at an earlier
// position. So the final position does not depend on batches, workers or timing.
//
// For example, the limit is 2, and the inputs 40 and 70 fail. The job cancels the batches behind
// input 70. If input 10 fails afterwards, it cancels those behind input 40 too. When the earlier
// inputs have ended and are folded, the job ends as cancelled.
//
// Each retry of the job counts its failures from 0. The sweep also serves a job that is cancelled.

// firstOrder is the lowest Task.Order. A sweep that begins there examines all live tasks.
const firstOrder = 1

// noSweep is the Stop.SweepFrom of a job that has no tasks left to cancel.
const noSweep = 0

// limitFailures sets the number of failed inputs at which a job stops. 0 means no limit.
func (s *State) limitFailures(cmd *record.LimitFailures) record.Result {
	job := s.Job(cmd.ID)
	switch {
	case s.Level < since.JobRules:
		return record.Refuse(record.Invalid, "jobs can have a limit of failed inputs only from feature level %d on", since.JobRules)
	case cmd.StopAfter > record.MaxStopAfter:
		return record.Refuse(record.Invalid, "the limit of failed inputs is too high: use at most %d", record.MaxStopAfter)
	case job == nil:
		return record.Refuse(record.NotFound, "there is no job %s", cmd.ID)
	case job.Stop.After == cmd.StopAfter:
		return record.Result{Code: record.Duplicate}
	case cmd.StopAfter > 0 && !job.KnowsInputs():
		return record.Refuse(record.Conflict, "job %s cannot have a limit of failed inputs, because it is not a map or began below feature level %d", job.ID, since.JobRules)
	}
	job.Stop.After = cmd.StopAfter
	s.jobs.Update(job)
	if !isFinished(job) && !job.Cancelled {
		s.applyFailureLimit(job)
		s.finishJobIfDone(job)
	}
	return record.Result{Code: record.OK}
}

// countForFailureLimit records the end of a task of the job. If the task has no result at all, its
// inputs count as failed.
func (s *State) countForFailureLimit(job *record.Job, task *record.Task) {
	if job.Stop.Retried > 0 && task.RetriedInput().Count > 0 { // the task has replaced a failed input
		job.Stop.Retried--
	}
	if task.State == record.Succeeded || task.InputsDone > 0 {
		// countFailedInputs counts a task with some results.
		return
	}
	span := task.InputSpan() // none of these inputs has a result
	for position := span.First; position < span.End() && job.CountsFailureAt(position); position++ {
		s.countFailure(job, position)
	}
}

// countFailedInputs counts the failed inputs of a task whose other inputs have results. See
// Complete.FailedInputs.
func (s *State) countFailedInputs(task *record.Task, indexes []uint32) {
	job, span := s.jobs.FindOpen(task.Job), task.InputSpan()
	if job == nil {
		return
	}
	job.RecordFailedInputs(indexes, span.Count, s.Level)
	for _, i := range indexes {
		if position := span.First + uint64(i); position < span.End() && job.CountsFailureAt(position) {
			s.countFailure(job, position)
		}
	}
}

// countFailure counts the failed input at a position of the job.
func (s *State) countFailure(job *record.Job, position uint64) {
	if s.jobs.CountFailure(job, position) {
		s.applyFailureLimit(job)
	}
}

// applyFailureLimit stops a job that has enough failed inputs, or lets it stop earlier.
func (s *State) applyFailureLimit(job *record.Job) {
	if s.jobs.StopAtLimit(job) {
		s.beginSweep(job, firstOrder)
	}
}

// beginSweep lets a job that has reached its limit cancel its tasks from an Order on, before the
// command ends.
func (s *State) beginSweep(job *record.Job, from uint64) {
	if !job.Stop.Reached || job.Resuming { // the last step of a retry calls beginSweep again
		return
	}
	if job.Stop.SweepFrom == noSweep || from < job.Stop.SweepFrom {
		job.Stop.SweepFrom = from
	}
	s.jobs.Touch(job)
	if n := len(s.jobsToSweep); n == 0 || s.jobsToSweep[n-1] != job { // followUp sweeps the jobs in this list
		s.jobsToSweep = append(s.jobsToSweep, job)
	}
}

// maxSwept is the greatest number of tasks that a stopped job cancels at a time. The next log entry
// cancels more.
const maxSwept = 10_000

// sweepJob cancels the next tasks that a cancelled or stopped job has given up, in the order of
// their submission. It begins at Stop.SweepFrom, and leaves the queued tasks beyond its budget to a
// later log entry.
func (s *State) sweepJob(job *record.Job) {
	if job.Stop.SweepFrom == noSweep {
		return
	}
	var givenUp []*record.Task
	last, more := s.LiveFrom(job.Stop.SweepFrom-1, math.MaxInt, func(task *record.Task) bool {
		if task.Job == job.ID && job.CutsOff(task) {
			givenUp = append(givenUp, task)
			s.entryWork.Spend(record.Cancelling, task)
		}
		return len(givenUp) < maxSwept && s.hasBudgetFor(record.Cancelling)
	})
	job.Stop.SweepFrom = noSweep
	if more {
		job.Stop.SweepFrom = last + 1
		s.jobsToContinue[job.ID] = true
	}
	s.jobs.Touch(job)
	for _, task := range givenUp {
		s.cancelTask(task)
	}
	if more && s.Level >= since.WorkBudgets { // running tasks cannot wait for a later entry
		mustStop := func(t *record.Task) bool { return t.Job == job.ID && !t.Cancelling && job.CutsOff(t) }
		for _, task := range s.runningWhere(mustStop) {
			s.cancelTask(task)
		}
	}
}

// cancelIfStopped cancels a job that has reached its limit, once all inputs up to the last counted
// failure have ended and are folded.
func (s *State) cancelIfStopped(job *record.Job) {
	hasTasksLeft := job.Begin == record.BeginLive || job.Succeeded+job.Failed < job.Total || job.FoldTasks() > 0
	if !job.Stop.Reached || job.Cancelled || hasTasksLeft || !job.HasReceivedUpTo(job.Stop.At) {
		return
	}
	if job.Stage != nil && !job.Sealed { // a retry of the pipeline needs all inputs of this stage
		return
	}
	if _, found := s.jobs.NextResult(job, s.Level); !found { // no result waits for its fold task
		s.markCancelled(job)
	}
}
