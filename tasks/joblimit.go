package tasks

import (
	"context"

	"farm/internal/work/taskopts"
	"farm/tasks/internal/job/record"
)

// NoLimit is the value of Map.Concurrency and Map.StopAfter that removes the limit of a job which
// the map continues.
const NoLimit = record.NoLimit

// MaxStopAfter is the greatest Map.StopAfter of a job that runs without its client.
const MaxStopAfter = taskopts.MaxStopAfter

// LimitJob lets at most n tasks of a job run at the same time, besides those of its fold. 0 and
// NoLimit remove the limit. Tasks that already run continue, and a finished job keeps the limit for
// its retries.
func (c *Client) LimitJob(ctx context.Context, id string, n int) (*Job, error) {
	return jobOrError(c.farm.LimitJob(ctx, id, n))
}

// LimitFailures changes Map.StopAfter of an existing map. 0 and NoLimit remove the limit. A job
// that had none counts from now on, and each retry of a job counts from 0.
func (c *Client) LimitFailures(ctx context.Context, id string, stopAfter int) (*Job, error) {
	return jobOrError(c.farm.LimitFailures(ctx, id, stopAfter))
}
