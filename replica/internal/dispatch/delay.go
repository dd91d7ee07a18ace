package dispatch

import (
	"runtime"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/replica/internal/leases"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A busy leader hears its workers late. It must not count that as their silence, because each lost
// worker would add to its load. The leader's own delay has three forms:
//
//   - Its goroutines wait for a processor or for the state. leaseClock measures that.
//   - A Hello, the first message of a worker, waits for the log (see beginHello).
//   - A report waits for space in the log (see delaysWorker).

// suspendedAfter is the gap between two ticks of Dispatcher.run from which the machine counts as
// suspended.
const suspendedAfter = 500 * time.Millisecond

// leaseClock decides when the leases are checked, and measures how late the ticks are. Only
// Dispatcher.run uses it.
type leaseClock struct {
	lastTick        time.Time
	delay           time.Duration // how late the ticks were since the last check
	ticksUntilCheck int
}

// tick records the time since its last call, and reports whether the machine was suspended. A tick
// counts as delayed only if it is late by more than a whole period.
func (c *leaseClock) tick(now time.Time) (suspended bool) {
	gap := now.Sub(c.lastTick)
	c.lastTick = now
	if gap > 2*tickEvery {
		c.delay += gap - tickEvery
	}
	return gap > suspendedAfter
}

// checkLeases returns commands that report workers as silent, lost or back. It is called at each
// tick. But a check examines every worker, so a farm with many workers skips ticks, by the factor
// by which it slows down heartbeats.
func (d *Dispatcher) checkLeases(clock *leaseClock) (commands []record.Command) {
	runtime.Gosched() // let the goroutines that have received heartbeats record them first
	d.store.FSM.View(func(state *scheduler.State) {
		d.mu.Lock()
		defer d.mu.Unlock()
		now := time.Now()
		if suspended := clock.tick(now); suspended {
			d.leadingSince = now // after a suspension, the silence of nodes counts from now
		}
		clock.ticksUntilCheck--
		if clock.ticksUntilCheck > 0 {
			return
		}
		if clock.delay > 0 {
			d.sessionTable.AddSuspension(clock.delay)
		}
		clock.delay = 0
		clock.ticksUntilCheck = leaderstream.Pace(len(state.Workers()))
		commands = d.sessionTable.Review(state, now, d.store.Clock.LogTime())
	})
	return commands
}

// beginHello records that the leader handles the Hello of a worker. Call the returned function when
// the log has answered. The worker then has Grace to get its session, or to send another Hello if
// this one has failed.
func (d *Dispatcher) beginHello(worker string) (answered func()) {
	add := func(delta int) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.pendingHellos[worker] += delta
		if d.pendingHellos[worker] == 0 {
			delete(d.pendingHellos, worker)
		}
	}
	add(1)
	return func() { time.AfterFunc(Grace, func() { add(-1) }) }
}

// delaysWorker implements leases.SessionTable.Delays: it reports whether the leader itself keeps a
// worker waiting. link is nil for a worker without a session. The caller must hold mu.
func (d *Dispatcher) delaysWorker(worker string, link leases.Link) bool {
	if sess, ok := link.(*session); ok {
		return sess.handling.Load() || sess.sender.HasQueued()
	}
	return d.pendingHellos[worker] > 0
}
