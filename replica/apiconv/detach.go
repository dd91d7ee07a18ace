package apiconv

import (
	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The farm reports a failure to operators if no client has received it. With the two calls of this
// file, a client tells the farm whether it learns of the failure of a task.

// detach returns the operation that records that a client has stopped waiting for a deployed call.
func detach(id string) *Operation {
	return Change(&record.Detach{ID: id}, showTaskID(id))
}

// hear returns the operation that records that a client has received the failure of a task. The
// reply tells whether the failure now counts as heard, and whether it is the final answer to the
// call.
func hear(req *api.Hear) *Operation {
	return &Operation{
		Command: func(*scheduler.State, int64) (record.Command, error) {
			return &record.Hear{ID: req.GetId(), Order: req.GetOrder()}, nil
		},
		Reply: func(s *scheduler.State) *api.Reply {
			desc := &api.Task{Id: req.GetId()}
			if task := s.Task(desc.Id); task != nil {
				desc.Heard, desc.FinalAnswer = task.Heard()
			}
			return taskReply(desc)
		},
	}
}
