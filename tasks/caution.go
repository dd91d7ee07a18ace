package tasks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/work/source"
	"farm/internal/work/warning"
	"farm/internal/work/warning/caution"
)

// A caution is a fact that speaks against the retry of a failed task, for example that its client
// may have repeated the work. RetryAll leaves such tasks out, unless the user accepts the caution.
// This file plans which tasks of a selection are retried.

// searchWithoutCautions answers a search for Filter.WithoutCautions. Cautions change with the time
// and with other records, so no index has them, and even a count must read the tasks.
func (c *Client) searchWithoutCautions(ctx context.Context, q *api.SearchTasks) (*api.TaskList, error) {
	if q.Count {
		q.Count = false
		q.List.Limit = maxPage
	}
	page, err := c.askIndex(ctx, q)
	if err != nil || page == nil {
		return nil, err
	}
	page.Examined = max(page.Examined, uint64(len(page.Tasks)))
	page.Tasks = slices.DeleteFunc(page.Tasks, func(t *api.Task) bool { return len(t.GetCautions().GetCodes()) > 0 })
	page.Count = uint64(len(page.Tasks))
	return page, nil
}

// retryPlan divides the selected tasks into those to retry and those to leave out.
type retryPlan struct {
	ids     []string // of the tasks to retry, in their order
	chosen  map[string]*parkedTask
	leftOut caution.Tally
	final   int // number of calls that the farm lets nobody retry

	filter *Filter
	newest map[string]*parkedTask // the last submission with each unique key
}

// planRetry decides which of the parked tasks, those that have failed or were cancelled, run again.
func planRetry(list []parkedTask, f *Filter) *retryPlan {
	plan := &retryPlan{chosen: map[string]*parkedTask{}, filter: f, newest: map[string]*parkedTask{}}
	order := dependenciesFirst(list)
	byID := map[string]*parkedTask{}
	for i := range list {
		task := &list[i]
		byID[task.id] = task
		if other := plan.newest[task.unique]; other == nil || other.submitted <= task.submitted {
			plan.newest[task.unique] = task
		}
	}
	for _, id := range order {
		task := byID[id]
		switch codes := plan.objections(task); {
		case task.final: // the farm would refuse it
			plan.final++
		case len(codes) > 0:
			plan.leftOut.Add(codes)
		default:
			plan.ids = append(plan.ids, id)
			plan.chosen[id] = task
		}
	}
	return plan
}

// objections returns the cautions that keep a task from its retry. The plan must already have
// decided on the tasks on which it depends.
//
// A client that waits for the last task of a chain sees the failure of an earlier one. The last
// task has never run, so the cautions of the earlier task decide for both.
func (p *retryPlan) objections(task *parkedTask) []string {
	isStrict := p.filter.WithoutCautions
	// The tasks of jobs are exempt, because "farm job retry" repeats them whatever their cautions.
	if task.source == source.Job && !isStrict {
		return nil
	}
	isChosen := func(id string) bool { return p.chosen[id] != nil }
	// The farm refuses to retry a task whose dependency has failed, but this plan retries that
	// dependency first.
	followsDependency := slices.Contains(task.cautions, caution.Refused) && slices.ContainsFunc(task.after, isChosen)
	// Drop the cautions that are no obstacle for this task.
	return slices.DeleteFunc(slices.Clone(task.cautions), func(code string) bool {
		switch {
		case slices.Contains(p.filter.Accept, code):
			return true
		case code == caution.Refused:
			// Nobody can accept this caution, so let the farm refuse the retry with its reason.
			return followsDependency || !isStrict
		case code == caution.Seen: // a client may know of the failure
			return followsDependency && !task.hasRun
		case code == caution.Unique:
			// Only the newest task with an unused key runs again.
			return task.keyIsUnused && p.newest[task.unique] == task && !isStrict
		}
		return false
	})
}

// cautionError ends a retry that has left out tasks.
type cautionError struct{ leftOut caution.Tally }

func (e *cautionError) Error() string {
	flags := "--accept " + strings.Join(e.leftOut.Codes(), " or --accept ")
	return fmt.Sprintf("left out %v\nto retry them despite one kind of caution, add %s (Filter.Accept in Go)", &e.leftOut, flags)
}

func (*cautionError) Unwrap() error { return ErrConflict }

// warnAboutCautions names the cautions that a task had before its retry. The task can be nil.
func warnAboutCautions(ctx context.Context, before *api.Task) {
	for _, code := range before.GetCautions().GetCodes() {
		switch code {
		case caution.Refused: // the retry has worked, so only a selection would have been refused
		case caution.Early:
			start := unixTime(before.UnusedStart).UTC().Format(time.RFC3339)
			warning.Tell(ctx, fmt.Sprintf("task %s runs at once, and not at its start time %s", before.Id, start))
		default:
			warning.Tell(ctx, fmt.Sprintf("task %s runs again, although %s", before.Id, caution.Text(code, caution.Details{KeySince: before.GetCautions().GetKeySince()})))
		}
	}
}
