package leases

import (
	"slices"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// receiversOf returns the structs whose methods a deployment serves. The deployment can be nil.
func receiversOf(deployment *record.Deployment) (names []string) {
	if deployment == nil {
		return nil
	}
	for _, method := range deployment.Methods {
		names = append(names, kinds.ReceiverOf(method))
	}
	return slices.Compact(names)
}

// addMethod completes the assignment of a task that calls a method. The call of a deployed method
// has no program of its own, and gets the program and the files of the deployment's present
// version.
func addMethod(state *scheduler.State, task *record.Task, assignment *api.Assign) {
	addBindings(state, task, assignment)
	deployment := task.Deployment()
	if deployment == nil {
		// OtherCode names a message with another program that waits in the namespace.
		assignment.OtherCode = state.MessageWithOtherProgram(task)
		// HasNewCode means that no call that was submitted later, and whose program could be newer,
		// has run before this task. From the second round of a loop on, that is not certain.
		isLaterRound := assignment.Step.GetRound() > 1
		assignment.HasNewCode = task.StartsInOrder() && !isLaterRound
		return
	}
	assignment.Deployment = deployment.Pattern
	assignment.Pool, assignment.Slots = task.OwnSlots()
	assignment.Attached = apiconv.Attachments(state.AttachmentsOf(task))
	if len(deployment.Body) > 0 {
		// Concatenated protobuf messages decode as one, in which the deployment's fields win.
		assignment.Work = slices.Concat(assignment.Work, deployment.Body)
	}
}
