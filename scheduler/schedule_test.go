package scheduler

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// schedule returns a random command about schedules.
func (g *traffic) schedule() record.Command {
	name := fmt.Sprint("s", g.rnd.IntN(2))
	x := g.s.schedules.Find(name)
	soon := ((g.now+g.s.Shift)/record.Second + 1 + g.rnd.Int64N(3)) * record.Second
	switch {
	case x == nil || g.one(12):
		c := &record.PutSchedule{Name: name, Spec: fmt.Sprint("spec", g.rnd.IntN(3)), CatchUp: record.CatchUpOne, Next: soon, Replace: g.one(2),
			Task: &record.Submit{Kind: record.Run, Body: []byte("body")}}
		if g.one(2) {
			c.Task.Namespace, c.Task.Options = "n1", &record.TaskOptions{Timing: record.Timing{Within: 2 * record.Second, Keep: record.MinKeep}}
		}
		return c
	case g.one(8):
		return &record.ChangeSchedule{Name: name, Change: record.ScheduleChange(1 + g.rnd.IntN(4)), Next: soon, ID: fmt.Sprint(g.ids)}
	}
	c := &record.FireSchedule{Name: name, Revision: x.Revision, From: x.Next}
	if g.one(4) { // as after the calendar was set back
		c.Next = soon - g.rnd.Int64N(6)*record.Second
		return c
	}
	if g.one(6) { // from a leader with an outdated state
		c.From -= record.Second
	}
	at := (c.From + record.Second - 1) / record.Second * record.Second
	for ; at <= g.s.Today() && len(c.Times) < 4; at += record.Second {
		c.Times = append(c.Times, at)
	}
	c.Next = max(at, c.From+1)
	return c
}

// checkFired checks a command that may have run a schedule: no time runs twice, and none runs
// early.
func (h *history) checkFired(s *State, c record.Command) error {
	switch c := c.(type) {
	case *record.PutSchedule:
		if x := s.schedules.Find(c.Name); x == nil || x.Fired == 0 {
			delete(h.ticks, c.Name) // this is a new schedule
		}
	case *record.FireSchedule:
		x := s.schedules.Find(c.Name)
		if x == nil || x.Revision != c.Revision || x.Next != c.Next || x.Paused || h.answer != record.OK {
			return nil
		}
		for _, at := range c.Times {
			if at <= h.ticks[c.Name] && x.Last == c.Times[len(c.Times)-1] || at > s.Today() {
				return fmt.Errorf("schedule %s is fired for %d at %d, it was for %d", c.Name, at, s.Today(), h.ticks[c.Name])
			}
			if t := s.Task(record.TickID(c.Name, at)); t == nil && x.Problem == "" && x.Task.Options == nil {
				return fmt.Errorf("schedule %s was fired for %d, and there is no task", c.Name, at)
			}
			h.ticks[c.Name] = at
		}
	}
	return nil
}

func checkSchedules(s *State) error {
	return s.schedules.Check()
}

// TestTickID checks that the IDs contain the time in UTC.
func TestTickID(t *testing.T) {
	for _, at := range []string{"1970-01-01T00:00:00Z", "1969-12-31T23:59:59Z", "2000-02-29T12:00:00Z", "2100-02-28T23:59:59Z", "2100-03-01T00:00:00Z", "2026-11-27T02:30:00Z"} {
		x, _ := time.Parse(time.RFC3339, at)
		if want := "s." + x.Format("20060102T150405Z"); record.TickID("s", x.Unix()*record.Second) != want {
			t.Errorf("%s: %s, want %s", at, record.TickID("s", x.Unix()*record.Second), want)
		}
	}
	for day := int64(-200_000); day < 200_000; day += 97 {
		if y, m, d := record.Civil(day); fmt.Sprintf("%04d-%02d-%02d", y, m, d) != time.Unix(day*86400, 0).UTC().Format("2006-01-02") {
			t.Fatalf("day %d: %d %d %d", day, y, m, d)
		}
	}
}

// TestSchedule checks that each time runs once, even if commands are repeated.
func TestSchedule(t *testing.T) {
	s := newScene(t, 1)
	put := &record.PutSchedule{Name: "s", Spec: "x", Zone: "z", CatchUp: record.CatchUpAll, Next: s.now + record.Second, Task: &record.Submit{Kind: record.Run, Namespace: "n", Body: []byte("b"), Retries: 1}}
	s.do(put)
	s.refused(put, record.Duplicate, "")
	other := *put
	other.Spec = "y"
	s.refused(&other, record.Conflict, "exists with other times")
	rev := s.state.schedules.Find("s").Revision
	fire := &record.FireSchedule{Name: "s", Revision: rev, From: s.now + record.Second, Times: []int64{s.now + record.Second, s.now + 2*record.Second}, Next: s.now + 5*record.Second}
	s.refused(fire, record.Invalid, "out of order") // too early
	s.wait(3 * record.Second)
	for _, bad := range []record.FireSchedule{
		{Revision: rev + 1, From: fire.From, Next: fire.Next}, {Revision: rev, From: fire.From + 1, Next: fire.Next}, {Name: "t", Revision: rev},
	} {
		bad.Name += "s"
		if bad.Name != "s" {
			bad.Name = "t"
		}
		s.refused(&bad, record.Stale, "")
	}
	for _, times := range [][]int64{{fire.Times[1], fire.Times[0]}, {fire.Times[0], fire.Times[0]}, {fire.Times[0] - record.Second}, {fire.Times[0] + 1}, make([]int64, record.MaxTicks+1)} {
		s.refused(&record.FireSchedule{Name: "s", Revision: rev, From: fire.From, Times: times, Next: fire.Next}, record.Invalid, "out of order")
	}
	s.reload()
	s.do(fire)
	s.refused(fire, record.Stale, "")
	x := s.state.Schedule("s")
	if x.Fired != 2 || x.Last != fire.Times[1] || x.Next != fire.Next || x.LastTask != record.TickID("s", x.Last) || s.state.NextSchedule() != fire.Next {
		t.Errorf("%+v", x)
	}
	s.wantState(record.TickID("s", fire.Times[0]), record.Running)
	s.do(&record.ChangeSchedule{Name: "s", Change: record.RunNow, ID: "r"})
	s.refused(&record.ChangeSchedule{Name: "s", Change: record.RunNow, ID: "r"}, record.Duplicate, "")
	if s.state.Task("s.run-r") == nil || s.state.NextSchedule() != fire.Next {
		t.Error("it is not run now, or its times changed")
	}
	s.do(&record.ChangeSchedule{Name: "s", Change: record.Pause})
	s.refused(&record.ChangeSchedule{Name: "s", Change: record.Pause}, record.Duplicate, "")
	s.reload()
	if s.state.NextSchedule() != 0 {
		t.Error("a paused schedule is due")
	}
	s.wait(9 * record.Second)
	s.refused(&record.FireSchedule{Name: "s", Revision: rev, From: fire.Next, Times: []int64{fire.Next}, Next: fire.Next + record.Second}, record.Stale, "")
	s.do(&record.ChangeSchedule{Name: "s", Change: record.Resume, Next: s.now + record.Second})
	other.Replace = true
	s.do(&other)
	if x := s.state.Schedule("s"); x.Spec != "y" || x.Fired != 3 || x.Revision == rev {
		t.Errorf("%+v", x)
	}
	s.do(&record.ChangeSchedule{Name: "s", Change: record.Remove})
	s.refused(&record.ChangeSchedule{Name: "s", Change: record.Remove}, record.NotFound, "no schedule s")
	if s.state.NextSchedule() != 0 || s.state.Schedule("s") != nil || s.state.rec.Get("s/s") != nil {
		t.Error("it is still there")
	}
}

// TestScheduleProblem checks that a schedule reports a time whose task could not be submitted,
// and does not repeat it.
func TestScheduleProblem(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.PutSchedule{Name: "s", Spec: "x", CatchUp: record.CatchUpNone, Next: s.now + record.Second, Task: &record.Submit{Kind: record.Run, Namespace: "n"}})
	for i := range record.MaxNamespaceQueue {
		s.state.Step(&record.Submit{ID: fmt.Sprint("t", i), Namespace: "n", Kind: record.Run})
	}
	s.wait(record.Second)
	s.do(&record.FireSchedule{Name: "s", Revision: s.state.schedules.Find("s").Revision, From: s.now, Times: []int64{s.now}, Next: s.now + record.Second})
	if x := s.state.Schedule("s"); x.Fired != 0 || !strings.Contains(x.Problem, "limit") || x.Next != s.now+record.Second {
		t.Errorf("%+v", x)
	}
}

// TestScheduleRefused checks that invalid schedules are refused.
func TestScheduleRefused(t *testing.T) {
	s := newScene(t, 1)
	ok := record.PutSchedule{Name: "s", Spec: "x", CatchUp: record.CatchUpNone, Next: 1}
	for _, c := range []struct {
		task record.Submit
		put  func(*record.PutSchedule)
		code record.Code
	}{
		{record.Submit{Kind: record.Run, ID: "x"}, nil, record.Invalid},
		{record.Submit{Kind: record.Run, Job: "j"}, nil, record.Invalid},
		{record.Submit{Kind: record.Drop, Namespace: "n"}, nil, record.Invalid},
		{record.Submit{Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{At: 1}}}, nil, record.Invalid},
		{record.Submit{Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{After: []string{"a"}, AfterWhen: record.AllFinished}}}, nil, record.Invalid},
		{record.Submit{Kind: record.Run, Namespace: "a b"}, nil, record.Invalid},
		{record.Submit{Kind: record.Run}, func(c *record.PutSchedule) { c.Name = strings.Repeat("x", record.MaxScheduleName+1) }, record.Invalid},
		{record.Submit{Kind: record.Run}, func(c *record.PutSchedule) { c.Spec = strings.Repeat("x", record.MaxSpec+1) }, record.Invalid},
		{record.Submit{Kind: record.Run}, func(c *record.PutSchedule) { c.CatchUp = 0 }, record.Invalid},
		{record.Submit{Kind: record.Run}, func(c *record.PutSchedule) { c.Next = 0 }, record.Invalid},
		{record.Submit{Kind: record.Run, Body: make([]byte, record.MaxBodyBytes+1)}, nil, record.Limit},
	} {
		put := ok
		put.Task = &c.task
		if c.put != nil {
			c.put(&put)
		}
		s.refused(&put, c.code, "")
	}
	for i := range record.MaxSchedules {
		s.state.schedules.Put(&record.Schedule{Name: fmt.Sprint("x", i), Task: &record.Submit{Kind: record.Run}, Paused: true})
	}
	put := ok
	put.Task = &record.Submit{Kind: record.Run}
	s.refused(&put, record.Limit, fmt.Sprint(record.MaxSchedules))
}

// TestScheduleCommands checks that commands about schedules are decoded as they were encoded,
// and that damaged ones are refused.
func TestScheduleCommands(t *testing.T) {
	task := &record.Submit{Kind: record.Run, Namespace: "n", Body: []byte("b"), Options: &record.TaskOptions{Timing: record.Timing{Keep: record.MinKeep}}}
	for _, c := range []record.Command{
		&record.FireSchedule{Name: "s", Revision: 1, From: 2, Next: 9, Missed: 7},
		&record.PutSchedule{Name: "s", Spec: "x", Zone: "z", CatchUp: record.CatchUpOne, Task: task, Next: 5, Replace: true},
		&record.ChangeSchedule{Name: "s", Change: record.Resume, Next: 7, ID: "i"},
		&record.FireSchedule{Name: "s", Revision: 3, From: 4, Times: []int64{5, 6}, Next: 7},
		&record.Retry{ID: "t", Request: "r"}, &record.RemoveTask{ID: "t"}, &record.PurgeTask{ID: "t"},
	} {
		b := c.AppendTo(nil)
		if got, err := record.DecodeCommand(wire.NewReader(b)); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
		for i := range b {
			if _, err := record.DecodeCommand(wire.NewReader(b[:i])); !errors.Is(err, wire.ErrCorrupt) {
				t.Errorf("%T cut at %d: %v", c, i, err)
			}
		}
	}
	inner := (&record.PutSchedule{Name: "s", Task: task}).AppendTo(nil)
	outer := wire.AppendBytes([]byte{record.CmdPutSchedule, 1, 's', 0, 0, 1}, inner)
	if _, err := record.DecodeCommand(wire.NewReader(append(outer, 2, 0))); !errors.Is(err, wire.ErrCorrupt) {
		t.Errorf("a schedule of schedules: %v", err)
	}
}
