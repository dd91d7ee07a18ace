package service

import (
	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// addCautions adds cautions, the warnings about a retry, to the failed and cancelled tasks of a
// reply. An apiconv.View cannot do that, because cautions depend on the log time, which an idle
// farm does not write into its state.
func addCautions(r *api.Reply, s *scheduler.State, now int64) {
	list := r.GetTasks().GetTasks()
	if v := r.GetTask(); v != nil {
		list = []*api.Task{v}
	}
	for _, v := range list {
		if v.State == record.Failed.String() || v.State == record.Cancelled.String() {
			v.Cautions = apiconv.Cautions(s, s.Task(v.Id), now)
		}
	}
}
