package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/job/send"
)

// JobSpec describes a job for OpenJob. Most programs use Client.Map instead.
type JobSpec struct {
	ID     string // ID of the job; empty: NewID
	Source string // program that declares the functions Call and FoldCall
	Call   string
	// FoldNamespace and FoldCall, if set, name a namespace and a function. farm calls the function
	// in the namespace with the result of each input of the job, each result exactly once. The
	// value of a task that only executes its Source is not such a result.
	FoldNamespace string
	FoldCall      string
	// FoldAnyOrder folds each result as soon as it is ready. Otherwise farm folds results in the
	// order of the inputs.
	FoldAnyOrder bool
	// Strict refuses inputs with unknown fields. See Map.Strict.
	Strict bool
	// Files are the files that the code of each task can read by name. The limit is MaxFiles bytes
	// together.
	Files map[string][]byte
	// Engine executes the code. See Task.Engine. An existing FoldNamespace keeps its own engine.
	Engine string
}

// OpenJob creates a job and returns its ID. Then submit its tasks, with Task.Job, and call SealJob.
func (c *Client) OpenJob(ctx context.Context, s JobSpec) (string, error) {
	if s.ID == "" {
		s.ID = NewID()
	}
	if err := check.CellFiles(s.Files); err != nil {
		return "", err
	}
	job, err := c.farm.OpenJob(ctx, &api.OpenJob{Id: s.ID, Spec: s.message()}, nil)
	if err != nil {
		return "", err
	}
	return job.Id, nil
}

func (s JobSpec) message() *api.JobSpec {
	return &api.JobSpec{Source: s.Source, Call: s.Call, FoldNamespace: s.FoldNamespace, FoldCall: s.FoldCall, FoldAnyOrder: s.FoldAnyOrder, Strict: s.Strict,
		Files: s.Files, Engine: wireEngine(s.Engine)}
}

// SealJob completes a job: it has the given number of tasks, and its client submits no more.
func (c *Client) SealJob(ctx context.Context, id string, tasks int) (*Job, error) {
	return jobOrError(c.farm.SealJob(ctx, &api.SealJob{Id: id, Total: uint64(tasks)}))
}

// jobOrError translates the answer to a call about a job.
func jobOrError(j record.Job, err error) (*Job, error) {
	if err != nil {
		return nil, err
	}
	return newJob(j.Job), nil
}

// MapOptions returns the options of the map with an ID, in the form of Info.Options. Each task of a
// job has its own options, and these are the ones of its first task, with the limits that retries
// of the job have changed since. MapOptions returns nil if the job is not a map, if farm no longer
// keeps that task, or if the token cannot read it.
//
// It serves farm's own tools, and other programs do not need it.
func (c *Client) MapOptions(ctx context.Context, id string) (*Task, error) {
	firstTask, err := c.farm.TaskWithOptions(ctx, record.TaskID(id, 0))
	switch {
	case err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrDenied):
		return nil, err
	case firstTask.GetJob() != id: // the task is missing, or belongs to something else
		return nil, nil
	}
	job, err := c.farm.Job(ctx, id)
	if err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrDenied) {
		return nil, err
	}
	// Retries of the job can have changed the limits.
	options := optionsOf(newInfo(firstTask), firstTask.GetOptions())
	changed := job.GetChanged()
	options.Timeout = cmp.Or(time.Duration(changed.GetTimeout()), options.Timeout)
	options.Retries = max(options.Retries, int(job.GetLeastRetries()))
	options.CPUs = cmp.Or(int(changed.GetCpus()), options.CPUs)
	options.Memory = cmp.Or(changed.GetMemory(), options.Memory)
	return options, nil
}

// JobFilter selects jobs. Each field that is not empty is a condition.
type JobFilter struct {
	State string // open, running, succeeded, failed or cancelled
	Limit int    // most jobs to return; 0 means 100, at most 1000
}

// Jobs returns the jobs that match the filter, the newest first. Finished jobs are among them as
// long as farm keeps them.
func (c *Client) Jobs(ctx context.Context, f JobFilter) ([]*Job, error) {
	jobs, _, err := c.JobPage(ctx, f, "")
	return jobs, err
}

// JobPage is like Jobs, but continues at a cursor unless that is empty. next is the cursor of the
// older jobs. It is empty if there are none.
func (c *Client) JobPage(ctx context.Context, f JobFilter, cursor string) (jobs []*Job, next string, err error) {
	q := &api.ListJobs{State: f.State, Limit: uint32(max(f.Limit, 0)), Cursor: cursor}
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListJobs{ListJobs: q}})
	if err != nil {
		return nil, "", fmt.Errorf("list jobs: %w", err)
	}
	for _, j := range r.GetJobs().GetJobs() {
		jobs = append(jobs, newJob(j))
	}
	return jobs, r.GetJobs().GetNext(), nil
}

func newInputError(f *api.Failure) *InputError {
	e := &InputError{Task: f.GetTask(), Position: f.GetPosition(), Fold: f.GetFold(), Joined: f.GetJoined(), Err: newTaskError(f.GetTask(), f.GetError())}
	if len(f.GetInput()) > 0 {
		e.Input = f.GetInput()
	}
	return e
}

// RetryOptions change what the retried inputs of a job ask for. A field that is 0 changes nothing.
type RetryOptions struct {
	CPUs   int
	Memory int64 // bytes
	// LeastTimeout is the new timeout of the inputs that have a lower one.
	LeastTimeout time.Duration
	// FoldAnyOrder lets the fold take the new results after later ones. Without it, a fold that has
	// passed a retried input starts over, and the retry is refused if that would repeat an effect.
	FoldAnyOrder bool `option:"-"`
	// Number makes the call repeatable. Set it to Job.Retries + 1, as the job was before the first
	// call. A repetition then only completes that retry, even if the inputs have failed again.
	Number uint64
}

// RetryJobWithTimeout is JobHandle.Retry with other resources, for example for inputs that ran out
// of memory. It also replaces the timeout of the retried inputs, unless the new one is 0. In a
// pipeline, the new limits apply to the job and its earlier jobs.
func (c *Client) RetryJobWithTimeout(ctx context.Context, id string, o RetryOptions, timeout time.Duration) (*Job, error) {
	if limit := cmp.Or(timeout, o.LeastTimeout); limit != 0 {
		if err := (&taskopts.Values{Timeout: limit}).Check(); err != nil {
			return nil, fmt.Errorf("retry job %s: %w: %w", id, ErrInvalid, err)
		}
	}
	if o.CPUs != 0 || o.Memory != 0 {
		if err := (&taskopts.Values{CPUs: o.CPUs, Memory: o.Memory}).Check(); err != nil {
			return nil, fmt.Errorf("retry job %s: %w: %w", id, ErrInvalid, err)
		}
	}
	job, err := c.farm.Job(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := send.CheckRetry(ctx, c.farm, job); err != nil {
		return nil, err
	}
	retry := record.Retry{CPUs: o.CPUs, Memory: o.Memory, Timeout: timeout, LeastTimeout: o.LeastTimeout, Round: o.Number, FoldAnyOrder: o.FoldAnyOrder}
	retried, err := jobOrError(c.farm.RetryJob(ctx, job, false /* resume */, retry))
	repeated := o.Number != 0 && o.Number <= job.Retries // the retry with this number had begun before
	if err != nil || repeated || job.Failed+job.FoldFailed == 0 {
		return retried, err
	}
	return retried, c.checkRetried(ctx, job, retried)
}

// checkRetried returns ErrNotFound if the retry of a job with failures has had to leave some of
// them out.
func (c *Client) checkRetried(ctx context.Context, before record.Job, after *Job) error {
	const remedy = "unless a new task with the same ID has done the work, start a new job for their inputs; --keep (Keep) lets tasks stay longer"
	switch {
	case after.Failed+after.FoldFailed == 0:
		return nil
	case after.Retries == before.Retries: // the farm has begun no retry
		return fmt.Errorf("retry job %s: %w: nothing runs again, because farm no longer keeps the failed tasks: %s", after.ID, ErrNotFound, remedy)
	}
	for _, err := range c.JobHandle(after.ID).Failures(ctx) {
		if errors.Is(err, ErrNotFound) {
			return fmt.Errorf("retry job %s: only some inputs run again, because farm no longer keeps the other failed tasks (%w): %s", after.ID, ErrNotFound, remedy)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ResumeJob continues a cancelled job, and leaves any other job unchanged. It retries the inputs
// without a result, like JobHandle.Retry. If the job lacks the end of its input, it becomes open:
// submit the other tasks, and call SealJob. A Map with the ID of a cancelled job does all this
// itself.
func (c *Client) ResumeJob(ctx context.Context, id string) (*Job, error) {
	return jobOrError(c.farm.ResumeJob(ctx, id, record.Retry{}))
}

// Handle returns a handle of the map's job.
func (r *MapRun) Handle() *JobHandle { return r.c.JobHandle(r.ID) }
