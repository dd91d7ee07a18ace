package logtime

import (
	"testing"
	"time"

	"farm/scheduler"
)

const (
	second = int64(time.Second)
	hour   = int64(time.Hour)
	start  = 1_000_000 * hour // reading of the wall clock when the elapsed time is 0
)

// state returns a state with a clock and a shift.
func state(clock, shift int64) *scheduler.State {
	s := &scheduler.State{}
	s.Clock, s.Shift = clock, shift
	return s
}

func TestWallClockDoesNotMoveLogTime(t *testing.T) {
	var c Clock
	c.Saw(state(start, 0), 0)
	for _, step := range []struct{ wall, elapsed, want int64 }{
		{start, 0, start},
		{start + 5*hour + second, second, start + second},
		{start - 5*hour + 2*second, 2 * second, start + 2*second},
		{start + 3*second, 3 * second, start + 3*second},
	} {
		if got := c.Now(Reading{step.wall, step.elapsed}); got != step.want {
			t.Errorf("after %v the log time is off by %v", time.Duration(step.elapsed), time.Duration(got-step.want))
		}
	}
}

// After a restart of all nodes, the wall clock shows how long the farm was down.
func TestRestartOfAllNodes(t *testing.T) {
	const shift = -2 * hour
	for _, c := range []struct{ wall, want int64 }{
		{start + shift + 3*hour, start + 3*hour},
		{start + shift - 3*hour, start + second}, // the clock is slow: log time never runs backwards
	} {
		var x Clock
		x.Saw(state(start, shift), 0)
		if got := x.Now(Reading{c.wall, second}); got != c.want {
			t.Errorf("the log time is off by %v", time.Duration(got-c.want))
		}
		if got := x.Now(Reading{c.wall + hour, 2 * second}); got != c.want+second {
			t.Errorf("a second later the log time is off by %v", time.Duration(got-c.want-second))
		}
	}
}

// A node that restarts while others run gets the log time from the leader.
func TestLeaderTellsTheLogTime(t *testing.T) {
	var c Clock
	c.Saw(state(start, 0), 0)
	c.Told(start+hour, second)
	if got := c.Now(Reading{start + 9*hour, 2 * second}); got != start+hour+second {
		t.Errorf("the log time is off by %v", time.Duration(got-start-hour-second))
	}
	c.Told(start-hour, 3*second) // from a former leader
	if got := c.Now(Reading{start, 3 * second}); got < start {
		t.Errorf("the log time is %v before the newest entry", time.Duration(start-got))
	}
}

func TestDifference(t *testing.T) {
	for _, c := range []struct{ wall, before, after, want int64 }{{5, 3, 7, 0}, {1, 3, 7, -2}, {9, 3, 7, 2}} {
		if got := Difference(c.wall, c.before, c.after); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}

func TestCorrection(t *testing.T) {
	for _, c := range []struct {
		differences []int64
		want        int64
	}{
		{nil, 0},
		{[]int64{hour}, hour},
		{[]int64{-hour}, -hour},
		{[]int64{Tolerance}, 0},
		{[]int64{5 * hour, 0, 0}, 0},
		{[]int64{5 * hour, 5*hour + 1, 0}, 5 * hour},
		{[]int64{0, -5 * hour}, 0},
		{[]int64{-hour, -5 * hour}, -hour},
		{[]int64{-hour, hour}, 0},
	} {
		if got := Correction(c.differences); got != c.want {
			t.Errorf("%v: the calendar moves by %v, want %v", c.differences, time.Duration(got), time.Duration(c.want))
		}
	}
}
