package active

import (
	"encoding/binary"
	"fmt"

	"farm/internal/base/wire"
	"farm/internal/work/names"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The fold of a job combines its results in the variables of a namespace: each task with results
// gets a fold task there. An ordered job folds results in the order of its inputs. A task that
// finishes before its turn waits as a foldEntry in a record, which needs less memory than a fold
// task:
//
//	o/<job>/<position of its first input>
//
// Job.FoldAt is the position of the next result. For example, the batches j.0 and j.10 have ten
// inputs each, and j.10 ends first. QueueResults stores it, but NextResult finds nothing at
// position 0. When j.0 has ended too, TakeResult returns j.0 and then j.10, and FoldAt is 20.
//
// A task without results has an entry too, which only passes the turn on. Results without a turn
// are folded last, at positions from record.LastPosition on.
//
// After a retry of the job, results can arrive for positions that the fold has passed. They are
// folded next, in their order, and Job.Progress.RetriedEnd is the position behind the last of them.
// Below the level ResumedFolds they have no turn.

// allFoldsPrefix begins the keys of the entries of all folds.
const allFoldsPrefix = "o/"

// foldEntry is a finished task that waits for its turn to be folded.
type foldEntry struct {
	task       string
	inputs     uint64 // number of its inputs
	hasResults bool   // false: all its inputs failed, so there is nothing to fold
}

// QueueResults stores a finished task until its turn in the fold. If the task has no results, its
// entry only passes the turn on.
func (js *Jobs) QueueResults(job *record.Job, task *record.Task, hasResults bool, level uint64) {
	inputs := job.TurnOf(task, level)
	position := inputs.First
	hasTurn := job.Ordered && inputs.Count > 0
	isPassed := position < job.FoldAt
	// The task belongs to a retry if it has no span of its own, or if the fold has passed it.
	isRetried := job.KeepsPositions(level) && (task.Span().Count == 0 || isPassed)
	mayComeLate := isRetried && hasResults
	// Results can wait at the position already, if another task had the same input.
	if !hasTurn || (isPassed && !mayComeLate) || js.hasResultsAt(job, position) {
		position = record.LastPosition + task.Order
	}
	isFoldedLast := position >= record.LastPosition
	if isFoldedLast && !hasResults {
		return // there is nothing to fold, and no turn to pass on
	}
	if hasResults {
		job.Folds++
		job.Waiting++
		js.unfolded[task.ID] = true
	}
	if isRetried && !isFoldedLast {
		job.Progress.RetriedEnd = max(job.Progress.RetriedEnd, position+1)
	}
	entry := foldEntry{task: task.ID, inputs: inputs.Count, hasResults: hasResults}
	js.rec.Put(foldKey(job.ID, position), entry.encode())
	js.Touch(job)
}

// hasResultsAt reports whether an entry with results waits at a position.
func (js *Jobs) hasResultsAt(job *record.Job, position uint64) bool {
	b := js.rec.Get(foldKey(job.ID, position))
	return b != nil && mustDecodeFoldEntry(b).hasResults
}

// WaitingResult is the record of the task whose turn in a fold has come.
type WaitingResult struct {
	key   string
	value []byte
}

// NextResult returns the record that the fold of a job can take now, if there is one.
func (js *Jobs) NextResult(job *record.Job, level uint64) (next WaitingResult, found bool) {
	next.key, next.value = js.nextFoldEntry(job, level)
	return next, next.value != nil
}

// nextFoldEntry returns the record of the entry whose turn has come, or nil if the fold must wait.
func (js *Jobs) nextFoldEntry(job *record.Job, level uint64) (key string, b []byte) {
	if job.HoldsFold(level) { // the fold has not begun, or waits for retried inputs, for example
		return "", nil
	}
	key, b = js.passedFoldEntry(job)
	if b == nil {
		key = foldKey(job.ID, job.FoldAt)
		b = js.rec.Get(key)
	}
	// A job that has reached its limit of failures folds nothing beyond the position of that stop.
	if position := trailingNumber(key); job.Ordered && job.Stop.Reached && position > job.Stop.At {
		return "", nil
	}
	if b != nil {
		return key, b
	}
	// The next position has no entry. An ordered job passes over such a gap only if no task can
	// fill it any more, and never after a stop.
	hasLiveTasks := job.Succeeded+job.Failed < job.Total
	gapCanFill := !job.Sealed || (job.FoldAt < job.Inputs && hasLiveTasks)
	if job.Ordered && (gapCanFill || job.Stop.Reached) {
		return "", nil
	}
	return js.firstFoldEntry(job)
}

// passedFoldEntry returns the first waiting record if the fold has already passed its position, and
// otherwise nil.
func (js *Jobs) passedFoldEntry(job *record.Job) (key string, b []byte) {
	// RetriedEnd is 0 unless results of retried inputs wait. Only these can be behind the fold.
	if job.Progress.RetriedEnd == 0 {
		return "", nil
	}
	key, b = js.firstFoldEntry(job)
	if isPassed := b != nil && trailingNumber(key) < job.FoldAt; !isPassed {
		return "", nil
	}
	return key, b
}

// firstFoldEntry returns the waiting record of a job that has the lowest position, or nil.
func (js *Jobs) firstFoldEntry(job *record.Job) (key string, b []byte) {
	js.rec.Scan(foldPrefix(job.ID), "", func(k string, value []byte) bool {
		key, b = k, value
		return false
	})
	return key, b
}

// TakeResult removes the record that NextResult has returned, and passes the turn on. If the task
// has results, the caller must create its fold task.
func (js *Jobs) TakeResult(job *record.Job, next WaitingResult) (taskID string, hasResults bool) {
	entry := mustDecodeFoldEntry(next.value)
	js.rec.Delete(next.key)
	position := trailingNumber(next.key)
	if position < record.LastPosition {
		job.FoldAt = max(job.FoldAt, position+entry.inputs)
	}
	if position+1 >= job.Progress.RetriedEnd { // no further retried input waits
		job.Progress.RetriedEnd = 0
	}
	js.Touch(job)
	if entry.hasResults {
		delete(js.unfolded, entry.task)
		job.Waiting--
	}
	return entry.task, entry.hasResults
}

// DropResults removes the waiting entries of a cancelled job. It calls the function dropped with
// each task that has results, and with the number of its inputs. If mayGoOn returns false, it
// leaves the remaining results to a later call.
func (js *Jobs) DropResults(job *record.Job, dropped func(taskID string, inputs uint64), mayGoOn func() bool) {
	var keys []string
	js.rec.Scan(foldPrefix(job.ID), "", func(key string, value []byte) bool {
		keys = append(keys, key)
		if entry := mustDecodeFoldEntry(value); entry.hasResults {
			delete(js.unfolded, entry.task)
			job.Waiting--
			job.Folds--
			dropped(entry.task, entry.inputs)
		}
		return job.Waiting == 0 || mayGoOn()
	})
	for _, key := range keys {
		js.rec.Delete(key)
	}
	js.Touch(job)
	job.Progress.RetriedEnd = 0
}

// HasWaitingResults reports whether the results of a finished task wait for their turn in a fold.
func (js *Jobs) HasWaitingResults(taskID string) bool { return js.unfolded[taskID] }

// LoadWaitingResults finds the finished tasks whose results wait for their turn.
func (js *Jobs) LoadWaitingResults() error {
	return record.LoadEach(js.rec, allFoldsPrefix, func(b []byte) error {
		entry, err := decodeFoldEntry(b)
		if entry.hasResults {
			js.unfolded[entry.task] = true
		}
		return err
	})
}

func foldPrefix(jobID string) string { return allFoldsPrefix + jobID + "/" }

func foldKey(jobID string, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(foldPrefix(jobID)), position))
}

func (e *foldEntry) encode() []byte {
	b := wire.AppendUint([]byte{record.RecordVersion}, e.inputs)
	return wire.AppendString(wire.AppendBool(b, e.hasResults), e.task)
}

func decodeFoldEntry(b []byte) (entry foldEntry, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return entry, &record.VersionError{What: "record of a result to be folded", Got: v, Want: record.RecordVersion}
	}
	entry = foldEntry{inputs: r.Uint(), hasResults: r.Bool(), task: r.String()}
	return entry, r.Done()
}

// mustDecodeFoldEntry decodes a record and panics on an error.
func mustDecodeFoldEntry(b []byte) foldEntry {
	entry, err := decodeFoldEntry(b)
	if err != nil {
		panic(fmt.Sprintf("scheduler: record of a result to be folded: %v", err))
	}
	return entry
}

// BeginTask returns the task that resets the variables of a job's fold before the first result, or
// nil.
func (ts Tasks) BeginTask(job *record.Job) *record.Task {
	if task := ts.Find(names.BeginID(job.ID)); task != nil && task.Namespace == job.Fold && task.Job == "" {
		return task
	}
	return nil
}

// The ID of a fold task follows from the ID of the task whose results it folds, and the fold task
// can outlive that task. For example, a nightly job submits the task "a", which the farm keeps for
// one hour. In the next night "a" is free, but "a/fold" stays for a week. Two tasks must never
// share a record, so from the level DistinctFolds on:
//
//   - A new fold task removes the finished one with its ID.
//   - A task cannot be removed while a live task folds its results (HasFoldOf).
//   - A fold task never gets the results of a later task (HasTakenFoldedID).
//
// Below that level, the new fold task overwrites the record, and retention has two entries for it.

// HasFoldOf reports whether a live task folds the results of a task. That need not be "a/fold": the
// retry of a job replaces it by "a/fold/r1", and a part such as "a/0-3/fold" can outlast it. Below
// the level CountedFolds only "a/fold" counts, so the other fold tasks fail if the results expire
// first.
func (w *LiveWork) HasFoldOf(taskID string, level uint64) bool {
	if level >= since.CountedFolds {
		return w.ordered.folds[taskID] > 0
	}
	return w.Tasks.byID[record.FoldID(taskID)] != nil
}

// LacksResultsToFold reports whether a task is a fold task whose results are no longer kept.
func (ts Tasks) LacksResultsToFold(task *record.Task, level uint64) bool {
	if task.FoldOf == "" {
		return false
	}
	source := ts.Find(task.FoldOf)
	return source == nil || HasTakenFoldedID(source, task, level)
}

// HasTakenFoldedID reports whether a task has the ID of the task whose results a fold task needs,
// but is another and later task.
func HasTakenFoldedID(task, fold *record.Task, level uint64) bool {
	isLater := task.Job != fold.Job || task.Submitted > fold.Submitted
	return level >= since.DistinctFolds && task.ID == fold.FoldOf && isLater
}
