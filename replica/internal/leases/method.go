package leases

import (
	"slices"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// receiversOf returns the structs whose methods a deployment serves. d can be nil.
func receiversOf(d *record.Deployment) (names []string) {
	if d == nil {
		return nil
	}
	for _, method := range d.Methods {
		names = append(names, kinds.ReceiverOf(method))
	}
	return slices.Compact(names)
}

// addMethod completes the assignment of a task that calls a method.
func addMethod(s *scheduler.State, t *record.Task, a *api.Assign) {
	addBindings(s, t, a)
	d := t.Deployment()
	if d == nil {
		// OtherCode names a message with another program that waits in the namespace.
		a.OtherCode, a.HasNewCode = s.OtherCode(t), t.StartsInOrder() && a.Step.GetRound() <= 1
		return
	}
	a.Deployment = d.Pattern
	a.Pool, a.Slots = t.OwnSlots()
	a.Attached = apiconv.Attachments(s.AttachmentsOf(t))
	if len(d.Body) > 0 { // the worker decodes both messages as one, in which the later arguments win
		a.Work = slices.Concat(a.Work, d.Body)
	}
}
