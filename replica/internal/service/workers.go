package service

import (
	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/dispatch"
	"farm/scheduler"
)

// showWorker returns a view of a worker.
func (n *Service) showWorker(id string) apiconv.View {
	return func(s *scheduler.State) *api.Reply {
		w := s.Worker(id)
		if w == nil {
			return apiconv.Failure(api.Code_NOT_FOUND, "there is no worker %s", id)
		}
		return &api.Reply{Result: &api.Reply_Worker{Worker: dispatch.WorkerView(s, w, n.dispatch.Attached()[id])}}
	}
}
