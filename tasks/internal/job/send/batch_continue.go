package send

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/internal/work/warning"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
)

// A map with the ID of an existing job continues that job. It walks through the job's tasks, whose
// IDs follow from their first inputs, and compares their inputs with its own. It fills the gaps
// that a client left when it died, and then goes on like a new map.

// Compare returns ErrConflict if the existing job has other work, files or inputs. It creates no
// tasks.
func (j *Job) Compare(ctx context.Context) error {
	if err := j.open(ctx); err != nil {
		return err
	}
	b := j.newBatcher(&Progress{})
	inputs, stop := b.readInputs(ctx)
	defer stop()
	if j.plan.Listed != nil {
		return b.compareFiles(ctx, inputs)
	}
	return b.continueJob(ctx, inputs, func(context.Context) error {
		b.nextBatch()
		return nil
	})
}

// continueJob takes the inputs of the tasks that the job already has, and calls submit for each of
// these batches as the current one. The inputs must be the same as before. Existing tasks keep
// their size, even if Chunk has changed.
func (b *batcher) continueJob(ctx context.Context, inputs *describe.Feed, submit func(context.Context) error) error {
	b.continuing = true
	defer func() { b.continuing, b.taskExists = false, false }()
	if b.opened.Total == 0 { // the job has no tasks
		return b.refuseExtraInputs(ctx, inputs)
	}
	for {
		task, err := b.findTask(ctx, b.first)
		if err != nil {
			return err
		}
		b.taskExists = task != nil
		if b.taskExists {
			err = b.takeInputsOf(ctx, inputs, task)
		} else { // all tasks were found, or the farm never received this one
			err = b.takeMissingInputs(ctx, inputs)
		}
		if err != nil {
			return err
		}
		if len(b.batch) == 0 {
			return b.refuseExtraInputs(ctx, inputs)
		}
		if err := submit(ctx); err != nil {
			return err
		}
	}
}

// takeMissingInputs takes a batch of the inputs before the job's next task, if there is such a
// task.
func (b *batcher) takeMissingInputs(ctx context.Context, inputs *describe.Feed) error {
	n, err := b.inputsToNextTask(ctx)
	if err != nil {
		return err
	}
	n = min(n, cmp.Or(b.pace.fixedSize, describe.MaxChunk))
	if err := b.takeInputs(ctx, inputs, n); err != nil || len(b.batch) == n {
		return err
	}
	return b.differentInputs("it has more than %d", b.first+uint64(len(b.batch)))
}

// refuseExtraInputs returns ErrConflict if inputs remain although the job accepts no more tasks.
func (b *batcher) refuseExtraInputs(ctx context.Context, inputs *describe.Feed) error {
	// A job in the state "running" is sealed. Before that, its state is "open".
	acceptsTasks := b.opened.State != "running" && b.opened.Finished == 0
	if acceptsTasks {
		return nil
	}
	if b.opened.Resumable() && b.opened.Incomplete != "" { // only Compare gets here: the map will resume the job
		return nil
	}
	err := b.takeInputs(ctx, inputs, 1)
	switch {
	case err != nil || len(b.batch) == 0:
		return err
	case b.first < b.opened.Inputs && !b.foundAll():
		return b.taskIsGone()
	}
	return b.differentInputs("it has only %d", b.first)
}

// taskIsGone returns the conflict with a job that has received the next input, but lacks its task.
func (b *batcher) taskIsGone() error {
	return conflictWith(b.opened, "no longer has the task of input %d", b.first)
}

// foundAll reports whether the map has found all tasks that the job had when it was opened.
func (b *batcher) foundAll() bool {
	if b.opened.Inputs > 0 { // the number of tasks changes when farm divides or retries one
		return b.foundInputs >= b.opened.Inputs
	}
	// Spawned counts the tasks that other tasks have submitted.
	return b.foundTasks >= b.opened.Total-b.opened.Spawned
}

// differentInputs returns the conflict with the job's inputs. detail is a format for n.
func (b *batcher) differentInputs(detail string, n uint64) error {
	return conflictWith(b.opened, "the inputs differ from those of that job (%s)", fmt.Sprintf(detail, n))
}

// conflictWith returns the error of a map that cannot continue the job with its ID, for a reason.
func conflictWith(job record.Job, format string, args ...any) error {
	existing := warning.ExistingID("job", job.GetId(), job.GetState())
	return fmt.Errorf("%w: %s, but %s: %s", conn.ErrConflict, existing, fmt.Sprintf(format, args...), warning.AnotherID)
}

// findTask returns the job's task that begins with input first, or nil.
func (b *batcher) findTask(ctx context.Context, first uint64) (*api.Task, error) {
	var task *api.Task
	var err error
	if b.pages != nil {
		task, err = b.pages.Find(ctx, first)
	} else {
		task, err = b.farm.TaskWithInputs(ctx, record.TaskID(b.plan.ID, first))
	}
	if errors.Is(err, conn.ErrNotFound) {
		return nil, nil
	}
	return task, err
}

// inputsToNextTask returns the number of inputs before the job's next task, or 0 if there is none.
// If an earlier client died while it submitted tasks, the farm may have stored one of them without
// the one before it.
func (b *batcher) inputsToNextTask(ctx context.Context) (int, error) {
	// received has the ranges of inputs that the job has got, in order, if the job knows them.
	for _, r := range b.received {
		switch {
		case b.first < r.First:
			return int(min(r.First-b.first, mapjob.LargeBatch)), nil
		case b.first < r.First+r.Count:
			return 0, b.taskIsGone()
		}
	}
	if b.foundAll() || b.received != nil {
		return 0, nil
	}
	// Without the ranges, try each position. A missing task had at most LargeBatch inputs.
	for n := 1; n <= mapjob.LargeBatch; n++ {
		task, err := b.findTask(ctx, b.first+uint64(n))
		if err != nil {
			return 0, err
		}
		if task != nil {
			return n, nil
		}
	}
	return 0, nil
}

// takeInputs takes the next n inputs, or fewer if the inputs end.
func (b *batcher) takeInputs(ctx context.Context, inputs *describe.Feed, n int) error {
	for len(b.batch) < n {
		input, err := inputs.Next(ctx, nil)
		if input == nil || err != nil {
			return err
		}
		b.extendBatch(input)
	}
	return nil
}

// takeInputsOf takes the inputs of an existing task. It returns ErrConflict if they differ.
func (b *batcher) takeInputsOf(ctx context.Context, inputs *describe.Feed, task *api.Task) error {
	if err := b.takeInputs(ctx, inputs, len(task.GetInputs())); err != nil {
		return err
	}
	b.foundTasks++
	b.foundInputs += uint64(len(task.GetInputs()))
	switch {
	case len(b.batch) < len(task.GetInputs()):
		return b.differentInputs("it has more than %d", b.first+uint64(len(b.batch)))
	case len(b.batch) == 0 || !b.plan.MatchTask(task, b.first, b.batch):
		return b.differentInputs("from input %d on", b.first)
	}
	return nil
}
