package tasks

import (
	"context"
	"fmt"
	"math"
	"time"

	"farm/internal/api"
)

// TaskPage is one page of a search.
type TaskPage struct {
	// Tasks are in the order of Client.List, but those that ended at the same time are ordered by
	// ID. They have no results and no output.
	Tasks []*Info
	// Next is the cursor of the next page; empty at the end. A search that examines tasks can
	// continue after a page with few or no tasks.
	Next string
	// Examined is the number of tasks that the node has read for Filter.ErrorText, for
	// Filter.WithoutCautions, or for a Filter.Cause that is more exact than a FailureGroup.Cause.
	Examined int
	// Indexing reports that the node has just started and is still reading its finished tasks.
	// The older ones are missing until then.
	Indexing bool
}

// Search returns one page of the tasks that match the filter: up to Filter.Limit, which can be at
// most 1000. cursor is empty, or TaskPage.Next of the previous page. A cursor stays valid when
// tasks change or a node fails, and late pages are as fast as the first one.
func (c *Client) Search(ctx context.Context, f Filter, cursor string) (*TaskPage, error) {
	list, err := c.search(ctx, f, cursor, searchBrief)
	if err != nil {
		return nil, fmt.Errorf("search tasks: %w", err)
	}
	page := &TaskPage{Next: list.GetNext(), Examined: int(list.GetExamined()), Indexing: list.GetIndexing()}
	for _, t := range list.GetTasks() {
		page.Tasks = append(page.Tasks, newInfo(t))
	}
	return page, nil
}

// MatchCount is the number of tasks that match a filter.
type MatchCount struct {
	Tasks int
	// Next is empty if the count is complete, which it always is if Examined is 0.
	// Otherwise pass it to Count, and add the results.
	Next     string
	Examined int  // see TaskPage
	Indexing bool // see TaskPage
}

// Count counts the tasks that match the filter. It ignores Filter.Limit. cursor is empty, or
// MatchCount.Next. The number of unfinished tasks can be as old as in an Overview.
func (c *Client) Count(ctx context.Context, f Filter, cursor string) (*MatchCount, error) {
	f.Limit = 0
	list, err := c.search(ctx, f, cursor, searchCount)
	if err != nil {
		return nil, fmt.Errorf("count tasks: %w", err)
	}
	return &MatchCount{Tasks: int(list.GetCount()), Next: list.GetNext(), Examined: int(list.GetExamined()), Indexing: list.GetIndexing()}, nil
}

// searchMode selects the content of the answer to a search.
type searchMode int

const (
	searchWhole searchMode = iota // tasks with their results and output
	searchBrief                   // tasks without them
	searchCount                   // only the number of tasks
)

func (c *Client) search(ctx context.Context, f Filter, cursor string, mode searchMode) (*api.TaskList, error) {
	list, err := f.request()
	if err != nil {
		return nil, err
	}
	list.From, list.Limit, list.Brief = cursor, wireLimit(f.Limit), mode != searchWhole
	q := &api.SearchTasks{List: list, Count: mode == searchCount, Method: f.Method, Source: f.Source, WithoutReplaced: f.WithoutReplaced,
		Worker: f.Worker, Cause: f.Cause, Text: f.ErrorText, Waiting: f.Waiting, Since: wireBound(f.Since), Until: wireBound(f.Until)}
	if f.WithoutCautions {
		return c.searchWithoutCautions(ctx, q)
	}
	return c.askIndex(ctx, q)
}

func (c *Client) askIndex(ctx context.Context, q *api.SearchTasks) (*api.TaskList, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_SearchTasks{SearchTasks: q}})
	return r.GetTasks(), err
}

// wireLimit converts a limit without overflow.
func wireLimit(n int) uint32 { return uint32(min(max(n, 0), math.MaxInt32)) }

// wireBound converts an end of a range of times to Unix nanoseconds, without overflow. Only the
// zero time becomes 0.
func wireBound(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(int64(t.Sub(time.Unix(0, 0))), 1)
}
