package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// silence returns a command about a silent worker. It can name attempts that the worker cannot
// keep.
func (g *traffic) silence(lost *record.WorkerLost) record.Command {
	heard := &record.WorkerHeard{Worker: lost.Worker, Incarnation: lost.Incarnation, Patience: g.rnd.Int64N(3) * record.Second}
	silent := &record.WorkerSilent{WorkerLost: *lost}
	for _, t := range g.s.Assigned(lost.Worker) {
		for range g.rnd.IntN(3) {
			a := record.AttemptRef{Task: t.ID, Number: t.Attempt - g.rnd.Uint32N(5)/4}
			heard.Resent, silent.Awaited = append(heard.Resent, a), append(silent.Awaited, record.AwaitedAttempt{AttemptRef: a, Left: 1 + g.rnd.Int64N(record.DefaultPatience)})
		}
	}
	if g.one(3) {
		return heard
	}
	return silent
}

// silent reports that worker w is silent, and that the farm waits for the first attempts of some
// tasks.
func silent(ids ...string) *record.WorkerSilent {
	c := &record.WorkerSilent{WorkerLost: record.WorkerLost{Worker: "w", Incarnation: 1, Guess: true, Cause: "silence"}}
	for _, id := range ids {
		c.Awaited = append(c.Awaited, record.AwaitedAttempt{AttemptRef: record.AttemptRef{Task: id, Number: 1}, Left: 90 * record.Second})
	}
	return c
}

func newPatientScene(t *testing.T, slots uint32) *scene {
	s := newScene(t, slots)
	s.do(&record.RaiseLevel{Level: since.Patience})
	return s
}

func TestSilentWorkerKeepsAwaitedAttempts(t *testing.T) {
	s := newPatientScene(t, 4)
	for _, x := range [][2]string{{"long", ""}, {"head", "n"}, {"behind", "n"}, {"short", ""}, {"unstarted", ""}, {"cancelled", ""}} {
		s.submit(x[0], x[1], record.Timing{})
	}
	s.do(&record.Cancel{ID: "cancelled"})
	s.do(silent("long", "head", "behind", "cancelled"))
	s.reload()
	s.submit("new", "", record.Timing{})
	s.wantState("cancelled", record.Cancelled)
	for id, losses := range map[string]uint32{"behind": 0, "short": 1, "unstarted": 0, "new": 0} {
		if x := s.wantState(id, record.Queued); x.Losses != losses {
			t.Errorf("task %s has %d losses, want %d", id, x.Losses, losses)
		}
	}
	if got := s.state.WaitsFor(s.wantState("long", record.Running)); got != "its worker w, which is silent; another attempt follows within 90 s" {
		t.Errorf("the task waits for %q", got)
	}
	s.do(&record.WorkerHeard{Worker: "w", Incarnation: 1})
	s.wantState("new", record.Running)
	for _, id := range []string{"long", "head"} {
		if got := s.state.WaitsFor(s.state.Task(id)); got != "" {
			t.Errorf("task %s waits for %q", id, got)
		}
		s.end(id, record.Success)
		if s.wantState(id, record.Succeeded).Attempt != 1 || len(s.state.Task(id).Causes) > 0 {
			t.Errorf("%+v", s.state.Task(id))
		}
	}
	s.wantState("behind", record.Running)
}

func TestWaitEndsEarly(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*scene)
		want  record.TaskState
	}{
		"cancel":      {func(s *scene) { s.do(&record.Cancel{ID: "long"}) }, record.Cancelled},
		"deadline":    {func(s *scene) { s.wait(10 * record.Second) }, record.Failed},
		"late report": {func(s *scene) { s.end("long", record.Success) }, record.Succeeded},
		"time over":   {func(s *scene) { s.do(silent("other")) }, record.Queued},
		"restart": {func(s *scene) {
			s.do(&record.WorkerUp{Worker: "w", Incarnation: 2, Slots: 1, Has: []string{"handler:h"}})
		}, record.Queued},
	} {
		for _, ns := range []string{"", "n"} {
			t.Run(name+"/"+ns, func(t *testing.T) {
				s := newPatientScene(t, 2)
				s.submit("long", ns, record.Timing{Within: 10 * record.Second})
				s.submit("other", "", record.Timing{})
				s.do(silent("long", "other"))
				c.event(s)
				s.wantState("long", c.want)
				if w := s.state.Worker("w"); slices.ContainsFunc(s.state.Awaited(w), func(a record.AwaitedAttempt) bool { return a.Task == "long" }) || w.Silent() == (name == "restart") {
					t.Errorf("the farm waits for %v, silent: %t", s.state.Awaited(w), w.Silent())
				}
			})
		}
	}
}

// An awaited transaction keeps its namespace queues. One that only waits for the silent worker
// leaves them.
func TestSilenceAndTransactions(t *testing.T) {
	s := newPatientScene(t, 2)
	for _, ns := range []string{"a", "b"} {
		s.do(&record.Submit{ID: "create-" + ns, Namespace: ns, Kind: record.Patch, Body: (&record.Delta{Put: []record.Item{{Key: "x"}}}).Encode()})
		s.do(&record.Submit{ID: "tx-" + ns, Kind: record.Run, Options: &record.TaskOptions{Sharing: importing(nil, []string{ns})}})
		s.do(&record.Submit{ID: "set-" + ns, Namespace: ns, Kind: record.Patch, Body: (&record.Delta{Put: []record.Item{{Key: "y"}}}).Encode()})
	}
	s.do(silent("tx-a"))
	s.wantState("set-b", record.Succeeded)
	if got := s.state.WaitsFor(s.wantState("set-a", record.Queued)); !strings.Contains(got, "transaction tx-a is first") {
		t.Errorf("the change waits for %q", got)
	}
	s.do(&record.WorkerHeard{Worker: "w", Incarnation: 1})
	s.wantState("tx-b", record.Running)
}

// The age of an attempt that was assigned in advance begins with its turn, from the level Patience
// on.
func TestAgeOfFollower(t *testing.T) {
	for level, want := range map[uint64]int64{since.Patience - 1: 60 * record.Second, since.Patience: 0} {
		s := newScene(t, 1)
		s.do(&record.RaiseLevel{Level: level})
		s.submit("first", "n", record.Timing{})
		s.submit("second", "n", record.Timing{})
		s.wait(60 * record.Second)
		s.end("first", record.Success)
		s.reload()
		if age := s.state.Clock - s.wantState("second", record.Running).Started; age != want {
			t.Errorf("at level %d the age is %d, want %d", level, age, want)
		}
	}
}

func TestPatienceRefusals(t *testing.T) {
	s := newScene(t, 1)
	s.submit("long", "", record.Timing{})
	s.refused(silent("long"), record.Invalid, "feature level 3")
	s.refused(&record.WorkerHeard{Worker: "w", Incarnation: 1}, record.Invalid, "feature level 3")
	s.do(&record.RaiseLevel{Level: since.Patience})
	s.refused(&record.WorkerHeard{Worker: "w", Incarnation: 2}, record.Stale, "not the current one")
	s.refused(&record.WorkerHeard{Worker: "w", Incarnation: 1, Patience: record.MaxPatience + 1}, record.Invalid, "24 hours")
	s.do(&record.WorkerHeard{Worker: "w", Incarnation: 1, Patience: record.MaxPatience})
	s.reload()
	if s.state.Worker("w").Patience != record.MaxPatience {
		t.Errorf("the worker is %+v", s.state.Worker("w"))
	}
	s.do(silent("unknown"))
	if s.state.Worker("w") != nil {
		t.Error("a silent worker without attempts remains")
	}
}

// An attempt that is sent again is young, but keeps the start at which it passed the rules of its
// queue.
func TestResentAttemptKeepsItsStart(t *testing.T) {
	for _, rate := range []record.Rate{{}, {Count: 1, Period: record.Second}} {
		s := newPatientScene(t, 1)
		s.do(&record.SetQueue{Name: record.DefaultQueue, Rate: &rate})
		s.submit("a", "", record.Timing{})
		assigned := s.wantState("a", record.Running).Started
		s.state.Advance(s.state.Clock + 5*record.Second)
		s.do(&record.WorkerHeard{Worker: "w", Incarnation: 1, Resent: []record.AttemptRef{{Task: "a", Number: 1}}})
		s.reload()
		if a := s.state.Task("a"); a.Started != assigned || a.Began() != s.state.Clock {
			t.Errorf("with the rate %+v, the task started at %d and began at %d, want %d and %d", rate, a.Started, a.Began(), assigned, s.state.Clock)
		}
		s.do(&record.WorkerLost{Worker: "w", Incarnation: 1})
		s.do(&record.WorkerUp{Worker: "v", Incarnation: 1, Slots: 1})
		s.wait(60 * record.Second)
		if a := s.wantState("a", record.Running); a.Attempt != 2 || a.Began() != a.Started {
			t.Errorf("attempt %d started at %d and began at %d", a.Attempt, a.Started, a.Began())
		}
	}
	forged := &record.Submit{ID: "forged", Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{Resent: 1}}}
	newPatientScene(t, 1).refused(forged, record.Invalid, "not its client's")
}

// crashes starts one worker after another. Each one runs its tasks until it starts a deadly
// one, which ends it. crashes returns the number of workers that ended.
func crashes(t *testing.T, s *State, deadly map[string]bool) (ended int) {
	t.Helper()
	for ; ended < 100; ended++ {
		name := fmt.Sprint("w", ended)
		s.Advance(s.Clock + record.Second)
		s.Step(&record.WorkerUp{Worker: name, Incarnation: 1, Slots: 4})
		for s = reloaded(t, s); len(s.Assigned(name)) > 0; {
			var next *record.Task
			for _, x := range s.Assigned(name) {
				next = x
				if deadly[x.ID] {
					break
				}
			}
			if deadly[next.ID] {
				break
			}
			s.Step(&record.Complete{Task: next.ID, Attempt: next.Attempt, Worker: name, Incarnation: 1, Status: record.Success})
		}
		if len(s.Assigned(name)) == 0 {
			return ended
		}
		s.Step(&record.WorkerLost{Worker: name, Incarnation: 1, Guess: true, Cause: "its connection broke"})
	}
	return ended
}

// reloaded loads the state again and checks that it has the same suspects.
func reloaded(t *testing.T, s *State) *State {
	t.Helper()
	other := mustLoad(s.settled())
	for _, w := range s.Workers() {
		if got := other.Worker(w.ID); got.Place.Exclusive != w.Place.Exclusive {
			t.Fatalf("worker %s has a suspect: %v, and %v when the state is loaded", w.ID, w.Place.Exclusive, got.Place.Exclusive)
		}
	}
	return s
}

// TestTasksThatKillWorkers checks that each deadly task fails after its sixth worker, and that
// the tasks beside it succeed.
func TestTasksThatKillWorkers(t *testing.T) {
	for _, deadly := range []int{1, 2} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: record.NewestLevel})
		bad := map[string]bool{}
		for i := range 6 {
			id := fmt.Sprint("t", i)
			bad[id] = i >= 2 && i < 2+deadly
			s.Step(&record.Submit{ID: id, Kind: record.Run})
		}
		// The deadly tasks share the first lost workers, and then each one loses its own.
		want := record.SuspectLosses + deadly*(record.MaxLosses+1-record.SuspectLosses)
		if got := crashes(t, s, bad); got != want {
			t.Errorf("%d deadly tasks ended %d workers, not %d", deadly, got, want)
		}
		for id, isBad := range bad {
			x := s.Task(id)
			if state := map[bool]record.TaskState{true: record.Failed, false: record.Succeeded}[isBad]; x.State != state || (isBad && x.Losses != record.MaxLosses+1) {
				t.Errorf("task %s is %v after %d lost workers", id, x.State, x.Losses)
			}
		}
	}
}

// TestSuspectsBeforeLevel checks that below the level LoneSuspects, a loss counts against all
// tasks on the worker.
func TestSuspectsBeforeLevel(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.Submit{ID: "a", Kind: record.Run})
	s.Step(&record.Submit{ID: "b", Kind: record.Run})
	if n := crashes(t, s, map[string]bool{"b": true}); n != record.MaxLosses+1 || s.Task("b").State != record.Failed {
		t.Errorf("%d workers ended, b is %v", n, s.Task("b").State)
	}
}
