package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/record"
)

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
			if state := map[bool]record.TaskState{true: record.Failed, false: record.Succeeded}[isBad]; x.State != state || isBad && x.Losses != record.MaxLosses+1 {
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
