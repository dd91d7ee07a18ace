package scheduler

import "strings"

// A job keeps the record of a removed failure (see job_failure.go), but the user may have removed the
// task to free its ID. So a new task with that ID replaces the record.
//
// For example, a map submits the subtasks row-1 to row-4, so that a second map imports no row twice.
// row-3 fails, and the user removes it. From then on, whatever comes first runs the row: a retry of
// the job, or the second map. After the second map, the first job still counts a failure, because the
// new task can do other work, or fail too. Its retry finds that task gone, and repeats nothing.
//
// After the retry, the task row-3/r1 has the work, so row-3 keeps its ID, and the second map leaves that
// row out. If the user removes row-3/r1, a new task row-3 replaces both records.
//
// A job cannot do without its batches and folds, or without results. Such a record stays, and other
// work with its ID is refused. Below the level freedIDs, each record keeps its ID.

// idHold is the outcome of a submission whose ID belongs to an earlier task.
type idHold uint8

const (
	answering idHold = iota // the earlier task answers, and nothing runs again
	yielding                // a new task replaces the earlier one
	refusing                // the submission fails, because the job still needs the earlier task
)

// holdOf returns answering if t is nil.
func (r *retentionStore) holdOf(t *TaskRecord, level uint64) idHold {
	if level < freedIDs || t == nil || t.Job == "" {
		return answering
	}
	if t.State != Failed && t.State != Cancelled {
		return answering
	}
	_, isBatch := firstInputOf(t.ID, t.Job)
	isNeeded := isBatch || t.FoldOf != "" || t.stallsLoop()
	u, awaitsRetry := r.unfinished.get(t.Job, t)
	switch {
	case !awaitsRetry && !isNeeded && t.Parent != "":
		return r.holdOfReplaced(t, level)
	case t.handling != Dismissed:
		return answering
	case isNeeded, u.hasResults():
		return refusing
	case !awaitsRetry: // no record tells any more whether a client's task has results for some inputs
		return refusing
	}
	return yielding
}

// holdOfReplaced is holdOf for a subtask that no retry of its job will handle.
func (r *retentionStore) holdOfReplaced(t *TaskRecord, level uint64) idHold {
	if t.State == Failed && t.handling == Unhandled { // it is parked
		return answering
	}
	// A cancelled task is never marked as Replaced. But a job that keeps it awaits its retry until that retry has happened.
	isReplacedOrRemoved := t.handling != Unhandled || r.live.jobs.jobKeeps(t, level)
	x := r.replacementsOf(t)
	switch {
	case x.removed != nil && x.areParts: // the other inputs can have results
		return refusing
	case x.someStay:
		return answering
	case x.removed == nil && !isReplacedOrRemoved:
		return answering
	}
	return yielding
}

// replacements describes the tasks that have the work of a subtask after the retries of its job.
type replacements struct {
	someStay bool        // one of them is not removed
	removed  *TaskRecord // one that is removed, and that a further retry would run
	areParts bool        // each has one of several inputs, with an ID such as row-3/0/r1
}

func (r *retentionStore) replacementsOf(t *TaskRecord) (all replacements) {
	prefix := "t/" + t.ID + "/"
	var finished []*TaskRecord
	r.rec.Scan(prefix, "", func(key string, record []byte) bool {
		x := mustTask(record)
		if x.Parent != t.Parent || x.FoldOf != "" || !x.replaces(t) {
			return true
		}
		finished = append(finished, x)
		all.areParts = strings.Contains(key[len(prefix):], "/")
		return all.areParts || x.State != Succeeded // its own subtasks follow, and can be many
	})
	all.someStay = r.live.descendants[t.ID] > 0
	for _, x := range finished {
		awaitsRetry := r.unfinished.has(x.Job, x)
		isSuperseded := x.handling != Unhandled || (x.State == Cancelled && !awaitsRetry)
		if x.handling == Dismissed && awaitsRetry {
			all.removed = x
		} else if !isSuperseded {
			all.someStay = true
		}
	}
	return all
}

// yieldsID reports whether a new task can replace the record of a task, which can be nil.
func (r *retentionStore) yieldsID(t *TaskRecord, level uint64) bool {
	return r.holdOf(t, level) == yielding
}

// HolderOf returns the task that has an ID, or nil if a new task can take that ID.
func (s *State) HolderOf(id string) *TaskRecord { return s.retention.holderOf(id, s.Level) }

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
	if x := r.replacementsOf(replaced).removed; x != nil {
		r.freeID(x.in(r.rec), at)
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

// keptByJob refuses other work with the ID of a task that cannot be replaced. No list shows the
// removed failure, so nobody would notice that the work has not run.
func keptByJob(t *TaskRecord) Result {
	return refuse(Conflict, "job %s still needs its removed task %s: retry that job, or use another ID", t.Job, t.ID)
}
