package record

import (
	"strconv"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/since"
)

// An ordered job folds its results in the order of its inputs (see job_fold.go). The position of an
// input is its number in that order, and Job.FoldAt is the position that the fold has reached. Two
// things complicate the order.
//
// The first is a retry. A retried input keeps its turn: its result waits in a record at the
// position of the input, which can be below FoldAt. The fold waits until all retried inputs have
// ended, and then takes the records below FoldAt first. Suppose that input 3 of 10 fails. If the
// job stops there, a retry folds 3 to 9 in order. If the fold has gone on to 9, the result of 3
// would come late, so the job folds all results again (job_fold_plan.go). If it cannot, and the user
// accepts the order, the job records that in FoldProgress.OutOfOrder.
//
// The second is a fold task that fails. It is divided, to find the results that cause the failure.
// New fold tasks, its parts, get the first results. The task itself keeps the last ones, and runs
// after its parts. A part can be divided in the same way.

// LastPosition is beyond the position of any input, and beyond any index in a batch. Results that
// have no turn in the order of the inputs get positions from here on, and so are folded last.
const LastPosition = 1 << 63

// KeepsPositions reports whether the retried inputs of the job keep their turn in its fold.
func (j *Job) KeepsPositions(level uint64) bool { return j.Ordered && level >= since.ResumedFolds }

// TurnOf returns the inputs at whose position the fold of an ordered job takes the results of a
// task. It is empty if the task has no turn.
func (j *Job) TurnOf(task *Task, level uint64) Span {
	// A batch from the client has a span. A task that a retry of the job has created has none, but
	// its ID names the input that it replaces. RetriedInput is empty for all other tasks.
	if j.KeepsPositions(level) && task.Span().isEmpty() {
		return task.RetriedInput()
	}
	return task.Span()
}

// FoldProgress is what an ordered job knows about the order of its fold, besides Job.FoldAt.
type FoldProgress struct {
	// OutOfOrder is set if the fold has taken a result before an earlier one, or is bound to: it has
	// passed a failed input, whose retry can only come late.
	OutOfOrder bool

	RetriedEnd uint64 // position after the waiting records of retried inputs; 0 if there are none
	// batch and part locate the furthest fold task that has succeeded. batch is the position of the
	// first input of its batch, and part orders it among that batch's fold tasks (see LastFolded).
	batch, part uint64
}

// RecordFailedInputs records a batch that ends with results and failures. indexes are those of its
// failed inputs, and inputs is the size of the batch. A fold takes all results of a task together,
// so an input that has failed before one of them loses its turn.
func (j *Job) RecordFailedInputs(indexes []uint32, inputs, level uint64) {
	if len(indexes) == 0 || !j.KeepsPositions(level) {
		return
	}
	// The failures keep the order only if they are the last inputs of the batch.
	if uint64(indexes[0])+uint64(len(indexes)) < inputs {
		j.Progress.OutOfOrder = true
	}
}

// RecordFolded records the success of a fold task that had results. It advances the furthest point
// of the fold, or sets OutOfOrder if the task lies before that point.
func (j *Job) RecordFolded(task *Task, level uint64) {
	if !j.KeepsPositions(level) {
		return
	}
	batch, ok := FirstInputOf(task.FoldOf, j.ID)
	switch {
	case !ok, task.Depth > 0, task.IsRefold(): // a subtask has no position, and a refold task has all
	case task.TookFurther: // RecordFoldedBatch has recorded a later batch
	case j.HasFoldedBeyond(batch, LastFolded(task)):
		j.Progress.OutOfOrder = true
	default:
		j.Progress.batch, j.Progress.part = batch, LastFolded(task)
	}
}

// RecordFoldedBatch records that the fold has taken the whole batch which begins at a position.
func (j *Job) RecordFoldedBatch(first uint64) {
	j.Progress.batch, j.Progress.part = first, LastPosition
}

// HasFoldedBeyond reports whether the fold has taken a result that comes after a part of the batch
// which begins at a position. part is as in LastFolded.
func (j *Job) HasFoldedBeyond(batch, part uint64) bool {
	return batch < j.Progress.batch || (batch == j.Progress.batch && part < j.Progress.part)
}

// LastFolded returns a number that orders the fold tasks of one batch:
//
//   - For a part of a divided task, it is the index in the batch of the part's last result. The
//     part's ID ends with "/FIRST-LAST/fold". A further division takes only its first results away,
//     so LAST is always that index.
//   - For the original fold task, which keeps the last results of the batch, it is LastPosition.
func LastFolded(task *Task) uint64 {
	suffix := strings.TrimPrefix(task.ID, task.FoldOf) // "/FIRST-LAST/fold", or "/fold"
	_, afterDash, _ := strings.Cut(suffix, "-")
	last, _, _ := strings.Cut(afterDash, "/")
	index, err := strconv.ParseUint(last, 10, 64)
	if err != nil {
		return LastPosition
	}
	return index
}

func (p FoldProgress) append(b []byte) []byte {
	if p == (FoldProgress{}) {
		return b
	}
	b = append(b, prefixFoldProgress)
	b = wire.AppendBool(b, p.OutOfOrder)
	b = wire.AppendUint(b, p.RetriedEnd)
	return wire.AppendUint(wire.AppendUint(b, p.batch), p.part)
}

func readFoldProgress(r *wire.Reader) FoldProgress {
	return FoldProgress{OutOfOrder: r.Bool(), RetriedEnd: r.Uint(), batch: r.Uint(), part: r.Uint()}
}
