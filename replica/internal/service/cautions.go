package service

import (
	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// addCautions adds their cautions to the tasks of a reply. A view cannot do that, because cautions
// depend on the log time, which an idle farm does not write into its state.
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
