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
func (g *Agent) drain(timeout time.Duration) {
	g.mu.Lock()
	g.drainEnds = time.Now().Add(timeout)
	g.mu.Unlock()
	g.beginDrain()
	isDone := g.waitWithinDrain(func() bool { return g.idle() && !g.tracker.HasWorkingCopies() })
	g.dropWorkingCopies()
	if !isDone {
		g.interrupt(DrainOver)
	}
	g.waitWithinDrain(func() bool { return g.tracker.CountUploads() == 0 || !g.connected })
	last := time.Now().Add(leaderTimeout)
	g.waitUntil(leaderTimeout, func() bool { return g.held == 0 })
	g.waitUntil(min(timeout, time.Until(last)), g.canHandOver)
	g.returnUnfinished()
	g.waitUntil(settleTimeout, func() bool { return g.tracker.Count(attempts.Reported) == 0 || !g.connected })
}

// Stopping returns a channel that is closed when the agent begins to drain. The leader hears of
// that before any later return.
func (g *Agent) Stopping() <-chan struct{} { return g.stopping }

// Hold records that the code of n running attempts has ended, and that their reports follow within
// about a second. The end of a drain waits for them. A negative n undoes that. The caller must hold
// the lock, and after a negative n call Dispatch.
func (g *Agent) Hold(n int) { g.held += n }

// canHandOver reports whether the agent can send all its reports and returns now, or has none to
// send. Without that, the attempts of the agent count as lost. The caller must hold the lock.
func (g *Agent) canHandOver() bool {
	if g.connected && g.awaySince.IsZero() {
		return g.tracker.CountUploads() == 0
	}
	return g.tracker.Count(attempts.Running)+g.tracker.Count(attempts.Reported) == 0
}

// returnUnfinished ends the running attempts and gives them back, which counts as neither a failure
// nor a loss. It skips the attempts of an executor that implements Interrupter, because these
// attempts have ignored the interruption, and may still have effects.
func (g *Agent) returnUnfinished() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ReturnWaiting()
	g.tracker.ReturnUnfinished(func(a *attempts.Attempt) bool {
		_, interrupted := g.executors[kinds.Of(a.Assign.Kind, a.Work.GetHandler()).Name].(Interrupter)
		return !interrupted
	})
}

// beginDrain returns the waiting attempts, and makes the agent return those that arrive later.
func (g *Agent) beginDrain() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.tracker.Draining = true
	g.sendDraining()
	close(g.stopping)
	g.ReturnWaiting()
}

// dropWorkingCopies gives up the working copies, the rounds that loops have not stored. Until then,
// a draining agent still runs the attempts that continue them. From now on it returns these
// attempts.
func (g *Agent) dropWorkingCopies() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.tracker.DropsWorkingCopies = true
	if g.tracker.HasWorkingCopies() {
		g.cfg.Log.Warn("this worker ends before a loop has stored its rounds; a longer --drain-timeout, or a drain before the stop, keeps them")
	}
}

// sendDraining tells the leader to assign no more attempts. The caller must hold the lock.
func (g *Agent) sendDraining() { g.outbox.Add(func(m *api.FromWorker) { m.Draining = true }) }

// interrupt gives up all attempts and waits up to Config.Grace for their end.
func (g *Agent) interrupt(why Reason) {
	g.mu.Lock()
	g.giveUp(why)
	g.mu.Unlock()
	g.waitUntil(g.cfg.Grace, g.idle)
}

// giveUp returns the waiting attempts and interrupts the running ones. The caller must hold the
// lock.
func (g *Agent) giveUp(why Reason) {
	g.ReturnWaiting()
	for _, e := range g.interrupters {
		e.Interrupt(why)
	}
}

// discardRunning stops the running attempts without a report. The leader treats them as lost.
func (g *Agent) discardRunning() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ReturnWaiting() // an attempt can wait again after Unstart, and must not start later
	g.tracker.DiscardRunning()
}

// idle reports whether no attempt runs. The caller must hold the lock.
func (g *Agent) idle() bool { return g.running == 0 }

// waitUntil waits until done returns true, and reports whether that happened within the timeout. It
// holds the lock while it calls done.
func (g *Agent) waitUntil(timeout time.Duration, done func() bool) bool {
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	for {
		g.mu.Lock()
		ok := done()
		g.mu.Unlock()
		if ok {
			return true
		}
		select {
		case <-g.drainSignal:
		case <-limit.C:
			return false
		}
	}
}

// signalDrain makes waitUntil check its condition again. The caller must hold the lock.
func (g *Agent) signalDrain() {
	if g.tracker.Draining {
		signal(g.drainSignal)
	}
}

// signal puts a token into a channel, unless it already has one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
