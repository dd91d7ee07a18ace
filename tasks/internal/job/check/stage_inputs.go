package check

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"

	"farm/internal/tables/records"
	"farm/internal/work/kinds"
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

// oneRun yields the single input null. It serves a stage that has no inputs.
func oneRun(yield func(json.RawMessage, error) bool) { yield(json.RawMessage("null"), nil) }

// inputsOf yields the inputs of an earlier job. An input that is a list of arguments gets the names
// of that job's parameters, because the stage has another function. If cuts is not nil, it receives
// the positions at which the unfinished tasks of that job begin and end.
func (m *Plan) inputsOf(ctx context.Context, job record.Job, cuts map[uint64]bool) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for t, err := range m.farm.InputTasks(ctx, job) {
			if err != nil {
				yield(nil, err)
				return
			}
			if cuts != nil && !record.HasEnded(t) {
				cuts[t.First], cuts[t.First+uint64(len(t.Inputs))] = true, true
			}
			for _, input := range t.Inputs {
				if !yield(records.NameArguments(input, job.Signature.GetParameters()), nil) {
					return
				}
			}
		}
	}
}

// checkEarlierInputs returns an error if the jobs in From have different inputs, or if an input has
// no command line.
func (m *Plan) checkEarlierInputs(ctx context.Context) error {
	jobs := m.earlier.from
	if len(jobs) == 0 {
		return nil
	}
	if m.Kind.Has(kinds.Batch) && !m.SingleInputs() {
		m.earlier.cuts = map[uint64]bool{}
	}
	others := make([]func() (json.RawMessage, error, bool), len(jobs)-1)
	for i, job := range jobs[1:] {
		if job.Inputs != jobs[0].Inputs {
			return fmt.Errorf("%w: job %s has %d inputs and job %s has %d; %s", conn.ErrInvalid, jobs[0].Id, jobs[0].Inputs, job.Id, job.Inputs, joinAdvice)
		}
		next, stop := iter.Pull2(m.inputsOf(ctx, job, m.earlier.cuts))
		defer stop()
		others[i] = next
	}
	var kept []json.RawMessage
	position, size := uint64(0), 0
	for input, err := range m.inputsOf(ctx, jobs[0], m.earlier.cuts) {
		if err != nil {
			return err
		}
		for i, next := range others {
			other, err, _ := next() // the jobs have the same number of inputs
			if err != nil {
				return err
			}
			if !record.SameInput(input, other) {
				return fmt.Errorf("%w: input %d is %.100s in job %s, but %.100s in job %s; %s", conn.ErrInvalid, position, input, jobs[0].Id, other, jobs[i+1].Id, joinAdvice)
			}
		}
		if m.Template != nil {
			if _, err := m.commandLine(input, position); err != nil {
				return fmt.Errorf("input %d of job %s: %w", position, jobs[0].Id, conn.Invalid(err))
			}
		}
		position, size = position+1, size+len(input)+bytesPerInput
		if size <= maxKeptInputs {
			kept = append(kept, slices.Clone(input))
		}
	}
	if size <= maxKeptInputs {
		m.Inputs = (&InputFiles{Inputs: kept}).All
	}
	return nil
}

const joinAdvice = "a join needs the same inputs in the same order, so start both jobs from one list, or from one earlier job"

// WaitsApart reports whether the input at a position waits for another earlier task than the input
// before it. In one batch, the quicker input would wait for the slower one.
func (m *Plan) WaitsApart(position uint64) bool { return m.earlier.cuts[position] }

// Inputs returns the inputs of a map. Those of a stage can come from the farm.
func Inputs(ctx context.Context, farm record.Farm, described *describe.Map) (iter.Seq2[json.RawMessage, error], error) {
	m := &Plan{Map: described, farm: farm}
	err := m.findEarlier(ctx)
	return m.Inputs, err
}
