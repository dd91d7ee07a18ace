package sim

import (
	"farm/replica/internal/logtime"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file simulates the clocks of nodes. Every node has its own wall clock, which faults
// can change, and computes log time with the code of real nodes. All nodes share one
// monotonic clock.

// wallTime returns the time of the node's wall clock.
func (n *node) wallTime() int64 { return startTime + n.world.elapsed() + int64(n.skew) }

// elapsed returns the monotonic clock from which nodes compute the log time.
func (w *world) elapsed() int64 { return int64(w.now + w.pipelines.skippedTime) }

// logTime returns the log time as this node computes it when it leads.
func (n *node) logTime() int64 {
	return n.clock.Now(logtime.Reading{Wall: n.wallTime(), Elapsed: n.world.elapsed()})
}

// calendarTime returns the calendar time as this node computes it when it leads: the log time,
// which never runs backwards, plus a correction. Schedules use the calendar time.
func (n *node) calendarTime() int64 { return n.logTime() + n.clock.Shift() }

// ticksPerClockSync is the number of ticks between two comparisons of the clocks with the
// calendar time.
const ticksPerClockSync = 20

// syncClocks sends the log time to the other nodes. It also corrects the calendar time if
// most clocks differ from it.
func (n *node) syncClocks() {
	if n.ticks%ticksPerClockSync != 0 || n.isShiftPending {
		return
	}
	now, today := n.logTime(), n.calendarTime()
	var differences []int64
	for _, peer := range n.world.nodes {
		isReachable := peer.up && !peer.isolated && !n.isolated
		if peer != n && !isReachable {
			continue
		}
		differences = append(differences, logtime.Difference(peer.wallTime(), today, today))
		if peer != n {
			peer.clock.Told(now, n.world.elapsed())
		}
	}
	if correction := logtime.Correction(differences); correction != 0 {
		n.isShiftPending = true
		n.propose(&record.SetShift{Shift: n.clock.Shift() + correction}, func(record.Result, error) { n.isShiftPending = false })
	}
}

// rewindSchedules returns the commands that give schedules their right next time after the calendar
// was corrected backwards.
func (n *node) rewindSchedules(s *scheduler.State) (out []*record.FireSchedule) {
	for _, schedule := range s.Schedules() {
		if next := nextScheduleTime(max(n.calendarTime(), schedule.Last)); !schedule.Paused && next < schedule.Next {
			out = append(out, &record.FireSchedule{Name: schedule.Name, Revision: schedule.Revision, From: schedule.Next, Next: next})
		}
	}
	return out
}

// calendarIsRight reports whether the calendar time agrees with the wall clocks.
func (w *world) calendarIsRight() bool {
	if w.leader == nil {
		return true
	}
	offset := w.leader.calendarTime() - w.leader.wallTime()
	return max(offset, -offset) <= logtime.Tolerance
}
