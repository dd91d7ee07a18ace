package leases

import (
	"slices"

	"farm/api"
	"farm/replica/apiconv"
	"farm/scheduler"
)

// addMethod completes the assignment of a task that calls a method.
func addMethod(s *scheduler.State, t *scheduler.TaskRecord, a *api.Assign) {
	a.MayRemove = s.Level >= scheduler.Deployments
	d := t.Deployment()
	if d == nil {
		a.OtherCode = s.OtherCode(t)
		return
	}
	a.Deployment = d.Pattern
	a.Pool, a.Slots = t.OwnSlots()
	a.Attached = apiconv.Attachments(s.AttachmentsOf(t))
	if len(d.Body) > 0 { // the worker decodes both messages as one, in which the later arguments win
		a.Work = slices.Concat(a.Work, d.Body)
	}
}
