package dispatch

import (
	"context"
	"time"

	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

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
	if at := d.nextSchedule.Load(); at != 0 && at <= now {
		d.fireDue(now)
	}
}

// RunDue does what is due without waiting for the next tick, and returns when the log has applied
// it.
func (d *Dispatcher) RunDue(ctx context.Context) error {
	now := d.store.Clock.LogTime()
	schedule, deadline := d.nextSchedule.Load(), d.nextDeadline.Load()
	switch today := now + d.store.Clock.Shift(); {
	case schedule != 0 && schedule <= today:
		d.fireDue(today)
	case deadline == 0 || deadline > now:
		return nil // nothing is due
	}
	return d.store.Commit(ctx, &record.Tick{})
}

// rewindSchedules corrects the next times of schedules after the calendar was set back. While
// the calendar was ahead, these times may have moved far into the future.
func (d *Dispatcher) rewindSchedules(now int64) {
	var list []record.Schedule
	d.store.FSM.View(func(s *scheduler.State) {
		for _, x := range s.Schedules() {
			if !x.Paused {
				list = append(list, *x)
			}
		}
	})
	for i := range list {
		c, err := apiconv.RewindSchedule(&list[i], now)
		if err != nil || c == nil { // fireDue logs a schedule that this build cannot read
			continue
		}
		d.proposedSchedules.Add(1)
		d.store.Propose(c, func(_ record.Result, err error) {
			if err != nil {
				d.calendarMoved.Store(true)
			}
			d.proposedSchedules.Add(-1)
		})
	}
}

// roomPause is the time after which the schedules that wait for room try again.
const roomPause = time.Second

// fireDue proposes the due times of each schedule.
func (d *Dispatcher) fireDue(now int64) {
	pausing := d.store.Clock.LogTime() < d.lackedRoom.Load()+int64(roomPause)
	var due []record.Schedule
	var level uint64
	d.store.FSM.View(func(s *scheduler.State) {
		level = s.Level
		for _, x := range s.Schedules() {
			isDue := !x.Paused && x.Next <= now
			// A schedule has a Problem if its last task could not be submitted.
			if isDue && (x.Problem == "" || !pausing) {
				due = append(due, *x)
			}
		}
	})
	for i := range due {
		c, err := apiconv.FireSchedule(&due[i], now, level)
		if err != nil { // a newer version of farm created the schedule
			d.logUnreadable(&due[i], err)
			continue
		}
		d.proposedSchedules.Add(1)
		d.store.Propose(c, func(r record.Result, err error) {
			defer d.proposedSchedules.Add(-1)
			if r.Full { // the schedule shows the problem
				d.lackedRoom.Store(d.store.Clock.LogTime())
			} else if err == nil && r.Code != record.OK {
				d.log.Warn("a schedule was not fired", "schedule", c.Name, "reason", r.Detail)
			}
		})
	}
}

// logUnreadable logs that this build cannot read a schedule, once for each revision.
func (d *Dispatcher) logUnreadable(x *record.Schedule, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.loggedRevisions == nil {
		d.loggedRevisions = map[uint64]bool{}
	}
	if !d.loggedRevisions[x.Revision] {
		d.loggedRevisions[x.Revision] = true
		d.log.Error("this version of farm cannot read a schedule, so the schedule does not run: update this node", "schedule", x.Name, "error", err)
	}
}
