package tasks

import (
	"context"
	"fmt"

	"farm/api"
	"farm/internal/taskopts"
)

// NoLimit is the value of Map.Concurrency and Map.StopAfter that removes the limit of a job which the map continues.
const NoLimit = -1

// LimitJob lets at most n tasks of a job run at the same time, besides those of its fold. 0 and NoLimit remove the limit. Tasks
// that already run continue, and a finished job keeps the limit for its retries. LimitJob needs feature level 4.
func (c *Client) LimitJob(ctx context.Context, id string, n int) (*Job, error) {
	if err := c.checkConcurrency(ctx, n); err != nil {
		return nil, fmt.Errorf("limit job %s: %w", id, err)
	}
	return c.job(ctx, "limit", id, false, &api.Call{Op: &api.Call_LimitJob{LimitJob: &api.LimitJob{Id: id, Concurrency: uint32(max(n, 0))}}})
}

// checkConcurrency returns an error unless the farm can give a job the limit n.
func (c *Client) checkConcurrency(ctx context.Context, n int) error {
	if n < NoLimit || n > taskopts.MaxConcurrency {
		return fmt.Errorf("%w: the concurrency %d is out of range: use 1 to %d", ErrInvalid, n, taskopts.MaxConcurrency)
	}
	return c.conn.CheckJobLimit(ctx)
}

// limitJob gives the open job the limit of the map. It must precede each start of a task.
func (m *mapper) limitJob(ctx context.Context) error {
	n := m.spec.Concurrency
	if n == 0 || max(n, 0) == m.job.Concurrency {
		return nil
	}
	_, err := m.c.LimitJob(ctx, m.ID, n)
	return err
}
