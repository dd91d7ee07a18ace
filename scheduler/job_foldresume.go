package scheduler

import (
	"encoding/binary"

	"farm/internal/base/wire"
)

// After a retry, an ordered job goes on with the first input whose result it has not folded. A task that replaces a failed
// input stores its result at the position of that input, which can be behind Job.FoldAt. The fold waits until all such
// tasks have ended, and then takes the records behind FoldAt first.
//
// So a job that has stopped at a failure folds in the order of its inputs. If the fold had already taken results beyond a
// failed input, that order is lost, and the job records the fact.

// foldProgressVersion is the mark before the rest of the record of a job with a FoldProgress.
const foldProgressVersion = 62

// FoldProgress is what an ordered job knows about the order of its fold, besides Job.FoldAt.
type FoldProgress struct {
	// OutOfOrder is set if the fold has taken a result before an earlier one, or will have when all inputs have results.
	OutOfOrder bool

	retriedEnd uint64 // position behind the waiting records of retried inputs; 0 if there are none
	// The furthest fold task that has succeeded belongs to the batch that begins at this position. part is its lastFolded.
	batch, part uint64
}

func (p FoldProgress) append(b []byte) []byte {
	if p == (FoldProgress{}) {
		return b
	}
	b = wire.AppendUint(wire.AppendBool(append(b, foldProgressVersion), p.OutOfOrder), p.retriedEnd)
	return wire.AppendUint(wire.AppendUint(b, p.batch), p.part)
}

func readFoldProgress(r *wire.Reader) FoldProgress {
	return FoldProgress{r.Bool(), r.Uint(), r.Uint(), r.Uint()}
}

// keepsPositions reports whether the retried inputs of the job keep their turn in its fold.
func (j *Job) keepsPositions(level uint64) bool { return j.Ordered && level >= ResumedFolds }

// turnOf returns the inputs at whose position the fold of an ordered job takes the results of a task. It is empty if the task has no turn.
func (j *Job) turnOf(t *TaskRecord, level uint64) Span {
	if j.keepsPositions(level) && t.span().Count == 0 {
		return t.retriedInput()
	}
	return t.span()
}

// positionOf returns the position in the key of a finishedSpan.
func positionOf(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[len(key)-8:])) }

// firstFinished returns the waiting record of a job that has the lowest position, or nil.
func firstFinished(rec Records, j *Job) (key string, b []byte) {
	rec.Scan(orderPrefix(j.ID), "", func(k string, value []byte) bool {
		key, b = k, value
		return false
	})
	return key, b
}

// passedRecord returns the first waiting record if the fold has already passed its position, and otherwise nil.
func passedRecord(rec Records, j *Job) (key string, b []byte) {
	if j.Progress.retriedEnd == 0 {
		return "", nil
	}
	key, b = firstFinished(rec, j)
	if b == nil || positionOf(key) >= j.FoldAt {
		return "", nil
	}
	return key, b
}

// recordFolded records the success of a fold task that had results.
func (j *Job) recordFolded(t *TaskRecord, level uint64) {
	if !j.keepsPositions(level) {
		return
	}
	batch, ok := firstInputOf(t.FoldOf, j.ID)
	if !ok || t.Depth > 0 { // a task that has joined the job has no position
		return
	}
	p, part := &j.Progress, lastFolded(t)
	if batch < p.batch || (batch == p.batch && part < p.part) {
		p.OutOfOrder = true
		return
	}
	p.batch, p.part = batch, part
}

// recordFailedInputs records a batch of n inputs that ends with results and failures. A fold takes all results of a task
// together, so an input that has failed before one of them loses its turn.
func (j *Job) recordFailedInputs(indexes []uint32, n, level uint64) {
	if len(indexes) == 0 || !j.keepsPositions(level) {
		return
	}
	if uint64(indexes[0])+uint64(len(indexes)) < n {
		j.Progress.OutOfOrder = true
	}
}
