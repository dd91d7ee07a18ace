package retention

import (
	"fmt"
	"strings"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A job keeps the record of a removed failure for its retry ([record.Handling]), but the user may
// have removed the task to free its ID. So a new task with that ID replaces the record.
//
// For example, a map submits the subtasks row-1 to row-4, so that a second map imports no row
// twice. row-3 fails, and the user removes it. From then on, whatever comes first runs the
// row: a retry of the job, or the second map. After the second map, the first job still counts a
// failure, because the new task can do other work, or fail too. Its retry finds that task gone, and
// repeats nothing.
//
// After the retry, the task row-3/r1 has the work, so row-3 keeps its ID, and the second map leaves
// that row out. If the user removes row-3/r1, a new task row-3 replaces both records.
//
// A job cannot do without its batches and folds, or without results. Such a record stays, and other
// work with its ID is refused. Below the level FreedIDs, each record keeps its ID.

// HoldOf decides what happens to a submission whose ID belongs to the task t. With Answering, t
// answers the submission, and nothing runs. With Yielding, a new task replaces t. With Refusing,
// the submission fails, because the job still needs t. The result is Answering if t is nil.
func (r *Store) HoldOf(t *record.Task, level uint64) record.IDHold {
	if level < since.FreedIDs || t == nil || t.Job == "" {
		return record.Answering
	}
	if t.State != record.Failed && t.State != record.Cancelled {
		return record.Answering
	}
	_, isBatch := record.FirstInputOf(t.ID, t.Job)
	isNeeded := isBatch || t.FoldOf != "" || t.StallsLoop()
	u, awaitsRetry := r.unfinished.Get(t.Job, t)
	switch {
	case !awaitsRetry && !isNeeded && t.Parent != "":
		return r.holdOfReplaced(t, level)
	// Dismissed means that a user has removed the task.
	case t.Handling != record.Dismissed:
		return record.Answering
	case isNeeded, u.HasResults():
		return record.Refusing
	case !awaitsRetry: // no record tells any more whether a client's task has results for some inputs
		return record.Refusing
	}
	return record.Yielding
}

// holdOfReplaced is HoldOf for a subtask that no retry of its job will handle.
func (r *Store) holdOfReplaced(t *record.Task, level uint64) record.IDHold {
	if t.State == record.Failed && t.Handling == record.Unhandled { // it is parked
		return record.Answering
	}
	// A cancelled task is never marked as Replaced. But a job that keeps it awaits its retry until
	// that retry has happened.
	isReplacedOrRemoved := t.Handling != record.Unhandled || r.live.Jobs.NeedsRecordOf(t, level)
	x := r.replacementsOf(t)
	switch {
	case x.removed != nil && x.areParts: // the other inputs can have results
		return record.Refusing
	case x.someStay:
		return record.Answering
	case x.removed == nil && !isReplacedOrRemoved:
		return record.Answering
	}
	return record.Yielding
}

// replacements describes the tasks that have the work of a subtask after the retries of its job.
type replacements struct {
	someStay bool         // one of them is not removed
	removed  *record.Task // one that is removed, and that a further retry would run
	areParts bool         // each has one of several inputs, with an ID such as row-3/0/r1
}

func (r *Store) replacementsOf(t *record.Task) (all replacements) {
	prefix := "t/" + t.ID + "/"
	var finished []*record.Task
	r.rec.Scan(prefix, "", func(key string, entry []byte) bool {
		x := record.MustTask(entry)
		if x.Parent != t.Parent || x.FoldOf != "" || !x.Replaces(t) {
			return true
		}
		finished = append(finished, x)
		all.areParts = strings.Contains(key[len(prefix):], "/")
		return all.areParts || x.State != record.Succeeded // its own subtasks follow, and can be many
	})
	all.someStay = r.live.HasDescendants(t.ID)
	for _, x := range finished {
		awaitsRetry := r.unfinished.Has(x.Job, x)
		isSuperseded := x.Handling != record.Unhandled || (x.State == record.Cancelled && !awaitsRetry)
		if x.Handling == record.Dismissed && awaitsRetry {
			all.removed = x
		} else if !isSuperseded {
			all.someStay = true
		}
	}
	return all
}

// YieldsID reports whether a new task can replace the record of a task, which can be nil.
func (r *Store) YieldsID(t *record.Task, level uint64) bool {
	return r.HoldOf(t, level) == record.Yielding
}

// HolderOf returns the task that has an ID, or nil if a new task can take that ID.
func (r *Store) HolderOf(id string, level uint64) *record.Task {
	if t := r.task(id); !r.YieldsID(t, level) {
		return t
	}
	return nil
}

// FindForClient returns the task that answers a client's submission, or else the record that the
// new task replaces. Both can be nil. A script that starts again submits all tasks of its sealed
// job once more. That job takes no new task, so its removed ones still answer.
func (r *Store) FindForClient(c *record.Submit, level uint64) (existing, replaced *record.Task) {
	t := r.task(c.ID)
	if !r.YieldsID(t, level) {
		return t, nil
	}
	j := r.live.Jobs.FindOpen(c.Job)
	takesTasks := j != nil && !j.Sealed
	if c.Job == t.Job && !takesTasks {
		return t, nil
	}
	return nil, t
}

// IsRepetition reports whether an existing task answers a client's submission.
func (r *Store) IsRepetition(c *record.Submit, level uint64) bool {
	existing, _ := r.FindForClient(c, level)
	return existing != nil
}

// FreeID removes the record that a new task replaces, unless that is nil. Call it only after all
// checks, so that a refused submission leaves the record to its job.
func (r *Store) FreeID(replaced *record.Task, at record.Moment) {
	if replaced == nil {
		return
	}
	// A further retry of the job would repeat the work of the new task.
	if x := r.replacementsOf(replaced).removed; x != nil {
		r.FreeID(x.In(r.rec), at)
	}
	r.RemoveRetained(replaced)
	r.ReleaseFinished(replaced, at)
}

// FreeIDOfSubtask is FreeID for an accepted subtask. Only a chosen ID can have a record.
func (r *Store) FreeIDOfSubtask(c *record.Submit, at record.Moment) {
	if at.Level >= since.FreedIDs && record.ValidID(c.ID, at.Level) {
		r.FreeID(r.task(c.ID), at)
	}
}

// ExplainEndedSubtasks adds a cause, which is a note for the user, to a successful task if it has
// submitted an ID under which nothing will run: its own, or the ID of a failed or cancelled task.
// children are those of the submits that create a task.
func (r *Store) ExplainEndedSubtasks(t *record.Task, submits, children []*record.Submit, level uint64) {
	if level < since.RecordedDrops || len(submits) == len(children) {
		return
	}
	for _, c := range submits {
		switch x := r.HolderOf(c.ID, level); {
		case x == t:
			t.AddCause("dropped: a subtask has the ID of this task, so it does not run")
		case x != nil && (x.State == record.Failed || x.State == record.Cancelled):
			t.AddCause(fmt.Sprintf("dropped: subtask %s does not run, because a %s task has this ID", c.ID, x.State))
		}
	}
}

// ReplacementIDAvailable checks the ID that the retry of a job derives from its task t. It refuses
// an ID that remains from an earlier task with the ID of t. The retry would take that task for its
// own, and the job would succeed without the input.
func (r *Store) ReplacementIDAvailable(id string, t *record.Task, level uint64) record.Result {
	if level < since.DistinctReplacements {
		return record.Result{Code: record.OK}
	}
	x := r.task(id)
	if x == nil || x.Replaces(t) || r.YieldsID(x, level) {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Conflict, `the retry of task %s needs the ID %s, which an earlier task has: use "farm task remove --force %[2]s", or remove its job`, t.ID, id)
}

// YieldsToReceipt reports whether a finished task can give its ID to a task that the farm revives
// from a receipt in the given namespace. That can be a fork of t.Namespace. In that case the
// receipt of t must be able to bring back its whole result.
func (r *Store) YieldsToReceipt(t *record.Task, namespace string, at record.Moment) bool {
	if !t.State.Final() || t.Job != "" || r.Needed(t.ID, at) {
		return false
	}
	result := record.ResultOf(t)
	return t.Namespace == namespace || (t.Facts.HasReceipt && !result.IsLarge && !result.HadFiles)
}

// FreeFoldID removes the fold task of an earlier task that had the ID of t. The fold of the task
// "a" is always "a/fold", so the new fold would overwrite that record.
func (r *Store) FreeFoldID(t *record.Task, at record.Moment) {
	if at.Level < since.DistinctFolds {
		return
	}
	if earlier := r.task(record.FoldID(t.ID)); earlier != nil && earlier.State.Final() {
		r.ForgetFinished(earlier, at)
	}
}

// isOverwritten reports whether an entry belongs to a fold task whose record a later fold with the
// same ID has overwritten. That happens below the level DistinctFolds. The test for a missing
// record applies at all levels: earlier releases panic there, so no node has applied such a log
// entry in another way.
func (r *Store) isOverwritten(id string, ended int64, at record.Moment) bool {
	if !record.IsFoldID(id) {
		return false
	}
	entry := r.rec.Get("t/" + id)
	if entry == nil {
		return true
	}
	return at.Level >= since.DistinctFolds && record.MustTask(entry).Finished != ended
}
