package apiconv

import (
	"fmt"

	"farm/internal/api"
	"farm/scheduler/record"
)

// MaxChanged is the largest number of tasks in one ChangeTasks request.
const MaxChanged = 1000

// TaskCommands returns the commands that a request asks for, one for each task.
func TaskCommands(req *api.ChangeTasks) ([]record.Command, error) {
	if len(req.Ids) > MaxChanged {
		return nil, fmt.Errorf("the request changes %d tasks; the limit is %d", len(req.Ids), MaxChanged)
	}
	cmds := make([]record.Command, len(req.Ids))
	for i, id := range req.Ids {
		switch req.Change {
		case "cancel":
			cmds[i] = &record.Cancel{ID: id}
		case "retry":
			cmds[i] = &record.Retry{ID: id, Request: req.Request}
		case "drop":
			cmds[i] = &record.RemoveTask{ID: id}
		case "purge":
			cmds[i] = &record.PurgeTask{ID: id}
		default:
			return nil, fmt.Errorf("unknown change %q: use cancel, retry, drop or purge", req.Change)
		}
	}
	return cmds, nil
}

// Refusals returns the errors of the commands that were refused. results has one result for
// each task of the request.
func Refusals(req *api.ChangeTasks, results []record.Result) *api.Refusals {
	refusals := &api.Refusals{}
	removes := req.Change == "drop" || req.Change == "purge"
	for i, result := range results {
		alreadyRemoved := removes && result.Code == record.NotFound
		if result.Code == record.OK || result.Code == record.Duplicate || alreadyRemoved {
			continue
		}
		reason := &api.Error{Code: Code(result.Code), Message: result.Detail}
		refusals.Refusals = append(refusals.Refusals, &api.Refusal{Index: uint32(i), Error: reason})
	}
	return refusals
}
