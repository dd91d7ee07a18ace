package tasks

import (
	"context"
	"errors"
	"iter"
	"time"

	"farm/internal/api"
)

// Retention tells how long finished tasks without Task.Keep really stay. Each time is Usual, unless
// a limit has removed younger tasks of that class. Then it is the age of the youngest task that was
// removed.
type Retention struct {
	Usual  time.Duration // seven days
	Tasks  time.Duration // succeeded and cancelled tasks that belong to no job
	Jobs   time.Duration // jobs, and their succeeded and cancelled tasks
	Failed time.Duration // failed tasks, in the queue with the shortest time; Status.Problems names the queues
}

// Shortened reports whether a limit makes any tasks stay for less than Usual. It returns false if r
// is nil.
func (r *Retention) Shortened() bool { return r != nil && min(r.Tasks, r.Jobs, r.Failed) < r.Usual }

func newRetention(r *api.Retention) *Retention {
	if r == nil {
		return nil
	}
	failed := r.Usual
	for _, q := range r.Queues {
		failed = min(failed, q.Failed)
	}
	return &Retention{Usual: time.Duration(r.Usual), Tasks: time.Duration(r.Tasks), Jobs: time.Duration(r.Jobs), Failed: time.Duration(failed)}
}

// Purge is like Drop, but also removes a task that has succeeded, even if it has Keep. The result
// is lost, and a submission with the same ID then runs the task again.
//
// Errors include ErrConflict if the task has not ended, or if its job or a task that depends on it
// still needs it.
//
// Purge also removes a failed message for which a loop waits. The loop then continues without it.
func (c *Client) Purge(ctx context.Context, id string) error {
	before := c.taskForWarning(ctx, id)
	var result error
	c.changeTasks(ctx, "purge", []string{id}, func(_ string, err error) bool {
		result = err
		return true
	})
	if errors.Is(result, ErrConflict) {
		result = c.skipMessage(ctx, id, result)
	}
	if result == nil {
		c.warnAboutRemoved(ctx, before)
	}
	return result
}

// PurgeAll is like DropAll, but if the filter's State is Succeeded, it removes all succeeded tasks
// that match, the oldest first. It works while the disks are full. See Purge for the consequences.
func (c *Client) PurgeAll(ctx context.Context, f Filter) iter.Seq2[string, error] {
	if f.State != Succeeded {
		return c.DropAll(ctx, f)
	}
	return func(yield func(string, error) bool) {
		c.removeSucceeded(ctx, "purge", f, func(*api.Task) bool { return true }, yield)
	}
}
