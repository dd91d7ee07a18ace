package security

import (
	"cmp"
	"fmt"

	"farm/internal/api"
	"farm/internal/work/warning"
	"farm/scheduler"
	"farm/scheduler/record"
)

// ExplainTakenID rewords the denial of a call whose ID is in use for the work of another token. IDs
// are global, so the remedy is another ID, and not further rights. GetTask and GetJob count too,
// because a client looks for earlier work with its ID before it submits.
//
// limited is the token of the call if that has patterns, and otherwise nil.
func ExplainTakenID(state *scheduler.State, limited *record.Token, call *api.Call, result record.Result) record.Result {
	if result.Code != record.Denied || limited == nil {
		return result
	}
	var id, kind string
	var access record.Result
	switch call.Op.(type) {
	case *api.Call_Submit, *api.Call_GetTask:
		id, kind = cmp.Or(call.GetSubmit().GetId(), call.GetGetTask().GetId()), "a task"
		access = limited.CoversTask(state.Task(id))
	case *api.Call_OpenJob, *api.Call_GetJob:
		id, kind = cmp.Or(call.GetOpenJob().GetId(), call.GetGetJob().GetId()), "a job"
		access = limited.CoversJob(state.Job(id))
	case *api.Call_OpenStep:
		id, kind = call.GetOpenStep().GetId(), "a step or loop"
		// Any change of the step will do to test the access.
		access = state.Permits(limited.ID, &record.ChangeStep{ID: id, Change: record.SealStep})
	case *api.Call_PutSchedule:
		name := call.GetPutSchedule().GetSchedule().GetName()
		if limited.CoversSchedule(state.Schedule(name)).Code == record.Denied {
			result.Detail = fmt.Sprintf("the name %s is taken by a schedule of another token: use another name", name)
		}
	}
	if access.Code == record.Denied {
		result.Detail = fmt.Sprintf("the ID %s is taken by %s of another token: %s", id, kind, warning.AnotherID)
	}
	return result
}
