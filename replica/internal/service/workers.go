package service

import (
	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/dispatch"
	"farm/scheduler"
)

// workerView returns the view that describes a worker, with its connection to this node.
func (s *Service) workerView(id string) apiconv.View {
	return func(state *scheduler.State) *api.Reply {
		w := state.Worker(id)
		if w == nil {
			return apiconv.ErrorReply(api.Code_NOT_FOUND, "there is no worker %s", id)
		}
		return &api.Reply{Result: &api.Reply_Worker{Worker: dispatch.WorkerView(state, w, s.dispatch.Attached()[id])}}
	}
}
