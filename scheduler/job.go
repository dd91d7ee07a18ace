package scheduler

import (
	"bytes"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A client opens a job, submits its tasks, and seals it. The end of each task reaches
// countTaskInJob, which updates the counts and hands results to the fold. finishJobIfDone follows
// every change, and finishes the job when it is sealed and nothing is left to do.
//
// A job can have a fold, which combines the results of its tasks in the variables of a namespace.
// Each task with results gets a fold task there; see job_fold.go.
//
// For example, a map of 1,000 inputs has ten tasks and a fold. It ends when the client has sealed
// it, the ten tasks have ended, and so have their ten fold tasks, in whatever order that happens.

// openJob creates a job without tasks.
func (s *State) openJob(cmd *record.OpenJob) record.Result {
	if s.Job(cmd.ID) != nil {
		return record.Result{Code: record.Duplicate}
	}
	switch {
	case !record.ValidID(cmd.ID, s.Level) || (cmd.Fold != "" && !record.ValidName(cmd.Fold)):
		return record.Refuse(record.Invalid, "a job id or namespace is not a name: %q, %q", cmd.ID, cmd.Fold)
	case len(cmd.Body) > record.MaxBodyBytes:
		return record.Refuse(record.Limit, "the job's body has %d bytes, the limit is %d", len(cmd.Body), record.MaxBodyBytes)
	case s.BeingRemoved(cmd.ID):
		return record.Refuse(record.Conflict, "an earlier job %s is being removed: try again when that has ended", cmd.ID)
	case s.jobs.CountOpen() >= record.MaxJobs:
		return record.RefuseTemporarily("%d jobs are open, which is the limit", s.jobs.CountOpen())
	}
	if r := record.FirstRefusal(s.jobWorkAllowed(cmd), s.pipelines.OpenAllowed(cmd, s.Level)); r.Code != record.OK {
		return r
	}
	s.blobs.Hold(cmd.Attached)
	job := &record.Job{
		ID:       cmd.ID,
		Attached: cmd.Attached,
		Body:     bytes.Clone(cmd.Body),
		Fold:     cmd.Fold,
		By:       s.access.Actor,
		Created:  s.Clock,
		Ordered:  cmd.Ordered && cmd.Fold != "",
		Guard:    newFoldGuard(cmd, s.Level),
	}
	if cmd.PlansFold && job.Ordered && job.Guard != nil && s.Level >= since.PlannedFolds {
		job.Plan = &record.FoldPlan{}
	}
	s.pipelines.Link(job, cmd)
	s.jobs.Add(job)
	s.jobs.Touch(job)
	s.awaitBegin(job) // the task that resets the variables of its fold
	return record.Result{Code: record.OK}
}

// isFinished reports whether a job has ended, and no retry has opened it again.
func isFinished(job *record.Job) bool { return job.Finished != 0 }

// sealJob records that the client submits no further tasks. It first checks that the job has
// received all that the client has sent: by the number of inputs if the command has that number,
// and otherwise by the number of tasks.
func (s *State) sealJob(cmd *record.SealJob) record.Result {
	job := s.jobs.FindOpen(cmd.ID)
	switch {
	case job == nil && s.jobs.HasFinished(cmd.ID):
		s.jobs.SealStopped(cmd) // a job can reach its limit of failed inputs before its client seals it
		return record.Result{Code: record.Duplicate}
	case job == nil:
		return record.Refuse(record.NotFound, "there is no job %s", cmd.ID)
	case job.Sealed && job.Round > 0:
		// Round counts the retries of the job. They have added tasks, so Total no longer fits the
		// client's number.
		return record.Result{Code: record.Duplicate}
	case cmd.Inputs > 0 && s.Level >= since.WholeJobs:
		if job.Inputs != cmd.Inputs {
			return record.Refuse(record.Conflict, "job %s has %d inputs, not %d", cmd.ID, job.Inputs, cmd.Inputs)
		}
	case job.Total-job.Spawned != cmd.Total: // Spawned counts the subtasks, which the client does not know
		return record.Refuse(record.Conflict, "job %s has %d tasks, not %d", cmd.ID, job.Total-job.Spawned, cmd.Total)
	}
	if r := s.pipelines.SealAllowed(job); r.Code != record.OK {
		return r
	}
	job.Sealed = true
	s.jobs.Touch(job)
	s.finishJobIfDone(job)
	return record.Result{Code: record.OK}
}

// cancelJob cancels an open job and its live tasks.
func (s *State) cancelJob(cmd *record.CancelJob) record.Result {
	job := s.jobs.FindOpen(cmd.ID)
	if job == nil {
		if s.jobs.HasFinished(cmd.ID) {
			return record.Result{Code: record.Duplicate, Detail: "the job is finished"}
		}
		return record.Refuse(record.NotFound, "there is no job %s", cmd.ID)
	}
	s.markCancelled(job)
	s.jobs.ForgetFailures(job) // the limit of failed inputs is no longer the reason for the end
	if s.Level >= since.WorkBudgets {
		job.Stop.SweepFrom = firstOrder
		s.sweepJob(job)
	} else {
		for _, task := range s.live.Where(func(t *record.Task) bool { return t.Job == cmd.ID }) {
			s.cancelTask(task)
		}
	}
	s.cancelBegin(job)
	s.finishJobIfDone(job)
	return record.Result{Code: record.OK}
}

// markCancelled lets an open job end as cancelled. The caller cancels its tasks.
func (s *State) markCancelled(job *record.Job) {
	// A retry must know whether the job had received all its inputs.
	if s.Level >= since.WholeJobs && !job.Cancelled {
		job.AtCancel = record.EndMissing
		if job.Sealed {
			job.AtCancel = record.EndReceived
		}
	}
	job.Sealed = true
	job.Cancelled = true
	job.Resuming = false
	s.jobs.Touch(job)
	s.stopFolding(job)
}

// countTaskInJob updates a job when one of its tasks has ended. job is nil if the job has finished.
func (s *State) countTaskInJob(job *record.Job, task *record.Task) {
	if job == nil {
		return
	}
	s.jobs.Touch(job)
	s.countForFailureLimit(job, task)
	if s.Level >= since.PacedJobs { // its recent speed
		job.Pace.Add(task)
	}
	if s.Level >= since.Speculation { // the typical duration, by which stragglers are found
		job.Durations.Add(task)
	}
	isFoldTask := task.FoldOf != ""
	owesFold := false // the task's results are left for a retry of the job to fold
	switch {
	case isFoldTask && task.State == record.Succeeded:
		job.Folded++
		if task.InputsDone > 0 || job.LastFold == "" || s.Level < since.ValuedFolds {
			// A fold task without results does not replace one that had some.
			job.LastFold = task.ID
		}
		if task.InputsDone > 0 {
			job.RecordFolded(task, s.Level)
		}
	case isFoldTask:
		job.FoldFailed++
		job.SkipFailedRefold(task)
	case task.State == record.Succeeded:
		job.Succeeded++
		if job.Stage != nil && s.Level >= since.PassedFiles && task.Options.WorkKind().Has(kinds.Bundles) {
			job.Stage.Treatment.Add(task.Outcome)
		}
		owesFold = !s.foldResults(job, task)
	default: // failed or cancelled
		job.Failed++
		if task.InputsDone > 0 { // some of its inputs have results
			owesFold = !s.foldResults(job, task)
		} else if job.Ordered && !job.CutsOff(task) {
			// The task has no results, but must pass on its turn in the fold.
			s.jobs.QueueResults(job, task, false /* results */, s.Level)
		}
	}
	if task.State == record.Cancelled && s.Level >= since.WholeJobs {
		*job.CancelledCount(task)++
	}
	if job.Counted() {
		s.unfinished.CountInputs(job, task, owesFold)
	}
	if task.State != record.Succeeded && job.FirstError == "" {
		job.FirstError = task.ID
	}
	s.finishJobIfDone(job)
}

// finishJobIfDone finishes a job if nothing is left to do. Call it after each change of the job. In
// an ordered job it also creates the fold tasks that are next.
func (s *State) finishJobIfDone(job *record.Job) {
	if job.Resuming { // a retry is still bringing back its tasks
		return
	}
	if job.FoldsInTurn() && !isFinished(job) {
		s.foldNext(job)
	}
	s.cancelIfStopped(job)
	hasTasksLeft := job.Begin == record.BeginLive || job.Succeeded+job.Failed < job.Total || job.Folded+job.FoldFailed < job.Folds
	if !job.Sealed || isFinished(job) || hasTasksLeft {
		return
	}
	// Nothing is left to do. Release what only an open job needs, and close the job.
	s.unfinished.CountLostResults(job, s.Level)
	s.jobs.EndFailures(job)
	s.health.ForgetJob(job.ID)
	delete(s.jobsToContinue, job.ID)
	if !job.Cancelled && job.Failed+job.FoldFailed == 0 { // no retry can open it again
		s.blobs.ReleaseJob(job, s.Clock)
		s.pipelines.Release(job)
	}
	s.pipelines.RecordCause(job)
	// A stage of a pipeline computes its digest, a hash of its earlier jobs, only while it is open.
	// The first task of a retry continues the digest.
	if job.WantsDigest() {
		job.Stage.Digest.State = record.DigestUnwanted
	}
	job.EndHold()
	job.Finished = max(s.Clock, 1) // 0 would mean that the job is open
	size := s.jobs.Close(job)
	s.retention.RetainJob(job, size, s.moment())
	s.retention.ListSpentStages(job, s.moment())
	s.emit(record.Effect{Kind: record.JobEnded, Job: job})
	if s.pipelines.IsHeld(job.ID) { // a later job of a pipeline may wait for it
		s.dependencies.QueueJobEvent(job, s.Order, &s.pending.Ended)
	}
}

// limitJob sets how many attempts of a job can run at the same time.
func (s *State) limitJob(cmd *record.LimitJob) record.Result {
	job := s.Job(cmd.ID)
	switch {
	case s.Level < since.JobLimits:
		return record.Refuse(record.Invalid, "jobs can have a limit only from feature level %d on", since.JobLimits)
	case cmd.Concurrency > record.MaxJobConcurrency:
		return record.Refuse(record.Invalid, "the limit of running attempts is too high: use at most %d", record.MaxJobConcurrency)
	case job == nil:
		return record.Refuse(record.NotFound, "there is no job %s", cmd.ID)
	case job.Concurrency == cmd.Concurrency:
		return record.Result{Code: record.Duplicate}
	}
	job.Concurrency = cmd.Concurrency
	s.jobs.Update(job)
	if !isFinished(job) {
		s.applyJobLimit(job)
	}
	return record.Result{Code: record.OK}
}

// attendJob sets the attendance of a job, which tells whether the job may run without a client.
//
// A local farm ends with the command that has started it, so the unfinished job of a killed command
// would continue with the next farm in that folder. The command that starts that farm holds such a
// job instead. The scheduler only stores the attendance, and starts no task of a held job.
func (s *State) attendJob(cmd *record.AttendJob) record.Result {
	job := s.Job(cmd.ID)
	switch {
	case s.Level < since.HeldJobs:
		return record.Refuse(record.Invalid, "jobs can be held only from feature level %d on", since.HeldJobs)
	case cmd.Attendance < record.Attended || cmd.Attendance > record.Held:
		return record.Refuse(record.Invalid, "the attendance of the job is unknown")
	case job == nil:
		return record.Refuse(record.NotFound, "there is no job %s", cmd.ID)
	case job.Attendance == cmd.Attendance:
		return record.Result{Code: record.Duplicate}
	case cmd.Attendance == record.Held && (isFinished(job) || job.Cancelled): // nothing is left to hold
		return record.Result{Code: record.Duplicate}
	}
	// To the placement, a held job is one whose limit allows no attempt.
	changesLimit := job.Attendance == record.Held || cmd.Attendance == record.Held
	job.Attendance = cmd.Attendance
	s.jobs.Update(job)
	if changesLimit && !isFinished(job) {
		s.applyJobLimit(job)
	}
	return record.Result{Code: record.OK}
}

// applyJobLimit passes a change of [record.Job.LimitOf] on to the tasks of an unfinished job.
func (s *State) applyJobLimit(job *record.Job) {
	if job.Total == 0 { // a new job need not search all live tasks
		return
	}
	for _, task := range s.live.Where(func(t *record.Task) bool { return t.Job == job.ID && t.Placing.Joined() }) {
		// A waiting transaction can have a claim, a reserved share of the old limit.
		s.placement.Unclaim(&task.Placing)
		s.placement.SetJobLimit(&task.Placing, job.LimitOf(task), task.State == record.Running)
		if second := task.SecondAttempt(); second != nil {
			s.placement.SetJobLimit(&second.Placing, job.LimitOf(task), true /* booked */)
		}
	}
	s.reviewClaims(func(t *record.Task) bool { return t.Job == job.ID })
}

// OpenJobs returns the jobs that are not finished, by ID.
func (s *State) OpenJobs() []*record.Job {
	return s.jobs.AllOpen()
}

// Jobs returns up to limit finished jobs in the order of their IDs, beginning at firstID. The
// caller must not change them.
func (s *State) Jobs(firstID string, limit int) []*record.Job {
	return s.jobs.Finished(firstID, limit)
}
