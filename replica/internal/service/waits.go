package service

import (
	"cmp"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// addWaits adds a text to the task or the loops of a reply that names the other work for which they
// wait. Only a long wait gets such a text, so addWaits needs the present log time. The state alone
// does not have that time, because its clock stands still while no entry is written. limited is the
// caller's token, or nil if it has no patterns.
func addWaits(r *api.Reply, s *scheduler.State, limited *record.Token, now int64) {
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
