package apiconv

import (
	"farm/api"
	"farm/internal/work/feature"
	"farm/scheduler"
)

func detach(id string) *Operation {
	return &Operation{
		Command: func(s *scheduler.State, _ int64) (scheduler.Command, error) {
			if !feature.FinalAnswers.In(s.Level) { // the command would stop the nodes of earlier releases
				return nil, feature.FinalAnswers.Refusal()
			}
			return &scheduler.Detach{ID: id}, nil
		},
		Reply: func(*scheduler.State) *api.Reply { return taskReply(&api.Task{Id: id}) },
	}
}

func hear(q *api.Hear) *Operation {
	return &Operation{
		Command: func(s *scheduler.State, _ int64) (scheduler.Command, error) {
			if !feature.Sources.In(s.Level) {
				return nil, feature.Sources.Refusal()
			}
			return &scheduler.Hear{ID: q.GetId(), Order: q.GetOrder()}, nil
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
