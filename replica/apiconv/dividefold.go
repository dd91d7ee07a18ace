package apiconv

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A fold task folds all results of one batch. If it fails, it is divided into parts that each fold
// a range of these results, until the failure is narrowed down to one result.

const (
	// foldSuffix ends the ID of each fold task that does not replace a failed one.
	foldSuffix = "/fold"
	// foldParts is the number of parts into which a fold task is divided.
	foldParts = 16
)

// addFoldFailure completes the report of a fold task with its parts. If the results to fold are
// gone, the leader has sent work that no worker can decode, and the attempt has failed permanently
// for that. addFoldFailure then puts the real cause into the report instead.
func addFoldFailure(s *scheduler.State, j *record.Job, t *record.Task, c *record.Complete) {
	if c.Status != record.Permanent || s.InputOf(t, t.FoldOf) != nil {
		c.Parts = partsOfFold(s, j, t)
		return
	}
	lost := &api.TaskError{Kind: "internal", Message: fmt.Sprintf("the results of task %s are no longer kept, so the fold lacks them", t.FoldOf)}
	if outcome, err := proto.Marshal(&api.Outcome{Error: lost}); err == nil {
		c.Cause, c.Outcome = lost.Kind+": "+lost.Message, outcome
	}
}

// partsOfFold returns the parts of a fold task that has failed, or nil if it has only one result.
// The first element is the task itself, with the last results.
func partsOfFold(s *scheduler.State, j *record.Job, t *record.Task) (parts []record.Part) {
	from := s.Task(t.FoldOf)
	// The fold is so broken that each part would only fail again.
	if j == nil || from == nil || s.FoldIsGivenUp(t) {
		return nil
	}
	first, indexes := foldedInputs(t, from)
	if len(indexes) < 2 {
		return nil
	}
	for part := range slices.Chunk(indexes, (len(indexes)+foldParts-1)/foldParts) {
		low, high := part[0], part[len(part)-1]
		span := record.Span{First: first + low, Count: high - low + 1}
		body, err := proto.Marshal(&api.Work{First: span.First, FoldPart: &api.InputRange{First: low, Count: span.Count}})
		if err != nil {
			return nil
		}
		parts = append(parts, record.Part{ID: fmt.Sprintf("%s/%d-%d%s", from.ID, low, high, foldSuffix), Body: body, Span: span})
	}
	own := parts[len(parts)-1]
	own.ID = t.ID
	return slices.Insert(parts[:len(parts)-1], 0, own)
}

// nameFoldedInput gives the failure of a fold task the first input whose result that task folds.
func nameFoldedInput(s *scheduler.State, t *record.Task, f *api.Failure) {
	from := s.InputOf(t, t.FoldOf)
	if from == nil {
		return
	}
	batch, err := Work(from)
	if err != nil {
		return
	}
	// Joined means that another task has submitted from into the job.
	f.Position, f.Input, f.Joined = batch.First, batch.Input, from.Parent != ""
	if _, indexes := foldedInputs(t, from); len(indexes) > 0 {
		f.Position, f.Input = batch.First+indexes[0], mapjob.GivenInputs(batch)[indexes[0]]
	}
}

// foldedInputs returns the position of the first input of a batch, and the indexes of the inputs
// whose results the fold task t folds. from is the task of that batch.
func foldedInputs(t, from *record.Task) (first uint64, indexes []uint64) {
	batch, err := Work(from)
	if err != nil {
		return 0, nil
	}
	own, err := Work(t)
	if err != nil {
		return 0, nil
	}
	failed := missing(Task(from), len(batch.Inputs))
	for i := range batch.Inputs {
		if !slices.Contains(failed, i) && mapjob.InPart(own.FoldPart, i) {
			indexes = append(indexes, uint64(i))
		}
	}
	return batch.First, indexes
}
