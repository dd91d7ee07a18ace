package active

import (
	"encoding/binary"
	"fmt"

	"farm/internal/base/wire"
	"farm/internal/work/names"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// An ordered job folds results in the order of its inputs. A task that finishes before its turn
// waits as a record, which needs less memory than a fold task:
//
//	o/<job>/<position of its first input>
//
// Job.FoldAt is the position of the next result. For example, the batches j.0 and j.10 have ten
// inputs each, and j.10 ends first. QueueResults stores it, but NextResult finds nothing at
// position 0. When j.0 has ended too, TakeResult returns j.0 and then j.10, and FoldAt is 20.
//
// A task without results has a record too, which only passes the turn on. Results without a
// position are folded last, from record.LastPosition on. [record.FoldProgress] explains the results
// of a retry; below the level ResumedFolds they have no position.

// finishedSpan is a finished task that waits for its turn to be folded.
type finishedSpan struct {
	task    string
	count   uint64 // number of its inputs
	results bool   // false: all its inputs failed, so there is nothing to fold
}

// QueueResults stores a finished task until its turn in the fold. results is false if the task has
// none; its record then only passes the turn on.
func (l *Jobs) QueueResults(j *record.Job, t *record.Task, results bool, level uint64) {
	span := j.TurnOf(t, level)
	position := span.First
	// The task belongs to a retry if it has no span of its own, or if the fold has passed it.
	retried := j.KeepsPositions(level) && (t.Span().Count == 0 || position < j.FoldAt)
	switch {
	case span.Count == 0 || !j.Ordered: // it has no turn
		position = record.LastPosition + t.Order
	case position < j.FoldAt && (!retried || !results): // its turn has passed
		position = record.LastPosition + t.Order
	default:
		if there := l.rec.Get(orderKey(j.ID, position)); there != nil && mustFinishedSpan(there).results {
			position = record.LastPosition + t.Order // another task had the same input
		}
	}
	if position >= record.LastPosition && !results {
		return
	}
	if results {
		j.Folds++
		j.Waiting++
		l.unfolded[t.ID] = true
	}
	if retried && position < record.LastPosition {
		j.Progress.RetriedEnd = max(j.Progress.RetriedEnd, position+1)
	}
	l.rec.Put(orderKey(j.ID, position), (&finishedSpan{t.ID, span.Count, results}).record())
	l.Touch(j)
}

// WaitingResult is the record of the task whose turn in a fold has come.
type WaitingResult struct {
	key   string
	value []byte
}

// NextResult returns the record that the fold of a job can take now, if there is one.
func (l *Jobs) NextResult(j *record.Job, level uint64) (next WaitingResult, found bool) {
	next.key, next.value = l.nextFinished(j, level)
	return next, next.value != nil
}

// nextFinished returns the record of the next task in the order of inputs, or nil if that task
// has not finished. If no more inputs can come, it returns the first remaining record.
func (l *Jobs) nextFinished(j *record.Job, level uint64) (key string, b []byte) {
	if j.HoldsFold(level) {
		return "", nil
	}
	key, b = l.passedRecord(j)
	if b == nil {
		key = orderKey(j.ID, j.FoldAt)
		b = l.rec.Get(key)
	}
	if j.Ordered && j.Stop.Reached && positionOf(key) > j.Stop.At {
		return "", nil
	}
	if b != nil {
		return key, b
	}
	// An ordered job passes over no gap while a task for it can still come or end, nor after a
	// stop.
	if j.Ordered && (!j.Sealed || j.Stop.Reached || j.FoldAt < j.Inputs && j.Succeeded+j.Failed < j.Total) {
		return "", nil
	}
	return l.firstFinished(j)
}

// passedRecord returns the first waiting record if the fold has already passed its position, and
// otherwise nil.
func (l *Jobs) passedRecord(j *record.Job) (key string, b []byte) {
	// RetriedEnd is 0 unless results of retried inputs wait. Only these can be behind the fold.
	if j.Progress.RetriedEnd == 0 {
		return "", nil
	}
	key, b = l.firstFinished(j)
	if b == nil || positionOf(key) >= j.FoldAt {
		return "", nil
	}
	return key, b
}

// firstFinished returns the waiting record of a job that has the lowest position, or nil.
func (l *Jobs) firstFinished(j *record.Job) (key string, b []byte) {
	l.rec.Scan(orderPrefix(j.ID), "", func(k string, value []byte) bool {
		key, b = k, value
		return false
	})
	return key, b
}

// TakeResult removes the record that NextResult has returned, and passes the turn on. If the task
// has results, the caller must create its fold task.
func (l *Jobs) TakeResult(j *record.Job, next WaitingResult) (task string, hasResults bool) {
	f := mustFinishedSpan(next.value)
	l.rec.Delete(next.key)
	position := positionOf(next.key)
	if position < record.LastPosition {
		j.FoldAt = max(j.FoldAt, position+f.count)
	}
	if position+1 >= j.Progress.RetriedEnd {
		j.Progress.RetriedEnd = 0
	}
	l.Touch(j)
	if f.results {
		delete(l.unfolded, f.task)
		j.Waiting--
	}
	return f.task, f.results
}

// DropResults removes the waiting records of a cancelled job. It calls dropped with each task that
// has results, and with the number of its inputs. While results remain, it stops as soon as mayGoOn
// returns false.
func (l *Jobs) DropResults(j *record.Job, dropped func(task string, inputs uint64), mayGoOn func() bool) {
	var keys []string
	l.rec.Scan(orderPrefix(j.ID), "", func(key string, value []byte) bool {
		keys = append(keys, key)
		if f := mustFinishedSpan(value); f.results {
			delete(l.unfolded, f.task)
			j.Waiting--
			j.Folds--
			dropped(f.task, f.count)
		}
		return j.Waiting == 0 || mayGoOn()
	})
	for _, key := range keys {
		l.rec.Delete(key)
	}
	l.Touch(j)
	j.Progress.RetriedEnd = 0
}

// HasWaitingResults reports whether the results of a finished task wait for their turn in a fold.
func (l *Jobs) HasWaitingResults(task string) bool { return l.unfolded[task] }

// LoadWaitingResults finds the finished tasks whose results wait for their turn.
func (l *Jobs) LoadWaitingResults() error {
	return record.LoadEach(l.rec, "o/", func(b []byte) error {
		f, err := readFinishedSpan(b)
		if f.results {
			l.unfolded[f.task] = true
		}
		return err
	})
}

func orderPrefix(job string) string { return "o/" + job + "/" }

func orderKey(job string, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(orderPrefix(job)), position))
}

// positionOf returns the position in the key of a finishedSpan.
func positionOf(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[len(key)-8:])) }

func (f *finishedSpan) record() []byte {
	b := wire.AppendUint([]byte{record.RecordVersion}, f.count)
	return wire.AppendString(wire.AppendBool(b, f.results), f.task)
}

func readFinishedSpan(b []byte) (f finishedSpan, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return f, &record.VersionError{What: "record of a result to be folded", Got: v, Want: record.RecordVersion}
	}
	f = finishedSpan{count: r.Uint(), results: r.Bool(), task: r.String()}
	return f, r.Done()
}

// mustFinishedSpan decodes a record and panics on an error.
func mustFinishedSpan(b []byte) finishedSpan {
	f, err := readFinishedSpan(b)
	if err != nil {
		panic(fmt.Sprintf("scheduler: record of a result to be folded: %v", err))
	}
	return f
}

// BeginTask returns the task that begins the fold of a job, or nil.
func (l Tasks) BeginTask(j *record.Job) *record.Task {
	if t := l.Find(names.BeginID(j.ID)); t != nil && t.Namespace == j.Fold && t.Job == "" {
		return t
	}
	return nil
}

// The ID of a fold task follows from the ID of the task whose results it folds, and the fold task
// can outlive that task. For example, a nightly job submits the task "a" with a Keep of one hour.
// In the next night "a" is free, but "a/fold" stays for a week. Two tasks must never share a
// record, so from the level DistinctFolds on:
//
//   - A new fold task removes the finished one with its ID.
//   - A task cannot be removed while a live task has its FoldID.
//   - A fold task never gets the results of a later task.
//
// Below that level, the new fold task overwrites the record, and retention has two entries for it.

// HasFoldOf reports whether a live task folds the results of a task. That need not be "a/fold": the
// retry of a job replaces it by "a/fold/r1", and a part such as "a/0-3/fold" can outlast it. Below
// the level CountedFolds only "a/fold" counts, so the other fold tasks fail if the results expire
// first.
func (l *LiveWork) HasFoldOf(task string, level uint64) bool {
	if level >= since.CountedFolds {
		return l.ordered.folds[task] > 0
	}
	return l.Tasks.byID[record.FoldID(task)] != nil
}

// LacksResultsToFold reports whether t is a fold task whose results are no longer kept.
func (l Tasks) LacksResultsToFold(t *record.Task, level uint64) bool {
	if t.FoldOf == "" {
		return false
	}
	from := l.Find(t.FoldOf)
	return from == nil || HasTakenFoldedID(from, t, level)
}

// HasTakenFoldedID reports whether x is a later task with the ID of the task whose results a fold
// task needs.
func HasTakenFoldedID(x, fold *record.Task, level uint64) bool {
	isLater := x.Job != fold.Job || x.Submitted > fold.Submitted
	return level >= since.DistinctFolds && x.ID == fold.FoldOf && isLater
}
