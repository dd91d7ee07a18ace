package tasks

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"farm/api"
	"farm/internal/base/sys/budget"
	"farm/tasks/internal/job/deliver"
	"farm/tasks/internal/job/read"
)

// ResultPage is one page of the results of a map.
type ResultPage struct {
	Results []InputResult // in the order of the inputs
	Next    string        // cursor of the next page; empty after the last submitted input
	// Incomplete is as in Job: if it is not empty, the job can have inputs beyond its last page.
	Incomplete string
}

// InputResult describes one input of a map.
type InputResult struct {
	Position uint64
	Task     string // ID of its task, or of the newest retry
	State    State
	Input    json.RawMessage
	Value    json.RawMessage // nil if it has no result, or none that JSON can represent
	Error    *TaskError      // reason why a finished input has no Value
	// Stderr, StderrCut and StderrEnd are as in Info. ResultOptions.Stderr asks for them. MapRun.ResultsWith always
	// sets them for commands.
	Stderr    string
	StderrCut bool
	StderrEnd string
	// StderrInputs is the number of inputs that have written Stderr together, or 0 if that is not known.
	StderrInputs int
	// Discarded is as in Info, for the task of the input.
	Discarded string
	// Notice is as in Info, for the task of the input.
	Notice string
	// Conflicts are the created files that have not got their own names, see ResultOptions.OutDir.
	Conflicts []FileConflict
	// FailedFiles is the folder in ResultOptions.OutDir that has got the files of a failed input, or empty.
	FailedFiles string
	// Joined is set for a task that has joined the job, see ResultOptions.Joined.
	Joined bool
}

// maxResultPageBytes is the size of the results at which a page ends early.
const maxResultPageBytes = 4 << 20

// resultCursor is the format of ResultPage.Next: the position of a task's first input, and the
// number of its inputs on earlier pages.
const resultCursor = "%d.%d"

// JobResultPage returns up to limit inputs of a map with their results; 0 means 100, at most 1000.
// Unlike JobHandle.Results it does not wait. cursor is empty, or ResultPage.Next of the previous page.
// Errors include ErrNotFound if farm no longer keeps the tasks, or no map created them.
func (c *Client) JobResultPage(ctx context.Context, id, cursor string, limit int) (*ResultPage, error) {
	job, err := c.JobHandle(id).Get(ctx)
	if err != nil {
		return nil, err
	}
	page, err := c.resultPage(ctx, job, cursor, cmp.Or(max(limit, 0), 100))
	if err != nil {
		return nil, fmt.Errorf("results of job %s: %w", id, err)
	}
	return page, nil
}

func (c *Client) resultPage(ctx context.Context, job *Job, cursor string, limit int) (*ResultPage, error) {
	var first uint64
	var skip int
	if _, err := fmt.Sscanf(cursor, resultCursor, &first, &skip); (cursor != "" && err != nil) || skip < 0 {
		return nil, fmt.Errorf("%w: %q is not the cursor of a page", ErrInvalid, cursor)
	}
	if limit > maxPage {
		return nil, fmt.Errorf("%w: a page can have at most %d results", ErrLimit, maxPage)
	}
	q := &api.ListMapTasks{Job: job.ID, First: first, Inputs: wireLimit(skip + limit)}
	r, err := c.conn.Inspect(ctx, &api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: q}})
	if err != nil {
		return nil, err
	}
	page, size := &ResultPage{Incomplete: job.Incomplete}, 0
	for _, t := range r.GetTasks().GetTasks() {
		if size >= maxResultPageBytes { // the next result can be large too
			page.Next = fmt.Sprintf(resultCursor, t.First, skip)
			return page, nil
		}
		if err := budget.ReserveResult(ctx, t.GetLargeResult().GetSize()); err != nil {
			return nil, err
		}
		if err := c.farm.ReadResult(ctx, t); err != nil {
			return nil, err
		}
		for k := skip; k < len(t.Inputs); k++ {
			if len(page.Results) == limit || size >= maxResultPageBytes {
				page.Next = fmt.Sprintf(resultCursor, t.First, k)
				return page, nil
			}
			x := read.Result{Position: t.First + uint64(k), Input: t.Inputs[k]}
			if err := x.Follow(ctx, read.Input{Task: t, Index: k, Of: len(t.Inputs), Retries: job.Retries}, c.farm.Task); err != nil {
				return nil, err
			}
			page.Results, size = append(page.Results, newInputResult(&x, deliver.Files{})), size+len(x.Value)
		}
		first, skip = t.First+uint64(len(t.Inputs)), 0
	}
	if r.GetTasks().GetNext() != "" {
		page.Next = fmt.Sprintf(resultCursor, first, 0)
	}
	return page, nil
}
