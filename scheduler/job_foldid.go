package scheduler

import "strings"

// The ID of a fold task follows from the ID of the task whose results it folds, and the fold task can outlive that
// task. For example, a nightly job submits the task "a" with a Keep of one hour. In the next night "a" is free, but
// "a/fold" stays for a week. Two tasks must never share a record, so from the level distinctFolds on:
//
//   - A new fold task removes the finished one with its ID.
//   - A task cannot be removed while a live task has its foldID.
//   - A fold task never gets the results of a later task.
//
// Below that level, the new fold task overwrites the record, and retention has two entries for it.

// foldID returns the ID of the fold task for a task. Clients cannot use such an ID, because
// their names have no '/'.
func foldID(id string) string { return id + "/fold" }

func isFoldID(id string) bool { return strings.HasSuffix(id, foldID("")) }

// freeFoldID removes the fold task of an earlier task that had the ID of t.
func (r *retentionStore) freeFoldID(t *TaskRecord, at moment) {
	if at.level < distinctFolds {
		return
	}
	if earlier := r.task(foldID(t.ID)); earlier != nil && earlier.State.Final() {
		r.forgetFinished(earlier, at)
	}
}

// hasFoldOf reports whether a live task folds the results of a task. That need not be "a/fold": the
// retry of a job replaces it by "a/fold/r1", and a part such as "a/0-3/fold" can outlast it. Below the
// level countedFolds these keep no results, and fail if the results expire first.
func (l *liveWork) hasFoldOf(task string, level uint64) bool {
	if level >= countedFolds {
		return l.folds[task] > 0
	}
	return l.tasks.byID[foldID(task)] != nil
}

// awaitsFold reports whether a finished task must stay because its job has yet to fold its results.
func (s *State) awaitsFold(t *TaskRecord) bool {
	hasLiveFold := s.Level >= distinctFolds && s.retention.live.hasFoldOf(t.ID, s.Level)
	return s.unfolded[t.ID] || hasLiveFold
}

// lacksResultsToFold reports whether t is a fold task whose results are no longer kept.
func (l taskTable) lacksResultsToFold(t *TaskRecord, level uint64) bool {
	if t.FoldOf == "" {
		return false
	}
	from := l.find(t.FoldOf)
	return from == nil || hasTakenFoldedID(from, t, level)
}

// hasTakenFoldedID reports whether x is a later task with the ID of the task whose results a fold task needs.
func hasTakenFoldedID(x, fold *TaskRecord, level uint64) bool {
	isLater := x.Job != fold.Job || x.Submitted > fold.Submitted
	return level >= distinctFolds && x.ID == fold.FoldOf && isLater
}

// isOverwritten reports whether an entry of retention belongs to a fold task that has lost its record to another one.
// A missing record needs no level, because earlier releases panic when they read it.
func (r *retentionStore) isOverwritten(id string, ended int64, at moment) bool {
	if !isFoldID(id) {
		return false
	}
	record := r.rec.Get("t/" + id)
	if record == nil {
		return true
	}
	return at.level >= distinctFolds && mustTask(record).Finished != ended
}
