package tasks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/api"
)

// maxPage is the greatest number of tasks in one answer.
const maxPage = 1000

// indexPoll is the interval at which a list asks whether a node has built its index.
const indexPoll = 200 * time.Millisecond

// errIndexing means that a node is still building its index.
var errIndexing = errors.New("the leader is still building its index")

// list calls fn once for each task that matches a filter, until it returns false. It makes as many
// requests as necessary; Filter.Limit is only their size.
func (c *Client) list(ctx context.Context, f Filter, brief bool, fn func(*api.Task) bool) error {
	if f.Limit <= 0 || f.Limit > maxPage {
		f.Limit = maxPage
	}
	seen := map[string]bool{} // a task can end between two requests, and listRecords starts again
	once := func(t *api.Task) bool {
		repeated := seen[t.GetId()]
		seen[t.GetId()] = true
		return repeated || fn(t)
	}
	err := c.listIndexed(ctx, f, brief, once)
	if !f.needsIndex() && (errors.Is(err, errOlderFarm) || errors.Is(err, errIndexing) || errors.Is(err, ErrInvalid)) { // a search is stricter
		err = c.listRecords(ctx, f, brief, once)
	}
	if err != nil {
		return fmt.Errorf("list tasks: %w", err)
	}
	return nil
}

// listIndexed lists tasks with searches. It waits for an incomplete index only if the filter needs it.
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
				return fmt.Errorf("%w: %w", contextError(ctx), errIndexing)
			}
		}
		for _, t := range page.GetTasks() {
			if !fn(t) {
				return nil
			}
		}
		if cursor = page.GetNext(); cursor == "" {
			return nil
		}
	}
}

// listRecords lists tasks without an index: the node reads each one. All versions of farm can do that.
func (c *Client) listRecords(ctx context.Context, f Filter, brief bool, fn func(*api.Task) bool) error {
	q, err := f.wire()
	if err != nil {
		return err
	}
	q.Limit, q.Brief = wireLimit(f.Limit), brief
	for {
		r, err := c.conn.do(ctx, &api.Call{Op: &api.Call_ListTasks{ListTasks: q}}, false)
		if err != nil {
			return err
		}
		for _, t := range r.GetTasks().GetTasks() {
			if f.Parent != "" && t.GetParent() != f.Parent || f.By != "" && t.GetBy() != f.By {
				continue // older nodes ignore this condition
			}
			if !fn(t) {
				return nil
			}
		}
		q = proto.CloneOf(q) // gRPC may still read the old message
		if q.From = r.GetTasks().GetNext(); q.From == "" {
			return nil
		}
	}
}
