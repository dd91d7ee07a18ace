package retention

import (
	"fmt"
	"strings"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A finished task keeps its ID, so that a repeated submission runs nothing. This file has the
// exceptions, in which a new task can take the ID of a record.
//
// A user can remove a failed task of a job to free its ID. The job still keeps the record for its
// own retry, and only marks it as Dismissed ([record.Handling]). A new task with that ID then
// replaces the record.
//
// For example, a map submits the subtasks row-1 to row-4, so that a second map imports no row
// twice. row-3 fails, and the user removes it. From then on, whatever comes first runs the row: a
// retry of the job, or the second map. After the second map, the first job still counts a failure,
// because the new task can do other work, or fail too. Its retry finds that task gone, and repeats
// nothing.
//
// After the retry, the task row-3/r1 has the work, so row-3 keeps its ID, and the second map leaves
// that row out. If the user removes row-3/r1, a new task row-3 replaces both records.
//
// A job cannot do without its batches and folds, or without results. Such a record stays, and other
// work with its ID is refused. Below the level FreedIDs, each record keeps its ID.

// HoldOf decides what happens to a submission whose ID belongs to a task, which can be nil:
//
//	Answering   the task answers the submission, and nothing runs; also the result for nil
//	Yielding    a new task replaces it
//	Refusing    the submission fails, because the job still needs the task
func (r *Store) HoldOf(task *record.Task, level uint64) record.IDHold {
	if level < since.FreedIDs || task == nil || task.Job == "" {
		return record.Answering
	}
	if task.State != record.Failed && task.State != record.Cancelled {
		return record.Answering
	}
	_, isBatch := record.FirstInputOf(task.ID, task.Job)
	isNeeded := isBatch || task.FoldOf != "" || task.StallsLoop()
	// The job lists a task as unfinished until a retry has replaced it.
	unfinished, awaitsRetry := r.unfinished.Get(task.Job, task)
	switch {
	case !awaitsRetry && !isNeeded && task.Parent != "":
		return r.holdOfReplaced(task, level)
	case task.Handling != record.Dismissed: // no user has removed it
		return record.Answering
	case isNeeded, unfinished.HasResults():
		return record.Refusing
	case !awaitsRetry: // no record tells any more whether a client's task has results for some inputs
		return record.Refusing
	}
	return record.Yielding
}

// holdOfReplaced is HoldOf for a subtask that no retry of its job will handle, usually because a
// retry has replaced it already. The replacing tasks then decide.
func (r *Store) holdOfReplaced(task *record.Task, level uint64) record.IDHold {
	if task.State == record.Failed && task.Handling == record.Unhandled { // it is parked
		return record.Answering
	}
	// A cancelled task is never marked as Replaced. But if its job keeps it, and no longer lists it as
	// unfinished, then a retry has happened.
	isReplacedOrRemoved := task.Handling != record.Unhandled || r.live.Jobs.NeedsRecordOf(task, level)
	replacing := r.replacementsOf(task)
	switch {
	case replacing.removed != nil && replacing.areParts: // the other inputs can have results
		return record.Refusing
	case replacing.hasUnremoved:
		return record.Answering
	case replacing.removed == nil && !isReplacedOrRemoved:
		return record.Answering
	}
	return record.Yielding
}

// replacements describes the tasks that have the work of a subtask after the retries of its job.
type replacements struct {
	hasUnremoved bool         // one of them still stands for the work
	removed      *record.Task // one that a user has removed, and that a further retry would run; or nil
	areParts     bool         // each has one of several inputs, with an ID such as row-3/0/r1
}

// replacementsOf examines the tasks whose IDs begin with the ID of a subtask and a slash.
func (r *Store) replacementsOf(task *record.Task) (found replacements) {
	prefix := taskPrefix + task.ID + "/"
	var finished []*record.Task
	r.rec.Scan(prefix, "", func(key string, encoded []byte) (more bool) {
		other := record.MustDecodeTask(encoded)
		if other.Parent != task.Parent || other.FoldOf != "" || !other.Replaces(task) {
			return true
		}
		finished = append(finished, other)
		found.areParts = strings.Contains(key[len(prefix):], "/")
		// A succeeded replacement of the whole task is the last one. Only its own subtasks follow,
		// which can be many.
		return found.areParts || other.State != record.Succeeded
	})
	found.hasUnremoved = r.live.HasDescendants(task.ID)
	for _, replacement := range finished {
		awaitsRetry := r.unfinished.Has(replacement.Job, replacement)
		isSuperseded := replacement.Handling != record.Unhandled || (replacement.State == record.Cancelled && !awaitsRetry)
		if replacement.Handling == record.Dismissed && awaitsRetry {
			found.removed = replacement
		} else if !isSuperseded {
			found.hasUnremoved = true
		}
	}
	return found
}

// YieldsID reports whether a new task can replace the record of a task, which can be nil.
func (r *Store) YieldsID(task *record.Task, level uint64) bool {
	return r.HoldOf(task, level) == record.Yielding
}

// HolderOf returns the task that has an ID, or nil if a new task can take that ID.
func (r *Store) HolderOf(id string, level uint64) *record.Task {
	if task := r.task(id); !r.YieldsID(task, level) {
		return task
	}
	return nil
}

// FindForClient returns the task that answers a client's submission, or else the record that the
// new task replaces. Both can be nil. A script that starts again submits all tasks of its sealed
// job once more. That job takes no new task, so its removed ones still answer.
func (r *Store) FindForClient(submit *record.Submit, level uint64) (existing, replaced *record.Task) {
	task := r.task(submit.ID)
	if !r.YieldsID(task, level) {
		return task, nil
	}
	job := r.live.Jobs.FindOpen(submit.Job)
	takesTasks := job != nil && !job.Sealed
	if submit.Job == task.Job && !takesTasks {
		return task, nil
	}
	return nil, task
}

// IsRepetition reports whether an existing task answers a client's submission.
func (r *Store) IsRepetition(submit *record.Submit, level uint64) bool {
	existing, _ := r.FindForClient(submit, level)
	return existing != nil
}

// FreeID removes the record that a new task replaces, unless that is nil. Call it only after all
// checks, so that a refused submission leaves the record to its job.
func (r *Store) FreeID(replaced *record.Task, at record.Moment) {
	if replaced == nil {
		return
	}
	// A further retry of the job would repeat the work of the new task.
	if removed := r.replacementsOf(replaced).removed; removed != nil {
		r.FreeID(removed.In(r.rec), at)
	}
	r.ForgetFinished(replaced, at)
}

// FreeIDOfSubtask is FreeID for an accepted subtask. Only a chosen ID can have a record.
func (r *Store) FreeIDOfSubtask(submit *record.Submit, at record.Moment) {
	// ValidID accepts only the IDs that a user can choose, and not those derived from the parent.
	if at.Level >= since.FreedIDs && record.ValidID(submit.ID, at.Level) {
		r.FreeID(r.task(submit.ID), at)
	}
}

// ExplainEndedSubtasks adds a cause, which is a note for the user, to a successful task if it has
// submitted an ID under which nothing will run: its own, or the ID of a failed or cancelled task.
// children are those of the submits that create a task.
func (r *Store) ExplainEndedSubtasks(task *record.Task, submits, children []*record.Submit, level uint64) {
	if level < since.RecordedDrops || len(submits) == len(children) {
		return
	}
	for _, submit := range submits {
		switch holder := r.HolderOf(submit.ID, level); {
		case holder == task:
			task.AddCause("dropped: a subtask has the ID of this task, so it does not run")
		case holder != nil && (holder.State == record.Failed || holder.State == record.Cancelled):
			task.AddCause(fmt.Sprintf("dropped: subtask %s does not run, because a %s task has this ID", submit.ID, holder.State))
		}
	}
}

// ReplacementIDAvailable checks the ID that the retry of a job derives from a failed task, such as
// row-3/r1 from row-3. It refuses an ID that remains from the retry of an earlier row-3. The retry
// would take that task for its own, and the job would succeed without the input.
func (r *Store) ReplacementIDAvailable(id string, task *record.Task, level uint64) record.Result {
	if level < since.DistinctReplacements {
		return record.Result{Code: record.OK}
	}
	holder := r.task(id)
	if holder == nil || holder.Replaces(task) || r.YieldsID(holder, level) {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Conflict, `the retry of task %s needs the ID %s, which an earlier task has: use "farm task remove --force %[2]s", or remove its job`, task.ID, id)
}

// YieldsToReceipt reports whether a finished task can give its ID to a task that the farm revives
// from a receipt in the given namespace. That can be a fork of the task's namespace. In that case
// the task's own receipt must be able to bring back its whole result.
func (r *Store) YieldsToReceipt(task *record.Task, namespace string, at record.Moment) bool {
	if !task.State.Final() || task.Job != "" || r.Needed(task.ID, at) {
		return false
	}
	result := record.ResultOf(task)
	return task.Namespace == namespace || (task.Facts.HasReceipt && !result.IsLarge && !result.HadFiles)
}

// FreeFoldID removes the fold task of an earlier task that had the same ID as the given one. The
// fold of the task "a" is always "a/fold", so the new fold would overwrite that record.
func (r *Store) FreeFoldID(task *record.Task, at record.Moment) {
	if at.Level < since.DistinctFolds {
		return
	}
	if earlier := r.task(record.FoldID(task.ID)); earlier != nil && earlier.State.Final() {
		r.ForgetFinished(earlier, at)
	}
}

// isOverwritten reports whether an entry belongs to a fold task whose record a later fold with the
// same ID has overwritten, or has taken along when it expired. Only levels below DistinctFolds
// create such entries. The test for a missing record needs no feature level: earlier releases panic
// there, so no node has applied such a log entry in another way.
func (r *Store) isOverwritten(id string, ended int64, at record.Moment) bool {
	if !record.IsFoldID(id) {
		return false
	}
	encoded := r.rec.Get(taskPrefix + id)
	if encoded == nil {
		return true
	}
	return at.Level >= since.DistinctFolds && record.MustDecodeTask(encoded).Finished != ended
}
