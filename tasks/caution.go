package tasks

import (
	"context"
	"fmt"
	"slices"
	"time"

	"farm/api"
	"farm/internal/work/caution"
	"farm/internal/work/remark"
)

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

// remarkOnCautions names the cautions that a task had before its retry. The task can be nil.
func remarkOnCautions(ctx context.Context, before *api.Task) {
	for _, code := range before.GetCautions().GetCodes() {
		switch code {
		case caution.Refused: // the retry has worked, so only a selection would have been refused
		case caution.Early:
			start := unixTime(before.UnusedStart).UTC().Format(time.RFC3339)
			remark.Tell(ctx, fmt.Sprintf("task %s runs at once, and not at its start time %s", before.Id, start))
		default:
			remark.Tell(ctx, fmt.Sprintf("task %s runs again, although %s", before.Id, caution.Text(code, caution.Details{KeySince: before.GetCautions().GetKeySince()})))
		}
	}
}
