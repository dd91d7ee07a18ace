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
	// The removal must look only at the tasks that have ended since the job was created.
	x := &active.Removal{Job: j.ID, By: j.By, Created: j.Created, Began: s.Clock, Entry: s.retention.FirstEntrySince(j.Created)}
	if r := record.FirstRefusal(s.pipelines.RemovalAllowed(j), s.removalAllowed(x)); r.Code != record.OK {
		return r
	}
	s.retention.RemoveJobEntry(j)
	s.retention.DeleteJob(j.ID, s.moment())
	s.blobs.ReleaseJob(j, s.Clock)
	s.blobs.Files.DropSpares(j.Attached) // its program and shared files are not kept for reuse
	s.blobs.Chunks.EndUploadsOfJob(j.ID, s.Level)
	t := s.Task(names.BeginID(j.ID)) // the task that has reset the variables of its fold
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

// stepRemoval continues a removal with about active.RemovalWork records and chunks.
func (s *State) stepRemoval(x *active.Removal) {
	for work := 0; work < active.RemovalWork && x.Stage != active.RemovalDone; {
		switch x.Stage {
		// These stages search the three places in which finished tasks are listed.
		case active.RemovingListed, active.RemovingClassEntries, active.RemovingKept:
			work += s.retention.RemoveTasksOfJob(x, s.moment())
		default:
			work += x.RemoveRecords(s.rec)
		}
	}
	s.removals.Update(x)
}

// BeingRemoved reports whether tasks of a removed job may remain.
func (s *State) BeingRemoved(job string) bool {
	return s.removals.Find(job) != nil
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

// keptByJob refuses a submission whose ID belongs to a failed task that a user has removed, but
// that its job still needs. The code Duplicate would not do: no list shows that task, so nobody
// would notice that the new work has not run.
func keptByJob(t *record.Task) record.Result {
	return record.Refuse(record.Conflict, "job %s still needs its removed task %s: retry that job, or use another ID", t.Job, t.ID)
}
