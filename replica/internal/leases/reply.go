package leases

import (
	"cmp"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A request is a message between methods that wants a reply. When the request has ended, the reply
// runs as a task of the sender, and learns how the request ended.

// addBindings tells the worker of a method whether its task is a request or a reply.
func addBindings(state *scheduler.State, task *record.Task, assignment *api.Assign) {
	// A reply has the ID of its request, and a request has the ID of its reply.
	_, requestID, replyID := task.Bindings()
	assignment.IsRequest = replyID != ""
	if requestID != "" {
		assignment.RepliesTo = requestEnd(state, requestID)
	}
}

// requestEnd returns the outcome of a request, without its result. Unanswered is false if the
// method has returned, even with an error.
func requestEnd(state *scheduler.State, id string) *api.RequestEnd {
	switch request := state.Task(id); {
	case request == nil: // it cannot have succeeded, because the scheduler keeps such a request for its reply
		return &api.RequestEnd{Request: id, Error: "it did not succeed, and was removed", Unanswered: true}
	case request.State == record.Succeeded:
		return &api.RequestEnd{Request: id}
	case request.State == record.Cancelled:
		return &api.RequestEnd{Request: id, Error: "it was cancelled", Unanswered: true}
	default:
		taskErr := apiconv.Task(request).Error
		return &api.RequestEnd{Request: id, Error: cmp.Or(taskErr.GetMessage(), "it failed"), Unanswered: taskErr.GetKind() != kinds.ReturnedError}
	}
}

// copyBindings adds the named timers and the replies of a report to its command.
func copyBindings(cmd *record.Complete, report *api.Complete) {
	cmd.Replies = report.Replies
	for _, timer := range report.Timers {
		cmd.Timers = append(cmd.Timers, record.TimerChange{Name: timer.GetName(), Task: timer.GetTask()})
	}
}
