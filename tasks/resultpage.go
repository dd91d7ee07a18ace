package tasks

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/tasks/internal/job/deliver"
	"farm/tasks/internal/job/read"
	"farm/tasks/internal/job/record"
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
	// Stderr, StderrCut and StderrEnd are as in Info. ResultOptions.Stderr asks for them.
	// MapRun.ResultsWith always sets them for commands.
	Stderr    string
	StderrCut bool
	StderrEnd string
	// StderrInputs is the number of inputs that have written Stderr together, or 0 if that is not
	// known.
	StderrInputs int
	// CreatedBytes and Discarded are as in Info, for the task of the input.
	CreatedBytes int64
	Discarded    string
	// Notice is as in Info, for the task of the input.
	Notice string
	// Conflicts are the created files that have not got their own names, see ResultOptions.OutDir.
	Conflicts []FileConflict
	// FailedFiles is the folder in ResultOptions.OutDir that has got the files of a failed input,
	// or empty.
	FailedFiles string
	// Joined is set for a task that has joined the job, see ResultOptions.Joined.
	Joined bool

	exact   []byte             // the result of a cell's function, if Value lacks something
	bundles []*api.PassedFiles // its files
}

// maxResultPageBytes is the size of the results at which a page ends early.
const maxResultPageBytes = 4 << 20

// resultCursor is the content of ResultPage.Next.
type resultCursor struct {
	first uint64      // position of a task's first input
	skip  int         // number of its inputs on earlier pages
	gaps  record.Gaps // the inputs of missing tasks that earlier pages have skipped
}

// String returns the cursor as FIRST.SKIP, followed by the gaps if there are any.
func (c resultCursor) String() string {
	if c.gaps.Inputs == 0 {
		return fmt.Sprintf("%d.%d", c.first, c.skip)
	}
	return fmt.Sprintf("%d.%d.%d.%d", c.first, c.skip, c.gaps.First, c.gaps.Inputs)
}

func parseResultCursor(text string) (cursor resultCursor, err error) {
	numbers, _ := fmt.Sscanf(text, "%d.%d.%d.%d", &cursor.first, &cursor.skip, &cursor.gaps.First, &cursor.gaps.Inputs)
	if text != "" && (numbers < 2 || cursor.skip < 0) {
		return cursor, fmt.Errorf("%w: %q is not the cursor of a page", ErrInvalid, text)
	}
	return cursor, nil
}

// JobResultPage returns up to limit inputs of a map with their results; 0 means 100, at most 1000.
// Unlike JobHandle.Results it does not wait. cursor is empty, or ResultPage.Next of the previous
// page. Errors include ErrNotFound if farm no longer keeps the tasks, or no map created them. If
// only some tasks are missing, the pages leave out their inputs, and that error follows the last
// page.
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
	at, err := parseResultCursor(cursor)
	if err != nil {
		return nil, err
	}
	if limit > maxPage {
		return nil, fmt.Errorf("%w: a page can have at most %d results", ErrLimit, maxPage)
	}
	list, err := c.tasksOfPage(ctx, job.ID, &at, limit)
	if err != nil {
		return nil, err
	}
	page := &ResultPage{Incomplete: job.Incomplete}
	size := 0
	for _, task := range list.GetTasks() {
		if size >= maxResultPageBytes { // the next result can be large too
			page.Next = at.String()
			return page, nil
		}
		if err := memory.ReserveResult(ctx, task.GetLargeResult().GetSize()); err != nil {
			return nil, err
		}
		if err := c.farm.ReadResult(ctx, task); err != nil {
			return nil, err
		}
		for index := at.skip; index < len(task.Inputs); index++ {
			if len(page.Results) == limit || size >= maxResultPageBytes {
				at.skip = index
				page.Next = at.String()
				return page, nil
			}
			result := read.Result{Position: task.First + uint64(index), Input: task.Inputs[index]}
			// Follow fills in the outcome, for which it follows the retries of the input.
			if err := result.Follow(ctx, read.Input{Task: task, Index: index, Of: len(task.Inputs), Retries: job.Retries}, c.farm.Task); err != nil {
				return nil, err
			}
			page.Results = append(page.Results, newInputResult(&result, deliver.Files{}))
			size += len(result.Value)
		}
		at.first, at.skip = task.First+uint64(len(task.Inputs)), 0
	}
	if list.GetNext() != "" || at.gaps.Inputs > 0 { // the next request reports the gaps
		page.Next = at.String()
	}
	return page, nil
}

// tasksOfPage lists the tasks of a map from a cursor on. A gap is a range of inputs whose tasks are
// missing. tasksOfPage moves the cursor past each gap, and returns the error for all gaps when no
// task is left.
func (c *Client) tasksOfPage(ctx context.Context, job string, at *resultCursor, limit int) (*api.TaskList, error) {
	for {
		q := &api.ListMapTasks{Job: job, First: at.first, Inputs: wireLimit(at.skip + limit)}
		r, listErr := c.do(ctx, &api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: q}})
		if listErr != nil && !errors.Is(listErr, ErrNotFound) {
			return nil, listErr
		}
		if len(r.GetTasks().GetTasks()) > 0 {
			return r.GetTasks(), nil
		}
		afterGap, err := c.farm.BehindGap(ctx, job, at.first)
		if err != nil {
			return nil, err
		}
		if afterGap == 0 { // no task follows the gap
			return r.GetTasks(), at.gaps.Report(listErr)
		}
		at.gaps.Add(at.first, afterGap)
		at.first, at.skip = afterGap, 0
	}
}
