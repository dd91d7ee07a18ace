package read

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// Tasks that other tasks submit into a job have joined it. They belong to no input, but their files
// and their failures belong to the job. They follow the inputs in the order of their IDs, which
// does not depend on timing.

// joined has the joined tasks that a Reader has not returned yet.
type joined struct {
	tasks  []*api.Task
	endErr error // follows the last one
}

// nextJoined sets result to the next joined task, if there is one.
func (r *Reader) nextJoined(ctx context.Context) (more bool, err error) {
	if r.joined == nil {
		r.joined = &joined{}
		if err := r.listJoined(ctx); err != nil {
			return false, err
		}
	}
	rest := r.joined
	if len(rest.tasks) == 0 {
		return false, rest.endErr
	}
	r.result = OfTask(rest.tasks[0])
	r.result.Joined = true
	rest.tasks = rest.tasks[1:]
	return true, nil
}

// listJoined waits for the end of the job, if tasks have joined it, and lists them. Without the
// option AllJoined, it lists them only if some task of the job has failed.
func (r *Reader) listJoined(ctx context.Context) error {
	if r.options.ListJoined == nil {
		return nil
	}
	job, err := r.farm.Job(ctx, r.job)
	// Spawned counts the joined tasks. A task joins together with the result of its parent, so the
	// count is not 0 by now if any task joins.
	if err != nil || job.Spawned == 0 {
		return err
	}
	if job, err = r.farm.WaitJob(ctx, r.job); err != nil {
		return err
	}
	if job.Failed == 0 && !r.options.AllJoined {
		return nil
	}
	tasks, err := r.options.ListJoined(ctx, job)
	if err != nil {
		return err
	}
	slices.SortFunc(tasks, func(a, b *api.Task) int { return strings.Compare(a.Id, b.Id) })
	r.joined.tasks = tasks
	if n := uint64(len(tasks)); n < job.Spawned {
		r.joined.endErr = fmt.Errorf("%w: farm no longer keeps %d of the %d tasks that have joined the job", conn.ErrNotFound, job.Spawned-n, job.Spawned)
	}
	return nil
}
