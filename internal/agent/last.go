package agent

import "farm/internal/agent/attempts"

// This file lets an agent end after its last attempts. The caller of each function must hold the
// lock.

// startNoMoreIfLast calls StartNoMore if Config.IsLast selects the attempt that starts.
func (a *Agent) startNoMoreIfLast(attempt *attempts.Attempt) {
	if a.cfg.IsLast != nil && a.cfg.IsLast(attempt.Assign) {
		a.StartNoMore()
	}
}

// StartNoMore makes the running attempts the last ones. They have all the time that they need, and
// Run returns after their end.
func (a *Agent) StartNoMore() {
	a.startsNoMore, a.tracker.Draining = true, true
	a.sendDraining()
	a.ReturnWaiting()
	a.signalIfLastEnded()
}

// signalIfLastEnded lets Run end after StartNoMore, once no attempt runs and the leader has
// answered all reports. Run does not drain earlier, because a drain would give a large upload or an
// election only a limited time.
func (a *Agent) signalIfLastEnded() {
	if a.startsNoMore && a.isIdle() && a.tracker.Count(attempts.Reported) == 0 {
		signal(a.lastEnded)
	}
}
