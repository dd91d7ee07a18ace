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

// A fold task combines the results of one batch of inputs into the variables of a namespace.
// Task.FoldOf is the ID of that batch. A fold task that fails is divided into parts that each fold
// a range of these results, until the failure is narrowed down to one result. As in divide.go, the
// leader computes the parts, and adds them to the worker's report.

const (
	// foldSuffix ends the ID of each fold task that does not replace a failed one.
	foldSuffix = "/fold"
	// foldParts is the greatest number of parts into which a fold task is divided.
	foldParts = 16
)

// addFoldFailure completes the report of a fold task with its parts. If the results to fold are
// gone, the leader has sent work that no worker can decode, and the attempt has failed permanently
// for that. addFoldFailure then puts the real cause into the report instead.
func addFoldFailure(s *scheduler.State, job *record.Job, foldTask *record.Task, report *record.Complete) {
	resultsAreGone := report.Status == record.Permanent && s.InputOf(foldTask, foldTask.FoldOf) == nil
	if !resultsAreGone {
		report.Parts = partsOfFold(s, job, foldTask)
		return
	}
	lost := &api.TaskError{Kind: "internal", Message: fmt.Sprintf("the results of task %s are no longer kept, so the fold lacks them", foldTask.FoldOf)}
	if outcome, err := proto.Marshal(&api.Outcome{Error: lost}); err == nil {
		report.Cause = lost.Kind + ": " + lost.Message
		report.Outcome = outcome
	}
}

// partsOfFold returns the parts of a fold task that has failed, or nil if it cannot be divided. The
// first element is the task itself, which keeps the last range of results.
func partsOfFold(s *scheduler.State, job *record.Job, foldTask *record.Task) (parts []record.Part) {
	batchTask := s.Task(foldTask.FoldOf)
	if job == nil || batchTask == nil || foldTask.IsRefold() {
		return nil
	}
	if s.FoldIsGivenUp(foldTask) { // the fold has never succeeded, so each part would only fail again
		return nil
	}
	firstPosition, indexes := foldedInputs(foldTask, batchTask)
	if len(indexes) < 2 {
		return nil
	}
	resultsPerPart := (len(indexes) + foldParts - 1) / foldParts // rounded up
	for partIndexes := range slices.Chunk(indexes, resultsPerPart) {
		low, high := partIndexes[0], partIndexes[len(partIndexes)-1]
		// The span counts within the job, and FoldPart counts within the batch.
		span := record.Span{First: firstPosition + low, Count: high - low + 1}
		body, err := proto.Marshal(&api.Work{First: span.First, FoldPart: &api.InputRange{First: low, Count: span.Count}})
		if err != nil {
			return nil
		}
		id := fmt.Sprintf("%s/%d-%d%s", batchTask.ID, low, high, foldSuffix)
		parts = append(parts, record.Part{ID: id, Body: body, Span: span})
	}
	last := len(parts) - 1
	ownPart := parts[last]
	ownPart.ID = foldTask.ID
	return slices.Insert(parts[:last], 0, ownPart)
}

// nameFoldedInput adds to the failure of a fold task the first input whose result that task folds,
// so that the user can find it.
func nameFoldedInput(s *scheduler.State, foldTask *record.Task, failure *api.Failure) {
	batchTask := s.InputOf(foldTask, foldTask.FoldOf)
	if batchTask == nil || foldTask.IsRefold() { // the error of a refold task names the input
		return
	}
	batch, err := Work(batchTask)
	if err != nil {
		return
	}
	failure.Joined = batchTask.Parent != ""                    // another task has submitted it into the job
	failure.Position, failure.Input = batch.First, batch.Input // for a task without a list of inputs
	if _, indexes := foldedInputs(foldTask, batchTask); len(indexes) > 0 {
		failure.Position = batch.First + indexes[0]
		failure.Input = mapjob.GivenInputs(batch)[indexes[0]]
	}
}

// foldedInputs returns the position of a batch in its job, and the indexes of the batch's inputs
// whose results a fold task folds.
func foldedInputs(foldTask, batchTask *record.Task) (firstPosition uint64, indexes []uint64) {
	batch, err := Work(batchTask)
	if err != nil {
		return 0, nil
	}
	foldWork, err := Work(foldTask)
	if err != nil {
		return 0, nil
	}
	failed := inputsWithoutResult(Task(batchTask), len(batch.Inputs))
	for i := range batch.Inputs {
		if !slices.Contains(failed, i) && mapjob.InPart(foldWork.FoldPart, i) {
			indexes = append(indexes, uint64(i))
		}
	}
	return batch.First, indexes
}
