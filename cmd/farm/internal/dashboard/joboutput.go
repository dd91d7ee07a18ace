package dashboard

import (
	"context"
	"errors"

	"farm/internal/base/memory"
	"farm/tasks"
)

// outputTasks is the number of tasks, in each state, whose output appears on the page of a job.
const outputTasks = 5

// taskOutput is the output of a task of a job.
type taskOutput struct {
	Task           string
	State          tasks.State
	Stdout, Stderr string
	TooLarge       bool // the page has not read the task
}

// outputOfJob returns the output of some running tasks, and of the latest failed and succeeded
// ones. It leaves out the tasks that have printed nothing.
func (v *visit) outputOfJob(ctx context.Context, j *tasks.Job) (all []taskOutput, err error) {
	states := []tasks.State{tasks.Failed, tasks.Succeeded}
	if j.Running != 0 {
		states = []tasks.State{tasks.Running, tasks.Failed, tasks.Succeeded}
	}
	for _, state := range states {
		key := address("latest", "job", j.ID, "state", state)
		page, err := cached(ctx, v.account, key, shortTTL, func(ctx context.Context) (*tasks.TaskPage, error) {
			return v.client.Search(ctx, tasks.Filter{Job: j.ID, State: state, Limit: outputTasks}, "")
		})
		if err != nil {
			return nil, err
		}
		for _, t := range page.Tasks {
			o, err := v.outputOf(ctx, t)
			if err != nil {
				return nil, err
			}
			if o.TooLarge || o.Stdout != "" || o.Stderr != "" {
				all = append(all, o)
			}
		}
	}
	return all, nil
}

// outputOf returns the output of a task in a list. Output comes only together with the result, so
// outputOf does not read a large task.
func (v *visit) outputOf(ctx context.Context, listed *tasks.Info) (taskOutput, error) {
	o := taskOutput{Task: listed.ID, State: listed.State}
	if listed.State == tasks.Running {
		o.Stdout = v.liveOutput(listed)
		return o, nil
	}
	key := address("output", "id", listed.ID, "at", listed.Finished.UnixNano())
	return cached(ctx, v.account, key, longTTL, func(ctx context.Context) (taskOutput, error) {
		// The client calls refuseLarge with the size of the result before it reads it.
		t, err := v.client.Get(memory.ForResults(ctx, refuseLarge), listed.ID)
		switch {
		case errors.Is(err, tasks.ErrLimit):
			o.TooLarge = true
		case err != nil:
			return o, ignoreNotFound(err)
		default:
			o.Stdout, o.Stderr = clip(t.Stdout, maxMessage), clip(t.Stderr, maxMessage)
		}
		return o, nil
	})
}

func refuseLarge(size int64) error {
	if size > maxPreviewBytes {
		return tasks.ErrLimit
	}
	return nil
}
