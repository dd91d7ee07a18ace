package tasks

import (
	"context"
	"fmt"

	"farm/api"
)

// DrainWorker stops the assignment of new attempts to a worker. The worker finishes the attempts
// that it has. With undo, it receives attempts again; so does a worker that is restarted.
// DrainWorker returns the worker's new status. The worker is idle when Assigned is 0. Errors
// include ErrNotFound.
func (c *Client) DrainWorker(ctx context.Context, id string, undo bool) (*WorkerStatus, error) {
	r, err := c.conn.Do(ctx, &api.Call{Op: &api.Call_DrainWorker{DrainWorker: &api.DrainWorker{Worker: id, Undo: undo}}}, false)
	if err != nil {
		return nil, fmt.Errorf("drain worker %s: %w", id, err)
	}
	w := newWorker(r.GetWorker())
	return &w, nil
}
