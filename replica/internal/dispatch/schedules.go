package dispatch

import (
	"context"
	"time"

	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A schedule submits a task at certain calendar times. The leader computes these times, and
// proposes a command for each schedule that is due. Calendar time is log time plus a shift, which
// changes when a clock is corrected.

// runSchedules fires the schedules that are due. now is the calendar time. It does nothing
// while commands of an earlier call have no result.
func (d *Dispatcher) runSchedules(now int64) {
	if d.proposedSchedules.Load() > 0 {
		return
	}
	if d.calendarMoved.Swap(false) {
		d.rewindSchedules(now)
		return
	}
	if hasPassed(d.nextSchedule.Load(), now) {
		d.fireDue(now)
	}
}

// hasPassed reports whether the time of the next deadline or schedule has come.
func hasPassed(next, now int64) bool { return next != never && next <= now }

// RunDue fires the schedules and deadlines that are due, without waiting for the next tick, and
// returns when the log has applied them. Nodes in memory call it regularly, and when a test
// advances the clock.
func (d *Dispatcher) RunDue(ctx context.Context) error {
	now := d.store.Clock.LogTime()
	schedule, deadline := d.nextSchedule.Load(), d.nextDeadline.Load()
	calendarNow := now + d.store.Clock.Shift()
	if hasPassed(schedule, calendarNow) {
		d.fireDue(calendarNow)
	} else if !hasPassed(deadline, now) {
		return nil // nothing is due
	}
	// The Tick applies the deadlines, and follows the commands of the schedules in the log.
	return d.store.Commit(ctx, &record.Tick{})
}

// rewindSchedules corrects the next times of schedules after the calendar was set back. While
// the calendar was ahead, these times may have moved far into the future.
func (d *Dispatcher) rewindSchedules(now int64) {
	var active []record.Schedule
	d.store.FSM.View(func(state *scheduler.State) {
		for _, schedule := range state.Schedules() {
			if !schedule.Paused {
				active = append(active, *schedule)
			}
		}
	})
	for i := range active {
		cmd, err := apiconv.RewindSchedule(&active[i], now)
		if err != nil || cmd == nil {
			continue // the schedule needs no correction, or is unreadable, which fireDue logs
		}
		d.proposedSchedules.Add(1)
		d.store.Propose(cmd, func(_ record.Result, err error) {
			if err != nil {
				d.calendarMoved.Store(true) // so that a later tick tries again
			}
			d.proposedSchedules.Add(-1)
		})
	}
}

// roomPause is the time after which a schedule tries again if the farm was too full for its task.
const roomPause = time.Second

// fireDue proposes a command for each schedule that is due. now is the calendar time.
func (d *Dispatcher) fireDue(now int64) {
	lackedRoomRecently := d.store.Clock.LogTime() < d.lackedRoomAt.Load()+int64(roomPause)
	var due []record.Schedule
	d.store.FSM.View(func(state *scheduler.State) {
		for _, schedule := range state.Schedules() {
			isDue := !schedule.Paused && schedule.Next <= now
			// A schedule has a Problem if its last task could not be submitted.
			waitsForRoom := schedule.Problem != "" && lackedRoomRecently
			if isDue && !waitsForRoom {
				due = append(due, *schedule)
			}
		}
	})
	for i := range due {
		cmd, err := apiconv.FireSchedule(&due[i], now)
		if err != nil { // a newer version of farm created the schedule
			d.logUnreadable(&due[i], err)
			continue
		}
		d.proposedSchedules.Add(1)
		d.store.Propose(cmd, func(result record.Result, err error) {
			defer d.proposedSchedules.Add(-1)
			if result.Full { // no warning, because the schedule shows this as its Problem
				d.lackedRoomAt.Store(d.store.Clock.LogTime())
			} else if err == nil && result.Code != record.OK {
				d.log.Warn("a schedule was not fired", "schedule", cmd.Name, "reason", result.Detail)
			}
		})
	}
}

// logUnreadable logs that this build cannot read a schedule, once for each revision.
func (d *Dispatcher) logUnreadable(schedule *record.Schedule, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.loggedRevisions == nil {
		d.loggedRevisions = map[uint64]bool{}
	}
	if !d.loggedRevisions[schedule.Revision] {
		d.loggedRevisions[schedule.Revision] = true
		d.log.Error("this version of farm cannot read a schedule, so the schedule does not run: update this node", "schedule", schedule.Name, "error", err)
	}
}
