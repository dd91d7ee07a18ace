package tasks

import (
	"context"
	"errors"

	"farm/internal/api"
	"farm/tasks/internal/job/record"
)

// joinedTasks returns the tasks that other tasks have submitted into a finished job, except those
// that a retry has replaced.
func (c *Client) joinedTasks(ctx context.Context, job record.Job) (joined []*api.Task, err error) {
	failed := map[string]bool{} // the failed tasks that no retry has replaced
	for f, err := range c.JobHandle(job.Id).Failures(ctx) {
		switch {
		case err == nil:
			failed[f.Task] = true
		case !errors.Is(err, ErrNotFound): // the caller notices expired tasks by their number
			return nil, err
		}
	}
	err = c.list(ctx, Filter{Job: job.Id}, true /* brief */, func(t *api.Task) bool {
		hasJoined := t.Parent != "" && t.Submitted >= job.Created // an earlier job can have had the same ID
		if hasJoined && (State(t.State) == Succeeded || failed[t.Id]) {
			joined = append(joined, t)
		}
		return true
	})
	return joined, err
}
