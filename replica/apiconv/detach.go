package apiconv

import (
	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// detach returns the operation that records that a client has stopped waiting for a deployed call.
func detach(id string) *Operation {
	return Change(&record.Detach{ID: id}, func(*scheduler.State) *api.Reply { return taskReply(&api.Task{Id: id}) })
}

// hear returns the operation that records that a client has received the failure of a task, so that
// the task no longer counts as a failure that nobody knows of.
func hear(q *api.Hear) *Operation {
	return &Operation{
		Command: func(*scheduler.State, int64) (record.Command, error) {
			return &record.Hear{ID: q.GetId(), Order: q.GetOrder()}, nil
		},
		Reply: func(s *scheduler.State) *api.Reply {
			v := &api.Task{Id: q.GetId()}
			if t := s.Task(v.Id); t != nil {
				v.Heard, v.FinalAnswer = t.Heard()
			}
			return taskReply(v)
		},
	}
}
