package scheduler

import (
	"bytes"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A client opens a job, submits its tasks, and seals it. The end of each task reaches countJob,
// which updates the counts and hands results to the fold. endJob follows every change, and finishes
// the job when it is sealed and nothing is left to do.
//
// For example, a map of 1,000 inputs has ten tasks and a fold. It ends when the client has sealed
// it, the ten tasks have ended, and so have their ten fold tasks, in whatever order that happens.

func (s *State) openJob(c *record.OpenJob) record.Result {
	if s.Job(c.ID) != nil {
		return record.Result{Code: record.Duplicate}
	}
	switch {
	case !record.ValidID(c.ID, s.Level) || (c.Fold != "" && !record.ValidName(c.Fold)):
		return record.Refuse(record.Invalid, "a job id or namespace is not a name: %q, %q", c.ID, c.Fold)
	case len(c.Body) > record.MaxBodyBytes:
		return record.Refuse(record.Limit, "the job's body has %d bytes, the limit is %d", len(c.Body), record.MaxBodyBytes)
	case s.BeingRemoved(c.ID):
		return record.Refuse(record.Conflict, "an earlier job %s is being removed: try again when that has ended", c.ID)
	case s.jobs.CountOpen() >= record.MaxJobs:
		return record.Crowded("%d jobs are open, which is the limit", s.jobs.CountOpen())
	}
	if r := record.FirstRefusal(s.jobWorkAllowed(c), s.pipelines.OpenAllowed(c, s.Level)); r.Code != record.OK {
		return r
	}
	s.blobs.Hold(c.Attached)
	j := &record.Job{ID: c.ID, Attached: c.Attached, Body: bytes.Clone(c.Body), Fold: c.Fold, By: s.access.Actor, Created: s.Clock, Ordered: c.Ordered && c.Fold != ""}
	j.Guard = newFoldGuard(c, s.Level)
	s.pipelines.Link(j, c.Earlier)
	s.jobs.Add(j)
	s.jobs.Touch(j)
	s.awaitBegin(j) // the task that resets the variables of its fold
	return record.Result{Code: record.OK}
}

func (s *State) sealJob(c *record.SealJob) record.Result {
	j := s.jobs.FindOpen(c.ID)
	switch {
	case j == nil && s.jobs.HasFinished(c.ID):
		s.jobs.SealStopped(c) // a job can reach its limit of failed inputs before its client seals it
		return record.Result{Code: record.Duplicate}
	case j == nil:
		return record.Refuse(record.NotFound, "there is no job %s", c.ID)
	case j.Sealed && j.Round > 0: // Round counts the retries of the job
		return record.Result{Code: record.Duplicate} // retries have added tasks since, so Total no longer fits the client's number
	case c.Inputs > 0 && s.Level >= since.WholeJobs:
		if j.Inputs != c.Inputs {
			return record.Refuse(record.Conflict, "job %s has %d inputs, not %d", c.ID, j.Inputs, c.Inputs)
		}
	case j.Total-j.Spawned != c.Total: // Spawned counts the subtasks, which the client does not know
		return record.Refuse(record.Conflict, "job %s has %d tasks, not %d", c.ID, j.Total-j.Spawned, c.Total)
	}
	if r := s.pipelines.SealAllowed(j); r.Code != record.OK {
		return r
	}
	j.Sealed = true
	s.jobs.Touch(j)
	s.endJob(j)
	return record.Result{Code: record.OK}
}

func (s *State) cancelJob(c *record.CancelJob) record.Result {
	j := s.jobs.FindOpen(c.ID)
	if j == nil {
		if s.jobs.HasFinished(c.ID) {
			return record.Result{Code: record.Duplicate, Detail: "the job is finished"}
		}
		return record.Refuse(record.NotFound, "there is no job %s", c.ID)
	}
	s.markCancelled(j)
	s.jobs.ForgetFailures(j) // the limit of failed inputs is no longer the reason for the end
	if s.Level >= since.WorkBudgets {
		j.Stop.SweepFrom = 1 // all its live tasks, from the first Order on
		s.sweep(j)
	} else {
		for _, t := range s.live.Where(func(t *record.Task) bool { return t.Job == c.ID }) {
			s.cancelTask(t)
		}
	}
	s.cancelBegin(j)
	s.endJob(j)
	return record.Result{Code: record.OK}
}

// markCancelled lets an open job end as cancelled. The caller cancels its tasks.
func (s *State) markCancelled(j *record.Job) {
	if s.Level >= since.WholeJobs && !j.Cancelled {
		j.AtCancel = record.EndMissing
		if j.Sealed {
			j.AtCancel = record.EndReceived
		}
	}
	j.Sealed, j.Cancelled, j.Resuming = true, true, false
	s.jobs.Touch(j)
	s.stopFolding(j)
}

// countJob updates a job when one of its tasks has ended. j is nil if the job has finished.
func (s *State) countJob(j *record.Job, t *record.Task) {
	if j == nil {
		return // the job is already finished
	}
	s.jobs.Touch(j)
	s.countForStop(j, t)
	if s.Level >= since.PacedJobs {
		j.Pace.Add(t)
	}
	if s.Level >= since.Speculation {
		j.Durations.Add(t)
	}
	owed := false // its results are left for a retry to fold
	switch {
	case t.FoldOf != "" && t.State == record.Succeeded: // FoldOf is set in a fold task
		j.Folded++
		if t.InputsDone > 0 || j.LastFold == "" || s.Level < since.ValuedFolds {
			// A fold task without results does not replace one that had some.
			j.LastFold = t.ID
		}
		if t.InputsDone > 0 {
			j.RecordFolded(t, s.Level)
		}
	case t.FoldOf != "":
		j.FoldFailed++
	case t.State == record.Succeeded:
		j.Succeeded++
		owed = !s.foldResults(j, t)
	default:
		j.Failed++
		if t.InputsDone > 0 {
			owed = !s.foldResults(j, t)
		} else if j.Ordered && !j.CutsOff(t) {
			// The task has no results, but must pass on its turn in the fold.
			s.jobs.QueueResults(j, t, false, s.Level)
		}
	}
	if t.State == record.Cancelled && s.Level >= since.WholeJobs {
		*j.CancelledCount(t)++
	}
	if j.Counted() { // the job counts its inputs
		s.unfinished.CountInputs(j, t, owed)
	}
	if t.State != record.Succeeded && j.FirstError == "" {
		j.FirstError = t.ID
	}
	s.endJob(j)
}

// endJob finishes a job if nothing is left to do. Call it after each change of the job. In an
// ordered job it also creates the fold tasks that are next.
func (s *State) endJob(j *record.Job) {
	if j.Resuming { // a retry is still bringing back its tasks
		return
	}
	if j.FoldsInTurn() && j.Finished == 0 {
		s.foldNext(j)
	}
	s.endStopped(j)
	hasTasksLeft := j.Begin == record.BeginLive || j.Succeeded+j.Failed < j.Total || j.Folded+j.FoldFailed < j.Folds
	if !j.Sealed || j.Finished != 0 || hasTasksLeft {
		return
	}
	s.unfinished.CountLostResults(j, s.Level)
	s.jobs.EndFailures(j)
	s.health.ForgetJob(j.ID)
	delete(s.folding, j.ID)
	if !j.Cancelled && j.Failed+j.FoldFailed == 0 { // no retry can open it again
		s.blobs.ReleaseJob(j, s.Clock)
		s.pipelines.Release(j)
	}
	s.pipelines.RecordCause(j)
	// The job is a stage that has not finished the hash of its earlier jobs. The first task of a
	// retry continues it.
	if j.WantsDigest() {
		j.Stage.Digest.State = record.DigestUnwanted
	}
	j.EndHold()
	j.Finished = max(s.Clock, 1) // 0 would mean that the job is open
	size := s.jobs.Close(j)
	s.retention.RetainJob(j, size, s.moment())
	s.emit(record.Effect{Kind: record.JobEnded, Job: j})
	if s.pipelines.IsHeld(j.ID) { // a later job of a pipeline may wait for it
		s.dependencies.Announce(j, s.Order, &s.pending.Ended)
	}
}

func (s *State) limitJob(c *record.LimitJob) record.Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < since.JobLimits:
		return record.Refuse(record.Invalid, "jobs can have a limit only from feature level %d on", since.JobLimits)
	case c.Concurrency > record.MaxJobConcurrency:
		return record.Refuse(record.Invalid, "the limit of running attempts is too high: use at most %d", record.MaxJobConcurrency)
	case j == nil:
		return record.Refuse(record.NotFound, "there is no job %s", c.ID)
	case j.Concurrency == c.Concurrency:
		return record.Result{Code: record.Duplicate}
	}
	j.Concurrency = c.Concurrency
	s.jobs.Update(j)
	if j.Finished != 0 {
		return record.Result{Code: record.OK}
	}
	s.applyJobLimit(j)
	return record.Result{Code: record.OK}
}

// A local farm ends with the command that has started it, so the unfinished job of a killed command
// would continue with the next farm in that folder. The command that starts that farm holds such a
// job instead. The scheduler only stores the attendance of a job and starts no task of a held one.

func (s *State) attendJob(c *record.AttendJob) record.Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < since.HeldJobs:
		return record.Refuse(record.Invalid, "jobs can be held only from feature level %d on", since.HeldJobs)
	case c.Attendance < record.Attended || c.Attendance > record.Held:
		return record.Refuse(record.Invalid, "the attendance of the job is unknown")
	case j == nil:
		return record.Refuse(record.NotFound, "there is no job %s", c.ID)
	case j.Attendance == c.Attendance, c.Attendance == record.Held && (j.Finished != 0 || j.Cancelled):
		return record.Result{Code: record.Duplicate}
	}
	changesLimit := j.Attendance == record.Held || c.Attendance == record.Held
	j.Attendance = c.Attendance
	s.jobs.Update(j)
	if j.Finished != 0 {
		return record.Result{Code: record.OK}
	}
	if changesLimit {
		s.applyJobLimit(j)
	}
	return record.Result{Code: record.OK}
}

// applyJobLimit passes a change of LimitOf on to the tasks of an unfinished job.
func (s *State) applyJobLimit(j *record.Job) {
	if j.Total == 0 { // a new job need not search all live tasks
		return
	}
	for _, t := range s.live.Where(func(t *record.Task) bool { return t.Job == j.ID && t.Placing.Joined() }) {
		// A waiting transaction can have a claim, a reserved share of the old limit.
		s.placement.Unclaim(&t.Placing)
		s.placement.SetJobLimit(&t.Placing, j.LimitOf(t), t.State == record.Running)
		if a := t.SecondAttempt(); a != nil {
			s.placement.SetJobLimit(&a.Placing, j.LimitOf(t), true)
		}
	}
	s.reviewClaims(func(t *record.Task) bool { return t.Job == j.ID })
}

// OpenJobs returns the jobs that are not finished, by ID.
func (s *State) OpenJobs() []*record.Job {
	return s.jobs.AllOpen()
}

// Jobs returns up to limit finished jobs by ID, beginning with from. The caller must not change
// them.
func (s *State) Jobs(from string, limit int) []*record.Job {
	return s.jobs.Finished(from, limit)
}
