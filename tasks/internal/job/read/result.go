package read

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/internal/base/text/plainjson"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// Result is the outcome of an input, or of a task that has joined the job. tasks.InputResult
// describes the fields.
type Result struct {
	Position          uint64
	Task, State       string
	Job               string // of the task; can be empty
	Input, Value      json.RawMessage
	Error             *api.TaskError
	Stderr, StderrEnd string
	StderrCut         bool
	StderrInputs      int // number of inputs that have written Stderr together, or 0
	Discarded, Notice string
	Joined            bool

	Exact     []byte             // the result in farm's own encoding, or nil
	Created   *api.Manifest      // bundle of the files that the task has created, or nil
	Passed    []*api.PassedFiles // the received files that it passes on
	Reused    bool               // the task has the result of an earlier one
	hasStderr bool               // the task has written to standard error
}

// OfTask returns the outcome of a whole task, which has no value.
func OfTask(t *api.Task) (result Result) {
	result.setTask(t)
	result.Error = t.Error
	return result
}

// Input names one input of a task.
type Input struct {
	Task    *api.Task
	Index   int
	Of      int    // number of the task's inputs
	Retries uint64 // number of times that the job was retried
}

// Follow sets the outcome of an input: that in its own task, or after a failure that of its newest
// retry. It is the only code that follows retries. lookup returns a task, and decides whether to
// wait for its end.
func (r *Result) Follow(ctx context.Context, in Input, lookup func(context.Context, string) (*api.Task, error)) error {
	r.setOutcome(in.Task, in.Index)
	if !record.HasFailed(r.State) {
		return nil
	}
	for round := in.Retries; round > 0; round-- {
		retry, err := lookup(ctx, in.retryTaskID(round))
		if err == nil {
			r.setOutcome(retry, 0)
		}
		if !errors.Is(err, conn.ErrNotFound) { // ErrNotFound: this round has not retried the input
			return err
		}
	}
	return nil
}

// retryTaskID returns the ID of the task that retries the input in a round, which is the number of
// a retry of the job. The farm creates these IDs in the same way.
func (in Input) retryTaskID(round uint64) string {
	if in.Of == 1 {
		return fmt.Sprintf("%s/r%d", in.Task.Id, round)
	}
	return fmt.Sprintf("%s/%d/r%d", in.Task.Id, in.Index, round)
}

// setTask makes t the task that has ended the input.
func (r *Result) setTask(t *api.Task) {
	r.Task, r.State, r.Discarded, r.Notice = t.Id, t.State, t.Discarded, t.Notice
	r.Job = t.Job
	r.Created, r.Passed = t.Files, t.Passed
	r.Reused = t.ReusedFrom != ""
	r.hasStderr = t.StderrBytes > 0
}

// setOutcome copies the outcome of the input at an index of a task. An input can succeed in a task
// that fails.
func (r *Result) setOutcome(t *api.Task, index int) {
	r.setTask(t)
	r.Value, r.Error, r.Exact = nil, nil, nil
	if index < len(t.Exact) && len(t.Exact[index]) > 0 {
		r.Exact = t.Exact[index]
	}
	// t.Missing has the errors of results that have no JSON form. Such an input has succeeded.
	switch notJSON := mapjob.ErrorAt(t.Missing, index); {
	case index < len(t.Results) && notJSON != nil:
		r.State, r.Error = record.Succeeded, notJSON
	case index < len(t.Results) && len(t.Results[index]) > 0:
		r.State, r.Value = record.Succeeded, t.Results[index]
	case hasOneValue(t):
		r.Value = plainjson.OrNull(t.Value)
	default:
		r.Error = cmp.Or(mapjob.ErrorAt(t.Failed, index), t.Error)
		if r.Error == nil && record.HasFailed(t.State) {
			r.Error = &api.TaskError{Kind: "cancelled"}
		}
	}
}

// hasOneValue reports whether a task has succeeded, and is of a kind without batches. Such a task
// has its result in Value, and not in Results.
func hasOneValue(t *api.Task) bool {
	return t.State == record.Succeeded && !kinds.Of(t.Kind, kinds.HandlerIn(t.Needs)).Has(kinds.Batch)
}

// Bundles returns all files of the result: the passed ones, and then the created ones.
func (r *Result) Bundles() []*api.PassedFiles {
	if r.Created == nil {
		return r.Passed
	}
	return append(slices.Clip(r.Passed), &api.PassedFiles{Bundle: r.Created})
}
