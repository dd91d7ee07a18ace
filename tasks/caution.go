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
		q.Count, q.List.Limit = false, maxPage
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

func planRetry(list []parkedTask, f *Filter) *retryPlan {
	p := &retryPlan{chosen: map[string]*parkedTask{}, filter: f, newest: map[string]*parkedTask{}}
	order, byID := dependenciesFirst(list), map[string]*parkedTask{}
	for i := range list {
		t := &list[i]
		byID[t.id] = t
		if other := p.newest[t.unique]; other == nil || other.submitted <= t.submitted {
			p.newest[t.unique] = t
		}
	}
	for _, id := range order {
		t := byID[id]
		switch codes := p.objections(t); {
		case t.final: // the farm would refuse it
			p.final++
		case len(codes) > 0:
			p.leftOut.Add(codes)
		default:
			p.ids, p.chosen[id] = append(p.ids, id), t
		}
	}
	return p
}

// objections returns the cautions that keep a task from its retry. The plan must already have
// decided on the tasks on which it depends.
//
// A client that waits for the last task of a chain sees the failure of an earlier one. The last
// task has never run, so the cautions of the earlier task decide for both.
func (p *retryPlan) objections(t *parkedTask) []string {
	isStrict := p.filter.WithoutCautions
	// "farm job retry" repeats such tasks too, whatever their cautions.
	if t.source == source.Job && !isStrict {
		return nil
	}
	isChosen := func(id string) bool { return p.chosen[id] != nil }
	// The farm refuses to retry a task whose dependency has failed, but this plan retries that
	// dependency first.
	followsDependency := slices.Contains(t.cautions, caution.Refused) && slices.ContainsFunc(t.after, isChosen)
	// Drop the cautions that are no obstacle for this task.
	return slices.DeleteFunc(slices.Clone(t.cautions), func(code string) bool {
		switch {
		case slices.Contains(p.filter.Accept, code):
			return true
		case code == caution.Refused: // nobody can accept it, and the farm's refusal has the reason
			return followsDependency || !isStrict
		case code == caution.Seen:
			return followsDependency && !t.hasRun
		case code == caution.Unique:
			// Only the newest task with an unused key runs again.
			return t.keyIsUnused && p.newest[t.unique] == t && !isStrict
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
