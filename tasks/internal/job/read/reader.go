// Package read is the fourth stage of a job: it turns finished tasks into the results of inputs.
package read

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/internal/work/warning"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// Reader returns the results of a job. Maps and readers of existing jobs share it, so both get the
// same.
//
// Invariants:
//
//   - Each input of a kept task has exactly one result, and results come in the order of the
//     inputs. The tasks that have joined the job follow.
//   - A failed input has the outcome of its newest retry.
//   - Results that end without an error are complete. The results behind a gap come before its
//     error.
//   - A Reader has no goroutine, and allocates nothing for an input that has succeeded in a batch.
type Reader struct {
	farm    record.Farm
	job     string
	tasks   Tasks
	options Options

	task     Task   // the present one
	input    Input  // the next one of that task
	position uint64 // of that input
	result   Result
	gaps     record.Gaps

	joined *joined // nil before the end of the inputs

	sawPrints bool // the user has been told that the function prints

	// Tasks whose standard error a result has got: the newest, and the newest that is no retry.
	// Both are needed, because retries come between the results of one batch.
	lastStderrTask, lastStderrBatch string
}

// Tasks is a source of the finished tasks of a map. It is a Stored, or the stream of the client
// that sends the map.
type Tasks interface {
	// Next waits for the task that begins with input first. After the last one it returns no task,
	// and must not be called again.
	Next(ctx context.Context, first uint64) (Task, error)
}

// Task is a finished task with its whole result.
type Task struct {
	*api.Task
	// The task's inputs, and perhaps later ones; nil if only failures need their inputs.
	Known      []json.RawMessage
	WithStderr bool   // its results get its standard error
	Skipped    uint64 // number of the inputs before it whose tasks farm does not have
}

// Options say what a Reader returns besides the outcomes of inputs.
type Options struct {
	Limit  *Limit // can be nil
	Stderr bool   // the first input of each task gets its standard error

	// ListJoined, if not nil, returns the joined tasks of a finished job, except those that a retry
	// has replaced.
	ListJoined func(context.Context, record.Job) ([]*api.Task, error)
	AllJoined  bool // the joined tasks come also if all have succeeded
}

// New returns a reader of the tasks of a job.
func New(farm record.Farm, job string, tasks Tasks, options Options) *Reader {
	return &Reader{farm: farm, job: job, tasks: tasks, options: options}
}

// Next returns the next result, which is valid until the next call. It returns nil at the end. The
// end and an error are final.
func (r *Reader) Next(ctx context.Context) (*Result, error) {
	var more bool
	var err error
	if r.joined == nil {
		more, err = r.nextInput(ctx)
	}
	if !more && err == nil {
		more, err = r.nextJoined(ctx)
	}
	if more && err == nil && r.options.Stderr {
		err = r.addStderr(ctx)
	}
	if !more || err != nil {
		return nil, r.gaps.Report(err)
	}
	return &r.result, nil
}

// nextInput sets result to that of the next input, if there is one.
func (r *Reader) nextInput(ctx context.Context) (more bool, err error) {
	limit := r.options.Limit
	if limit != nil && limit.Reached != nil {
		return false, limit.Reached
	}
	if r.input.Index == 1 {
		r.takeRest(ctx)
	}
	if r.input.Index == r.input.Of { // the present task has no further input
		if more, err := r.nextTask(ctx); !more {
			return false, err
		}
	}
	result := &r.result
	task := r.task
	*result = Result{Position: r.position}
	if r.input.Index < len(task.Known) {
		result.Input = task.Known[r.input.Index]
	}
	if err := result.Follow(ctx, r.input, r.farm.WaitTask); err != nil {
		return false, err
	}
	if result.Error != nil && result.State == record.Succeeded && mapjob.ShortcutsIn(ctx).Discards {
		result.Error = nil // nobody needs the JSON that the result lacks
	}
	if task.WithStderr && result.Task == task.Id { // no retry has replaced the outcome
		result.Stderr, result.StderrCut = string(task.Stderr), task.StderrCut
	}
	r.input.Index++
	r.position++
	if result.Error != nil && limit != nil {
		if deliver := limit.countFailure(ctx, r.farm, r.job, result); !deliver {
			return false, limit.Reached
		}
	}
	return true, nil
}

// takeRest takes the shortcut, if there is one, for the inputs of the present task after its first.
func (r *Reader) takeRest(ctx context.Context) {
	switch shortcuts := mapjob.ShortcutsIn(ctx); {
	case r.task.State != record.Succeeded || r.input.Of == 1:
		return
	case shortcuts.Discards:
	case shortcuts.Write != nil && len(r.task.Missing) == 0:
		shortcuts.Write(r.task.Results[1:])
	default:
		return
	}
	r.position += uint64(r.input.Of - 1)
	r.input.Index = r.input.Of
}

// nextTask waits for the next task, if there is one.
func (r *Reader) nextTask(ctx context.Context) (more bool, err error) {
	task, err := r.tasks.Next(ctx, r.position)
	if task.Task == nil || err != nil {
		return false, err
	}
	r.warnAboutPrints(ctx, task.Task)
	r.gaps.Add(r.position, r.position+task.Skipped)
	r.position += task.Skipped
	r.task = task
	r.input = Input{Task: task.Task, Of: len(task.Results)}
	switch {
	case task.State != record.Succeeded:
		err = r.readFailedInputs(ctx)
	case hasOneValue(task.Task):
		r.input.Of = 1
	case len(task.Results) == 0 && record.IsWholeBatch(task.Task) && mapjob.ShortcutsIn(ctx).Discards:
		r.input.Of = int(task.InputCount)
	case len(task.Results) == 0:
		err = fmt.Errorf("%w: task %s has no results", conn.ErrNotFound, task.Id)
	}
	return err == nil, err
}

// warnAboutPrints points to the output of the first task that has printed something. The results
// lack that output, unless the task is a command.
func (r *Reader) warnAboutPrints(ctx context.Context, task *api.Task) {
	if r.sawPrints || task.StdoutBytes+task.StderrBytes == 0 || task.Kind == string(kinds.Command) {
		return
	}
	r.sawPrints = true
	warning.Tell(ctx, fmt.Sprintf("the function prints, and each task keeps its own output. See: farm logs %s", task.Id))
}

// readFailedInputs asks for the inputs of the present task, which has not succeeded, and for the
// number of retries.
func (r *Reader) readFailedInputs(ctx context.Context) error {
	task, err := r.farm.TaskWithInputs(ctx, r.task.Id)
	if err != nil {
		return err
	}
	job, err := r.farm.Job(ctx, r.job)
	if err != nil {
		return err
	}
	if len(task.GetInputs()) == 0 { // no input can take the failure, so it ends the map
		return &record.TaskError{Task: r.task.Task}
	}
	r.task.Known = make([]json.RawMessage, len(task.Inputs))
	for i, input := range task.Inputs {
		r.task.Known[i] = input
	}
	r.input.Of, r.input.Retries = len(task.Inputs), job.Retries
	return nil
}

// addStderr gives the result the standard error of its task, unless an earlier result has it. That
// can take a request, because the tasks in a list come without it.
func (r *Reader) addStderr(ctx context.Context) error {
	result := &r.result
	isIncomplete := result.hasStderr && (result.Stderr == "" || result.StderrCut)
	isRepeated := result.Task == r.lastStderrTask || result.Task == r.lastStderrBatch
	if isIncomplete && !isRepeated {
		task, err := r.farm.Task(ctx, result.Task)
		if err != nil {
			return err
		}
		result.Stderr, result.StderrCut = string(task.Stderr), task.StderrCut
		result.StderrEnd = record.EndAfter(task.Stderr, task.StderrEnd, task.StderrBytes)
		result.StderrInputs = len(task.Results)
	}
	r.lastStderrTask = result.Task
	// The IDs of retries and of joined tasks have a slash, and those of batches have none.
	if !strings.Contains(result.Task, "/") {
		r.lastStderrBatch = result.Task
	}
	return nil
}
