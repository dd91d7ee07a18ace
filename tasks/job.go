package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"farm/api"
)

// JobSpec describes a job for OpenJob. Most programs use Client.Map instead.
type JobSpec struct {
	ID     string // ID of the job; empty: NewID
	Source string // program that declares the functions Call and FoldCall
	Call   string
	// FoldNamespace and FoldCall, if set, name a namespace and a function. farm calls the function
	// in the namespace with the result of each task of the job, each result exactly once.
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
	job, err := c.openJob(ctx, s)
	if err != nil {
		return "", err
	}
	return job.ID, nil
}

func (c *Client) openJob(ctx context.Context, s JobSpec) (*Job, error) {
	if s.ID == "" {
		s.ID = NewID()
	}
	if err := checkFiles(s.Files); err != nil {
		return nil, err
	}
	return c.job(ctx, "open", s.ID, false, &api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: s.ID,
		Spec: &api.JobSpec{Source: s.Source, Call: s.Call, FoldNamespace: s.FoldNamespace, FoldCall: s.FoldCall, FoldAnyOrder: s.FoldAnyOrder, Strict: s.Strict, Files: s.Files, Engine: wireEngine(s.Engine)}}}})
}

// SealJob completes a job: it has the given number of tasks, and its client submits no more.
func (c *Client) SealJob(ctx context.Context, id string, tasks int) (*Job, error) {
	return c.job(ctx, "seal", id, false, &api.Call{Op: &api.Call_SealJob{SealJob: &api.SealJob{Id: id, Total: uint64(tasks)}}})
}

// Job returns the current description of a job.
func (c *Client) Job(ctx context.Context, id string) (*Job, error) {
	return c.job(ctx, "get", id, false, &api.Call{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: id}}})
}

// WaitJob waits until all tasks of a sealed job have ended, including those of its fold.
func (c *Client) WaitJob(ctx context.Context, id string) (*Job, error) {
	return c.job(ctx, "wait for", id, true, &api.Call{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: id, Wait: true}}})
}

// CancelJob seals a job and cancels its unfinished tasks.
func (c *Client) CancelJob(ctx context.Context, id string) (*Job, error) {
	return c.job(ctx, "cancel", id, false, &api.Call{Op: &api.Call_CancelJob{CancelJob: &api.CancelJob{Id: id}}})
}

func (c *Client) job(ctx context.Context, verb, id string, long bool, msg *api.Call) (*Job, error) {
	r, err := c.conn.do(ctx, msg, long)
	if err != nil {
		return nil, fmt.Errorf("%s job %s: %w", verb, id, err)
	}
	return newJob(r.GetJob()), nil
}

// JobFilter selects jobs. Each field that is not empty is a condition.
type JobFilter struct {
	State string // open, running, succeeded, failed or cancelled
	Limit int    // most jobs to return; 0 means 100, at most 1000
}

// Jobs returns the jobs that match the filter, the newest first. Finished jobs are among them as
// long as farm keeps them.
func (c *Client) Jobs(ctx context.Context, f JobFilter) ([]*Job, error) {
	r, err := c.conn.do(ctx, &api.Call{Op: &api.Call_ListJobs{ListJobs: &api.ListJobs{State: f.State, Limit: uint32(max(f.Limit, 0))}}}, false)
	if err != nil {
		return nil, fmt.Errorf("list jobs: %w", err)
	}
	var out []*Job
	for _, j := range r.GetJobs().GetJobs() {
		out = append(out, newJob(j))
	}
	return out, nil
}

// Failures yields the inputs of a job that have no result, each with its value and the reason. It
// also yields the failed tasks of the job's fold. RetryJob retries all of them.
//
// If Failures yields an error that is not nil, that is the last element. ErrNotFound means that the
// job does not exist, or that farm no longer keeps some of the failed tasks. For jobs from before
// farm recorded failures, Failures yields nothing.
func (c *Client) Failures(ctx context.Context, id string) iter.Seq2[*InputError, error] {
	return func(yield func(*InputError, error) bool) {
		lost := uint64(0)
		for from := uint64(0); ; {
			r, err := c.conn.do(ctx, &api.Call{Op: &api.Call_ListFailures{ListFailures: &api.ListFailures{Job: id, From: from}}}, false)
			if err != nil {
				yield(nil, fmt.Errorf("failures of job %s: %w", id, err))
				return
			}
			for _, f := range r.GetFailures().GetFailures() {
				if !yield(newInputError(f), nil) {
					return
				}
			}
			lost += r.GetFailures().GetLost()
			if from = r.GetFailures().GetNext(); from == 0 {
				break
			}
		}
		if lost > 0 {
			yield(nil, fmt.Errorf("failures of job %s: %w: farm no longer keeps %d of the failed tasks", id, ErrNotFound, lost))
		}
	}
}

func newInputError(f *api.Failure) *InputError {
	e := &InputError{Task: f.GetTask(), Position: f.GetPosition(), Fold: f.GetFold(), Err: newTaskError(f.GetTask(), f.GetError())}
	if len(f.GetInput()) > 0 {
		e.Input = f.GetInput()
	}
	return e
}

// RetryJob retries the failed and cancelled inputs of a job, each in its own task, and folds the
// new results. Existing results stay, and are not folded again. RetryJob returns the running job,
// or an unchanged one if nothing had failed. It returns ErrConflict while the job's tasks are still
// being submitted or cancelled.
func (c *Client) RetryJob(ctx context.Context, id string) (*Job, error) {
	job, err := c.Job(ctx, id)
	if err != nil {
		return nil, err
	}
	return c.job(ctx, "retry", id, false, &api.Call{Op: &api.Call_RetryJob{RetryJob: &api.RetryJob{Id: id, Round: job.Retries + 1}}})
}

// watchJobEvery is the interval at which WatchJob asks for the job.
const watchJobEvery = 500 * time.Millisecond

// WatchJob yields the job now and each time its counts have changed. The last element is the
// finished job, or an error.
func (c *Client) WatchJob(ctx context.Context, id string) iter.Seq2[*Job, error] {
	return func(yield func(*Job, error) bool) {
		var last Job
		tick := time.NewTicker(watchJobEvery)
		defer tick.Stop()
		for {
			j, err := c.Job(ctx, id)
			if err != nil {
				yield(nil, err)
				return
			}
			if *j != last && !yield(j, nil) {
				return
			}
			if last = *j; !j.Finished.IsZero() {
				return
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				yield(nil, fmt.Errorf("watch job %s: %w", id, contextError(ctx)))
				return
			}
		}
	}
}

// JobHandle names a job and has the methods of Client that concern it. Any number of handles can
// name the same job, in any program. A handle needs no Close.
type JobHandle struct {
	ID string
	c  *Client
}

// JobHandle returns a handle of the job with the given ID. It makes no request.
func (c *Client) JobHandle(id string) *JobHandle { return &JobHandle{id, c} }

// Handle returns a handle of the map's job.
func (r *MapRun) Handle() *JobHandle { return r.c.JobHandle(r.ID) }

// Get returns the current description of the job. See Client.Job.
func (h *JobHandle) Get(ctx context.Context) (*Job, error) { return h.c.Job(ctx, h.ID) }

// Wait waits until the job has ended. See Client.WaitJob.
func (h *JobHandle) Wait(ctx context.Context) (*Job, error) { return h.c.WaitJob(ctx, h.ID) }

// Watch yields the job each time it has changed. See Client.WatchJob.
func (h *JobHandle) Watch(ctx context.Context) iter.Seq2[*Job, error] { return h.c.WatchJob(ctx, h.ID) }

// Cancel seals the job and cancels its tasks. See Client.CancelJob.
func (h *JobHandle) Cancel(ctx context.Context) (*Job, error) { return h.c.CancelJob(ctx, h.ID) }

// Retry retries the failed inputs of the job. See Client.RetryJob.
func (h *JobHandle) Retry(ctx context.Context) (*Job, error) { return h.c.RetryJob(ctx, h.ID) }

// Failures yields the failed inputs of the job. See Client.Failures.
func (h *JobHandle) Failures(ctx context.Context) iter.Seq2[*InputError, error] {
	return h.c.Failures(ctx, h.ID)
}

// Results yields the results of the job in the order of its inputs. See Client.JobResults.
func (h *JobHandle) Results(ctx context.Context) iter.Seq2[json.RawMessage, error] {
	return h.c.JobResults(ctx, h.ID)
}

// JobResults yields the results of a map in the order of its inputs, and waits for results that are
// not ready. Any program can call it with the job's ID, any number of times, while farm keeps the
// job's tasks.
//
// For an input that failed, JobResults yields an *InputError and continues. Any other error is the
// last element: ErrConflict if the job's client has not submitted all inputs yet, ErrNotFound if
// farm no longer keeps the tasks or no map created them.
func (c *Client) JobResults(ctx context.Context, id string) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		if err := c.jobResults(ctx, id, yield); err != nil {
			yield(nil, fmt.Errorf("results of job %s: %w", id, err))
		}
	}
}

// jobResults yields the results of one task after the other. The ID of each task contains the
// position of its first input, so the number of results leads to the next task.
func (c *Client) jobResults(ctx context.Context, id string, yield func(json.RawMessage, error) bool) error {
	job, err := c.Job(ctx, id)
	if err != nil {
		return err
	}
	first := uint64(0)
	for n := uint64(0); job.hasMore(first, n); n++ {
		i, err := c.Wait(ctx, mapTaskID(id, first))
		if i == nil && errors.Is(err, ErrNotFound) {
			// The job may have ended meanwhile, or its client may still submit tasks.
			if job, err = c.Job(ctx, id); err != nil {
				return err
			}
			switch {
			case job.State == "open":
				return fmt.Errorf("%w: its client has not submitted everything yet", ErrConflict)
			case job.hasMore(first, n):
				return fmt.Errorf("%w: farm does not have the task of input %d", ErrNotFound, first)
			}
			return nil
		}
		if i == nil {
			return err
		}
		inputs, more, err := c.taskResults(ctx, i, yield)
		if err != nil || !more {
			return err
		}
		first += uint64(inputs)
	}
	return nil
}

// hasMore reports whether the job has, or can still get, inputs beyond the given number of inputs
// and tasks.
func (j *Job) hasMore(inputs, tasks uint64) bool {
	switch {
	case j.State == "open":
		return true
	case j.Inputs > 0:
		return inputs < j.Inputs
	}
	return tasks < j.Total
}

// taskResults yields the results of a finished task of a map. If the task failed, it yields the
// results of retries of its inputs instead. It returns the number of inputs, and whether the
// consumer wants more.
func (c *Client) taskResults(ctx context.Context, i *Info, yield func(json.RawMessage, error) bool) (n int, more bool, err error) {
	if i.State == Succeeded {
		lacking := i.notJSON
		for _, j := range i.Results {
			var err error
			if j == nil && len(lacking) > 0 {
				lacking[0].Position += firstInput(i.ID)
				err, lacking = lacking[0], lacking[1:]
			}
			if !yield(j, err) {
				return 0, false, nil
			}
		}
		if len(i.Results) == 0 {
			return 0, false, fmt.Errorf("%w: task %s has no results", ErrNotFound, i.ID)
		}
		return len(i.Results), true, nil
	}
	r, err := c.conn.do(ctx, &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: i.ID, Inputs: true}}}, false)
	if err != nil {
		return 0, false, err
	}
	job, err := c.Job(ctx, i.Job)
	if err != nil {
		return 0, false, err
	}
	inputs := r.GetTask().GetInputs()
	for k := range inputs {
		j, failed, err := c.inputResult(ctx, i, r.GetTask(), k, job.Retries)
		switch {
		case err != nil:
			return 0, false, err
		case failed != nil && !yield(nil, failed), failed == nil && !yield(j, nil):
			return 0, false, nil
		}
	}
	if len(inputs) == 0 {
		return 0, false, i.Err()
	}
	return len(inputs), true, nil
}

// inputResult returns the result of input k of a failed task, from the task itself or from the
// newest retry of the input. Without a result, it returns the reason.
func (c *Client) inputResult(ctx context.Context, i *Info, t *api.Task, k int, rounds uint64) (json.RawMessage, *InputError, error) {
	if k < len(i.Results) && i.Results[k] != nil {
		return i.Results[k], nil, nil
	}
	failed := &InputError{Task: i.ID, Position: t.GetFirst() + uint64(k), Input: t.GetInputs()[k], Err: i.Error}
	for _, f := range t.GetFailed() {
		if int(f.GetIndex()) == k {
			failed.Err = newTaskError(i.ID, f.GetError())
		}
	}
	if failed.Err == nil {
		failed.Err = &TaskError{Task: i.ID, Kind: "cancelled"}
	}
	for round := rounds; round > 0; round-- {
		again, err := c.Wait(ctx, retriedID(i.ID, k, len(t.GetInputs()), round))
		switch {
		case again == nil && errors.Is(err, ErrNotFound):
			continue
		case again == nil:
			return nil, nil, err
		case again.State == Succeeded && len(again.Results) == 1:
			return again.Results[0], nil, nil
		case again.Error != nil:
			failed.Task, failed.Err = again.ID, again.Error
		}
		break
	}
	return nil, failed, nil
}

// firstInput returns the position of a task's first input, which is the last part of the task's ID.
func firstInput(id string) uint64 {
	n, _ := strconv.ParseUint(id[strings.LastIndexByte(id, '.')+1:], 10, 64)
	return n
}

// retriedID returns the ID of the task that retries input k of a map's task with n inputs, in the
// given round of RetryJob. The farm creates these IDs in the same way.
func retriedID(task string, k, n int, round uint64) string {
	if n == 1 {
		return fmt.Sprintf("%s/r%d", task, round)
	}
	return fmt.Sprintf("%s/%d/r%d", task, k, round)
}
