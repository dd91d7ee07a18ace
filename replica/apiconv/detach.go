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
