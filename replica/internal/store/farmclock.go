package store

import (
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/base/clock"
	"farm/replica/internal/logtime"
	"farm/scheduler"
)

// Clock computes the log time and the calendar time from the clocks of this machine. Log time never
// runs backwards, and measures all durations. Calendar time is log time plus a shift, which changes
// when the wall clock is corrected.
type Clock struct {
	mu    sync.Mutex
	clock logtime.Clock
	shift atomic.Int64 // nanoseconds from log time to calendar time
}

// LogTime returns the log time for a new entry. Only the leader may write it to the log.
func (c *Clock) LogTime() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clock.Now(logtime.Reading{Wall: clock.Now(), Elapsed: clock.Elapsed()})
}

// CalendarTime returns the calendar time. It is exact only on the leader.
func (c *Clock) CalendarTime() int64 { return c.LogTime() + c.shift.Load() }

// FollowState updates the log time and the shift from the newest state of this node.
func (c *Clock) FollowState(state *scheduler.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock.Saw(state, clock.Elapsed())
	c.shift.Store(state.Shift)
}

// FollowLeader updates the log time from a message of the leader.
func (c *Clock) FollowLeader(now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock.Told(now, clock.Elapsed())
}

// Skip sets the log time forward. Only package memnode, the node for tests, may call it.
func (c *Clock) Skip(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := logtime.Reading{Wall: clock.Now(), Elapsed: clock.Elapsed()}
	c.clock.Told(c.clock.Now(r)+int64(d), r.Elapsed)
}

// PeekCalendarTime is CalendarTime for a node that may not lead. It reads a copy of the clock,
// because each reading becomes the basis of later ones, which is right only on a leader.
func (c *Clock) PeekCalendarTime() int64 {
	c.mu.Lock()
	clone := Clock{clock: c.clock}
	c.mu.Unlock()
	return clone.LogTime() + clone.clock.Shift()
}

// Shift returns the nanoseconds from log time to calendar time.
func (c *Clock) Shift() int64 { return c.shift.Load() }
