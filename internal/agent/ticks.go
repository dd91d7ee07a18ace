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
func (g *Agent) runTicks(ctx context.Context) {
	for t := time.NewTimer(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-g.ticker.sooner:
		case <-t.C:
			g.tick(time.Now())
		}
		g.mu.Lock()
		g.ticker.pause = g.tickPause()
		t.Reset(g.ticker.pause)
		g.mu.Unlock()
	}
}

// tickPause returns the time between two ticks. Ticks send output and progress, so in a farm with
// many workers they slow down like heartbeats. The caller must hold the lock.
func (g *Agent) tickPause() time.Duration {
	pause := min(TickInterval, g.cfg.ReturnAfter/2+1) // the 1 keeps the pause positive
	switch held := g.tracker.Len(); {
	case held > g.running: // an attempt may wait for a slot
		return pause
	case g.bookings.sum.Asked().Memory > 0: // an executor may watch that memory
		return pause
	case g.running == 0:
		pause *= idleTicks
	}
	return pause * time.Duration(max(g.ticker.slowness, 1))
}

// hastenTick ends a pause that is too long for the present attempts. The caller must hold the lock.
func (g *Agent) hastenTick() {
	if pause := g.tickPause(); pause < g.ticker.pause {
		g.ticker.pause = pause
		select {
		case g.ticker.sooner <- struct{}{}:
		default:
		}
	}
}
