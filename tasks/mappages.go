package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"farm/api"
)

// maxPageAge is the time after which an unfinished task in a page is a reason to read the page again.
const maxPageAge = 250 * time.Millisecond

// mapPages reads the tasks of a map with their inputs, many in one request. Its user asks for them in
// the order of the inputs.
type mapPages struct {
	c    *Client
	job  string
	page []*api.Task
	read time.Time // when the page arrived
}

// find returns the task that begins with input first. Errors include ErrNotFound.
func (p *mapPages) find(ctx context.Context, first uint64) (*api.Task, error) {
	for len(p.page) > 0 && p.page[0].First < first {
		p.page = p.page[1:]
	}
	if len(p.page) == 0 || p.page[0].First != first {
		r, err := p.c.inspect(ctx, &api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: &api.ListMapTasks{Job: p.job, First: first, Inputs: maxPage}}})
		if err != nil && !errors.Is(err, errOlderFarm) && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrDenied) {
			return nil, err
		}
		p.page, p.read = r.GetTasks().GetTasks(), time.Now()
	}
	if len(p.page) == 0 {
		return p.c.taskWithInputs(ctx, mapTaskID(p.job, first))
	}
	t := p.page[0]
	p.page[0], p.page = nil, p.page[1:]
	return t, nil
}

// wait is like Client.Wait for the task that begins with input first, and also returns its inputs.
func (p *mapPages) wait(ctx context.Context, first uint64) (*Info, []json.RawMessage, error) {
	if len(p.page) > 0 && !State(p.page[0].State).Final() && time.Since(p.read) > maxPageAge {
		p.page = nil
	}
	t, err := p.find(ctx, first)
	if err != nil {
		return nil, nil, err
	}
	inputs := make([]json.RawMessage, len(t.Inputs))
	for k, in := range t.Inputs {
		inputs[k] = in
	}
	t.First = 0 // see whyNotJSON
	i, err := p.c.awaitFinal(ctx, t)
	return i, inputs, err
}

// taskWithInputs returns a task with its inputs, and with the position of the first one.
func (c *Client) taskWithInputs(ctx context.Context, id string) (*api.Task, error) {
	r, err := c.conn.Do(ctx, &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id, Inputs: true}}}, false)
	return r.GetTask(), err
}
