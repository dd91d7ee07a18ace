// Package logtime computes the log time for new log entries, and the error of the calendar. Log
// time never runs backwards, and measures all durations. Calendar time is log time plus a shift
// that is stored in the state, and follows the wall clocks. It is not meant for users.
//
// The package never reads a clock. Callers pass the readings of the machine's clocks, so the
// simulator can run it.
package logtime

import (
	"slices"
	"time"

	"farm/scheduler"
)

// Reading holds the readings of a machine's clocks, in nanoseconds.
type Reading struct {
	Wall    int64 // since 1970; can jump
	Elapsed int64 // since any fixed moment; includes the time in which the machine sleeps
}

// Clock computes the log time on one node. The zero value is ready for use.
type Clock struct {
	shift   int64 // nanoseconds from log time to calendar time
	newest  int64 // log time of the newest known state
	last    int64 // log time at the moment when Reading.Elapsed had the value of the field at
	at      int64
	running bool // last and at are set
	// certain is true if last came from a leader, or if this node computed it as the leader.
	// After a restart it is false, because the node does not know how much time has passed
	// since the newest entry.
	certain bool
}

// Saw updates the clock from the state that a node has loaded, or that a log entry has changed.
func (c *Clock) Saw(s *scheduler.State, elapsed int64) {
	c.shift, c.newest = s.Shift, s.Clock
	c.advance(s.Clock, elapsed)
}

// Told updates the clock from the leader's log time.
func (c *Clock) Told(now, elapsed int64) {
	c.last, c.at, c.running, c.certain = max(now, c.newest), elapsed, true, true
}

// Now returns the log time. Only the leader may use it for log entries.
//
// After a restart of all nodes, nobody knows the log time for certain. Now then adds the time
// that the wall clock shows as passed since the newest entry.
func (c *Clock) Now(r Reading) int64 {
	if c.certain {
		c.advance(c.newest, r.Elapsed)
	} else {
		c.advance(r.Wall-c.shift, r.Elapsed)
		c.certain = true
	}
	return c.last
}

// Shift returns the nanoseconds from log time to calendar time.
func (c *Clock) Shift() int64 { return c.shift }

// advance sets the clock to t, or moves it forward by the elapsed time if that is later.
func (c *Clock) advance(t, elapsed int64) {
	if c.running {
		t = max(t, c.last+elapsed-c.at)
	}
	c.last, c.at, c.running = t, elapsed, true
}

// Tolerance is the greatest accepted difference between the calendar and the wall clocks of the
// nodes, in nanoseconds.
const Tolerance = int64(500 * time.Millisecond)

// Difference returns how many nanoseconds a wall clock is ahead of the calendar. before and
// after are the calendar times before and after the clock was read. A clock between them counts
// as right, so that a slow answer is no difference.
func Difference(wall, before, after int64) int64 {
	switch {
	case wall < before:
		return wall - before
	case wall > after:
		return wall - after
	}
	return 0
}

// Correction returns the number of nanoseconds by which the calendar must move. differences
// shows how far the nodes' wall clocks are ahead of the calendar. The calendar moves only if a
// majority of the clocks agree on the direction, and then as little as possible. One wrong
// clock of three changes nothing.
func Correction(differences []int64) int64 {
	if len(differences) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(differences))
	// low and high are the medians, which are the same for an odd number of clocks.
	low, high := sorted[(len(sorted)-1)/2], sorted[len(sorted)/2]
	switch {
	case low > Tolerance:
		return low
	case high < -Tolerance:
		return high
	}
	return 0
}
