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
	tasks []*api.Task
	end   error // follows the last one
}

// nextJoined sets result to the next joined task, if there is one.
func (r *Reader) nextJoined(ctx context.Context) (more bool, err error) {
	if r.joined == nil {
		r.joined = &joined{}
		if err := r.listJoined(ctx); err != nil {
			return false, err
		}
	}
	j := r.joined
	if len(j.tasks) == 0 {
		return false, j.end
	}
	r.result, j.tasks = OfTask(j.tasks[0]), j.tasks[1:]
	r.result.Joined = true
	return true, nil
}

// listJoined waits for the end of the job, if tasks have joined it, and lists them.
func (r *Reader) listJoined(ctx context.Context) error {
	if r.o.ListJoined == nil {
		return nil
	}
	job, err := r.farm.Job(ctx, r.job)
	if err != nil || job.Spawned == 0 { // a task joins together with the result of its parent
		return err
	}
	if job, err = r.farm.WaitJob(ctx, r.job); err != nil {
		return err
	}
	if job.Failed == 0 && !r.o.AllJoined {
		return nil
	}
	tasks, err := r.o.ListJoined(ctx, job)
	if err != nil {
		return err
	}
	slices.SortFunc(tasks, func(a, b *api.Task) int { return strings.Compare(a.Id, b.Id) })
	r.joined.tasks = tasks
	if n := uint64(len(tasks)); n < job.Spawned {
		r.joined.end = fmt.Errorf("%w: farm no longer keeps %d of the %d tasks that have joined the job", conn.ErrNotFound, job.Spawned-n, job.Spawned)
	}
	return nil
}
