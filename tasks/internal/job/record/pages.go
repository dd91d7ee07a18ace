package record

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// MaxPage is the greatest number of tasks or inputs in one answer.
const MaxPage = 1000

// maxPageAge is the time after which an unfinished task in a page is a reason to read the page
// again.
const maxPageAge = 250 * time.Millisecond

// Pages reads the tasks of a map with their inputs, many in one request. Its user asks for them in
// the order of the inputs.
type Pages struct {
	farm      Farm
	job       string
	page      []*api.Task // the fetched tasks that Find has not returned yet
	fetchedAt time.Time   // when the page arrived
}

// Pages returns the pages of a job.
func (f Farm) Pages(job string) *Pages { return &Pages{farm: f, job: job} }

// Find returns the task that begins with input first. Errors include ErrNotFound.
func (p *Pages) Find(ctx context.Context, first uint64) (*api.Task, error) {
	for len(p.page) > 0 && p.page[0].First < first {
		p.page = p.page[1:]
	}
	if len(p.page) == 0 || p.page[0].First != first {
		r, err := p.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: &api.ListMapTasks{Job: p.job, First: first, Inputs: MaxPage}}}, conn.ShortCall)
		if err != nil && !errors.Is(err, conn.ErrNotFound) && !errors.Is(err, conn.ErrDenied) {
			return nil, err
		}
		p.page = r.GetTasks().GetTasks()
		p.fetchedAt = time.Now()
	}
	if len(p.page) == 0 { // the list lacks the task, or the token may not list
		return p.farm.TaskWithInputs(ctx, TaskID(p.job, first))
	}
	task := p.page[0]
	p.page[0] = nil // lets the garbage collector free the task
	p.page = p.page[1:]
	return task, nil
}

// Wait is like Farm.WaitTask for the task that begins with input first, and also returns its
// inputs.
func (p *Pages) Wait(ctx context.Context, first uint64) (*api.Task, []json.RawMessage, error) {
	if len(p.page) > 0 && !HasEnded(p.page[0]) && time.Since(p.fetchedAt) > maxPageAge {
		p.page = nil
	}
	task, err := p.Find(ctx, first)
	if err != nil {
		return nil, nil, err
	}
	inputs := make([]json.RawMessage, len(task.Inputs))
	for i, input := range task.Inputs {
		inputs[i] = input
	}
	if HasEnded(task) {
		return task, inputs, p.farm.Complete(ctx, task)
	}
	task, err = p.farm.WaitTask(ctx, task.Id)
	return task, inputs, err
}
