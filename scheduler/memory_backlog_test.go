package scheduler

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

// checkBacklogs compares the backlogs and the waits for memory with a count from the beginning.
func checkBacklogs(s *State) error {
	want, got := map[backlogID]backlog{}, map[backlogID]backlog{}
	waits := 0
	for _, t := range s.tasks.byID {
		own := s.memory.backlogOf(t)
		for _, id := range []backlogID{own, {owner: own.owner, depth: allDepths}} {
			b := want[id]
			b.add(1, uint64(t.footprint()), t.backlogPart())
			want[id] = b
		}
		if t.hasMemoryWait() && t.State == Queued {
			waits++
		}
	}
	list := &s.memory.backlogs
	for key, o := range list.byKey {
		for depth, b := range o.byDepth {
			if b != (backlog{}) {
				got[backlogID{owner: key, depth: uint32(depth)}] = b
			}
		}
	}
	if !maps.Equal(got, want) || list.number != len(want)-len(list.byKey) {
		return fmt.Errorf("the %d backlogs are %v, want %v", list.number, got, want)
	}
	for _, l := range s.memory.waits {
		waits -= len(l.tasks)
	}
	if waits != 0 {
		return fmt.Errorf("the lines for memory lack %d tasks", waits)
	}
	return nil
}

const shopMemory = 1 << 20

func handlerTask(id, handler string) *Submit {
	return &Submit{ID: id, Kind: Run, Options: &TaskOptions{Needs: []string{NeedHandler + handler}}}
}

// fillWith submits copies of a task until the farm refuses one, and returns that refusal.
func (f smallFarm) fillWith(c *Submit) Result {
	for {
		c.ID = fmt.Sprint("fill", f.state.Order)
		if r := f.state.Step(c); r.Code != OK {
			return r
		}
	}
}

// useReserve lowers the limit of a full farm, so that it is more than a quarter above it.
func (f smallFarm) useReserve() { f.must(&SetMemory{Bytes: f.state.Memory().Used * 3 / 4, Node: "n1"}) }

func TestOnlyTheBacklogIsRefused(t *testing.T) {
	for name, x := range map[string]struct {
		backlog, other *Submit
		named          string
	}{
		"handler":   {handlerTask("", "mail"), handlerTask("", "pay"), "tasks of handler mail in queue default"},
		"queue":     {&Submit{Options: &TaskOptions{Queue: "batch"}}, &Submit{}, "tasks of cells in queue batch"},
		"timers":    {&Submit{Namespace: "a", Delay: crowdTime}, &Submit{Namespace: "a"}, "delayed tasks of cells"},
		"namespace": {&Submit{Namespace: "stuck"}, &Submit{Namespace: "b"}, "tasks of cells"},
		"label":     {&Submit{Options: &TaskOptions{Needs: []string{"label:gpu=1"}}}, &Submit{}, "tasks of cells"},
		"key": {&Submit{Options: &TaskOptions{Queue: "keyed", Key: "a"}}, &Submit{Options: &TaskOptions{Queue: "keyed", Key: "b"}},
			"in queue keyed"},
	} {
		for level, want := range map[uint64]Code{ownBacklogs - 1: Limit, ownBacklogs: OK} {
			f := smallFarm{mustLoad(plainRecords{}), t}
			f.must(&RaiseLevel{level}, &SetMemory{Bytes: shopMemory, Node: "n1"}, &WorkerUp{Worker: "w", Incarnation: 1, Slots: 2},
				&SetQueue{Name: "keyed", KeyConcurrency: new(uint32(1))})
			x.backlog.Kind, x.other.Kind, x.other.ID = Run, Run, "other"
			refusal := f.fillWith(x.backlog)
			if used := f.state.Memory().Used; used < shopMemory || used > shopMemory+2000 {
				t.Errorf("%s: the backlog has %d bytes, want the limit", name, used)
			}
			if level == ownBacklogs && !strings.Contains(refusal.Detail, x.named) {
				t.Errorf("%s: the refusal does not name the backlog: %s", name, refusal.Detail)
			}
			f.useReserve()
			if f.state.RoomFor(x.backlog) > 0 || (f.state.RoomFor(x.other) > 0) != (want == OK) {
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
			accepted = accepted || r.Code == OK
		}
	}
	if used := f.state.Memory().Used; used > shopMemory+shopMemory/allowancePart {
		t.Errorf("the account has %d bytes", used)
	}
}

func TestOutageIsABacklog(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	options := timed(Timing{Backoff: crowdTime, BackoffMax: crowdTime})
	for f.state.Step(&Submit{ID: fmt.Sprint("t", f.state.Order), Kind: Run, Retries: 1, Options: options}).Code == OK {
		f.report(Failure)
	}
	if used := f.state.Memory().Used; used > shopMemory+2000 {
		t.Errorf("the account has %d bytes, want the limit", used)
	}
}

// The timers are the backlog. Each link sends a message and sets its successor.
func TestTimersGoOnBeyondReserve(t *testing.T) {
	const days = deepestBacklog + 3
	f := newSmallFarm(t, shopMemory/4, 1)
	f.fillWith(&Submit{Kind: Run, Delay: crowdTime})
	timers := uint64(len(f.state.tasks.byID))
	f.useReserve()
	discarded := f.work(func(x *TaskRecord) *Complete {
		if !x.startsLate() || x.Depth == days {
			return success(x, 0)
		}
		if x.Depth > 0 && f.state.memoryIsFull() && f.state.RoomFor(&Submit{Kind: Run, Delay: second}) > 0 {
			t.Fatal("the farm takes a further timer")
		}
		c := success(x, 2)
		c.Submits[1].Delay = crowdTime
		return c
	})
	if want := timers * (2*days + 1); f.state.Succeeded != want || discarded > 0 {
		t.Errorf("%d tasks have succeeded and %d reports were discarded, want %d and none", f.state.Succeeded, discarded, want)
	}
}

// Each payment can start now, but leaves a mail for a dead worker.
func TestAllowanceDoesNotFeedTheBacklog(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	for f.state.Step(&Submit{ID: fmt.Sprint("pay", f.state.Order), Kind: Run}).Code == OK {
		f.state.Advance(f.state.Clock + second)
		for len(f.state.Assigned("w")) > 0 {
			c := success(f.state.Assigned("w")[0], 0)
			c.Submits = []*Submit{handlerTask(c.Task+".mail", "mail")}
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
		f.must(&PutSchedule{Name: name, Spec: "@every 1h", CatchUp: CatchUpAll, Next: crowdTime, Task: handlerTask("", name)})
	}
	f.fillWith(handlerTask("", "mail"))
	f.useReserve()
	f.state.Advance(2 * crowdTime)
	fire := func(name string) Command {
		times := []int64{crowdTime, 2 * crowdTime}
		return &FireSchedule{Name: name, Revision: f.state.Schedule(name).Revision, From: crowdTime, Times: times, Next: 3 * crowdTime}
	}
	f.must(fire("bill"))
	if r, x := f.state.Step(fire("mail")), f.state.Schedule("mail"); !r.Full || !strings.Contains(x.Problem, "handler mail") {
		t.Errorf("the schedule gets %s, and has the problem %q", r.Code, x.Problem)
	}
	f.must(&SetMemory{}, fire("mail"))
	for _, x := range f.state.Schedules() {
		if x.Fired != 2 || x.Problem != "" {
			t.Errorf("schedule %s has run %d times with the problem %q, want twice", x.Name, x.Fired, x.Problem)
		}
	}
}

func TestRefusalHidesForeignBacklog(t *testing.T) {
	s := newSecuredState(t)
	f := smallFarm{s.state, t}
	f.must(&RaiseLevel{NewestLevel}, &SetMemory{Bytes: shopMemory, Node: "n1"})
	f.fillWith(&Submit{Kind: Run, Options: &TaskOptions{Queue: "acme"}})
	for queue, want := range map[string]bool{"acme": true, "rival": false} {
		token := s.create(Grant{Name: queue, Role: RoleRun, Namespaces: allNames, Queues: []string{queue}}, 0)
		if detail := s.state.lackOfMemory(token).Detail; strings.Contains(detail, "acme") != want {
			t.Errorf("token %s gets: %s", queue, detail)
		}
	}
}

// A dead worker's mail has used up the reserve, and the timers are a large backlog too. None of them needs more memory than it has.
func TestTimerGoesOnThroughStepsWithoutDelay(t *testing.T) {
	const timers, steps = 20, 6
	for name, between := range map[string]*TaskOptions{"messages": nil, "start times that have passed": timed(Timing{At: 1})} {
		f := newSmallFarm(t, shopMemory/2, 1)
		for i := range timers {
			f.must(&Submit{ID: fmt.Sprint("t", i), Kind: Run, Delay: int64(i+1) * crowdTime})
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
				c.Submits[0].Delay = second
			}
			f.must(c)
			if x.State != Succeeded {
				t.Errorf("%s: step %d is %s: %q", name, step, x.State, x.Causes)
				break
			}
			f.state.Advance(f.state.Clock + second)
		}
	}
}

// Each delayed payment leaves a delayed mail for a dead worker, which looks like the next link of a timer.
func TestDelayedTasksDoNotEndTheAllowance(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	for f.state.Step(&Submit{ID: fmt.Sprint("pay", f.state.Order), Kind: Run, Delay: second}).Code == OK {
		f.state.Advance(f.state.Clock + second)
		for len(f.state.Assigned("w")) > 0 {
			c := success(f.state.Assigned("w")[0], 0)
			c.Submits = []*Submit{handlerTask(c.Task+".mail", "mail")}
			c.Submits[0].Delay = second
			f.must(c)
		}
	}
	f.must(handlerTask("other", "search"))
}

// Each step sets its successor, and leaves work of its own kind for a missing worker.
func TestTimerDoesNotFeedTheBacklog(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	f.must(&Submit{ID: "first", Kind: Run})
	for len(f.state.Assigned("w")) > 0 {
		c := success(f.state.Assigned("w")[0], 0)
		c.Submits = []*Submit{
			{ID: fmt.Sprint("step", f.state.Order), Kind: Run, Delay: second},
			{ID: fmt.Sprint("work", f.state.Order), Kind: Run, Options: &TaskOptions{Needs: []string{"label:gpu=1"}}},
		}
		f.must(c)
		f.state.Advance(f.state.Clock + second)
	}
	if used := f.state.Memory().Used; !f.state.reserveIsUsed() || used > shopMemory*13/10 {
		t.Errorf("the account has %d bytes, want the end of the reserve", used)
	}
}

func TestBlockedTasksLeaveRoomForTheirWakers(t *testing.T) {
	f := newSmallFarm(t, shopMemory, 1)
	block := func() bool {
		r := f.state.Step(&Submit{ID: fmt.Sprint("t", f.state.Order), Kind: Run, Namespace: "n"})
		if r.Code == OK {
			f.report(Blocked)
		}
		return r.Code == OK
	}
	for f.state.Memory().Used < 3*f.state.share() {
		block()
	}
	f.fillWith(handlerTask("", "mail"))
	f.must(&Submit{ID: "wakes", Kind: Run, Namespace: "n"})
	f.report(Success)
	for block() {
		if f.state.reserveIsUsed() {
			t.Fatal("the blocked tasks have used up the reserve")
		}
	}
}
