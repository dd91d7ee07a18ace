package active

import (
	"encoding/binary"
	"fmt"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// finishedSpan is a finished task that waits for its turn to be folded.
type finishedSpan struct {
	task    string
	count   uint64 // number of its inputs
	results bool   // false: all its inputs failed, so there is nothing to fold
}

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

// QueueResults stores a finished task until its turn. results is false if it has none; the turn
// then passes to the next one.
func (l *Jobs) QueueResults(j *record.Job, t *record.Task, results bool, level uint64) {
	span := j.TurnOf(t, level)
	position := span.First
	retried := j.KeepsPositions(level) && (t.Span().Count == 0 || position < j.FoldAt)
	switch {
	case span.Count == 0 || !j.Ordered: // it has no turn
		position = record.LastPosition + t.Order
	case position < j.FoldAt && (!retried || !results): // its turn has passed
		position = record.LastPosition + t.Order
	default:
		if there := l.rec.Get(OrderKey(j.ID, position)); there != nil && mustFinishedSpan(there).results {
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
	l.rec.Put(OrderKey(j.ID, position), (&finishedSpan{t.ID, span.Count, results}).record())
	l.Touch(j)
}

func OrderPrefix(job string) string { return "o/" + job + "/" }

func OrderKey(job string, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(OrderPrefix(job)), position))
}

// PositionOf returns the position in the key of a finishedSpan.
func PositionOf(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[len(key)-8:])) }

// nextFinished returns the record of the next task in the order of inputs, or nil if that task
// has not finished. If no more inputs can come, it returns the first remaining record.
func (l *Jobs) nextFinished(j *record.Job, level uint64) (key string, b []byte) {
	if j.HoldsFold(level) {
		return "", nil
	}
	key, b = l.passedRecord(j)
	if b == nil {
		key = OrderKey(j.ID, j.FoldAt)
		b = l.rec.Get(key)
	}
	if j.Ordered && j.Stop.Reached && PositionOf(key) > j.Stop.At {
		return "", nil
	}
	if b != nil {
		return key, b
	}
	if j.Ordered && (!j.Sealed || j.Stop.Reached || j.FoldAt < j.Inputs && j.Succeeded+j.Failed < j.Total) {
		return "", nil
	}
	return l.firstFinished(j)
}

// firstFinished returns the waiting record of a job that has the lowest position, or nil.
func (l *Jobs) firstFinished(j *record.Job) (key string, b []byte) {
	l.rec.Scan(OrderPrefix(j.ID), "", func(k string, value []byte) bool {
		key, b = k, value
		return false
	})
	return key, b
}

// passedRecord returns the first waiting record if the fold has already passed its position, and
// otherwise nil.
func (l *Jobs) passedRecord(j *record.Job) (key string, b []byte) {
	if j.Progress.RetriedEnd == 0 {
		return "", nil
	}
	key, b = l.firstFinished(j)
	if b == nil || PositionOf(key) >= j.FoldAt {
		return "", nil
	}
	return key, b
}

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

// TakeResult removes the record that NextResult has returned, and passes the turn on. If the task
// has results, the caller must create its fold task.
func (l *Jobs) TakeResult(j *record.Job, next WaitingResult) (task string, hasResults bool) {
	f := mustFinishedSpan(next.value)
	l.rec.Delete(next.key)
	position := PositionOf(next.key)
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
	l.rec.Scan(OrderPrefix(j.ID), "", func(key string, value []byte) bool {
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
