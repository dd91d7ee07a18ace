package httpapi

import (
	"context"
	"encoding/json"
	"net/http"

	"farm/cmd/farm/internal/view"
	"farm/tasks"
)

// ResultPage is one page of the results of a job.
type ResultPage struct {
	Results    []Result `json:"results" about:"inputs of the job in their order, also those that have not finished"`
	Next       string   `json:"next,omitempty" about:"cursor of the next page; none after the last input that the job has received"`
	Incomplete string   `json:"incomplete,omitempty" about:"if the job has not received the end of its input: a sentence that says so"`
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

func showJob(c *call) error {
	id := c.r.PathValue("id")
	var job *tasks.Job
	err := c.await(func(ctx context.Context) (err error) {
		job, err = c.farm.WaitJob(ctx, id)
		return err
	})
	if err == nil && job == nil {
		job, err = c.farm.Job(c.ctx, id)
	}
	if err != nil {
		return err
	}
	return writeJSON(c.w, http.StatusOK, view.Job(job))
}

func listResults(c *call) error {
	limit, err := c.limit()
	if err != nil {
		return err
	}
	return c.answerLarge(func() (any, error) {
		found, err := c.farm.JobResultPage(c.ctx, c.r.PathValue("id"), c.query.Get("cursor"), limit)
		if err != nil {
			return nil, err
		}
		page := ResultPage{Results: []Result{}, Next: found.Next, Incomplete: found.Incomplete}
		for _, x := range found.Results {
			r := Result{Position: x.Position, Task: x.Task, State: x.State, Input: x.Input, Value: x.Value}
			if e := x.Error; e != nil {
				r.Error = &view.ErrorJSON{Kind: e.Kind, Message: e.Message, Stack: e.Stack}
			}
			page.Results = append(page.Results, r)
		}
		return page, nil
	})
}
