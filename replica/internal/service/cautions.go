package service

import (
	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// addCautions adds cautions, the warnings about a retry, to the failed and cancelled tasks of a
// reply. Cautions depend on the present log time, now. An apiconv.View does not know that time,
// because the clock in the state stands still while no entry is written.
func addCautions(reply *api.Reply, state *scheduler.State, now int64) {
	tasks := reply.GetTasks().GetTasks()
	if task := reply.GetTask(); task != nil {
		tasks = []*api.Task{task}
	}
	for _, task := range tasks {
		if task.State == record.Failed.String() || task.State == record.Cancelled.String() {
			task.Cautions = apiconv.Cautions(state, state.Task(task.Id), now)
		}
	}
}
