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
// Each retry of the job counts from 0.

func (s *State) limitFailures(c *record.LimitFailures) record.Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < since.JobRules:
		return record.Refuse(record.Invalid, "jobs can have a limit of failed inputs only from feature level %d on", since.JobRules)
	case c.StopAfter > record.MaxStopAfter:
		return record.Refuse(record.Invalid, "the limit of failed inputs is too high: use at most %d", record.MaxStopAfter)
	case j == nil:
		return record.Refuse(record.NotFound, "there is no job %s", c.ID)
	case j.Stop.After == c.StopAfter:
		return record.Result{Code: record.Duplicate}
	case c.StopAfter > 0 && !j.KnowsInputs():
		return record.Refuse(record.Conflict, "job %s cannot have a limit of failed inputs, because it is not a map or began below feature level %d", j.ID, since.JobRules)
	}
	j.Stop.After = c.StopAfter
	s.jobs.Update(j)
	if j.Finished != 0 {
		return record.Result{Code: record.OK}
	}
	if !j.Cancelled {
		s.applyFailureLimit(j)
		s.endJob(j)
	}
	return record.Result{Code: record.OK}
}

// countForStop updates the limit of a job after the end of a task.
func (s *State) countForStop(j *record.Job, t *record.Task) {
	if j.Stop.Retried > 0 && t.RetriedInput().Count > 0 { // the task has replaced a failed input
		j.Stop.Retried--
	}
	if t.State == record.Succeeded || t.InputsDone > 0 {
		// countFailedInputs counts a task with some results.
		return
	}
	p := t.InputSpan() // none of these inputs has a result
	for position := p.First; position < p.End() && j.CountsFailureAt(position); position++ {
		s.countFailure(j, position)
	}
}

// countFailedInputs counts the failed inputs of a task whose other inputs have results. See
// Complete.FailedInputs.
func (s *State) countFailedInputs(t *record.Task, indexes []uint32) {
	j, p := s.jobs.FindOpen(t.Job), t.InputSpan()
	if j == nil {
		return
	}
	j.RecordFailedInputs(indexes, p.Count, s.Level)
	for _, i := range indexes {
		if position := p.First + uint64(i); position < p.End() && j.CountsFailureAt(position) {
			s.countFailure(j, position)
		}
	}
}

func (s *State) countFailure(j *record.Job, position uint64) {
	if s.jobs.CountFailure(j, position) {
		s.applyFailureLimit(j)
	}
}

// applyFailureLimit stops a job that has enough failed inputs, or lets it stop earlier.
func (s *State) applyFailureLimit(j *record.Job) {
	if s.jobs.StopAtLimit(j) {
		s.beginSweep(j, 1) // 1: from the first Order on
	}
}

// beginSweep lets a job that has reached its limit cancel its tasks from an Order on, before the
// command ends.
func (s *State) beginSweep(j *record.Job, from uint64) {
	if !j.Stop.Reached || j.Resuming { // the last step of the retry calls it again
		return
	}
	if j.Stop.SweepFrom == 0 || from < j.Stop.SweepFrom {
		j.Stop.SweepFrom = from
	}
	s.jobs.Touch(j)
	if n := len(s.stopping); n == 0 || s.stopping[n-1] != j { // followUp sweeps the jobs in this list
		s.stopping = append(s.stopping, j)
	}
}

// maxSwept is the greatest number of tasks that a stopped job cancels at a time. The next log entry
// cancels more.
const maxSwept = 10_000

// sweep cancels the next tasks that a cancelled or stopped job has given up. These are the ones
// that would start first.
func (s *State) sweep(j *record.Job) {
	if j.Stop.SweepFrom == 0 {
		return
	}
	var list []*record.Task
	last, more := s.LiveFrom(j.Stop.SweepFrom-1, math.MaxInt, func(t *record.Task) bool {
		if t.Job == j.ID && j.CutsOff(t) {
			list = append(list, t)
			s.entry.Spend(record.Cancelling, t)
		}
		return len(list) < maxSwept && s.mayDo(record.Cancelling)
	})
	j.Stop.SweepFrom = 0
	if more {
		j.Stop.SweepFrom = last + 1
		s.folding[j.ID] = true // foldMore continues in the next log entry
	}
	s.jobs.Touch(j)
	for _, t := range list {
		s.cancelTask(t)
	}
	if more && s.Level >= since.WorkBudgets { // running tasks cannot wait for a later entry
		for _, t := range s.runningWhere(func(t *record.Task) bool { return t.Job == j.ID && !t.Cancelling && j.CutsOff(t) }) {
			s.cancelTask(t)
		}
	}
}

// endStopped cancels a job that has reached its limit, if nothing is left to do for the inputs up
// to there.
func (s *State) endStopped(j *record.Job) {
	hasTasksLeft := j.Begin == record.BeginLive || j.Succeeded+j.Failed < j.Total || j.FoldTasks() > 0
	if !j.Stop.Reached || j.Cancelled || hasTasksLeft || !j.HasReceivedUpTo(j.Stop.At) {
		return
	}
	if j.Stage != nil && !j.Sealed { // a retry of the pipeline needs all inputs of this stage
		return
	}
	if _, found := s.jobs.NextResult(j, s.Level); !found {
		s.markCancelled(j)
	}
}
