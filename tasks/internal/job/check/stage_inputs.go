package check

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"

	"farm/internal/tables/records"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
)

// A stage with From has the inputs of its first earlier job, so an item keeps its input through a
// pipeline. The check reads them once, and the submission again unless they are few enough to stay
// in memory.

// maxKeptInputs is the number of bytes up to which a stage keeps its inputs after the check.
const maxKeptInputs = 16 << 20

// bytesPerInput is the memory that a kept input takes besides its text.
const bytesPerInput = 32

// singleNullInput yields the single input null. It serves a stage that has no inputs.
func singleNullInput(yield func(json.RawMessage, error) bool) { yield(json.RawMessage("null"), nil) }

// inputsOf yields the inputs of an earlier job. An input that is a list of arguments gets the names
// of that job's parameters, because the stage has another function. If taskBounds is not nil, it
// receives the positions at which the unfinished and the large tasks of that job begin and end. A
// batch that begins inside a large task would make the scheduler search for that task.
func (p *Plan) inputsOf(ctx context.Context, job record.Job, taskBounds map[uint64]bool) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for task, err := range p.farm.InputTasks(ctx, job) {
			if err != nil {
				yield(nil, err)
				return
			}
			if taskBounds != nil && (!record.HasEnded(task) || len(task.Inputs) > mapjob.LargeBatch) {
				taskBounds[task.First], taskBounds[task.First+uint64(len(task.Inputs))] = true, true
			}
			for _, input := range task.Inputs {
				if !yield(records.NameArguments(input, job.Signature.GetParameters()), nil) {
					return
				}
			}
		}
	}
}

// checkEarlierInputs returns an error if the jobs in From have different inputs, or if an input has
// no command line. On the way, it collects the bounds for WaitsApart, and keeps the inputs in
// memory if they are few enough.
func (p *Plan) checkEarlierInputs(ctx context.Context) error {
	jobs := p.earlier.from
	switch {
	case len(jobs) == 0:
		return nil
	case p.earlier.groups != nil:
		return p.checkLines()
	}
	if p.Kind.Has(kinds.Batch) && !p.SingleInputs() {
		p.earlier.taskBounds = map[uint64]bool{}
	}
	kept := make([]json.RawMessage, 0, min(jobs[0].Inputs, maxKeptInputs/bytesPerInput))
	var position uint64
	var size int // memory that the inputs so far would take
	for input, err := range p.joinedInputs(ctx) {
		if err != nil {
			return err
		}
		if p.Template != nil {
			if _, err := p.commandLine(input, position); err != nil {
				return fmt.Errorf("input %d of job %s: %w", position, jobs[0].Id, conn.Invalid(err))
			}
		}
		position++
		size += len(input) + bytesPerInput
		if size <= maxKeptInputs {
			kept = append(kept, input)
		}
	}
	if size <= maxKeptInputs {
		p.Inputs = (&InputFiles{Inputs: kept}).All
	}
	return nil
}

// joinedInputs yields the inputs of the first job in From. It reads those of the other jobs side by
// side, and ends with an error if they differ.
func (p *Plan) joinedInputs(ctx context.Context) iter.Seq2[json.RawMessage, error] {
	first, others := p.earlier.from[0], p.earlier.from[1:]
	return func(yield func(json.RawMessage, error) bool) {
		nextOfOthers := make([]func() (json.RawMessage, error, bool), len(others))
		for i, job := range others {
			if job.Inputs != first.Inputs {
				yield(nil, fmt.Errorf("%w: job %s has %d inputs and job %s has %d; %s", conn.ErrInvalid, first.Id, first.Inputs, job.Id, job.Inputs, joinAdvice))
				return
			}
			next, stop := iter.Pull2(p.inputsOf(ctx, job, p.earlier.taskBounds))
			defer stop()
			nextOfOthers[i] = next
		}
		position := 0
		for input, err := range p.inputsOf(ctx, first, p.earlier.taskBounds) {
			for i := 0; i < len(others) && err == nil; i++ {
				var other json.RawMessage
				other, err, _ = nextOfOthers[i]() // the jobs have the same number of inputs
				if err == nil && !record.SameInput(input, other) {
					err = fmt.Errorf("%w: input %d is %.100s in job %s, but %.100s in job %s; %s",
						conn.ErrInvalid, position, input, first.Id, other, others[i].Id, joinAdvice)
				}
			}
			if !yield(input, err) || err != nil {
				return
			}
			position++
		}
	}
}

const joinAdvice = "a join needs the same inputs in the same order, so start both jobs from one list or one earlier job, or join them with --group-by"

// WaitsApart reports whether the input at a position waits for another earlier task than the input
// before it. In one batch, the quicker input would wait for the slower one.
func (p *Plan) WaitsApart(position uint64) bool { return p.earlier.taskBounds[position] }

// InputCount returns the number of a stage's inputs if they come from an earlier job, and otherwise 0.
func (p *Plan) InputCount() uint64 {
	switch {
	case len(p.earlier.from) == 0:
		return 0
	case p.earlier.groups != nil:
		return p.earlier.groups.Len()
	}
	return p.earlier.from[0].Inputs
}

// Inputs returns the inputs of a map. Those of a stage can come from the farm.
func Inputs(ctx context.Context, farm record.Farm, described *describe.Map) (iter.Seq2[json.RawMessage, error], error) {
	plan := &Plan{Map: described, farm: farm}
	err := plan.loadEarlierJobs(ctx)
	return plan.Inputs, err
}
