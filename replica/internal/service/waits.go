package service

import (
	"cmp"

	"farm/api"
	"farm/scheduler"
)

// addWaits names the other work for which the task or the loops of a reply wait. A view cannot do
// that, because only a lasting wait counts, and a farm that waits writes no log time into its state.
// limited is the token of the call if that has patterns.
func addWaits(r *api.Reply, s *scheduler.State, limited *scheduler.Token, now int64) {
	v, loops := r.GetTask(), r.GetLoops().GetLoops()
	if v != nil && s.IsLive(v.Id) {
		v.Waiting = cmp.Or(s.WaitReasons().OfTask(s.Task(v.Id), limited, now), v.Waiting)
	}
	if loop := r.GetStep(); loop != nil {
		loops = []*api.Step{loop}
	}
	for _, loop := range loops {
		if loop.Problem == "" {
			loop.Problem = s.WaitReasons().OfRound(loop.Id, limited, now)
		}
	}
}
