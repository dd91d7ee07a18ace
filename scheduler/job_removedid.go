package scheduler

import "fmt"

// A job keeps the record of a removed failure (see job_failure.go), but the user may have removed the
// task to free its ID. So a new task with that ID replaces the record.
//
// For example, a map submits the subtasks row-1 to row-4, so that a second map imports no row twice.
// row-3 fails, and the user removes it. From then on, whatever comes first runs the row: a retry of
// the job, or the second map. After the second map, the first job still counts a failure, because the
// new task can do other work, or fail too. Its retry finds that task gone, and repeats nothing.
//
// After the retry, the task row-3/r1 has the work, so row-3 keeps its ID, and the second map leaves that
// row out. If the user removes the failed row-3/r1, a new task row-3 replaces both records.
//
// A job cannot do without its batches and folds, or without results. Such a record stays, and other
// work with its ID is refused. Below the level freedIDs, each record keeps its ID.

// yieldsID reports whether a new task can replace the record of a task, which can be nil.
func (r *retentionStore) yieldsID(t *TaskRecord, level uint64) bool {
	if level >= freedIDs && t != nil && t.handling == Replaced {
		x := r.replacementOf(t)
		return x.isRemovedFromJob(level) && r.yieldsID(x, level)
	}
	if !t.isRemovedFromJob(level) || t.FoldOf != "" || t.stallsLoop() {
		return false
	}
	if _, isBatch := firstInputOf(t.ID, t.Job); isBatch {
		return false
	}
	u, awaitsRetry := r.unfinished.get(t.Job, t)
	if !awaitsRetry { // no record tells any more whether a client's task has results for some inputs
		return t.Parent != "" && !r.guardsReplacement(t)
	}
	return !u.hasResults()
}

// guardsReplacement reports whether the work of a subtask has passed to a task that nobody has removed.
func (r *retentionStore) guardsReplacement(t *TaskRecord) bool {
	x := r.replacementOf(t)
	return x != nil && x.handling == Unhandled
}

// replacementOf returns the newest task that the retries of a job have created for a subtask, or nil.
func (r *retentionStore) replacementOf(t *TaskRecord) *TaskRecord {
	j := r.job(t.Job)
	if j == nil || t.Parent == "" {
		return nil
	}
	for round := j.Round; round > 0; round-- {
		if x := r.task(fmt.Sprintf("%s/r%d", t.ID, round)); x != nil && x.replaces(t) {
			return x
		}
	}
	return nil
}

// isRemovedFromJob reports whether the rules of this file apply to a task, which can be nil.
func (t *TaskRecord) isRemovedFromJob(level uint64) bool {
	return level >= freedIDs && t != nil && t.handling == Dismissed
}

// holderOf returns the task that has an ID, or nil if a new task can take that ID.
func (r *retentionStore) holderOf(id string, level uint64) *TaskRecord {
	if t := r.task(id); !r.yieldsID(t, level) {
		return t
	}
	return nil
}

// findForClient returns the task that answers a client's submission, or else the record that the new
// task replaces. Both can be nil. A script that starts again submits all tasks of its sealed job once
// more. That job takes no new task, so its removed ones still answer.
func (r *retentionStore) findForClient(c *Submit, level uint64) (existing, replaced *TaskRecord) {
	t := r.task(c.ID)
	if !r.yieldsID(t, level) {
		return t, nil
	}
	j := r.live.jobs.open[c.Job]
	takesTasks := j != nil && !j.Sealed
	if c.Job == t.Job && !takesTasks {
		return t, nil
	}
	return nil, t
}

// isRepetition reports whether an existing task answers a client's submission.
func (r *retentionStore) isRepetition(c *Submit, level uint64) bool {
	existing, _ := r.findForClient(c, level)
	return existing != nil
}

// freeID removes the record that a new task replaces, unless that is nil. Call it only after all
// checks, so that a refused submission leaves the record to its job.
func (r *retentionStore) freeID(replaced *TaskRecord, at moment) {
	if replaced == nil {
		return
	}
	// A further retry of the job would repeat the work of the new task.
	if x := r.replacementOf(replaced); r.yieldsID(x, at.level) {
		r.freeID(x, at)
	}
	r.removeRetained(replaced)
	r.releaseFinished(replaced, at)
}

// freeIDOfSubtask is freeID for an accepted subtask. Only a chosen ID can have a record.
func (r *retentionStore) freeIDOfSubtask(c *Submit, at moment) {
	if at.level >= freedIDs && validID(c.ID, at.level) {
		r.freeID(r.task(c.ID), at)
	}
}

// keptByJob refuses other work with the ID of a removed task that cannot be replaced. No list shows
// that task, so nobody would notice that the work has not run.
func keptByJob(t *TaskRecord) Result {
	return refuse(Conflict, "job %s still needs its removed task %s: use another ID", t.Job, t.ID)
}
