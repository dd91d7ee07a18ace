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
func addBindings(s *scheduler.State, t *record.Task, a *api.Assign) {
	// request is set if t is a reply, and reply is set if t is a request.
	_, request, reply := t.Bindings()
	a.IsRequest = reply != ""
	if request != "" {
		a.RepliesTo = requestEnd(s, request)
	}
}

// requestEnd returns the outcome of a request, without its result.
func requestEnd(s *scheduler.State, id string) *api.RequestEnd {
	switch t := s.Task(id); {
	case t == nil: // the scheduler keeps a successful request for its reply
		return &api.RequestEnd{Request: id, Error: "it did not succeed, and was removed", Unanswered: true}
	case t.State == record.Succeeded:
		return &api.RequestEnd{Request: id}
	case t.State == record.Cancelled:
		return &api.RequestEnd{Request: id, Error: "it was cancelled", Unanswered: true}
	default:
		e := apiconv.Task(t).Error
		return &api.RequestEnd{Request: id, Error: cmp.Or(e.GetMessage(), "it failed"), Unanswered: e.GetKind() != kinds.ReturnedError}
	}
}

// copyBindings adds the named timers and the replies of a report to its command.
func copyBindings(to *record.Complete, from *api.Complete) {
	to.Replies = from.Replies
	for _, x := range from.Timers {
		to.Timers = append(to.Timers, record.TimerChange{Name: x.GetName(), Task: x.GetTask()})
	}
}
