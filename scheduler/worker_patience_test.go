package scheduler

import (
	"slices"
	"strings"
	"testing"
)

// silence returns a command about a silent worker. It can name attempts that the worker cannot keep.
func (g *traffic) silence(lost *WorkerLost) Command {
	heard := &WorkerHeard{Worker: lost.Worker, Incarnation: lost.Incarnation, Patience: g.rnd.Int64N(3) * second}
	silent := &WorkerSilent{WorkerLost: *lost}
	for _, t := range g.s.Assigned(lost.Worker) {
		for range g.rnd.IntN(3) {
			a := AttemptRef{t.ID, t.Attempt - g.rnd.Uint32N(5)/4}
			heard.Resent, silent.Awaited = append(heard.Resent, a), append(silent.Awaited, AwaitedAttempt{a, 1 + g.rnd.Int64N(DefaultPatience)})
		}
	}
	if g.one(3) {
		return heard
	}
	return silent
}

// silent reports that worker w is silent, and that the farm waits for the first attempts of some tasks.
func silent(ids ...string) *WorkerSilent {
	c := &WorkerSilent{WorkerLost: WorkerLost{Worker: "w", Incarnation: 1, Guess: true, Cause: "silence"}}
	for _, id := range ids {
		c.Awaited = append(c.Awaited, AwaitedAttempt{AttemptRef{id, 1}, 90 * second})
	}
	return c
}

func newPatientScene(t *testing.T, slots uint32) *scene {
	s := newScene(t, slots)
	s.do(&RaiseLevel{Level: Patience})
	return s
}

func TestSilentWorkerKeepsAwaitedAttempts(t *testing.T) {
	s := newPatientScene(t, 4)
	for _, x := range [][2]string{{"long", ""}, {"head", "n"}, {"behind", "n"}, {"short", ""}, {"unstarted", ""}, {"cancelled", ""}} {
		s.submit(x[0], x[1], Timing{})
	}
	s.do(&Cancel{ID: "cancelled"})
	s.do(silent("long", "head", "behind", "cancelled"))
	s.reload()
	s.submit("new", "", Timing{})
	s.wantState("cancelled", Cancelled)
	for id, losses := range map[string]uint32{"behind": 0, "short": 1, "unstarted": 0, "new": 0} {
		if x := s.wantState(id, Queued); x.Losses != losses {
			t.Errorf("task %s has %d losses, want %d", id, x.Losses, losses)
		}
	}
	if got := s.state.WaitsFor(s.wantState("long", Running)); got != "its worker w, which is silent; another attempt follows within 90 s" {
		t.Errorf("the task waits for %q", got)
	}
	s.do(&WorkerHeard{Worker: "w", Incarnation: 1})
	s.wantState("new", Running)
	for _, id := range []string{"long", "head"} {
		if got := s.state.WaitsFor(s.state.Task(id)); got != "" {
			t.Errorf("task %s waits for %q", id, got)
		}
		s.end(id, Success)
		if s.wantState(id, Succeeded).Attempt != 1 || len(s.state.Task(id).Causes) > 0 {
			t.Errorf("%+v", s.state.Task(id))
		}
	}
	s.wantState("behind", Running)
}

func TestWaitEndsEarly(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*scene)
		want  TaskState
	}{
		"cancel":      {func(s *scene) { s.do(&Cancel{ID: "long"}) }, Cancelled},
		"deadline":    {func(s *scene) { s.wait(10 * second) }, Failed},
		"late report": {func(s *scene) { s.end("long", Success) }, Succeeded},
		"time over":   {func(s *scene) { s.do(silent("other")) }, Queued},
		"restart":     {func(s *scene) { s.do(&WorkerUp{Worker: "w", Incarnation: 2, Slots: 1, Has: []string{"handler:h"}}) }, Queued},
	} {
		for _, ns := range []string{"", "n"} {
			t.Run(name+"/"+ns, func(t *testing.T) {
				s := newPatientScene(t, 2)
				s.submit("long", ns, Timing{Within: 10 * second})
				s.submit("other", "", Timing{})
				s.do(silent("long", "other"))
				c.event(s)
				s.wantState("long", c.want)
				if w := s.state.Worker("w"); slices.ContainsFunc(s.state.Awaited(w), func(a AwaitedAttempt) bool { return a.Task == "long" }) || w.Silent() == (name == "restart") {
					t.Errorf("the farm waits for %v, silent: %t", s.state.Awaited(w), w.Silent())
				}
			})
		}
	}
}

// An awaited transaction keeps its lines. One that only waits for the silent worker leaves them.
func TestSilenceAndTransactions(t *testing.T) {
	s := newPatientScene(t, 2)
	for _, ns := range []string{"a", "b"} {
		s.do(&Submit{ID: "create-" + ns, Namespace: ns, Kind: Patch, Body: (&Delta{Put: []Item{{Key: "x"}}}).Encode()})
		s.do(&Submit{ID: "tx-" + ns, Kind: Run, Options: &TaskOptions{Sharing: importing(nil, []string{ns})}})
		s.do(&Submit{ID: "set-" + ns, Namespace: ns, Kind: Patch, Body: (&Delta{Put: []Item{{Key: "y"}}}).Encode()})
	}
	s.do(silent("tx-a"))
	s.wantState("set-b", Succeeded)
	if got := s.state.WaitsFor(s.wantState("set-a", Queued)); !strings.Contains(got, "transaction tx-a is first") {
		t.Errorf("the change waits for %q", got)
	}
	s.do(&WorkerHeard{Worker: "w", Incarnation: 1})
	s.wantState("tx-b", Running)
}

// The age of an attempt that was assigned in advance begins with its turn, from the level Patience on.
func TestAgeOfFollower(t *testing.T) {
	for level, want := range map[uint64]int64{Patience - 1: 60 * second, Patience: 0} {
		s := newScene(t, 1)
		s.do(&RaiseLevel{Level: level})
		s.submit("first", "n", Timing{})
		s.submit("second", "n", Timing{})
		s.wait(60 * second)
		s.end("first", Success)
		s.reload()
		if age := s.state.Clock - s.wantState("second", Running).Started; age != want {
			t.Errorf("at level %d the age is %d, want %d", level, age, want)
		}
	}
}

func TestPatienceRefusals(t *testing.T) {
	s := newScene(t, 1)
	s.submit("long", "", Timing{})
	s.refused(silent("long"), Invalid, "feature level 3")
	s.refused(&WorkerHeard{Worker: "w", Incarnation: 1}, Invalid, "feature level 3")
	s.do(&RaiseLevel{Level: Patience})
	s.refused(&WorkerHeard{Worker: "w", Incarnation: 2}, Stale, "not the current one")
	s.refused(&WorkerHeard{Worker: "w", Incarnation: 1, Patience: MaxPatience + 1}, Invalid, "24 hours")
	s.do(&WorkerHeard{Worker: "w", Incarnation: 1, Patience: MaxPatience})
	s.reload()
	if s.state.Worker("w").Patience != MaxPatience {
		t.Errorf("the worker is %+v", s.state.Worker("w"))
	}
	s.do(silent("unknown"))
	if s.state.Worker("w") != nil {
		t.Error("a silent worker without attempts remains")
	}
}

// An attempt that is sent again is young, but keeps the start at which it passed the rules of its queue.
func TestResentAttemptKeepsItsStart(t *testing.T) {
	for _, rate := range []Rate{{}, {Count: 1, Period: second}} {
		s := newPatientScene(t, 1)
		s.do(&SetQueue{Name: DefaultQueue, Rate: &rate})
		s.submit("a", "", Timing{})
		assigned := s.wantState("a", Running).Started
		s.state.Advance(s.state.Clock + 5*second)
		s.do(&WorkerHeard{Worker: "w", Incarnation: 1, Resent: []AttemptRef{{"a", 1}}})
		s.reload()
		if a := s.state.Task("a"); a.Started != assigned || a.Began() != s.state.Clock {
			t.Errorf("with the rate %+v, the task started at %d and began at %d, want %d and %d", rate, a.Started, a.Began(), assigned, s.state.Clock)
		}
		s.do(&WorkerLost{Worker: "w", Incarnation: 1})
		s.do(&WorkerUp{Worker: "v", Incarnation: 1, Slots: 1})
		s.wait(60 * second)
		if a := s.wantState("a", Running); a.Attempt != 2 || a.Began() != a.Started {
			t.Errorf("attempt %d started at %d and began at %d", a.Attempt, a.Started, a.Began())
		}
	}
	forged := &Submit{ID: "forged", Kind: Run, Options: &TaskOptions{Timing: Timing{resent: 1}}}
	newPatientScene(t, 1).refused(forged, Invalid, "not its client's")
}
