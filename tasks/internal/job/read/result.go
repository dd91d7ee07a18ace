package read

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/base/text/plainjson"
	"farm/internal/work/kinds"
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

	Exact     []byte        // the result in farm's own encoding, or nil
	Created   *api.Manifest // bundle of the files that the task has created, or nil
	Reused    bool          // the task has the result of an earlier one
	hasStderr bool          // the task has written to standard error
}

// OfTask returns the outcome of a whole task, which has no value.
func OfTask(t *api.Task) (x Result) {
	x.setTask(t)
	x.Error = t.Error
	return x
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
func (x *Result) Follow(ctx context.Context, in Input, lookup func(context.Context, string) (*api.Task, error)) error {
	x.setOutcome(in.Task, in.Index)
	if !record.HasFailed(x.State) {
		return nil
	}
	for round := in.Retries; round > 0; round-- {
		again, err := lookup(ctx, in.retriedID(round))
		if err == nil {
			x.setOutcome(again, 0)
		}
		if !errors.Is(err, conn.ErrNotFound) {
			return err
		}
	}
	return nil
}

// retriedID returns the ID of the task that retries the input in a round, which is the number of a
// retry of the job. The farm creates these IDs in the same way.
func (in Input) retriedID(round uint64) string {
	if in.Of == 1 {
		return fmt.Sprintf("%s/r%d", in.Task.Id, round)
	}
	return fmt.Sprintf("%s/%d/r%d", in.Task.Id, in.Index, round)
}

// setTask makes t the task that has ended the input.
func (x *Result) setTask(t *api.Task) {
	x.Task, x.State, x.Discarded, x.Notice = t.Id, t.State, t.Discarded, t.Notice
	x.Job = t.Job
	x.Created, x.Reused, x.hasStderr = t.Files, t.ReusedFrom != "", t.StderrBytes > 0
}

// setOutcome copies the outcome of input k of a task. An input can succeed in a task that fails.
func (x *Result) setOutcome(t *api.Task, k int) {
	x.setTask(t)
	x.Value, x.Error, x.Exact = nil, nil, nil
	if k < len(t.Exact) && len(t.Exact[k]) > 0 {
		x.Exact = t.Exact[k]
	}
	// t.Missing has the errors of results that have no JSON form. Such an input has succeeded.
	switch notJSON := errorOfInput(t.Missing, k); {
	case k < len(t.Results) && notJSON != nil:
		x.State, x.Error = record.Succeeded, notJSON
	case k < len(t.Results) && len(t.Results[k]) > 0:
		x.State, x.Value = record.Succeeded, t.Results[k]
	case hasOneValue(t):
		x.Value = plainjson.OrNull(t.Value)
	default:
		x.Error = cmp.Or(errorOfInput(t.Failed, k), t.Error)
		if x.Error == nil && record.HasFailed(t.State) {
			x.Error = &api.TaskError{Kind: "cancelled"}
		}
	}
}

// hasOneValue reports whether a task has succeeded whose kind has one input in each task. Its value
// is the result.
func hasOneValue(t *api.Task) bool {
	return t.State == record.Succeeded && !kinds.Of(t.Kind, kinds.HandlerIn(t.Needs)).Has(kinds.Batch)
}

// errorOfInput returns the error that a list has for input k, or nil.
func errorOfInput(list []*api.InputError, k int) *api.TaskError {
	for _, f := range list {
		if int(f.GetIndex()) == k {
			return f.GetError()
		}
	}
	return nil
}
