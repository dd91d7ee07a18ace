package dispatch

import (
	"runtime"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/replica/internal/leases"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A busy leader hears its workers late. It must not count that as their silence, because each lost
// worker would add to its load. The leader's own delay has three forms: a Hello that waits for the
// log, a report that waits for space in the log, and goroutines that wait for a processor or for
// the state.

// suspendedAfter is the gap between two ticks from which the machine must have been suspended.
const suspendedAfter = 500 * time.Millisecond

// leaseClock decides when the leases are checked, and measures how late the ticks are. Only run
// uses it.
type leaseClock struct {
	last  time.Time     // time of the newest call of tick
	delay time.Duration // how late the ticks were since the last check
	wait  int           // ticks until the next check
}

// tick records the time since its last call, and reports whether the machine was suspended. A tick
// that is only a little late is no delay.
func (c *leaseClock) tick(now time.Time) (suspended bool) {
	gap := now.Sub(c.last)
	c.last = now
	if gap > 2*tickEvery {
		c.delay += gap - tickEvery
	}
	return gap > suspendedAfter
}

// checkLeases returns commands that report workers as silent, lost or back. A check examines
// every worker, so checks slow down like heartbeats.
func (d *Dispatcher) checkLeases(c *leaseClock) (out []record.Command) {
	runtime.Gosched() // waits behind the goroutines that have messages of workers
	d.store.FSM.View(func(s *scheduler.State) {
		d.mu.Lock()
		defer d.mu.Unlock()
		now := time.Now()
		if c.tick(now) {
			d.leadingSince = now // after a suspension, the silence of nodes counts from now
		}
		c.wait--
		if c.wait > 0 {
			return
		}
		if c.delay > 0 {
			d.sessionTable.AddSuspension(c.delay)
		}
		// Pace is the factor by which heartbeats slow down with many workers.
		c.delay, c.wait = 0, leaderstream.Pace(len(s.Workers()))
		out = d.sessionTable.Review(s, now, d.store.Clock.LogTime())
	})
	return out
}

// arrive records that the leader handles the Hello of a worker. Call the returned function when the
// log has answered. The worker then has Grace to get its session, or to send another Hello if this
// one has failed.
func (d *Dispatcher) arrive(worker string) (answered func()) {
	count := func(by int) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.arriving[worker] += by
		if d.arriving[worker] == 0 {
			delete(d.arriving, worker)
		}
	}
	count(1)
	return func() { time.AfterFunc(Grace, func() { count(-1) }) }
}

// delays implements leases.SessionTable.Delays: it reports whether the leader itself keeps a worker
// waiting. link is nil for a worker without a session. The caller must hold mu.
func (d *Dispatcher) delays(worker string, link leases.Link) bool {
	if x, ok := link.(*session); ok {
		return x.handling.Load() || x.sender.HasQueued()
	}
	return d.arriving[worker] > 0
}

// newestBeat returns the time between heartbeats that a list of instructions sets, or 0.
func newestBeat(list []*api.Instruction) (beat time.Duration) {
	for _, i := range list {
		switch do := i.Do.(type) {
		case *api.Instruction_Welcome:
			beat = time.Duration(do.Welcome.Beat)
		case *api.Instruction_Pace:
			beat = time.Duration(do.Pace.Beat)
		}
	}
	return beat
}
