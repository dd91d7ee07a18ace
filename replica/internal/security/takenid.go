package security

import (
	"cmp"
	"fmt"

	"farm/internal/api"
	"farm/internal/work/warning"
	"farm/scheduler"
	"farm/scheduler/record"
)

// ExplainTakenID rewords the denial of a call whose ID belongs to work that the token does not
// apply to. IDs are global, so a colleague who has chosen the same ID needs another ID, and no
// further rights. A client asks for earlier work before it submits a job or step, so these
// questions count too. limited is the token if it has patterns, and otherwise nil.
func ExplainTakenID(s *scheduler.State, limited *record.Token, c *api.Call, r record.Result) record.Result {
	if r.Code != record.Denied || limited == nil {
		return r
	}
	var id, holder string
	var access record.Result
	switch c.Op.(type) {
	case *api.Call_Submit, *api.Call_GetTask:
		id, holder = cmp.Or(c.GetSubmit().GetId(), c.GetGetTask().GetId()), "a task"
		access = limited.CoversTask(s.Task(id))
	case *api.Call_OpenJob, *api.Call_GetJob:
		id, holder = cmp.Or(c.GetOpenJob().GetId(), c.GetGetJob().GetId()), "a job"
		access = limited.CoversJob(s.Job(id))
	case *api.Call_OpenStep:
		id, holder = c.GetOpenStep().GetId(), "a step or loop"
		// Any change of the step will do to test the access.
		access = s.Permits(limited.ID, &record.ChangeStep{ID: id, Change: record.SealStep})
	case *api.Call_PutSchedule:
		if name := c.GetPutSchedule().GetSchedule().GetName(); limited.CoversSchedule(s.Schedule(name)).Code == record.Denied {
			r.Detail = fmt.Sprintf("the name %s is taken by a schedule of another token: use another name", name)
		}
	}
	if access.Code == record.Denied {
		r.Detail = fmt.Sprintf("the ID %s is taken by %s of another token: %s", id, holder, warning.AnotherID)
	}
	return r
}
