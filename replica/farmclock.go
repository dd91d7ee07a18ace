package replica

import (
	"sync"
	"sync/atomic"

	"farm/internal/clock"
	"farm/replica/logtime"
	"farm/scheduler"
)

// farmClock computes the log time and the calendar time from the clocks of this machine.
type farmClock struct {
	mu    sync.Mutex
	clock logtime.Clock
	shift atomic.Int64 // nanoseconds from log time to calendar time
}

// logTime returns the log time for a new entry. Only the leader may write it to the log.
func (s *farmClock) logTime() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clock.Now(logtime.Reading{Wall: clock.Now(), Elapsed: clock.Elapsed()})
}

// calendarTime returns the calendar time. It is exact only on the leader.
func (s *farmClock) calendarTime() int64 { return s.logTime() + s.shift.Load() }

// followState updates the log time and the shift from the newest state of this node.
func (s *farmClock) followState(state *scheduler.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock.Saw(state, clock.Elapsed())
	s.shift.Store(state.Shift)
}

// followLeader updates the log time from a message of the leader.
func (s *farmClock) followLeader(now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock.Told(now, clock.Elapsed())
}

// peekCalendarTime is calendarTime for any node. It reads a copy of the clock, because a reading makes
// the clock trust itself, which only the clock of a leader may do.
func (s *farmClock) peekCalendarTime() int64 {
	s.mu.Lock()
	c := farmClock{clock: s.clock}
	s.mu.Unlock()
	return c.logTime() + c.clock.Shift()
}

// Shift returns the nanoseconds from log time to calendar time.
func (s *farmClock) Shift() int64 { return s.shift.Load() }
