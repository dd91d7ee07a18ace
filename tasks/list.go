package tasks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// A node can list tasks in two ways: it reads their records one by one, or it searches its index.
// The index is faster and supports more filters, but a node builds it only after its start.

// maxPage is the greatest number of tasks in one answer.
const maxPage = record.MaxPage

// indexPoll is the interval at which a list asks whether a node has built its index.
const indexPoll = 200 * time.Millisecond

// errIndexing means that a node is still building its index.
var errIndexing = errors.New("the leader is still building its index")

// list calls fn once for each task that matches a filter, until fn returns false. It makes as many
// requests as necessary. Filter.Limit is the number of tasks that fn wants, or 0 for all. Brief
// tasks lack their results and output.
func (c *Client) list(ctx context.Context, f Filter, brief bool, fn func(*api.Task) bool) error {
	wanted := f.Limit
	if f.Limit <= 0 || f.Limit > maxPage {
		f.Limit = maxPage
	}
	if !f.needsIndex() {
		// One answer from the records shows one state, with finished tasks in the exact order of
		// their ends. A search does neither, so it serves only lists that need more answers.
		first, next, err := c.recordPage(ctx, f, brief, "")
		if err != nil {
			return fmt.Errorf("list tasks: %w", err)
		}
		hasEnough := wanted > 0 && len(first) >= wanted
		if next == "" || hasEnough {
			for _, t := range first {
				if !fn(t) {
					break
				}
			}
			return nil
		}
	}
	seen := map[string]bool{} // a task can end between two requests, and listRecords starts again
	fnOnce := func(t *api.Task) bool {
		repeated := seen[t.GetId()]
		seen[t.GetId()] = true
		return repeated || fn(t)
	}
	err := c.listIndexed(ctx, f, brief, fnOnce)
	// Fall back to the records while the index is incomplete, and for the filters that only a
	// search refuses.
	if !f.needsIndex() && (errors.Is(err, errIndexing) || errors.Is(err, ErrInvalid)) {
		err = c.listRecords(ctx, f, brief, fnOnce)
	}
	if err != nil {
		return fmt.Errorf("list tasks: %w", err)
	}
	return nil
}

// listIndexed lists tasks with searches. It waits for an incomplete index only if the filter needs
// it.
func (c *Client) listIndexed(ctx context.Context, f Filter, brief bool, fn func(*api.Task) bool) error {
	mode := searchWhole
	if brief {
		mode = searchBrief
	}
	for cursor := ""; ; {
		page, err := c.search(ctx, f, cursor, mode)
		switch {
		case err != nil:
			return err
		case page.GetIndexing() && !f.needsIndex():
			return errIndexing
		case page.GetIndexing():
			select {
			case <-time.After(indexPoll):
				continue
			case <-ctx.Done():
				return fmt.Errorf("%w: %w", conn.ContextError(ctx), errIndexing)
			}
		}
		for _, t := range page.GetTasks() {
			if !fn(t) {
				return nil
			}
		}
		cursor = page.GetNext()
		if cursor == "" {
			return nil
		}
	}
}

// listRecords lists tasks without an index: the node reads each one.
func (c *Client) listRecords(ctx context.Context, f Filter, brief bool, fn func(*api.Task) bool) error {
	for from := ""; ; {
		page, next, err := c.recordPage(ctx, f, brief, from)
		for _, t := range page {
			if !fn(t) {
				return nil
			}
		}
		from = next
		if from == "" {
			return err
		}
	}
}

// recordPage makes one request of listRecords.
func (c *Client) recordPage(ctx context.Context, f Filter, brief bool, from string) (page []*api.Task, next string, err error) {
	q, err := f.request()
	if err != nil {
		return nil, "", err
	}
	q.From, q.Limit, q.Brief = from, wireLimit(f.Limit), brief
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListTasks{ListTasks: q}})
	if err != nil {
		return nil, "", err
	}
	return r.GetTasks().GetTasks(), r.GetTasks().GetNext(), nil
}
