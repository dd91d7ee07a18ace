package agent

import (
	"context"
	"errors"
	"slices"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/work/mapjob"
)

// A fold task can take further results of its job besides its own (api.Assign.Further), so that it
// stores its total once for all of them. A refold task has only such results.

// Further has the further results that a fold takes.
type Further struct {
	api.Outcome        // only Results, Encoded and ResultType
	First, End  uint64 // the position of the first result, and the one after the last; End is 0 without any
}

// bytesPerResult is the memory that a result takes besides its content, in the worker and its child.
const bytesPerResult = 96

// ReadFurther collects further results for a fold, until they exceed mapjob.MaxBatchBytes. They have
// consecutive positions, so an error of the fold can name its input. ReadFurther skips failed inputs
// before the first result, and stops at a later one. It is otherwise like EachProduct.
func (a *Agent) ReadFurther(ctx context.Context, attempt *attempts.Attempt) (*Further, error) {
	feed := attempt.Assign.Further
	f := &Further{First: feed.First}
	f.Results = make([][]byte, 0, min(feed.Count, mapjob.MaxBatchBytes/bytesPerResult+mapjob.BlockBatch))
	size, stops := 0, feed.Stops
	err := a.EachProduct(ctx, attempt, 0, Wanted{Results: true}, func(p Product) error {
		switch {
		case p.Refusal.GetKind() == mapjob.Skipped && len(f.Results) == 0:
			f.First, f.End = p.Position+1, p.Position+1
			return nil
		case p.Refusal.GetKind() == mapjob.Skipped:
			return errStopReading
		case p.Refusal != nil:
			return mapjob.InputError{TaskError: p.Refusal}
		}
		f.add(p)
		size += len(p.JSON) + len(p.Exact) + bytesPerResult
		if len(stops) > 0 && stops[0] > p.Position+1 { // the fold must take the whole batch
			return nil
		}
		f.End, stops = p.Position+1, stops[min(1, len(stops)):]
		if size > mapjob.MaxBatchBytes {
			return errStopReading
		}
		return nil
	})
	// A task with results of its own needs no others, and leaves their errors to their own tasks.
	mayIgnoreError := len(feed.Stops) > 0 && ctx.Err() == nil
	if err != nil && !errors.Is(err, errStopReading) && !mayIgnoreError {
		return nil, err
	}
	count := int(max(f.End, f.First) - f.First)
	f.Results, f.Encoded = f.Results[:count], f.Encoded[:min(count, len(f.Encoded))]
	return f, nil
}

func (f *Further) add(p Product) {
	if len(p.Exact) > 0 { // Encoded runs parallel to Results
		f.Encoded = append(slices.Grow(f.Encoded, len(f.Results)+1-len(f.Encoded))[:len(f.Results)], p.Exact)
	}
	f.Results, f.ResultType = append(f.Results, p.JSON), p.Type
	if p.IsOutput {
		f.ResultType = argv.OutputType
	}
}
