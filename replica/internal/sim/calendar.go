package sim

import (
	"farm/replica/internal/logtime"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file simulates the clocks of nodes. Every node has its own wall clock, which faults
// can change, and computes log time with the code of real nodes. All nodes share one
// monotonic clock.

// wall returns the time of the node's wall clock.
func (n *node) wall() int64 { return epoch + n.w.elapsed() + int64(n.skew) }

// elapsed returns the monotonic clock from which nodes compute the log time.
func (w *world) elapsed() int64 { return int64(w.now + w.pipelines.leapt) }

// logTime returns the log time as this node computes it when it leads.
func (n *node) logTime() int64 {
	return n.clock.Now(logtime.Reading{Wall: n.wall(), Elapsed: n.w.elapsed()})
}

// today returns the calendar time as this node computes it when it leads: the log time, which never
// runs backwards, plus a correction. Schedules use the calendar time.
func (n *node) today() int64 { return n.logTime() + n.clock.Shift() }

// calendarBeats is the number of ticks between two comparisons of the clocks with the
// calendar time.
const calendarBeats = 20

// checkCalendar sends the log time to the other nodes. It also corrects the calendar time if
// most clocks differ from it.
func (n *node) checkCalendar() {
	if n.ticks%calendarBeats != 0 || n.correcting {
		return
	}
	now, today := n.logTime(), n.today()
	var differences []int64
	for _, o := range n.w.nodes {
		if o != n && (!o.up || o.isolated || n.isolated) {
			continue
		}
		differences = append(differences, logtime.Difference(o.wall(), today, today))
		if o != n {
			o.clock.Told(now, n.w.elapsed())
		}
	}
	if by := logtime.Correction(differences); by != 0 {
		n.correcting = true
		n.propose(&record.SetShift{Shift: n.clock.Shift() + by}, func(record.Result, error) { n.correcting = false })
	}
}

// rewind returns the commands that give schedules their right next time after the calendar
// was corrected backwards.
func (n *node) rewind(s *scheduler.State) (out []*record.FireSchedule) {
	for _, x := range s.Schedules() {
		// Each simulated schedule fires at the multiples of everyTick.
		if next := (max(n.today(), x.Last)/everyTick + 1) * everyTick; !x.Paused && next < x.Next {
			out = append(out, &record.FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Next: next})
		}
	}
	return out
}

// calendarIsRight reports whether the calendar time agrees with the wall clocks.
func (w *world) calendarIsRight() bool {
	if w.leader == nil {
		return true
	}
	d := w.leader.today() - w.leader.wall()
	return max(d, -d) <= logtime.Tolerance
}
