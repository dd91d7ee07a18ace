package apiconv

import (
	"fmt"

	"farm/internal/api"
	"farm/scheduler/record"
)

// MaxChanged is the largest number of tasks in one ChangeTasks request.
const MaxChanged = 1000

// TaskCommands returns the commands that a request asks for, one for each task.
func TaskCommands(q *api.ChangeTasks) ([]record.Command, error) {
	if len(q.Ids) > MaxChanged {
		return nil, fmt.Errorf("the request changes %d tasks; the limit is %d", len(q.Ids), MaxChanged)
	}
	out := make([]record.Command, len(q.Ids))
	for i, id := range q.Ids {
		switch q.Change {
		case "cancel":
			out[i] = &record.Cancel{ID: id}
		case "retry":
			out[i] = &record.Retry{ID: id, Request: q.Request}
		case "drop":
			out[i] = &record.RemoveTask{ID: id}
		case "purge":
			out[i] = &record.PurgeTask{ID: id}
		default:
			return nil, fmt.Errorf("unknown change %q: use cancel, retry, drop or purge", q.Change)
		}
	}
	return out, nil
}

// Refusals returns the errors of the commands that were refused. results has one result for
// each task of the request.
func Refusals(q *api.ChangeTasks, results []record.Result) *api.Refusals {
	out := &api.Refusals{}
	removes := q.Change == "drop" || q.Change == "purge"
	for i, r := range results {
		gone := removes && r.Code == record.NotFound
		if r.Code == record.OK || r.Code == record.Duplicate || gone {
			continue
		}
		out.Refusals = append(out.Refusals, &api.Refusal{Index: uint32(i), Error: &api.Error{Code: Code(r.Code), Message: r.Detail}})
	}
	return out
}
