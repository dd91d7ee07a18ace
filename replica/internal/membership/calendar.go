package membership

import (
	"context"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/base/clock"
	"farm/replica/internal/background"
	"farm/replica/internal/folder"
	"farm/replica/internal/logtime"
	"farm/replica/internal/peers"
	"farm/scheduler/record"
)

// The calendar is the farm's shared date and time, which schedules use. It is the log time plus a
// shift, and the leader corrects the shift to follow the wall clocks of most nodes.

// checkClocksEvery is the time between two comparisons of all nodes' wall clocks with the
// calendar.
const checkClocksEvery = time.Second

// wrongClockFrom is the smallest difference from the calendar at which a clock counts as wrong.
const wrongClockFrom = time.Second

// clockErrors holds the differences that the leader last measured between wall clocks and
// calendar.
type clockErrors struct {
	mu    sync.Mutex
	ahead map[string]int64 // by node ID, in nanoseconds; positive if the node's clock is ahead
}

// get returns how many nanoseconds the clock of a node is ahead of the calendar, or nil if that
// is unknown.
func (c *clockErrors) get(node string) *int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d, known := c.ahead[node]; known {
		return &d
	}
	return nil
}

// wrong returns how many nanoseconds the clock of a node is ahead of the calendar, or 0 if the
// clock is right or unknown.
func (c *clockErrors) wrong(node string) int64 {
	if d := c.get(node); d != nil && isWrong(*d) {
		return *d
	}
	return 0
}

func isWrong(ahead int64) bool { return time.Duration(ahead).Abs() >= wrongClockFrom }

func (c *clockErrors) set(ahead map[string]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead = ahead
}

// checkMachines checks the calendar, the disks and the memory every second while this node leads.
// It returns when ctx ends.
func (n *Members) checkMachines(ctx context.Context) {
	for background.Sleep(ctx, checkClocksEvery) {
		if n.store.Leads() {
			n.checkCalendar(ctx)
			n.CheckDisks(ctx)
			n.checkMemory(ctx)
		}
	}
}

// checkCalendar compares the wall clocks of all nodes with the calendar, and corrects the
// calendar if most of them differ from it.
func (n *Members) checkCalendar(ctx context.Context) {
	ahead := n.readClocks(ctx)
	var list []int64
	for _, d := range ahead {
		list = append(list, d)
	}
	correction := logtime.Correction(list)
	if correction != 0 {
		c := &record.SetShift{Shift: n.store.Clock.Shift() + correction}
		if err := n.store.Commit(ctx, c); err != nil {
			n.log.Debug("the calendar was not corrected", "error", err) // the next check tries again
			return
		}
		n.log.Warn("corrected the calendar, because the clocks of most nodes differ from it", "by", time.Duration(correction))
		for id := range ahead {
			ahead[id] -= correction
		}
	}
	n.clockErrors.set(ahead)
	n.reportClock(ahead[n.store.ID])
}

// readClocks returns how many nanoseconds the wall clock of each node is ahead of the calendar,
// for all nodes that answer. It also records the free disk space and the memory of the other nodes.
func (n *Members) readClocks(ctx context.Context) map[string]int64 {
	now := n.store.Clock.CalendarTime()
	ahead := map[string]int64{n.store.ID: logtime.Difference(clock.Now(), now, n.store.Clock.CalendarTime())}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, s := range n.store.Raft.Servers() {
		if s.ID == n.store.ID {
			continue
		}
		wg.Go(func() {
			before := n.store.Clock.CalendarTime()
			// The request also tells the node the log time, and how wrong its clock is.
			i, err := n.peers.Ask(ctx, peers.Member(s), &api.InfoRequest{LogTime: n.store.Clock.LogTime(), ClockAhead: n.clockErrors.get(s.ID)})
			if err != nil {
				n.disks.forget(s.ID)
				return
			}
			// Room is the free space, and LeastRoom the space that the node needs.
			n.disks.set(s.ID, folder.Disk{Path: i.Data, Free: i.Room, Needed: i.LeastRoom})
			n.memories.set(s.ID, i.Memory)
			mu.Lock()
			defer mu.Unlock()
			ahead[s.ID] = logtime.Difference(i.Clock, before, n.store.Clock.CalendarTime())
		})
	}
	wg.Wait()
	return ahead
}

// reportClock logs when this node's wall clock becomes wrong, and when it is right again.
func (n *Members) reportClock(ahead int64) {
	wrong := isWrong(ahead)
	switch {
	case wrong == n.clockWrong.Swap(wrong): // nothing has changed
	case wrong:
		n.log.Warn("the clock of this machine is wrong: it differs from the clocks of most nodes", "ahead", time.Duration(ahead))
	default:
		n.log.Info("the clock of this machine is right again")
	}
}
