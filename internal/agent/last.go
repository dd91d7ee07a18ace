package agent

import "farm/internal/agent/attempts"

// This file lets an agent end after its last attempts. The caller of each function must hold the
// lock.

// refuseAfterLast refuses all further attempts if the one that starts is the last.
func (g *Agent) refuseAfterLast(a *attempts.Attempt) {
	if g.cfg.IsLast != nil && g.cfg.IsLast(a.Assign) {
		g.StartNoMore()
	}
}

// StartNoMore makes the running attempts the last ones. They have all the time that they need, and
// Run returns after their end.
func (g *Agent) StartNoMore() {
	g.lastBegun, g.tracker.Draining = true, true
	g.sendDraining()
	g.ReturnWaiting()
	g.followLast()
}

// followLast lets Run end after StartNoMore, once no attempt runs and the leader has answered all
// reports. Run does not drain earlier, because a drain would give a large upload or an election
// only a limited time.
func (g *Agent) followLast() {
	if g.lastBegun && g.idle() && g.tracker.Count(attempts.Reported) == 0 {
		signal(g.lastEnded)
	}
}
