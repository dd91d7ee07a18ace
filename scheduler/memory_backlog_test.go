package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// checkBacklogs compares the backlogs and the waits for memory with a count from the beginning.
func checkBacklogs(s *State) error {
	return s.memory.CheckBacklogs(&s.live)
}

const shopMemory = 1 << 20

func handlerTask(id, handler string) *record.Submit {
	return &record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Needs: []string{record.NeedHandler + handler}}}
}

// fillWith submits copies of a task until the farm refuses one, and returns that refusal.
func (f smallFarm) fillWith(c *record.Submit) record.Result {
	for {
		c.ID = fmt.Sprint("fill", f.state.Order)
		if r := f.state.Step(c); r.Code != record.OK {
			return r
		}
	}
}

// useReserve lowers the limit of a full farm, so that it is more than a quarter above it.
func (f smallFarm) useReserve() {
	f.must(&record.SetMemory{Bytes: f.state.Memory().Used * 3 / 4, Node: "n1"})
}

func TestOnlyTheBacklogIsRefused(t *testing.T) {
	for name, x := range map[string]struct {
		backlog, other *record.Submit
		named          string
	}{
		"handler":   {handlerTask("", "mail"), handlerTask("", "pay"), "tasks of handler mail in queue default"},
		"queue":     {&record.Submit{Options: &record.TaskOptions{Queue: "batch"}}, &record.Submit{}, "tasks of cells in queue batch"},
		"timers":    {&record.Submit{Namespace: "a", Delay: crowdTime}, &record.Submit{Namespace: "a"}, "delayed tasks of cells"},
		"namespace": {&record.Submit{Namespace: "stuck"}, &record.Submit{Namespace: "b"}, "tasks of cells"},
		"label":     {&record.Submit{Options: &record.TaskOptions{Needs: []string{"label:gpu=1"}}}, &record.Submit{}, "tasks of cells"},
		"key": {&record.Submit{Options: &record.TaskOptions{Queue: "keyed", Key: "a"}}, &record.Submit{Options: &record.TaskOptions{Queue: "keyed", Key: "b"}},
			"in queue keyed"},
	} {
		for level, want := range map[uint64]record.Code{since.OwnBacklogs - 1: record.Limit, since.OwnBacklogs: record.OK} {
			f := smallFarm{mustLoad(plainRecords{}), t}
			f.must(&record.RaiseLevel{Level: level}, &record.SetMemory{Bytes: shopMemory, Node: "n1"}, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 2},
				&record.SetQueue{Name: "keyed", KeyConcurrency: new(uint32(1))})
			x.backlog.Kind, x.other.Kind, x.other.ID = record.Run, record.Run, "other"
			refusal := f.fillWith(x.backlog)
			if used := f.state.Memory().Used; used < shopMemory || used > shopMemory+2000 {
				t.Errorf("%s: the backlog has %d bytes, want the limit", name, used)
			}
			if level == since.OwnBacklogs && !strings.Contains(refusal.Detail, x.named) {
				t.Errorf("%s: the refusal does not name the backlog: %s", name, refusal.Detail)
			}
			f.useReserve()
			if f.state.RoomFor(x.backlog) > 0 || (f.state.RoomFor(x.other) > 0) != (want == record.OK) {
				t.Errorf("%s at level %d: there is room for %d and %d tasks", name, level, f.state.RoomFor(x.backlog), f.state.RoomFor(x.other))
			}
			if got := f.state.Step(x.other).Code; got != want {
				t.Errorf("%s at level %d: the other task gets %s, want %s", name, level, got, want)
			}
		}
	}
}

func TestManyBacklogsShareTheAllowance(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	for accepted := true; accepted; {
		accepted = false
		for i := range 100 {
			r := f.state.Step(handlerTask(fmt.Sprint("t", f.state.Order), fmt.Sprint("h", i)))
			accepted = accepted || r.Code == record.OK
		}
	}
	if used := f.state.Memory().Used; used > shopMemory+shopMemory/allowanceDivisor {
		t.Errorf("the account has %d bytes", used)
	}
}

func TestOutageIsABacklog(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	options := timed(record.Timing{Backoff: crowdTime, BackoffMax: crowdTime})
	for f.state.Step(&record.Submit{ID: fmt.Sprint("t", f.state.Order), Kind: record.Run, Retries: 1, Options: options}).Code == record.OK {
		f.report(record.Failure)
	}
	if used := f.state.Memory().Used; used > shopMemory+2000 {
		t.Errorf("the account has %d bytes, want the limit", used)
	}
}

// The timers are the backlog. Each link sends a message and sets its successor.
func TestTimersGoOnBeyondReserve(t *testing.T) {
	const days = record.DeepestBacklog + 3
	f := newSmallFarm(t, shopMemory/4, 1)
	f.fillWith(&record.Submit{Kind: record.Run, Delay: crowdTime})
	timers := uint64(f.state.tasks.Len())
	f.useReserve()
	discarded := f.work(func(x *record.Task) *record.Complete {
		if !x.StartsLate() || x.Depth == days {
			return success(x, 0)
		}
		if x.Depth > 0 && f.state.memoryIsFull() && f.state.RoomFor(&record.Submit{Kind: record.Run, Delay: record.Second}) > 0 {
			t.Fatal("the farm takes a further timer")
		}
		c := success(x, 2)
		c.Submits[1].Delay = crowdTime
		return c
	})
	if want := timers * (2*days + 1); f.state.Counts().Succeeded != want || discarded > 0 {
		t.Errorf("%d tasks have succeeded and %d reports were discarded, want %d and none", f.state.Counts().Succeeded, discarded, want)
	}
}

// Each payment can start now, but leaves a mail for a dead worker.
func TestAllowanceDoesNotFeedTheBacklog(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	for f.state.Step(&record.Submit{ID: fmt.Sprint("pay", f.state.Order), Kind: record.Run}).Code == record.OK {
		f.state.Advance(f.state.Clock + record.Second)
		for len(f.state.Assigned("w")) > 0 {
			c := success(f.state.Assigned("w")[0], 0)
			c.Submits = []*record.Submit{handlerTask(c.Task+".mail", "mail")}
			f.must(c)
		}
	}
	if used := f.state.Memory().Used; !f.state.reserveIsUsed() || used > shopMemory*13/10 {
		t.Errorf("the account has %d bytes, want the end of the reserve", used)
	}
	f.must(handlerTask("other", "search"))
}

func TestScheduleWaitsForMemory(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	for _, name := range []string{"mail", "bill"} {
		f.must(&record.PutSchedule{Name: name, Spec: "@every 1h", CatchUp: record.CatchUpAll, Next: crowdTime, Task: handlerTask("", name)})
	}
	f.fillWith(handlerTask("", "mail"))
	f.useReserve()
	f.state.Advance(2 * crowdTime)
	fire := func(name string) record.Command {
		times := []int64{crowdTime, 2 * crowdTime}
		return &record.FireSchedule{Name: name, Revision: f.state.Schedule(name).Revision, From: crowdTime, Times: times, Next: 3 * crowdTime}
	}
	f.must(fire("bill"))
	if r, x := f.state.Step(fire("mail")), f.state.Schedule("mail"); !r.Full || !strings.Contains(x.Problem, "handler mail") {
		t.Errorf("the schedule gets %s, and has the problem %q", r.Code, x.Problem)
	}
	f.must(&record.SetMemory{}, fire("mail"))
	for _, x := range f.state.Schedules() {
		if x.Fired != 2 || x.Problem != "" {
			t.Errorf("schedule %s has run %d times with the problem %q, want twice", x.Name, x.Fired, x.Problem)
		}
	}
}

func TestRefusalHidesForeignBacklog(t *testing.T) {
	s := newSecuredState(t)
	f := smallFarm{s.state, t}
	f.must(&record.RaiseLevel{Level: record.NewestLevel}, &record.SetMemory{Bytes: shopMemory, Node: "n1"})
	f.fillWith(&record.Submit{Kind: record.Run, Options: &record.TaskOptions{Queue: "acme"}})
	for queue, want := range map[string]bool{"acme": true, "rival": false} {
		token := s.create(record.Grant{Name: queue, Role: record.RoleRun, Namespaces: allNames, Queues: []string{queue}}, 0)
		if detail := s.state.refuseForMemory(token).Detail; strings.Contains(detail, "acme") != want {
			t.Errorf("token %s gets: %s", queue, detail)
		}
	}
}

// A dead worker's mail has used up the reserve, and the timers are a large backlog too. None of
// them needs more memory than it has.
func TestTimerGoesOnThroughStepsWithoutDelay(t *testing.T) {
	const timers, steps = 20, 6
	for name, between := range map[string]*record.TaskOptions{"messages": nil, "start times that have passed": timed(record.Timing{At: 1})} {
		f := newSmallFarm(t, shopMemory/2, 1)
		for i := range timers {
			f.must(&record.Submit{ID: fmt.Sprint("t", i), Kind: record.Run, Delay: int64(i+1) * crowdTime})
		}
		f.fillWith(handlerTask("", "mail"))
		f.useReserve()
		f.state.Advance(crowdTime)
		for step := 1; step <= steps; step++ {
			x := f.state.Assigned("w")[0]
			c := success(x, 1)
			c.Submits[0].Options = between
			isTick := between == nil && step%3 == 0
			if step == steps || isTick {
				c.Submits[0].Delay = record.Second
			}
			f.must(c)
			if x.State != record.Succeeded {
				t.Errorf("%s: step %d is %s: %q", name, step, x.State, x.Causes)
				break
			}
			f.state.Advance(f.state.Clock + record.Second)
		}
	}
}

// Each delayed payment leaves a delayed mail for a dead worker, which looks like the next link of a
// timer.
func TestDelayedTasksDoNotEndTheAllowance(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	for f.state.Step(&record.Submit{ID: fmt.Sprint("pay", f.state.Order), Kind: record.Run, Delay: record.Second}).Code == record.OK {
		f.state.Advance(f.state.Clock + record.Second)
		for len(f.state.Assigned("w")) > 0 {
			c := success(f.state.Assigned("w")[0], 0)
			c.Submits = []*record.Submit{handlerTask(c.Task+".mail", "mail")}
			c.Submits[0].Delay = record.Second
			f.must(c)
		}
	}
	f.must(handlerTask("other", "search"))
}

// Each step sets its successor, and leaves work of its own kind for a missing worker.
func TestTimerDoesNotFeedTheBacklog(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	f.must(&record.Submit{ID: "first", Kind: record.Run})
	for len(f.state.Assigned("w")) > 0 {
		c := success(f.state.Assigned("w")[0], 0)
		c.Submits = []*record.Submit{
			{ID: fmt.Sprint("step", f.state.Order), Kind: record.Run, Delay: record.Second},
			{ID: fmt.Sprint("work", f.state.Order), Kind: record.Run, Options: &record.TaskOptions{Needs: []string{"label:gpu=1"}}},
		}
		f.must(c)
		f.state.Advance(f.state.Clock + record.Second)
	}
	if used := f.state.Memory().Used; !f.state.reserveIsUsed() || used > shopMemory*13/10 {
		t.Errorf("the account has %d bytes, want the end of the reserve", used)
	}
}

func TestBlockedTasksLeaveRoomForTheirWakers(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	block := func() bool {
		r := f.state.Step(&record.Submit{ID: fmt.Sprint("t", f.state.Order), Kind: record.Run, Namespace: "n"})
		if r.Code == record.OK {
			f.report(record.Blocked)
		}
		return r.Code == record.OK
	}
	for f.state.Memory().Used < 3*f.state.backlogShare() {
		block()
	}
	f.fillWith(handlerTask("", "mail"))
	f.must(&record.Submit{ID: "wakes", Kind: record.Run, Namespace: "n"})
	f.report(record.Success)
	for block() {
		if f.state.reserveIsUsed() {
			t.Fatal("the blocked tasks have used up the reserve")
		}
	}
}
