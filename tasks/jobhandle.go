package tasks

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"time"

	"farm/internal/api"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/job/send"
)

// JobHandle names a job, and reads, cancels or retries it. Any number of handles can
// name the same job, in any program. A handle needs no Close.
type JobHandle struct {
	ID string
	c  *Client
}

// JobHandle returns a handle of the job with the given ID. It makes no request.
func (c *Client) JobHandle(id string) *JobHandle { return &JobHandle{id, c} }

// Get returns the current description of a job.
func (h *JobHandle) Get(ctx context.Context) (*Job, error) {
	return jobOrError(h.c.farm.Job(ctx, h.ID))
}

// Wait waits until all tasks of a sealed job have ended, including those of its fold. It also
// waits for a job to be sealed. If the context ends before that, the error says so and matches
// ErrIncomplete.
func (h *JobHandle) Wait(ctx context.Context) (*Job, error) {
	job, err := h.c.farm.WaitJob(ctx, h.ID)
	if err == nil {
		send.NoteOutputs(ctx, h.c.farm, job)
	}
	return jobOrError(job, err)
}

// watchJobEvery is the interval at which JobHandle.Watch asks for the job.
const watchJobEvery = 500 * time.Millisecond

// Watch yields the job now and each time its counts have changed. The last element is the
// finished job, or an error.
func (h *JobHandle) Watch(ctx context.Context) iter.Seq2[*Job, error] {
	return func(yield func(*Job, error) bool) {
		var last Job
		tick := time.NewTicker(watchJobEvery)
		defer tick.Stop()
		for {
			j, err := h.Get(ctx)
			if err != nil {
				yield(nil, record.Explain(last.Incomplete, err))
				return
			}
			counts := *j
			counts.lists = nil // each answer has its own pointer, which would always differ
			if counts != last && !yield(j, nil) {
				return
			}
			last = counts
			if !j.Finished.IsZero() {
				return
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				yield(nil, fmt.Errorf("watch job %s: %w", h.ID, record.Explain(last.Incomplete, conn.ContextError(ctx))))
				return
			}
		}
	}
}

// Results yields the results of a map in the order of its inputs, and waits for results that are
// not ready. Any program can call it with the job's ID, any number of times, while farm keeps the
// job's tasks.
//
// For an input that failed, Results yields an *InputError and continues. Any other error is the
// last element: ErrIncomplete, with ErrConflict, if the job lacks the end of its input; ErrNotFound
// if farm no longer keeps the tasks or no map created them.
func (h *JobHandle) Results(ctx context.Context) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		if err := job.Results(ctx, h.c.farm, h.ID, false /* keepInputs */, valuesTo(yield)); err != nil {
			yield(nil, fmt.Errorf("results of job %s: %w", h.ID, publicError(err)))
		}
	}
}

// Failures yields the inputs of a job that have no result, each with its value and the reason. It
// also yields the failed tasks of the job's fold. Retry retries all of them.
//
// If Failures yields an error that is not nil, that is the last element. ErrNotFound means that the
// job does not exist, or that farm no longer keeps some of the failed tasks. ErrIncomplete means
// that the job has ended before all inputs had arrived, so that the list lacks these. For jobs from
// before farm recorded failures, Failures yields nothing.
func (h *JobHandle) Failures(ctx context.Context) iter.Seq2[*InputError, error] {
	return func(yield func(*InputError, error) bool) {
		var lost uint64 // failed tasks that farm no longer keeps
		for from := uint64(0); ; {
			r, err := h.c.do(ctx, &api.Call{Op: &api.Call_ListFailures{ListFailures: &api.ListFailures{Job: h.ID, From: from}}})
			if err != nil {
				yield(nil, fmt.Errorf("failures of job %s: %w", h.ID, err))
				return
			}
			for _, f := range r.GetFailures().GetFailures() {
				if !yield(newInputError(f), nil) {
					return
				}
			}
			lost += r.GetFailures().GetLost()
			from = r.GetFailures().GetNext()
			if from == 0 { // the last page
				break
			}
		}
		if lost > 0 {
			yield(nil, fmt.Errorf("failures of job %s: %w: farm no longer keeps %d of the failed tasks", h.ID, ErrNotFound, lost))
			return
		}
		job, err := h.Get(ctx)
		if err == nil && job.State != "open" {
			err = record.Incomplete(job.Incomplete) // nil if the job has all its inputs
		}
		if err != nil {
			yield(nil, fmt.Errorf("failures of job %s: %w", h.ID, err))
		}
	}
}

// Cancel cancels the unfinished tasks of a job, which then accepts no others. Retry or
// [Client.ResumeJob] continue it.
func (h *JobHandle) Cancel(ctx context.Context) (*Job, error) {
	return jobOrError(h.c.farm.CancelJob(ctx, h.ID))
}

// Retry retries the failed and cancelled inputs of a job, each failed one in its own task, and
// folds the new results. Existing results stay, and are not folded again. Retry returns the running
// job, or an unchanged one if nothing had failed. Each input continues from its checkpoint. For a
// job in a pipeline, Retry retries all stages, the earliest first; see Job.Stages. If farm no
// longer keeps some of the failed tasks, Retry retries the others, and returns the job with
// ErrNotFound.
//
// It returns ErrConflict while the job's tasks are being cancelled. If the job lacks the end of its
// input, the error also matches ErrIncomplete: continue such a job with Map or [Client.ResumeJob].
func (h *JobHandle) Retry(ctx context.Context) (*Job, error) {
	return h.c.RetryJobWithTimeout(ctx, h.ID, RetryOptions{}, 0)
}
