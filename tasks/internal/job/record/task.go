package record

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/base/memory"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/mapjob"
	"farm/tasks/internal/conn"
)

// The final states of a task.
const (
	Succeeded = "succeeded"
	Failed    = "failed"
	Cancelled = "cancelled"
)

// WaitRound is the longest time for which one Wait request may stay open at a node. A client
// repeats the request, so that a node soon forgets clients that have gone.
const WaitRound = time.Minute

// HasEnded reports whether a task is in a final state.
func HasEnded(t *api.Task) bool { return t.GetState() == Succeeded || HasFailed(t.GetState()) }

// HasFailed reports whether a state is final and no success.
func HasFailed(state string) bool { return state == Failed || state == Cancelled }

// IsWholeBatch reports whether a task has succeeded for a known number of inputs, and for several.
func IsWholeBatch(t *api.Task) bool { return t.GetState() == Succeeded && t.GetInputCount() > 1 }

// TaskID returns the ID of the map's task that begins with the input at a position.
func TaskID(job string, first uint64) string { return fmt.Sprintf("%s.%d", job, first) }

// Task returns a task with its options and its result.
func (f Farm) Task(ctx context.Context, id string) (*api.Task, error) {
	t, err := f.TaskWithOptions(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := reserveResult(ctx, t); err != nil {
		return nil, err
	}
	return t, f.ReadResult(ctx, t)
}

// TaskWithOptions is like Task, but does not read a large result.
func (f Farm) TaskWithOptions(ctx context.Context, id string) (*api.Task, error) {
	r, err := f.Conn.Do(ctx, &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id, Options: true}}}, conn.ShortCall)
	if err != nil {
		return nil, fmt.Errorf("task %s: %w", id, err)
	}
	return r.GetTask(), nil
}

// TaskWithInputs returns a task with its inputs, and with the position of the first one.
func (f Farm) TaskWithInputs(ctx context.Context, id string) (*api.Task, error) {
	r, err := f.Conn.Do(ctx, &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id, Inputs: true}}}, conn.ShortCall)
	return r.GetTask(), err
}

// WaitTask waits until a task has ended, and returns it complete. A failure of the task is no
// error.
func (f Farm) WaitTask(ctx context.Context, id string) (*api.Task, error) {
	for {
		timeout := WaitRound
		if deadline, ok := ctx.Deadline(); ok {
			timeout = min(timeout, max(time.Until(deadline), time.Millisecond))
		}
		r, err := f.Conn.Do(ctx, &api.Call{Op: &api.Call_Wait{Wait: &api.Wait{Id: id, Timeout: int64(timeout)}}}, conn.LongCall)
		switch {
		case err == nil:
			return r.GetTask(), f.Complete(ctx, r.GetTask())
		case ctx.Err() != nil:
			return nil, fmt.Errorf("wait for %s: %w", id, conn.ContextError(ctx))
		case !errors.Is(err, conn.ErrTimeout):
			return nil, fmt.Errorf("wait for %s: %w", id, err)
		}
	}
}

// Complete adds the whole result and output to a finished task. farm keeps the end of a long output
// only for some minutes; after that, StdoutBytes shows how much is missing. An error means that
// memory is lacking, or that the large result could not be read.
func (f Farm) Complete(ctx context.Context, t *api.Task) error {
	if err := reserveResult(ctx, t); err != nil {
		return err
	}
	if t.GetWhole() != nil { // Whole refers to the complete output, if the record has only a part
		if err := f.ReadWholeOutput(ctx, t); err != nil {
			return err
		}
	}
	return f.ReadResult(ctx, t)
}

// reserveResult waits until there is memory for a task's result, if ctx comes from a server that
// calls the client for others.
func reserveResult(ctx context.Context, t *api.Task) error {
	reserve := memory.OfResults(ctx)
	if reserve == nil {
		return nil
	}
	return reserve(int64(proto.Size(t)) + int64(t.GetLargeResult().GetSize()) + int64(t.GetWhole().GetSize()))
}

// ReadWholeOutput adds the complete output to a task, if the farm still has it. It fails only in a
// node that lacks the memory.
func (f Farm) ReadWholeOutput(ctx context.Context, t *api.Task) error {
	b, err := f.Conn.Download(ctx, t.Whole)
	if headroom.IsRefusal(err) {
		return err
	}
	var outcome api.Outcome
	isKept := err == nil && bulk.Unmarshal(b, &outcome) == nil
	if !isKept {
		return nil
	}
	t.Stdout, t.Stderr, t.StdoutCut, t.StderrCut = outcome.Stdout, outcome.Stderr, outcome.StdoutCut, outcome.StderrCut
	if outcome.Value != nil && t.State == Succeeded {
		t.Value, t.ValueMissing, t.ValueShown = outcome.Value, "", nil
	}
	return nil
}

// ReadResult adds a large result to a finished task. The farm has it as long as it keeps the task.
func (f Farm) ReadResult(ctx context.Context, t *api.Task) error {
	if t.GetLargeResult() == nil || (IsWholeBatch(t) && mapjob.ShortcutsIn(ctx).Discards) {
		return nil
	}
	b, err := f.Conn.Download(ctx, t.LargeResult)
	if errors.Is(err, chunk.ErrMismatch) { // a chunk no longer exists
		err = fmt.Errorf("%w: farm no longer keeps the task", conn.ErrNotFound)
	}
	var outcome api.Outcome
	if err == nil {
		err = transfer.Unmarshal(b, &outcome)
	}
	if headroom.IsRefusal(err) { // only in a node
		err = fmt.Errorf("%w: %w", conn.ErrLimit, err)
	}
	if err != nil {
		return fmt.Errorf("result of task %s: %w", t.Id, err)
	}
	t.Value, t.Results, t.Missing, t.LargeResult = outcome.Value, outcome.Results, outcome.Missing, nil
	t.Exact = api.ExactResults(&outcome, t.Job)
	if t.Job == "" && len(outcome.Encoded) == 1 { // a single task, with its value in farm's own encoding
		t.Encoded = outcome.Encoded[0]
	}
	return nil
}

// EndAfter returns the kept end of an output, without the bytes that overlap with its kept
// beginning. total is the length of the whole output.
func EndAfter(beginning, end []byte, total uint64) string {
	afterBeginning := total - min(uint64(len(beginning)), total)
	overlap := uint64(len(end)) - min(uint64(len(end)), afterBeginning)
	return string(end[overlap:])
}
