package agent

import (
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/work/kinds"
)

// leaderTimeout limits the last wait of an agent whose time for draining is over. The agent then
// waits for reports that are nearly ready (counted by Hold), for a leader, and for uploads. It
// covers an election.
const leaderTimeout = 2 * time.Second

// HandOverTime is the longest time that Run needs after Config.DrainTimeout and Config.Grace.
const HandOverTime = leaderTimeout + settleTimeout + finalSendTimeout

// drain returns the waiting attempts, and lets the running ones and their uploads finish within the
// timeout. Loops have the same time to store the working copies. Then it returns the rest, and
// waits until the leader has the reports.
func (a *Agent) drain(timeout time.Duration) {
	a.mu.Lock()
	a.drainEnds = time.Now().Add(timeout)
	a.mu.Unlock()
	a.beginDrain()
	isDone := a.waitWithinDrain(func() bool { return a.isIdle() && !a.tracker.HasWorkingCopies() })
	a.dropWorkingCopies()
	if !isDone {
		a.interrupt(DrainOver)
	}
	a.waitWithinDrain(func() bool { return a.tracker.CountUploads() == 0 || !a.connected })

	// The time for draining is over. The last reports and a leader get leaderTimeout together.
	deadline := time.Now().Add(leaderTimeout)
	a.waitUntil(leaderTimeout, func() bool { return a.pendingReports == 0 })
	a.waitUntil(min(timeout, time.Until(deadline)), a.canHandOver)
	a.returnUnfinished()
	a.waitUntil(settleTimeout, func() bool { return a.tracker.Count(attempts.Reported) == 0 || !a.connected })
}

// Stopping returns a channel that is closed when the agent begins to drain. The leader learns of
// the drain before it gets any attempt that an executor returns afterwards.
func (a *Agent) Stopping() <-chan struct{} { return a.stopping }

// Hold records that the code of n running attempts has ended, and that their reports follow within
// about a second. The end of a drain waits for them. A negative n undoes that. The caller must hold
// the lock, and after a negative n call Dispatch.
func (a *Agent) Hold(n int) { a.pendingReports += n }

// canHandOver reports whether the agent can send all its reports and returns now, or has none to
// send. Without that, the attempts of the agent count as lost. The caller must hold the lock.
func (a *Agent) canHandOver() bool {
	if a.connected && a.awaySince.IsZero() {
		return a.tracker.CountUploads() == 0
	}
	return a.tracker.Count(attempts.Running)+a.tracker.Count(attempts.Reported) == 0
}

// returnUnfinished ends the running attempts and gives them back, which counts as neither a failure
// nor a loss. It skips the attempts of an executor that implements Interrupter, because these
// attempts have ignored the interruption, and may still have effects.
func (a *Agent) returnUnfinished() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ReturnWaiting()
	a.tracker.ReturnUnfinished(func(attempt *attempts.Attempt) bool {
		_, isInterrupter := a.executors[kinds.Of(attempt.Assign.Kind, attempt.Work.GetHandler()).Name].(Interrupter)
		return !isInterrupter
	})
}

// beginDrain returns the waiting attempts, and makes the agent return those that arrive later.
func (a *Agent) beginDrain() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tracker.Draining = true
	a.sendDraining()
	close(a.stopping)
	a.ReturnWaiting()
}

// dropWorkingCopies gives up the working copies, the rounds that loops have not stored. Until then,
// a draining agent still runs the attempts that continue them. From now on it returns these
// attempts.
func (a *Agent) dropWorkingCopies() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tracker.DropsWorkingCopies = true
	if a.tracker.HasWorkingCopies() {
		a.cfg.Log.Warn("this worker ends before a loop has stored its rounds; a longer --drain-timeout, or a drain before the stop, keeps them")
	}
}

// sendDraining tells the leader to assign no more attempts. The caller must hold the lock.
func (a *Agent) sendDraining() { a.outbox.Add(func(m *api.FromWorker) { m.Draining = true }) }

// interrupt gives up all attempts and waits up to Config.Grace for their end.
func (a *Agent) interrupt(why Reason) {
	a.mu.Lock()
	a.giveUp(why)
	a.mu.Unlock()
	a.waitUntil(a.cfg.Grace, a.isIdle)
}

// giveUp returns the waiting attempts and interrupts the running ones. The caller must hold the
// lock.
func (a *Agent) giveUp(why Reason) {
	a.ReturnWaiting()
	for _, interrupter := range a.interrupters {
		interrupter.Interrupt(why)
	}
}

// discardRunning stops the running attempts without a report. The leader treats them as lost.
func (a *Agent) discardRunning() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ReturnWaiting() // an attempt can wait again after Unstart, and must not start later
	a.tracker.DiscardRunning()
}

// isIdle reports whether no attempt runs. The caller must hold the lock.
func (a *Agent) isIdle() bool { return a.running == 0 }

// waitUntil waits until done returns true, and reports whether that happened within the timeout. It
// holds the lock while it calls done.
func (a *Agent) waitUntil(timeout time.Duration, done func() bool) bool {
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	for {
		a.mu.Lock()
		ok := done()
		a.mu.Unlock()
		if ok {
			return true
		}
		select {
		case <-a.drainSignal:
		case <-limit.C:
			return false
		}
	}
}

// signalDrain makes waitUntil check its condition again. The caller must hold the lock.
func (a *Agent) signalDrain() {
	if a.tracker.Draining {
		signal(a.drainSignal)
	}
}

// signal puts a token into a channel, unless it already has one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
