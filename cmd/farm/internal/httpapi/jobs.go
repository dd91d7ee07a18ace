package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"farm/cmd/farm/internal/view"
	"farm/internal/base/memory"
	"farm/internal/work/names"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// ResultPage is one page of the results of a job.
type ResultPage struct {
	Results    []Result `json:"results" about:"inputs of the job in their order, also those that have not finished"`
	Next       string   `json:"next,omitempty" about:"cursor of the next page; none after the last input that the job has received"`
	Incomplete string   `json:"incomplete,omitempty" about:"if the job has not received the end of its input: a sentence that says so"`

	OtherFailures []view.FailureJSON `json:"other_failures,omitempty" about:"on the last page: up to 1,000 failed tasks that have joined the job or belong to its fold"`
}

// Result is one input of a job with its outcome.
type Result struct {
	Position uint64          `json:"position" about:"position of the input in the job, from 0"`
	Task     string          `json:"task" about:"task that has the input"`
	State    tasks.State     `json:"state" about:"queued, running, succeeded, failed, cancelled"`
	Input    json.RawMessage `json:"input,omitempty" about:"the input"`
	Value    json.RawMessage `json:"value,omitempty" about:"its result"`
	Error    *view.ErrorJSON `json:"error,omitempty" about:"reason why a finished input has no value"`
}

// JobList is one page of jobs.
type JobList struct {
	Jobs []view.JobJSON `json:"jobs" about:"the jobs, the newest first"`
	Next string         `json:"next,omitempty" about:"cursor of the next page; none at the end"`
}

// JobRetry changes what the retried inputs of a job ask for.
type JobRetry struct {
	CPUs    int    `json:"cpus,omitempty" about:"number of CPUs that each attempt needs"`
	Memory  int64  `json:"memory,omitempty" about:"bytes of memory that each attempt needs"`
	Timeout string `json:"timeout,omitempty" about:"time limit of an attempt, such as 2h"`
	Retries int    `json:"retries,omitempty" about:"least number of attempts that may follow failed ones"`

	FoldAnyOrder bool `json:"fold_any_order,omitempty" about:"add the new results to the total of the fold, instead of folding all results again in their order"`
}

// jobAfterWait waits for a job if the request asks for that, and returns it.
func (c *call) jobAfterWait(id string) (*tasks.Job, error) {
	err := c.await(func(ctx context.Context) error {
		_, err := c.farm.JobHandle(id).Wait(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	return c.farm.InspectJob(c.ctx, id)
}

func (c *call) answerWithJob(status int, id string) error {
	job, err := c.jobAfterWait(id)
	if err != nil {
		return err
	}
	return writeJSON(c.w, status, jobAnswer(job))
}

func showJob(c *call) error { return c.answerWithJob(http.StatusOK, c.r.PathValue("id")) }

var jobStates = []string{"open", "running", "succeeded", "failed", "cancelled"}

func listJobs(c *call) error {
	filter := tasks.JobFilter{State: c.query.Get("state")}
	if filter.State != "" && !slices.Contains(jobStates, filter.State) {
		return badRequest("state is %s, but must be one of %v", names.Quote(filter.State), jobStates)
	}
	var err error
	if filter.Limit, err = c.limit(); err != nil {
		return err
	}
	return c.answerLarge(c.budgets.lookups, func() (any, error) {
		jobs, next, err := c.farm.JobPage(c.ctx, filter, c.query.Get("cursor"))
		if err != nil {
			return nil, err
		}
		list := JobList{Jobs: []view.JobJSON{}, Next: next}
		for _, job := range jobs {
			list.Jobs = append(list.Jobs, jobAnswer(job))
		}
		return list, nil
	})
}

func cancelJob(c *call) error {
	first, now, err := c.jobAtFirstRequest()
	if err != nil {
		return err
	}
	// A repeated request must not cancel a job that somebody has replaced or retried since the
	// first request with this Idempotency-Key.
	if first.created == now.created && first.retries == now.retries {
		if _, err := c.farm.JobHandle(c.r.PathValue("id")).Cancel(c.ctx); err != nil {
			return err
		}
	}
	return showJob(c)
}

// retryJob runs the failed inputs of a job again. A repetition of the request, with the same
// Idempotency-Key, causes no second retry.
func retryJob(c *call) error {
	var request JobRetry
	if len(c.body) > 0 {
		if err := c.decode(&request); err != nil {
			return err
		}
	}
	options, err := readOptions(&taskopts.JSON{CPUs: request.CPUs, Memory: request.Memory, Timeout: request.Timeout, Retries: request.Retries})
	if err != nil {
		return err
	}
	id := c.r.PathValue("id")
	first, now, err := c.jobAtFirstRequest()
	switch {
	case err != nil:
		return err
	case first.created != now.created: // the job of the first request is gone
		return noSuchJob(id)
	case now.inPipeline && now.retries > first.retries:
		// The first request has already retried the pipeline. The farm cannot skip such a
		// repetition itself, because the retry of a pipeline has no number.
		return showJob(c)
	}
	if options.Retries > 0 {
		if _, err := c.farm.RaiseRetries(c.ctx, id, options.Retries); err != nil {
			return err
		}
	}
	// The farm numbers the retries of a job. A repeated request names the same number, so it only
	// completes that retry.
	retry := tasks.RetryOptions{CPUs: options.CPUs, Memory: options.Memory, Number: first.retries + 1, FoldAnyOrder: request.FoldAnyOrder}
	if now.inPipeline {
		retry.Number = 0 // the retry of a pipeline has no number
	}
	retried, err := c.farm.RetryJobWithTimeout(c.ctx, id, retry, options.Timeout)
	switch {
	case errors.Is(err, tasks.ErrIncomplete):
		return refuse(http.StatusConflict, "job %s has not received the end of its input: to continue it, repeat the request that started it, "+
			"with the field id and without its Idempotency-Key; that request can raise timeout, retries, memory and cpus", id)
	case err != nil:
		return err
	case retriesOf(retried) <= first.retries: // the farm has begun no retry
		return cmp.Or(retried.FoldError(), refuse(http.StatusConflict, "job %s has no failed inputs to retry", id))
	}
	return showJob(c)
}

// removeJob removes a job. A repetition of the request, with the same Idempotency-Key, succeeds if
// the job is gone already, and spares a newer job with that ID.
func removeJob(c *call) error {
	id := c.r.PathValue("id")
	first, now, err := c.jobAtFirstRequest()
	if err != nil {
		return err
	}
	switch {
	case first.created == now.created:
		err = c.farm.RemoveJob(c.ctx, id)
	case first.created == 0: // the first request has found no job
		err = noSuchJob(id)
	}
	if err != nil {
		return err
	}
	renewWriteDeadline(c.w)
	c.w.WriteHeader(http.StatusNoContent)
	return nil
}

func listResults(c *call) error {
	limit, err := c.limit()
	if err != nil {
		return err
	}
	return c.answerLarge(c.budgets.readers, func() (any, error) {
		stored, err := c.farm.JobResultPage(memory.ForResults(c.ctx, c.reserveValue), c.r.PathValue("id"), c.query.Get("cursor"), limit)
		if err != nil {
			return nil, err
		}
		page := ResultPage{Results: []Result{}, Next: stored.Next, Incomplete: rewordForHTTP(stored.Incomplete)}
		for _, input := range stored.Results {
			result := Result{Position: input.Position, Task: input.Task, State: input.State, Input: input.Input, Value: input.Value}
			if input.Error != nil && input.State == tasks.Succeeded { // only a caller in Go can read this result
				result.State = tasks.Failed
			}
			if e := input.Error; e != nil {
				result.Error = &view.ErrorJSON{Kind: e.Kind, Message: rewordForHTTP(e.Message), Stack: e.Stack}
			}
			page.Results = append(page.Results, result)
		}
		if page.Next == "" {
			page.OtherFailures, err = c.otherFailures(c.r.PathValue("id"))
		}
		return page, err
	})
}

// otherFailures returns the first failures of a job that belong to no input.
func (c *call) otherFailures(id string) (failures []view.FailureJSON, err error) {
	job, err := c.farm.JobHandle(id).Get(c.ctx)
	// Spawned counts the joined tasks, which other tasks of the job have submitted.
	if err != nil || job.Spawned+job.FoldFailed == 0 {
		return nil, err
	}
	for failure, err := range c.farm.JobHandle(id).Failures(c.ctx) {
		ended := errors.Is(err, tasks.ErrIncomplete) || errors.Is(err, tasks.ErrNotFound)
		switch {
		case ended || len(failures) == MaxPage:
			return failures, nil
		case err != nil:
			return nil, err
		case failure.Joined || failure.Fold:
			failure.Input = nil // the results have the inputs, which can be large
			failures = append(failures, view.Failure(failure))
		}
	}
	return failures, nil
}
