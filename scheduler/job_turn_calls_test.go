package scheduler

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// renewals is a farm with one worker and a deployment for all namespaces. The first letter of a
// task's ID gives its kind: a timer (t), a message in a long namespace queue (m) or a call (c).
type renewals struct {
	t     *testing.T
	s     *State
	took  int64    // duration of each attempt
	ended []string // IDs, in their order
}

// newRenewals gives the worker ordinary slots, or the deployment slots of its own.
func newRenewals(t *testing.T, level uint64, slots uint32, own bool) *renewals {
	f := &renewals{t: t, s: mustLoad(plainRecords{}), took: record.Second}
	f.step(&record.RaiseLevel{Level: level})
	f.step(&record.WorkerUp{Worker: "w", Node: "w", Incarnation: 1, Slots: slots, Has: runsEverything})
	f.s.workers.StopAhead(f.s.Worker("w"))
	f.step(uploadOf("v1"))
	deploy := deployCommand("*", "v1", 0, "A.Pay", "A.Tick")
	if own {
		deploy.Deployment.Slots = slots
	}
	f.step(deploy)
	return f
}

// step applies a command, and checks that a replica which has just loaded its state does the same.
func (f *renewals) step(c record.Command) {
	f.t.Helper()
	loaded := mustLoad(f.s.settled())
	f.s.Effects()
	if r := f.s.Step(c); r.Code != record.OK {
		f.t.Fatalf("%T: %v", c, r)
	}
	loaded.Step(c)
	if got, want := loaded.take(), f.s.take(); !slices.Equal(got, want) || !reflect.DeepEqual(loaded.settled(), f.s.settled()) {
		f.t.Fatalf("%T leads to %q, but to other records or to %q after loading", c, want, got)
	}
}

// submit submits n tasks, each to an object with its ID unless adjust changes that. It lets the
// timers become due.
func (f *renewals) submit(prefix string, n int, adjust ...func(*record.Submit)) {
	f.t.Helper()
	for i := range n {
		id := fmt.Sprint(prefix, i)
		c := methodCall(id, id, "A.Pay", "")
		if id[0] != 'c' {
			c.Delay = 1
		}
		for _, change := range adjust {
			change(c)
		}
		f.step(c)
	}
	f.s.Advance(f.s.Clock + 1)
}

func toObject(name string) func(*record.Submit) { return func(c *record.Submit) { c.Namespace = name } }

func withQueueAndKey(queue, key string) func(*record.Submit) {
	return func(c *record.Submit) { c.Options.Queue, c.Options.Key = queue, key }
}

// finish ends the oldest attempt n times, and returns the first letters of the tasks.
func (f *renewals) finish(n int) (letters string) {
	f.t.Helper()
	for range n {
		t := f.s.Worker("w").AssignedTasks()[0]
		f.step(&record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: "w", Incarnation: 1, Epoch: t.Epoch, Status: record.Success, Duration: f.took})
		f.ended = append(f.ended, t.ID)
		letters += t.ID[:1]
	}
	return letters
}

func (f *renewals) wantOrder(want string) {
	f.t.Helper()
	if got := f.finish(len(want)); got != want {
		f.t.Errorf("the tasks run in the order %s, want %s: %s", got, want, f.ended)
	}
}

func TestCallersAndTimersShareTheSlots(t *testing.T) {
	for _, own := range []bool{false, true} {
		for slots := 1; slots <= 4; slots++ {
			f := newRenewals(t, since.ServedCallers, uint32(slots), own)
			f.submit("t", 20)
			f.submit("c", 20)
			f.finish(slots)
			order := f.finish(24)
			if calls := strings.Count(order, "c"); order[0] != 'c' || calls < 11 || calls > 13 {
				t.Errorf("%d slots run the tasks in the order %s", slots, order)
			}
		}
	}
}

func TestTimersPassABacklogOfCalls(t *testing.T) {
	f := newRenewals(t, since.ServedCallers, 1, false)
	f.submit("c", 6)
	f.submit("t", 2)
	f.wantOrder("ctctcccc")
}

func TestTurnsOfCallersBeginWithTheLevel(t *testing.T) {
	f := newRenewals(t, since.ServedCallers-1, 1, true)
	f.submit("t", 8)
	f.submit("c", 2)
	f.wantOrder("ttt")
	f.step(&record.RaiseLevel{Level: since.ServedCallers})
	f.wantOrder("tctcttt")
}

func TestCallPullsTheTimerOfItsObject(t *testing.T) {
	f := newRenewals(t, since.ServedCallers, 1, true)
	f.submit("t", 10)
	f.submit("c", 1, toObject("t9"))
	f.finish(4)
	if want := []string{"t0", "t9", "c0", "t1"}; !slices.Equal(f.ended, want) {
		t.Errorf("the order is %s, want %s", f.ended, want)
	}
}

func TestCallerWhoLeavesPullsNothing(t *testing.T) {
	for _, leave := range []record.Command{&record.Detach{ID: "c0"}, &record.Cancel{ID: "c0"}} {
		f := newRenewals(t, since.ServedCallers, 1, true)
		f.submit("t", 4)
		f.submit("m", 1)
		f.submit("c", 1, toObject("m0"))
		f.step(leave)
		f.wantOrder("ttttm")
	}
}

func TestPulledLineStarvesNobody(t *testing.T) {
	f := newRenewals(t, since.ServedCallers, 1, true)
	f.submit("m", 8, toObject("total"))
	f.submit("t", 4)
	f.submit("count", 1, toObject("total"))
	f.submit("c", 4)
	f.wantOrder("mtcmtcmtc")
}

// Quick messages follow each other in their slot, and never become candidates.
func TestLongLinesGiveWayToACall(t *testing.T) {
	f := newRenewals(t, since.ServedCallers, 1, false)
	f.took = record.Lookahead / 2
	for f.s.Worker("w").Ahead() == 0 {
		f.s.workers.Measure(f.s.Worker("w"), f.took-1000)
	}
	f.submit("ma", 15, toObject("a"))
	f.submit("mb", 15, toObject("b"))
	f.submit("c", 1)
	if assigned := f.s.Worker("w").Assigned(); assigned != 4 {
		t.Fatalf("the worker has %d attempts, want two of each line", assigned)
	}
	f.wantOrder("mmmmc")
}

func TestTurnsOfCallersKeepLimitsAndPriorities(t *testing.T) {
	limitQueue, limitKeys := record.SetQueue{Name: "q", Concurrency: new(uint32(5))}, record.SetQueue{Name: "q", KeyConcurrency: new(uint32(5))}
	in := withQueueAndKey
	for name, c := range map[string]struct {
		limit         record.SetQueue
		timers, calls func(*record.Submit)
		want          string
	}{
		"the same limited queue":    {limitQueue, in("q", ""), in("q", ""), "ttttcc"},
		"the same limited key":      {limitKeys, in("q", "a"), in("q", "a"), "ttttcc"},
		"a key without a limit":     {limitKeys, in("", "a"), in("", "a"), "tctctt"},
		"timers in a limited queue": {limitQueue, in("q", ""), in("", ""), "tctctt"},
		"calls in a limited queue":  {limitQueue, in("", ""), in("q", ""), "tctctt"},
		"calls with a limited key":  {limitKeys, in("q", ""), in("q", "a"), "tctctt"},
		"urgent timers":             {limitQueue, func(c *record.Submit) { c.Priority = 1 }, in("", ""), "ttttcc"},
		"urgent calls":              {limitQueue, in("", ""), func(c *record.Submit) { c.Priority = 1 }, "tccttt"},
		"calls with a request":      {limitQueue, in("", ""), func(c *record.Submit) { c.Options.Requires = &record.Requirements{Duration: record.Second} }, "tctctt"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRenewals(t, since.ServedCallers, 1, false)
			f.step(&c.limit)
			f.submit("t", 4, c.timers)
			f.submit("c", 2, c.calls)
			f.wantOrder(c.want)
		})
	}
}

func TestCallBehindALimitDelaysNoOtherCall(t *testing.T) {
	f := newRenewals(t, since.ServedCallers, 1, false)
	f.step(&record.SetQueue{Name: "q", Concurrency: new(uint32(5))})
	f.submit("t", 3)
	f.submit("m", 2, withQueueAndKey("q", ""))
	f.submit("charge", 1, withQueueAndKey("q", ""))
	f.submit("c", 1)
	f.wantOrder("tcttmmc")
}

func TestCallNamesThePausedTaskAhead(t *testing.T) {
	f := newRenewals(t, since.ServedCallers, 1, false)
	f.step(&record.SetQueue{Name: "billing", Paused: new(true)})
	f.submit("t", 1, toObject("plan"), withQueueAndKey("billing", ""))
	f.submit("c", 2, toObject("plan"))
	const want = "its turn in namespace plan, behind task t0 of queue billing, which is paused"
	if got := f.s.WaitsFor(f.s.Task("c1")); got != want {
		t.Errorf("the call waits for %q", got)
	}
}

// Whatever happens to a namespace queue, each task has the side that it would get from Load.
func TestSidesFollowFromTheRecords(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: since.ServedCallers - 1})
		g := &deployingTraffic{traffic: newTraffic(rapid.Uint64().Draw(t, "seed"), s)}
		if rapid.Bool().Draw(t, "sharing") {
			g.share()
		}
		playHistory(t, g.traffic, func() record.Command {
			for id, x := range liveTasks(mustLoad(g.s.settled())) {
				if got, want := g.s.tasks.Live(id).Placing.Side(), x.Placing.Side(); got != want {
					t.Fatalf("task %s has side %d, and %d after loading", id, got, want)
				}
			}
			switch {
			case g.one(30):
				return &record.RaiseLevel{Level: since.ServedCallers}
			case g.one(20):
				return &record.Detach{ID: g.task()}
			}
			return g.next()
		})
	})
}

func TestCallBehindItsKeyDelaysNoOtherCall(t *testing.T) {
	for _, other := range []func(*record.Submit){withQueueAndKey("", ""), withQueueAndKey("q", ""), withQueueAndKey("q", "b")} {
		f := newRenewals(t, since.ServedCallers, 1, false)
		f.step(&record.SetQueue{Name: "q", KeyConcurrency: new(uint32(5))})
		f.submit("t", 4, withQueueAndKey("q", "a"))
		f.submit("charge", 1, withQueueAndKey("q", "a"))
		f.submit("c", 1, other)
		f.finish(6)
		if want := []string{"t0", "c0", "t1", "t2", "t3", "charge0"}; !slices.Equal(f.ended, want) {
			t.Errorf("the order is %s, want %s", f.ended, want)
		}
	}
}
