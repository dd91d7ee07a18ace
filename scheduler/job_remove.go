package scheduler

import (
	"farm/internal/work/names"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The removal of a job takes effect at once: RemoveJob replaces the job's record by a record
// R/<job>, so that nothing can open the job again. Its tasks can be too many for one log entry.
// Each entry therefore removes some, until the removal has passed all its stages. Until then no new
// job can have the ID.

// removeJob removes a finished job, and begins the removal of its tasks.
func (s *State) removeJob(cmd *record.RemoveJob) record.Result {
	job := s.Job(cmd.ID)
	switch {
	case s.Level < since.RemovedJobs:
		return record.Refuse(record.Invalid, "jobs can be removed only from feature level %d on", since.RemovedJobs)
	case s.BeingRemoved(cmd.ID):
		return record.Result{Code: record.Duplicate}
	case job == nil:
		return record.Refuse(record.NotFound, "there is no job %s", cmd.ID)
	case !isFinished(job):
		return record.Refuse(record.Conflict, "job %s has not ended: wait for it, or cancel it first", cmd.ID)
	case s.removals.Len() >= record.MaxJobs:
		return record.NoRoom("%d jobs are being removed, which is the limit", s.removals.Len())
	}
	// The removal must look only at the tasks that have ended since the job was created.
	removal := &active.Removal{
		Job: job.ID, By: job.By, Created: job.Created, Began: s.Clock,
		Entry: s.retention.FirstEntrySince(job.Created),
	}
	if r := record.FirstRefusal(s.pipelines.RemovalAllowed(job), s.removalAllowed(removal)); r.Code != record.OK {
		return r
	}
	s.retention.RemoveJobEntry(job)
	s.retention.DeleteJob(job.ID, s.moment())
	s.blobs.ReleaseJob(job, s.Clock)
	s.blobs.Files.DropSpares(job.Attached) // its program and shared files are not kept for reuse
	s.blobs.Chunks.EndUploadsOfJob(job.ID, s.Level)
	// Remove the task that has reset the variables of the fold too. Otherwise a new job with the
	// same ID would take it for its own, and continue these variables.
	begin := s.Task(names.BeginID(job.ID))
	beganFold := begin != nil && begin.State.Final() && begin.Namespace == job.Fold && begin.Job == "" && begin.By == job.By
	if beganFold && !s.retention.Needed(begin.ID, s.moment()) {
		s.retention.RemoveRetained(begin)
		s.retention.ReleaseFinished(begin, s.moment())
	}
	s.removals.Add(removal)
	s.advanceRemoval(removal)
	return record.Result{Code: record.OK}
}

// removalAllowed checks that the removal of a job takes no live task with it, and no finished task
// on which a live task depends.
func (s *State) removalAllowed(removal *active.Removal) record.Result {
	isOwned := func(t *record.Task) bool { return removal.Owns(t, s.Level) }
	if live := s.live.Where(isOwned); len(live) > 0 {
		return record.Refuse(record.Conflict, "job %s has submitted task %s, which has not ended: wait for it, or cancel it first", removal.Job, live[0].ID)
	}
	isFinishedAndOwned := func(id string) bool { return s.tasks.Live(id) == nil && isOwned(s.Task(id)) }
	if needed := s.dependencies.LastNeeded(isFinishedAndOwned); needed != "" {
		return record.Refuse(record.Conflict, "an unfinished task depends on task %s of job %s: wait for it, or cancel it first", needed, removal.Job)
	}
	return record.Result{Code: record.OK}
}

// continueJobRemoval continues the first of the removals that earlier log entries have begun.
func (s *State) continueJobRemoval() {
	if removal := s.removals.First(); removal != nil {
		s.advanceRemoval(removal)
	}
}

// advanceRemoval removes about active.RemovalWork further records and chunks of a removed job.
func (s *State) advanceRemoval(removal *active.Removal) {
	for work := 0; work < active.RemovalWork && removal.Stage != active.RemovalDone; {
		switch removal.Stage {
		// These stages search the three places in which finished tasks are listed.
		case active.RemovingListed, active.RemovingClassEntries, active.RemovingKept:
			work += s.retention.RemoveTasksOfJob(removal, s.moment())
		default:
			work += removal.RemoveRecords(s.rec)
		}
	}
	s.removals.Update(removal)
}

// BeingRemoved reports whether tasks of a removed job may remain.
func (s *State) BeingRemoved(job string) bool {
	return s.removals.Find(job) != nil
}

// HolderOf returns the task that has an ID, or nil if a new task can take that ID.
func (s *State) HolderOf(id string) *record.Task { return s.retention.HolderOf(id, s.Level) }

// refuseKeptByJob refuses a submission whose ID belongs to a failed task that a user has removed,
// but that its job still needs. The code Duplicate would not do: no list shows that task, so nobody
// would notice that the new work has not run.
func refuseKeptByJob(task *record.Task) record.Result {
	return record.Refuse(record.Conflict, "job %s still needs its removed task %s: retry that job, or use another ID", task.Job, task.ID)
}
