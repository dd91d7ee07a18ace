package replica

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"farm/replica/consensus"
	"farm/replica/leases"
	"farm/scheduler"
)

// dispatcher does the work of the leader. It sends instructions to workers, gives up silent
// workers, fires schedules, and proposes a Tick when a delay of the state ends.
type dispatcher struct {
	n                 *service
	nextDeadline      atomic.Int64    // log time of the next event in the state; 0: none
	nextSchedule      atomic.Int64    // calendar time at which the next schedule fires; 0: none
	proposedSchedules atomic.Int32    // number of proposed schedule commands without a result
	calendarMoved     atomic.Bool     // the calendar may have changed, so rewindSchedules must run
	full              atomic.Bool     // the farm refuses new work because disks are full
	loggedRevisions   map[uint64]bool // revisions of unreadable schedules that were logged; only run uses it

	mu           sync.Mutex
	roster       *leases.Roster
	leadingSince time.Time // start of this leadership
}

func newDispatcher(n *service) *dispatcher {
	d := &dispatcher{n: n, roster: leases.New(leases.Times{Lease: LeaseTime, Grace: Grace, Beat: BeatTime, Dead: DeadTime})}
	d.roster.WatchNodes(d.nodeSilent)
	d.roster.TraceOf = func(s *scheduler.State, t *scheduler.TaskRecord) string { return n.observer.Tracer.RunSpan(s, t) }
	d.roster.Pinned = func(index uint64, names []string) *scheduler.State { return n.fsm.Pinned(index, names) }
	return d
}

// sendEffects sends workers the instructions that follow from the effects of a log entry.
func (d *dispatcher) sendEffects(s *scheduler.State, effects []scheduler.Effect) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.roster.SendEffects(s, effects)
}

// setLeading tells the dispatcher whether this node leads.
func (d *dispatcher) setLeading(leader bool) {
	d.n.fsm.View(func(s *scheduler.State) { // the state cannot change meanwhile
		d.nextDeadline.Store(s.NextDeadline())
		d.nextSchedule.Store(s.NextSchedule())
		d.calendarMoved.Store(true)
		d.full.Store(s.Full() != "")
		d.mu.Lock()
		defer d.mu.Unlock()
		d.leadingSince = time.Now()
		d.roster.Lead(leader, d.leadingSince)
		d.n.leading.Store(leader)
	})
}

const (
	tickEvery  = 50 * time.Millisecond // a delayed task can start this much too late
	sweepTicks = 40                    // number of ticks between two sweeps of the waiters
	// suspendedAfter is the gap between two ticks from which the machine must have been
	// suspended.
	suspendedAfter = 500 * time.Millisecond
)

// run checks deadlines, schedules and leases until ctx ends.
func (d *dispatcher) run(ctx context.Context) {
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	var ticking atomic.Bool
	last := time.Now()
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := time.Now()
		if gap := now.Sub(last); gap > suspendedAfter {
			d.addSuspension(gap)
		}
		last = now
		if n%sweepTicks == 0 {
			d.n.waiters.sweep(d.n.fsm.View)
			d.n.fsm.View(d.n.farmClock.followState) // applied is not called for a snapshot from another node
		}
		if !d.n.leads() {
			continue
		}
		if at := d.nextDeadline.Load(); at != 0 && at <= d.n.farmClock.logTime() && !ticking.Swap(true) {
			d.n.propose(&scheduler.Tick{}, func(scheduler.Result, error) { ticking.Store(false) })
		}
		if !d.full.Load() { // the schedules catch up later
			d.runSchedules(d.n.farmClock.calendarTime())
		}
		for _, c := range d.lostWorkers() {
			d.giveUp(c)
		}
	}
}

// addSuspension records that this machine was suspended. That time does not count as silence of
// the workers.
func (d *dispatcher) addSuspension(by time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.leadingSince = time.Now()
	d.roster.AddSuspension(by)
}

// nodeSilent reports whether a node has not answered this leader for DeadTime. After an
// election, the silence counts from one heartbeat timeout before the election, because the
// previous leader was already silent then.
func (d *dispatcher) nodeSilent(node string) bool {
	if node == d.n.id {
		return false
	}
	heard := d.n.raft.LastAnswer(node)
	if begun := d.leadingSince.Add(-cmp.Or(d.n.cfg.Heartbeat, consensus.DefaultHeartbeat)); heard.Before(begun) {
		heard = begun
	}
	return time.Since(heard) > DeadTime
}

// lostWorkers returns commands that report workers with an expired lease as lost.
func (d *dispatcher) lostWorkers() (out []*scheduler.WorkerLost) {
	d.n.fsm.View(func(s *scheduler.State) {
		d.mu.Lock()
		defer d.mu.Unlock()
		out = d.roster.LostWorkers(s, time.Now())
	})
	return out
}

// giveUp proposes to report a worker as lost. If the proposal fails, the next round of run
// repeats it.
func (d *dispatcher) giveUp(c *scheduler.WorkerLost) {
	d.n.log.Warn("worker lost", "worker", c.Worker, "incarnation", c.Incarnation, "cause", c.Cause)
	d.n.propose(c, func(_ scheduler.Result, err error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.roster.HandleOutcome(c, err)
	})
}
