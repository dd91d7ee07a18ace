package agent

import (
	"context"
	"time"
)

// idleTicks is the number of ticks that an agent without attempts combines into one.
const idleTicks = 10

// ticker holds the timing of Agent.tick. The agent's lock guards its times.
type ticker struct {
	slowness int           // factor by which the leader has slowed down heartbeats; 0 before the first Welcome
	pause    time.Duration // before the next tick
	sooner   chan struct{} // contains a token if pause has become shorter
}

// runTicks calls tick regularly.
func (a *Agent) runTicks(ctx context.Context) {
	for timer := time.NewTimer(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-a.ticker.sooner:
		case <-timer.C:
			a.tick(time.Now())
		}
		a.mu.Lock()
		a.ticker.pause = a.tickPause()
		timer.Reset(a.ticker.pause)
		a.mu.Unlock()
	}
}

// tickPause returns the time between two ticks. Ticks send output and progress, so in a farm with
// many workers they slow down like heartbeats. The caller must hold the lock.
func (a *Agent) tickPause() time.Duration {
	pause := min(TickInterval, a.cfg.ReturnAfter/2+1) // the 1 keeps the pause positive
	switch {
	case a.tracker.Len() > a.running: // an attempt may wait for a slot
		return pause
	case a.bookings.sum.Asked().Memory > 0: // an executor may watch that memory
		return pause
	case a.running == 0:
		pause *= idleTicks
	}
	return pause * time.Duration(max(a.ticker.slowness, 1))
}

// shortenTickPause ends a pause that is too long for the present attempts. The caller must hold the
// lock.
func (a *Agent) shortenTickPause() {
	if pause := a.tickPause(); pause < a.ticker.pause {
		a.ticker.pause = pause
		signal(a.ticker.sooner)
	}
}
