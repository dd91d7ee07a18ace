package record

import (
	"context"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/conn"
)

// NoLimit is the value that removes a limit of a job.
const NoLimit = -1

// LimitJob lets at most n tasks of a job run at the same time. 0 and NoLimit remove the limit.
func (f Farm) LimitJob(ctx context.Context, id string, n int) (Job, error) {
	if err := CheckConcurrency(n); err != nil {
		return Job{}, fmt.Errorf("limit job %s: %w", id, err)
	}
	return f.CallJob(ctx, "limit", id, &api.Call{Op: &api.Call_LimitJob{LimitJob: &api.LimitJob{Id: id, Concurrency: uint32(max(n, 0))}}})
}

// LimitFailures lets the farm stop a job after some failed inputs. 0 and NoLimit remove the limit.
func (f Farm) LimitFailures(ctx context.Context, id string, stopAfter int) (Job, error) {
	if err := CheckStopAfter(stopAfter); err != nil {
		return Job{}, fmt.Errorf("limit job %s: %w", id, err)
	}
	q := &api.LimitJob{Id: id, StopAfter: new(uint32(max(stopAfter, 0)))}
	return f.CallJob(ctx, "limit", id, &api.Call{Op: &api.Call_LimitJob{LimitJob: q}})
}

// RaiseRetriesIfLower is RaiseRetries for a map that continues a job. It does nothing if the first
// task already has n retries, or if the token cannot raise them.
func (f Farm) RaiseRetriesIfLower(ctx context.Context, id string, n int) error {
	if n == 0 {
		return nil
	}
	first, err := f.TaskWithOptions(ctx, TaskID(id, 0))
	if err == nil && int(first.GetOptions().GetRetries()) < n {
		_, err = f.RaiseRetries(ctx, id, n)
	}
	if errors.Is(err, conn.ErrNotFound) || errors.Is(err, conn.ErrDenied) {
		return nil
	}
	return err
}

// RaiseRetries gives each input of a job at least n retries.
func (f Farm) RaiseRetries(ctx context.Context, id string, n int) (Job, error) {
	if n < 0 || n > taskopts.MaxRetries {
		return Job{}, fmt.Errorf("raise the retries of job %s: %w: use 0 to %d retries, not %d", id, conn.ErrInvalid, taskopts.MaxRetries, n)
	}
	q := &api.LimitJob{Id: id, LeastRetries: new(uint32(n))}
	return f.CallJob(ctx, "raise the retries of", id, &api.Call{Op: &api.Call_LimitJob{LimitJob: q}})
}

// Speculate turns speculation on or off, with which a job starts second attempts of slow tasks.
func (f Farm) Speculate(ctx context.Context, id string, on bool) error {
	_, err := f.CallJob(ctx, "change", id, &api.Call{Op: &api.Call_LimitJob{LimitJob: &api.LimitJob{Id: id, Speculate: &on}}})
	return err
}

// CheckConcurrency returns an error unless the farm can give a job the limit n.
func CheckConcurrency(n int) error {
	if n < NoLimit || n > taskopts.MaxConcurrency {
		return fmt.Errorf("%w: the concurrency %d is out of range: use 1 to %d", conn.ErrInvalid, n, taskopts.MaxConcurrency)
	}
	return nil
}

// CheckStopAfter returns an error unless the farm can stop a job after n failed inputs.
func CheckStopAfter(n int) error {
	if n < NoLimit || n > taskopts.MaxStopAfter {
		return fmt.Errorf("%w: the farm can stop a job after 1 to %d failed inputs, not after %d: use a lower --max-failures (StopAfter), or -1", conn.ErrInvalid, taskopts.MaxStopAfter, n)
	}
	return nil
}
