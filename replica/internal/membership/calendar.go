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

// minWrongOffset is the smallest difference from the calendar at which a clock counts as wrong.
const minWrongOffset = time.Second

// clockOffsets holds the differences that the leader last measured between wall clocks and
// calendar.
type clockOffsets struct {
	mu    sync.Mutex
	ahead map[string]int64 // by node ID, in nanoseconds; positive if the node's clock is ahead
}

// get returns how many nanoseconds the clock of a node is ahead of the calendar, or nil if that
// is unknown.
func (c *clockOffsets) get(node string) *int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ahead, known := c.ahead[node]; known {
		return &ahead
	}
	return nil
}

// aheadIfWrong returns how many nanoseconds the clock of a node is ahead of the calendar, or 0 if
// the clock is right or unknown.
func (c *clockOffsets) aheadIfWrong(node string) int64 {
	if ahead := c.get(node); ahead != nil && isWrong(*ahead) {
		return *ahead
	}
	return 0
}

func isWrong(ahead int64) bool { return time.Duration(ahead).Abs() >= minWrongOffset }

func (c *clockOffsets) set(ahead map[string]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead = ahead
}

// checkMachines checks the calendar, the disks and the memory every second while this node leads.
// It returns when ctx ends.
func (m *Members) checkMachines(ctx context.Context) {
	for background.Sleep(ctx, checkClocksEvery) {
		if m.store.Leads() {
			m.checkCalendar(ctx) // comes first, because it also collects the figures for the others
			m.CheckDisks(ctx)
			m.checkMemory(ctx)
		}
	}
}

// checkCalendar compares the wall clocks of all nodes with the calendar, and corrects the
// calendar if most of them differ from it.
func (m *Members) checkCalendar(ctx context.Context) {
	ahead := m.pollMachines(ctx)
	var differences []int64
	for _, d := range ahead {
		differences = append(differences, d)
	}
	correction := logtime.Correction(differences)
	if correction != 0 {
		cmd := &record.SetShift{Shift: m.store.Clock.Shift() + correction}
		if err := m.store.Commit(ctx, cmd); err != nil {
			m.log.Debug("the calendar was not corrected", "error", err) // the next check tries again
			return
		}
		m.log.Warn("corrected the calendar, because the clocks of most nodes differ from it", "by", time.Duration(correction))
		for id := range ahead {
			ahead[id] -= correction
		}
	}
	m.clockOffsets.set(ahead)
	m.logClockChange(ahead[m.store.ID])
}

// pollMachines asks all other nodes about their machines, and records their free disk space and
// their memory. For this node and for each node that answers, it returns how many nanoseconds the
// wall clock is ahead of the calendar.
func (m *Members) pollMachines(ctx context.Context) map[string]int64 {
	before := m.store.Clock.CalendarTime()
	wall := clock.Now()
	after := m.store.Clock.CalendarTime()
	ahead := map[string]int64{m.store.ID: logtime.Difference(wall, before, after)}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, member := range m.store.Raft.Servers() {
		if member.ID == m.store.ID {
			continue
		}
		wg.Go(func() {
			before := m.store.Clock.CalendarTime()
			// The request also tells the node the log time, and how wrong its clock is.
			req := &api.InfoRequest{LogTime: m.store.Clock.LogTime(), ClockAhead: m.clockOffsets.get(member.ID)}
			info, err := m.peers.Ask(ctx, peers.Member(member), req)
			if err != nil {
				m.disks.forget(member.ID)
				return
			}
			// Room is the free space, and LeastRoom the space that the node needs.
			m.disks.set(member.ID, folder.Disk{Path: info.Data, Free: info.Room, Needed: info.LeastRoom})
			m.memories.set(member.ID, info.Memory)
			mu.Lock()
			defer mu.Unlock()
			ahead[member.ID] = logtime.Difference(info.Clock, before, m.store.Clock.CalendarTime())
		})
	}
	wg.Wait()
	return ahead
}

// logClockChange logs when this node's wall clock becomes wrong, and when it is right again.
func (m *Members) logClockChange(ahead int64) {
	wrong := isWrong(ahead)
	wasWrong := m.isClockWrong.Swap(wrong)
	switch {
	case wrong && !wasWrong:
		m.log.Warn("the clock of this machine is wrong: it differs from the clocks of most nodes", "ahead", time.Duration(ahead))
	case !wrong && wasWrong:
		m.log.Info("the clock of this machine is right again")
	}
}
