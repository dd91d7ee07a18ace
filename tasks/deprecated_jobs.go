package tasks

import (
	"context"
	"encoding/json"
	"iter"
)

// Job returns the current description of a job.
//
// Deprecated: Use [JobHandle.Get], which does the same.
func (c *Client) Job(ctx context.Context, id string) (*Job, error) {
	return c.JobHandle(id).Get(ctx)
}

// WaitJob waits until a job has ended.
//
// Deprecated: Use [JobHandle.Wait], which does the same.
func (c *Client) WaitJob(ctx context.Context, id string) (*Job, error) {
	return c.JobHandle(id).Wait(ctx)
}

// WatchJob yields a job each time it has changed.
//
// Deprecated: Use [JobHandle.Watch], which does the same.
func (c *Client) WatchJob(ctx context.Context, id string) iter.Seq2[*Job, error] {
	return c.JobHandle(id).Watch(ctx)
}

// JobResults yields the results of a map.
//
// Deprecated: Use [JobHandle.Results], which does the same.
func (c *Client) JobResults(ctx context.Context, id string) iter.Seq2[json.RawMessage, error] {
	return c.JobHandle(id).Results(ctx)
}

// Failures yields the failed inputs of a job.
//
// Deprecated: Use [JobHandle.Failures], which does the same.
func (c *Client) Failures(ctx context.Context, id string) iter.Seq2[*InputError, error] {
	return c.JobHandle(id).Failures(ctx)
}

// CancelJob cancels the unfinished tasks of a job.
//
// Deprecated: Use [JobHandle.Cancel], which does the same.
func (c *Client) CancelJob(ctx context.Context, id string) (*Job, error) {
	return c.JobHandle(id).Cancel(ctx)
}

// RetryJob retries the failed and cancelled inputs of a job.
//
// Deprecated: Use [JobHandle.Retry], which does the same.
func (c *Client) RetryJob(ctx context.Context, id string) (*Job, error) {
	return c.JobHandle(id).Retry(ctx)
}
