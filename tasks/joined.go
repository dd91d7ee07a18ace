package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/api"
)

// Tasks that other tasks submit into a job have joined it. They belong to no input, but their files and their
// failures belong to the job. They follow the inputs in the order of their IDs, which does not depend on timing.

// withJoined returns a source that continues with the joined tasks of a job. Without files, it leaves them out
// if all have succeeded.
func (c *Client) withJoined(inputs resultSource, id string, files bool) resultSource {
	return func(ctx context.Context, yield func(inputEnd) bool) error {
		more := true
		err := inputs(ctx, func(x inputEnd) bool {
			more = yield(x)
			return more
		})
		if err != nil || !more {
			return err
		}
		job, err := c.Job(ctx, id)
		if err != nil || job.Spawned == 0 { // a task joins together with the result of its parent
			return err
		}
		if job, err = c.WaitJob(ctx, id); err != nil || !files && job.Failed == 0 {
			return err
		}
		ends, err := c.joinedEnds(ctx, job)
		if err != nil {
			return err
		}
		for _, x := range ends {
			if !yield(x) {
				return nil
			}
		}
		if n := uint64(len(ends)); n < job.Spawned {
			return fmt.Errorf("%w: farm no longer keeps %d of the %d tasks that have joined the job", ErrNotFound, job.Spawned-n, job.Spawned)
		}
		return nil
	}
}

// joinedEnds returns the joined tasks of a finished job, except those that a retry has replaced.
func (c *Client) joinedEnds(ctx context.Context, job *Job) (ends []inputEnd, err error) {
	failed := map[string]bool{}
	for f, err := range c.Failures(ctx, job.ID) {
		switch {
		case err == nil:
			failed[f.Task] = true
		case !errors.Is(err, ErrNotFound): // the caller counts the tasks
			return nil, err
		}
	}
	err = c.list(ctx, Filter{Job: job.ID}, true, func(t *api.Task) bool {
		if t.Parent == "" || t.Submitted < job.Created.UnixNano() { // an earlier job can have had the same ID
			return true
		}
		if i := newInfo(t); i.State == Succeeded || failed[i.ID] {
			x := inputEnd{InputResult: InputResult{Joined: true, Error: i.Error}}
			x.setTask(i)
			ends = append(ends, x)
		}
		return true
	})
	slices.SortFunc(ends, func(a, b inputEnd) int { return strings.Compare(a.Task, b.Task) })
	return ends, err
}
