package record

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// inputsPerPage is the number of inputs after which a page of InputTasks ends. The farm also limits
// its tasks and bytes.
const inputsPerPage = 16_384

// InputTasks yields the tasks of a map that has all its inputs, in their order. Each has only its
// position, its inputs and its state. An error is the last element.
func (f Farm) InputTasks(ctx context.Context, job Job) iter.Seq2[*api.Task, error] {
	return func(yield func(*api.Task, error) bool) {
		for first := uint64(0); first < job.Inputs; {
			q := &api.ListMapTasks{Job: job.Id, First: first, Inputs: inputsPerPage, OnlyInputs: true}
			r, err := f.Conn.Do(ctx, &api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: q}}, conn.ShortCall)
			if err == nil && len(r.GetTasks().GetTasks()) == 0 {
				err = fmt.Errorf("%w: farm does not have the task of input %d", conn.ErrNotFound, first)
			}
			if errors.Is(err, conn.ErrNotFound) {
				err = fmt.Errorf("%w; run that job again with another ID", err)
			}
			if err != nil {
				yield(nil, fmt.Errorf("the inputs of job %s: %w", job.Id, err))
				return
			}
			for _, t := range r.GetTasks().GetTasks() {
				if !yield(t, nil) {
					return
				}
				first += uint64(len(t.Inputs))
			}
		}
	}
}
