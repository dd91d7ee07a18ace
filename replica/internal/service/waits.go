package service

import (
	"cmp"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// addWaits explains in a reply for which other work its task or its loops wait. Only a long wait
// gets such a text, so addWaits needs the present log time. The state alone does not have that
// time, because its clock stands still while no entry is written. limited is the caller's token, or
// nil if it has no patterns.
func addWaits(reply *api.Reply, state *scheduler.State, limited *record.Token, now int64) {
	if task := reply.GetTask(); task != nil && state.IsLive(task.Id) {
		task.Waiting = cmp.Or(state.WaitReasons().OfTask(state.Task(task.Id), limited, now), task.Waiting)
	}
	loops := reply.GetLoops().GetLoops()
	if loop := reply.GetStep(); loop != nil {
		loops = []*api.Step{loop}
	}
	for _, loop := range loops {
		if loop.Problem == "" {
			loop.Problem = state.WaitReasons().OfRound(loop.Id, limited, now)
		}
	}
}
