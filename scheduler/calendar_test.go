package scheduler

import (
	"reflect"
	"testing"

	"farm/internal/base/wire"
)

const hour = 3600 * second

// newCalendarScene returns a scene whose farm has a calendar.
func newCalendarScene(t *testing.T, slots uint32) *scene {
	s := newScene(t, slots)
	s.do(&RaiseLevel{Level: Calendar})
	return s
}

// Tasks that wait for a date follow the calendar, and tasks that wait for a while do not.
func TestDatesFollowTheCalendar(t *testing.T) {
	s := newCalendarScene(t, 10)
	s.submit("blocker", "", Timing{})
	at := s.state.Today() + 2*hour
	s.submit("dated", "", Timing{At: at})
	s.submit("dated-in-n", "n", Timing{At: at})
	s.submit("held", "", Timing{At: at, After: []string{"blocker"}, AfterWhen: AllFinished})
	s.do(&Submit{ID: "delayed", Kind: Run, Delay: 2 * hour})
	s.submit("expires", "n2", Timing{Deadline: at})
	s.submit("lasts", "n3", Timing{Within: 2 * hour})

	s.do(&SetShift{Shift: -hour}) // the calendar was an hour fast
	s.reload()
	if got := s.state.Task("dated").NotBefore; got != s.state.Clock+3*hour {
		t.Errorf("it starts in %d s", (got-s.state.Clock)/second)
	}
	if got := s.state.Task("expires").Deadline(); got != s.state.Clock+3*hour {
		t.Errorf("it expires in %d s", (got-s.state.Clock)/second)
	}
	s.do(&SetShift{Shift: hour}) // now the calendar was two hours slow
	s.wait(hour - second)
	s.end("blocker", Success)
	for _, id := range []string{"dated", "dated-in-n", "held", "delayed"} {
		s.wantState(id, Queued)
	}
	s.wantState("expires", Running)
	s.reload()
	s.wait(second)
	for _, id := range []string{"dated", "dated-in-n", "held"} {
		s.wantState(id, Running)
	}
	s.wantState("expires", Failed)
	s.wantState("delayed", Queued)
	s.wantState("lasts", Running)
	s.wait(hour)
	s.wantState("delayed", Running)
	s.wantState("lasts", Failed)
}

// A correction can reach dates at once. A later correction does not stop a task that has
// started.
func TestCorrectionReachesDates(t *testing.T) {
	s := newCalendarScene(t, 10)
	s.submit("dated", "n", Timing{At: s.state.Today() + hour})
	s.submit("expires", "", Timing{Deadline: s.state.Today() + hour})
	s.do(&SetShift{Shift: 5 * hour})
	s.wantState("dated", Running)
	s.wantState("expires", Failed)
	s.do(&SetShift{Shift: 0})
	s.wantState("dated", Running)
	s.wantState("expires", Failed)
	s.submit("later", "", Timing{At: s.state.Today() + hour, Deadline: s.state.Today() + 2*hour})
	if got := s.state.Task("later"); got.NotBefore != s.state.Clock+hour || got.Deadline() != s.state.Clock+2*hour {
		t.Errorf("%+v", got.Options)
	}
}

// The limit for a client's dates is relative to the calendar, even if log time is far from it.
func TestDatesAreCalendarTimes(t *testing.T) {
	s := newCalendarScene(t, 10)
	s.do(&SetShift{Shift: 2 * MaxAhead})
	s.submit("soon", "", Timing{At: s.state.Today() + second, Deadline: s.state.Today() + 2*second})
	s.submit("past", "", Timing{At: s.state.Today() - hour})
	s.refused(&Submit{ID: "far", Kind: Run, Options: &TaskOptions{Timing: Timing{At: s.state.Today() + MaxAhead + 1}}}, Invalid, "days ahead")
	s.wantState("soon", Queued)
	s.wantState("past", Running)
	s.wait(second)
	s.wantState("soon", Running)
	s.wait(second)
	s.wantState("soon", Failed)
	s.submit("over", "", Timing{Deadline: 1})
	s.wantState("over", Failed)
}

// A schedule continues after the calendar was set back, but no time runs twice.
func TestScheduleAfterCorrection(t *testing.T) {
	s := newCalendarScene(t, 10)
	next := s.state.Today() + second
	s.do(&PutSchedule{Name: "s", Spec: "x", CatchUp: CatchUpNone, Next: next, Task: &Submit{Kind: Run}})
	fire := func(next int64, times ...int64) *FireSchedule {
		x := s.state.Schedule("s")
		return &FireSchedule{Name: "s", Revision: x.Revision, From: x.Next, Times: times, Next: next}
	}
	s.refused(fire(next+second, next), Invalid, "out of order") // too early
	s.wait(second)
	s.do(fire(next+second, next))
	s.do(&SetShift{Shift: 5 * hour})
	s.do(fire(next + 6*hour)) // the times in between were missed
	s.do(&SetShift{Shift: 0})
	s.reload()
	s.refused(fire(next), Invalid, "out of order") // the task for this time exists
	s.do(fire(next + second))
	s.wait(second)
	s.do(fire(next+2*second, next+second))
	if x := s.state.Schedule("s"); x.Fired != 2 || s.state.NextSchedule() != next+2*second {
		t.Errorf("%+v", x)
	}
}

// A farm below the level Calendar behaves like a release without a calendar.
func TestNoCalendarBelowItsLevel(t *testing.T) {
	s := newScene(t, 1)
	s.submit("dated", "", Timing{At: s.now + hour})
	if o := s.state.Task("dated").Options; !o.None() {
		t.Errorf("it keeps its date: %+v", o.Timing)
	}
	s.do(&PutSchedule{Name: "s", Spec: "x", CatchUp: CatchUpNone, Next: s.now + hour, Task: &Submit{Kind: Run}})
	s.refused(&FireSchedule{Name: "s", Revision: s.state.Schedule("s").Revision, From: s.now + hour, Next: s.now + second}, Invalid, "out of order")
	s.state.Settle()
	if b := s.state.rec.Get("m"); b[0] != recordVersion {
		t.Errorf("the counters have format %d", b[0])
	}
}

func TestShiftIsWrittenDown(t *testing.T) {
	s := newCalendarScene(t, 1)
	c := &SetShift{Shift: -3 * hour}
	got, err := DecodeCommand(wire.NewReader(c.AppendTo(nil)))
	if err != nil || !reflect.DeepEqual(got, c) {
		t.Fatalf("%+v, %v", got, err)
	}
	s.do(c)
	s.refused(c, Duplicate, "")
	s.reload()
	if s.state.Shift != c.Shift || s.state.Today() != s.now-3*hour {
		t.Errorf("the state has shift %d", s.state.Shift)
	}
}
