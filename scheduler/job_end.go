package scheduler

import (
	"math"

	"farm/internal/work/names"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A map can have a limit of failed inputs. It reaches the limit at the failure that is number
// Stop.After in the order of the inputs. The job then takes no later inputs and cancels those that
// it has. The earlier ones go on. If one of them fails, the job stops at an earlier position. So
// the final position does not depend on batches, workers or timing. When the earlier inputs have
// ended and are folded, the job ends as cancelled.
//
// An open job has a record for each failed input that counts. The position is inverted, so the last
// one comes first:
//
//	x/<job>/<position>
//
// Each retry of the job counts from 0.

// maxSwept is the greatest number of tasks that a stopped job cancels at a time. The next log entry
// cancels more.
const maxSwept = 10_000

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
		s.beginSweep(j, 1)
	}
}

// countForStop updates the limit of a job after the end of a task.
func (s *State) countForStop(j *record.Job, t *record.Task) {
	if j.Stop.Retried > 0 && t.RetriedInput().Count > 0 {
		j.Stop.Retried--
	}
	if t.State == record.Succeeded || t.InputsDone > 0 {
		return
	}
	p := t.InputSpan() // none of these inputs has a result
	for position := p.First; position < p.End() && j.CountsFailureAt(position); position++ {
		s.countFailure(j, position)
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
	if n := len(s.stopping); n == 0 || s.stopping[n-1] != j {
		s.stopping = append(s.stopping, j)
	}
}

// sweep cancels the next tasks that a job has cut off. These are the ones that would start first.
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
		s.folding[j.ID] = true // Advance continues with the next entry
	}
	s.jobs.Touch(j)
	for _, t := range list {
		s.cancelTask(t)
	}
	if more && s.Level >= since.WorkBudgets {
		for _, t := range s.runningWhere(func(t *record.Task) bool { return t.Job == j.ID && !t.Cancelling && j.CutsOff(t) }) {
			s.cancelTask(t)
		}
	}
}

// endStopped cancels a job that has reached its limit, if nothing is left to do for the inputs up
// to there.
func (s *State) endStopped(j *record.Job) {
	if !j.Stop.Reached || j.Cancelled || j.Succeeded+j.Failed < j.Total || j.FoldTasks() > 0 || j.Begin == record.BeginLive || !j.HasReceivedUpTo(j.Stop.At) {
		return
	}
	if j.Stage != nil && !j.Sealed { // a retry of the pipeline needs all its inputs
		return
	}
	if _, found := s.jobs.NextResult(j, s.Level); !found {
		s.markCancelled(j)
	}
}

// The removal of a job takes effect at once: RemoveJob replaces the job's record by a record
// R/<job>, so that nothing can open the job again. Its tasks can be too many for one log entry.
// Each entry therefore removes some, until the removal has passed all its stages. Until then no new
// job can have the ID.

// BeingRemoved reports whether tasks of a removed job may remain.
func (s *State) BeingRemoved(job string) bool {
	return s.removals.Find(job) != nil
}

func (s *State) removeJob(c *record.RemoveJob) record.Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < since.RemovedJobs:
		return record.Refuse(record.Invalid, "jobs can be removed only from feature level %d on", since.RemovedJobs)
	case s.BeingRemoved(c.ID):
		return record.Result{Code: record.Duplicate}
	case j == nil:
		return record.Refuse(record.NotFound, "there is no job %s", c.ID)
	case j.Finished == 0:
		return record.Refuse(record.Conflict, "job %s has not ended: wait for it, or cancel it first", c.ID)
	case s.removals.Len() >= record.MaxJobs:
		return record.NoRoom("%d jobs are being removed, which is the limit", s.removals.Len())
	}
	x := &active.Removal{Job: j.ID, By: j.By, Created: j.Created, Began: s.Clock, Entry: s.retention.FirstEntrySince(j.Created)}
	if r := record.FirstRefusal(s.pipelines.RemovalAllowed(j), s.removalAllowed(x)); r.Code != record.OK {
		return r
	}
	s.retention.RemoveJobEntry(j)
	s.retention.DeleteJob(j.ID, s.moment())
	s.blobs.ReleaseJob(j, s.Clock)
	s.blobs.Files.DropSpares(j.Attached)
	s.blobs.Chunks.EndUploadsOfJob(j.ID, s.Level)
	t := s.Task(names.BeginID(j.ID))
	beganFold := t != nil && t.State.Final() && t.Namespace == j.Fold && t.Job == "" && t.By == j.By
	if beganFold && !s.retention.Needed(t.ID, s.moment()) {
		s.retention.RemoveRetained(t) // otherwise a new job with the ID would continue the variables of this fold
		s.retention.ReleaseFinished(t, s.moment())
	}
	s.removals.Add(x)
	s.stepRemoval(x)
	return record.Result{Code: record.OK}
}

// removalAllowed checks that no live task would go with the job, or needs a task that would.
func (s *State) removalAllowed(x *active.Removal) record.Result {
	isOwned := func(t *record.Task) bool { return x.Owns(t, s.Level) }
	if live := s.live.Where(isOwned); len(live) > 0 {
		return record.Refuse(record.Conflict, "job %s has submitted task %s, which has not ended: wait for it, or cancel it first", x.Job, live[0].ID)
	}
	needed := s.dependencies.LastNeeded(func(id string) bool { return s.tasks.Live(id) == nil && isOwned(s.Task(id)) })
	if needed != "" {
		return record.Refuse(record.Conflict, "an unfinished task depends on task %s of job %s: wait for it, or cancel it first", needed, x.Job)
	}
	return record.Result{Code: record.OK}
}

// removeMore continues the first removal.
func (s *State) removeMore() {
	if x := s.removals.First(); x != nil {
		s.stepRemoval(x)
	}
}

// stepRemoval does about RemovalWork.
func (s *State) stepRemoval(x *active.Removal) {
	for work := 0; work < active.RemovalWork && x.Stage != active.RemovalDone; {
		switch x.Stage {
		case active.RemovingListed, active.RemovingClassEntries, active.RemovingKept:
			work += s.retention.RemoveTasksOfJob(x, s.moment())
		default:
			work += x.RemoveRecords(s.rec)
		}
	}
	s.removals.Update(x)
}

// coversRemoval checks that a token applies to a job, or to the one that is being removed.
func (s *State) coversRemoval(t *record.Token, job string) record.Result {
	if x := s.removals.Find(job); x != nil {
		return t.CoversJob(&record.Job{ID: job, By: x.By})
	}
	return t.CoversJob(s.Job(job))
}

// HolderOf returns the task that has an ID, or nil if a new task can take that ID.
func (s *State) HolderOf(id string) *record.Task { return s.retention.HolderOf(id, s.Level) }

// keptByJob refuses other work with the ID of a task that cannot be replaced. No list shows the
// removed failure, so nobody would notice that the work has not run.
func keptByJob(t *record.Task) record.Result {
	return record.Refuse(record.Conflict, "job %s still needs its removed task %s: retry that job, or use another ID", t.Job, t.ID)
}
