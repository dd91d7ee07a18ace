package tasks

import (
	"context"
	"fmt"

	"farm/internal/api"
)

// DrainWorker stops the assignment of new attempts to a worker. The worker finishes the attempts
// that it has. With undo, it receives attempts again. Until then the drain also applies to a worker
// that returns or starts again under this name.
// DrainWorker returns the worker's new status. The worker is idle when Assigned is 0. Errors
// include ErrNotFound.
func (c *Client) DrainWorker(ctx context.Context, id string, undo bool) (*WorkerStatus, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_DrainWorker{DrainWorker: &api.DrainWorker{Worker: id, Undo: undo}}})
	if err != nil {
		return nil, fmt.Errorf("drain worker %s: %w", id, err)
	}
	w := newWorker(r.GetWorker())
	return &w, nil
}

// StopWorker ends a worker at once. Its tasks start again on other workers, which uses no retry. A
// worker that is silent ends when it connects again, and the farm no longer waits for it. Errors
// include ErrNotFound, and ErrConflict for the worker of a node.
func (c *Client) StopWorker(ctx context.Context, id string) error {
	_, err := c.do(ctx, &api.Call{Op: &api.Call_StopWorker{StopWorker: &api.StopWorker{Worker: id}}})
	if err != nil {
		return fmt.Errorf("stop worker %s: %w", id, err)
	}
	return nil
}
