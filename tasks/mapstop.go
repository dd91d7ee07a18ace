package tasks

import (
	"context"
	"errors"
	"fmt"

	"farm/api"
	"farm/internal/taskopts"
	"farm/internal/text"
	"farm/tasks/internal/conn"
)

// The farm stops a job at its limit of failed inputs, and when its fold cannot begin. A map that yields results counts
// the failures too, in the order of the inputs, to end at the same input. If the farm cannot keep the limit, that count
// is the only one, and the map cancels the job.

// MaxStopAfter is the greatest Map.StopAfter of a job that runs without its client.
const MaxStopAfter = taskopts.MaxStopAfter

// Errors about the end of a map.
var (
	// ErrStopped is returned if a job has reached the limit of Map.StopAfter. The error also matches ErrCancelled.
	ErrStopped = errors.New("too many inputs have failed")
	// ErrDetached lets a map end without cancelling its job. Make it the cause of the map's context, with
	// context.WithCancelCause, for example when the program gets SIGTERM.
	ErrDetached = errors.New("detached")
)

// stoppedError is Job.Stopped as an error.
type stoppedError string

func (e stoppedError) Error() string { return string(e) }

func (stoppedError) Is(target error) bool { return target == ErrStopped || target == ErrCancelled }

// LimitFailures changes Map.StopAfter of an existing map. 0 and NoLimit remove the limit. A job that had none counts
// from now on, and each retry of a job counts from 0. LimitFailures needs feature level 4.
func (c *Client) LimitFailures(ctx context.Context, id string, stopAfter int) (*Job, error) {
	if err := c.checkStopAfter(ctx, stopAfter); err != nil {
		return nil, fmt.Errorf("limit job %s: %w", id, err)
	}
	q := &api.LimitJob{Id: id, StopAfter: new(uint32(max(stopAfter, 0)))}
	return c.job(ctx, "limit", id, false, &api.Call{Op: &api.Call_LimitJob{LimitJob: q}})
}

// checkStopAfter returns an error unless the farm can stop a job after n failed inputs.
func (c *Client) checkStopAfter(ctx context.Context, n int) error {
	if n < NoLimit || n > MaxStopAfter {
		return fmt.Errorf("%w: the farm can stop a job after 1 to %d failed inputs, not after %d: use a lower --max-failures (StopAfter), or -1", ErrInvalid, MaxStopAfter, n)
	}
	return c.conn.CheckStopAfter(ctx)
}

// limitFailures gives the open job the StopAfter of the map. If the map yields results, it can do without the farm.
func (m *mapper) limitFailures(ctx context.Context, yields bool) error {
	n := max(m.spec.StopAfter, 0)
	if yields && (n > MaxStopAfter || !m.farmHasRules || m.job.Inputs > 0 && !m.job.knowsInputs) {
		n = 0
	}
	if m.spec.StopAfter == 0 || n == m.job.StopAfter {
		return nil
	}
	job, err := m.c.LimitFailures(ctx, m.ID, n)
	if err != nil {
		return err
	}
	if job.stopping() { // it has cancelled inputs that the new limit may need, so it must end and be resumed
		if len(m.received) > 1 || len(m.received) == 1 && m.received[0].First > 0 { // it would wait for the missing inputs
			_, err = m.c.CancelJob(ctx, m.ID)
		}
		if err == nil {
			job, err = m.c.WaitJob(ctx, m.ID)
		}
	}
	if err == nil {
		m.job = job
	}
	return err
}

// stopping reports whether the job has reached its limit of failed inputs, but has not ended.
func (j *Job) stopping() bool { return j.limitReached && j.Finished.IsZero() }

// refusedAsStopped reports whether err is the refusal of inputs by a job that the farm has stopped. The map then submits
// no others.
func (m *mapper) refusedAsStopped(err error) bool {
	if err == nil || !conn.RefusedFor(err, api.Reason_JOB_STOPPED) {
		return false
	}
	m.refused.Store(true)
	return true
}

// failureCount passes the results of a map on until the job stops.
type failureCount struct {
	*mapper
	yield func(inputEnd) bool

	failed       int
	sawCancelled bool  // an input was cancelled for another reason than the fold
	left         bool  // the consumer wants no more
	stopped      error // why the map ends at the present result, or nil
	byFarm       bool  // the farm has stopped the job there
}

// pass reports whether the map goes on after a result.
func (f *failureCount) pass(ctx context.Context, x inputEnd) bool {
	if x.Error != nil && !f.count(ctx, x) {
		return false
	}
	f.left = !f.yield(x)
	return !f.left && f.stopped == nil
}

// count counts a failed input. It returns false if the input has only been cancelled because the fold could not begin.
func (f *failureCount) count(ctx context.Context, x inputEnd) bool {
	f.failed++
	limit := f.spec.StopAfter
	if limit == 0 {
		limit = f.job.StopAfter
	}
	firstCancelled := x.State == Cancelled && f.spec.FoldCall != "" && !f.sawCancelled
	if f.failed != limit && !firstCancelled {
		return true
	}
	job, err := f.c.Job(ctx, f.ID)
	if err == nil && job.beginFailed {
		f.stopped, f.byFarm = f.c.whyStopped(ctx, job), true
		return false
	}
	f.sawCancelled = f.sawCancelled || firstCancelled
	if f.failed == limit {
		f.stopped = stoppedError(text.StoppedJob(f.ID, x.Position, limit))
		f.byFarm = err == nil && job.limitReached && job.StoppedAt <= x.Position
	}
	if f.byFarm && f.spec.FoldCall != "" {
		_, _ = f.c.WaitJob(ctx, f.ID) // the farm folds the earlier results also if this fails
	}
	return true
}

// whyStopped returns the error of a job that the farm has stopped, or nil.
func (c *Client) whyStopped(ctx context.Context, job *Job) error {
	if job.Stopped == "" {
		return nil
	}
	if !job.beginFailed {
		return stoppedError(job.Stopped)
	}
	if i, err := c.Get(ctx, beginID(job.ID)); err == nil && i.Error != nil {
		return i.Error
	}
	return fmt.Errorf("%w: %s", ErrCancelled, job.Stopped)
}

// mayBeStopped reports whether the cause of an error can be that the farm has stopped the job.
func (m *mapper) mayBeStopped(err error) bool {
	if m.job == nil || err == nil {
		return false
	}
	return m.refused.Load() || m.farmHasRules && errors.Is(err, ErrCancelled)
}

// abandon ends a map that has not come to its end, and returns its error. It cancels the job, unless the job is to go
// on or the farm has stopped it.
func (m *mapper) abandon(ctx context.Context, cause error) error {
	if errors.Is(context.Cause(ctx), ErrDetached) {
		return cause
	}
	if m.mayBeStopped(cause) {
		if job, err := m.c.Job(ctx, m.ID); err == nil && job.Stopped != "" {
			return m.c.whyStopped(ctx, job)
		}
	}
	m.cancel(cause)
	return cause
}
