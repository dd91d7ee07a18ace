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
func (s *Clock) LogTime() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clock.Now(logtime.Reading{Wall: clock.Now(), Elapsed: clock.Elapsed()})
}

// CalendarTime returns the calendar time. It is exact only on the leader.
func (s *Clock) CalendarTime() int64 { return s.LogTime() + s.shift.Load() }

// FollowState updates the log time and the shift from the newest state of this node.
func (s *Clock) FollowState(state *scheduler.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock.Saw(state, clock.Elapsed())
	s.shift.Store(state.Shift)
}

// FollowLeader updates the log time from a message of the leader.
func (s *Clock) FollowLeader(now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock.Told(now, clock.Elapsed())
}

// Skip sets the log time forward. Only a node in memory may call it.
func (s *Clock) Skip(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := logtime.Reading{Wall: clock.Now(), Elapsed: clock.Elapsed()}
	s.clock.Told(s.clock.Now(r)+int64(d), r.Elapsed)
}

// PeekCalendarTime is CalendarTime for any node. It reads a copy of the clock, because a reading
// changes the clock: later readings build on it, which is right only on a leader.
func (s *Clock) PeekCalendarTime() int64 {
	s.mu.Lock()
	c := Clock{clock: s.clock}
	s.mu.Unlock()
	return c.LogTime() + c.clock.Shift()
}

// Shift returns the nanoseconds from log time to calendar time.
func (s *Clock) Shift() int64 { return s.shift.Load() }
