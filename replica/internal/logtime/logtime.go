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
	shift     int64 // nanoseconds from log time to calendar time
	stateTime int64 // log time of the newest known state

	// The clock showed logTime when Reading.Elapsed was elapsedAt, and runs on from there.
	logTime   int64
	elapsedAt int64
	running   bool // logTime and elapsedAt are set
	// certain is true if logTime came from a leader, or if this node computed it as the leader.
	// After a restart it is false, because the node does not know how much time has passed
	// since the newest entry.
	certain bool
}

// Saw updates the clock from the state that a node has loaded, or that a log entry has changed.
// elapsed is the present Reading.Elapsed.
func (c *Clock) Saw(state *scheduler.State, elapsed int64) {
	c.shift = state.Shift
	c.stateTime = state.Clock
	c.advance(state.Clock, elapsed)
}

// Told sets the clock to the log time that the leader has sent, but not before that of the state.
func (c *Clock) Told(leaderTime, elapsed int64) {
	c.logTime = max(leaderTime, c.stateTime)
	c.elapsedAt = elapsed
	c.running, c.certain = true, true
}

// Now returns the log time. Only the leader may use it for log entries.
//
// After a restart of all nodes, nobody knows the log time for certain. Now then adds the time
// that the wall clock shows as passed since the newest entry.
func (c *Clock) Now(r Reading) int64 {
	if c.certain {
		c.advance(c.stateTime, r.Elapsed)
	} else {
		c.advance(r.Wall-c.shift, r.Elapsed)
		c.certain = true
	}
	return c.logTime
}

// Shift returns the nanoseconds from log time to calendar time.
func (c *Clock) Shift() int64 { return c.shift }

// advance moves the clock forward by the time that has elapsed, and further to the given log time
// if that is later.
func (c *Clock) advance(logTime, elapsed int64) {
	if c.running {
		logTime = max(logTime, c.logTime+elapsed-c.elapsedAt)
	}
	c.logTime, c.elapsedAt = logTime, elapsed
	c.running = true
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
