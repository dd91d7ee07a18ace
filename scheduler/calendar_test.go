package scheduler

import (
	"reflect"
	"testing"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

const hour = 3600 * record.Second

// newCalendarScene returns a scene whose farm has a calendar.
func newCalendarScene(t *testing.T, slots uint32) *scene {
	s := newScene(t, slots)
	s.do(&record.RaiseLevel{Level: since.Calendar})
	return s
}

// Tasks that wait for a date follow the calendar, and tasks that wait for a while do not.
func TestDatesFollowTheCalendar(t *testing.T) {
	s := newCalendarScene(t, 10)
	s.submit("blocker", "", record.Timing{})
	at := s.state.Today() + 2*hour
	s.submit("dated", "", record.Timing{At: at})
	s.submit("dated-in-n", "n", record.Timing{At: at})
	s.submit("held", "", record.Timing{At: at, After: []string{"blocker"}, AfterWhen: record.AllFinished})
	s.do(&record.Submit{ID: "delayed", Kind: record.Run, Delay: 2 * hour})
	s.submit("expires", "n2", record.Timing{Deadline: at})
	s.submit("lasts", "n3", record.Timing{Within: 2 * hour})

	s.do(&record.SetShift{Shift: -hour}) // the calendar was an hour fast
	s.reload()
	if got := s.state.Task("dated").NotBefore; got != s.state.Clock+3*hour {
		t.Errorf("it starts in %d s", (got-s.state.Clock)/record.Second)
	}
	if got := s.state.Task("expires").Deadline(); got != s.state.Clock+3*hour {
		t.Errorf("it expires in %d s", (got-s.state.Clock)/record.Second)
	}
	s.do(&record.SetShift{Shift: hour}) // now the calendar was two hours slow
	s.wait(hour - record.Second)
	s.end("blocker", record.Success)
	for _, id := range []string{"dated", "dated-in-n", "held", "delayed"} {
		s.wantState(id, record.Queued)
	}
	s.wantState("expires", record.Running)
	s.reload()
	s.wait(record.Second)
	for _, id := range []string{"dated", "dated-in-n", "held"} {
		s.wantState(id, record.Running)
	}
	s.wantState("expires", record.Failed)
	s.wantState("delayed", record.Queued)
	s.wantState("lasts", record.Running)
	s.wait(hour)
	s.wantState("delayed", record.Running)
	s.wantState("lasts", record.Failed)
}

// A correction can reach dates at once. A later correction does not stop a task that has
// started.
func TestCorrectionReachesDates(t *testing.T) {
	s := newCalendarScene(t, 10)
	s.submit("dated", "n", record.Timing{At: s.state.Today() + hour})
	s.submit("expires", "", record.Timing{Deadline: s.state.Today() + hour})
	s.do(&record.SetShift{Shift: 5 * hour})
	s.wantState("dated", record.Running)
	s.wantState("expires", record.Failed)
	s.do(&record.SetShift{Shift: 0})
	s.wantState("dated", record.Running)
	s.wantState("expires", record.Failed)
	s.submit("later", "", record.Timing{At: s.state.Today() + hour, Deadline: s.state.Today() + 2*hour})
	if got := s.state.Task("later"); got.NotBefore != s.state.Clock+hour || got.Deadline() != s.state.Clock+2*hour {
		t.Errorf("%+v", got.Options)
	}
}

// The limit for a client's dates is relative to the calendar, even if log time is far from it.
func TestDatesAreCalendarTimes(t *testing.T) {
	s := newCalendarScene(t, 10)
	s.do(&record.SetShift{Shift: 2 * record.MaxAhead})
	s.submit("soon", "", record.Timing{At: s.state.Today() + record.Second, Deadline: s.state.Today() + 2*record.Second})
	s.submit("past", "", record.Timing{At: s.state.Today() - hour})
	s.refused(&record.Submit{ID: "far", Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{At: s.state.Today() + record.MaxAhead + 1}}}, record.Invalid, "days ahead")
	s.wantState("soon", record.Queued)
	s.wantState("past", record.Running)
	s.wait(record.Second)
	s.wantState("soon", record.Running)
	s.wait(record.Second)
	s.wantState("soon", record.Failed)
	s.submit("over", "", record.Timing{Deadline: 1})
	s.wantState("over", record.Failed)
}

// A schedule continues after the calendar was set back, but no time runs twice.
func TestScheduleAfterCorrection(t *testing.T) {
	s := newCalendarScene(t, 10)
	next := s.state.Today() + record.Second
	s.do(&record.PutSchedule{Name: "s", Spec: "x", CatchUp: record.CatchUpNone, Next: next, Task: &record.Submit{Kind: record.Run}})
	fire := func(next int64, times ...int64) *record.FireSchedule {
		x := s.state.Schedule("s")
		return &record.FireSchedule{Name: "s", Revision: x.Revision, From: x.Next, Times: times, Next: next}
	}
	s.refused(fire(next+record.Second, next), record.Invalid, "out of order") // too early
	s.wait(record.Second)
	s.do(fire(next+record.Second, next))
	s.do(&record.SetShift{Shift: 5 * hour})
	s.do(fire(next + 6*hour)) // the times in between were missed
	s.do(&record.SetShift{Shift: 0})
	s.reload()
	s.refused(fire(next), record.Invalid, "out of order") // the task for this time exists
	s.do(fire(next + record.Second))
	s.wait(record.Second)
	s.do(fire(next+2*record.Second, next+record.Second))
	if x := s.state.Schedule("s"); x.Fired != 2 || s.state.NextSchedule() != next+2*record.Second {
		t.Errorf("%+v", x)
	}
}

// A farm below the level Calendar behaves like a release without a calendar.
func TestNoCalendarBelowItsLevel(t *testing.T) {
	s := newScene(t, 1)
	s.submit("dated", "", record.Timing{At: s.now + hour})
	if o := s.state.Task("dated").Options; !o.None() {
		t.Errorf("it keeps its date: %+v", o.Timing)
	}
	s.do(&record.PutSchedule{Name: "s", Spec: "x", CatchUp: record.CatchUpNone, Next: s.now + hour, Task: &record.Submit{Kind: record.Run}})
	s.refused(&record.FireSchedule{Name: "s", Revision: s.state.Schedule("s").Revision, From: s.now + hour, Next: s.now + record.Second}, record.Invalid, "out of order")
	s.state.Settle()
	if b := s.state.rec.Get("m"); b[0] != record.RecordVersion {
		t.Errorf("the counters have format %d", b[0])
	}
}

func TestShiftIsWrittenDown(t *testing.T) {
	s := newCalendarScene(t, 1)
	c := &record.SetShift{Shift: -3 * hour}
	got, err := record.DecodeCommand(wire.NewReader(c.AppendTo(nil)))
	if err != nil || !reflect.DeepEqual(got, c) {
		t.Fatalf("%+v, %v", got, err)
	}
	s.do(c)
	s.refused(c, record.Duplicate, "")
	s.reload()
	if s.state.Shift != c.Shift || s.state.Today() != s.now-3*hour {
		t.Errorf("the state has shift %d", s.state.Shift)
	}
}
