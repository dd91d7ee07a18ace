package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/work/warning/waiting"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func newestState() *State {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	return s
}

func withLossLimit(id string, limit int32) *record.Submit {
	c := &record.Submit{ID: id, Kind: record.Run}
	if limit != 0 {
		c.Options = &record.TaskOptions{FailAfterLosses: limit}
	}
	return c
}

// preempt starts a worker with four slots and loses it. It returns the number of tasks that the
// worker had.
func preempt(s *State) int {
	s.Step(&record.WorkerUp{Worker: "spot", Incarnation: 1, Slots: 4})
	busy := len(s.Assigned("spot"))
	s.Step(&record.WorkerLost{Worker: "spot", Incarnation: 1, Guess: true, Cause: "its connection broke"})
	return busy
}

func TestLossLimitFailsTask(t *testing.T) {
	for limit, want := range map[int32]int{0: 6, 1: 1, 2: 2, 6: 6, 20: 20, record.NoLossLimit: 50} {
		s := newestState()
		s.Step(withLossLimit("t", limit))
		n := 0
		for ; n < 50 && !s.Task("t").State.Final(); n++ {
			preempt(s)
			s = reloaded(t, s)
		}
		if x := s.Task("t"); n != want || x.LostTooOften() != (limit != record.NoLossLimit) {
			t.Errorf("with the limit %d, the task is %v after %d losses, want %d", limit, x.State, n, want)
		}
	}
}

func TestLossLimitIsChecked(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: since.LossLimits - 1})
	if r := s.Step(withLossLimit("t", 2)); r.Code != record.Invalid {
		t.Errorf("below the level: %+v", r)
	}
	for _, limit := range []int32{record.NoLossLimit - 1, record.MaxLossLimit + 1} {
		if r := newestState().Step(withLossLimit("t", limit)); r.Code != record.Invalid {
			t.Errorf("the limit %d: %+v", limit, r)
		}
	}
}

// A worker can begin a task and die before it reports that.
func TestLimitOneCountsUnreportedAttempts(t *testing.T) {
	s := newestState()
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 4})
	s.Step(withLossLimit("once", 1))
	s.Step(withLossLimit("twice", 2))
	s.Step(&record.WorkerLost{Worker: "w", Incarnation: 1, Cause: "its connection broke"})
	s = reloaded(t, s)
	if x := s.Task("once"); x.State != record.Failed || !x.LostTooOften() || !strings.Contains(fmt.Sprint(x.Causes), "worker w was lost") {
		t.Errorf("%+v", x)
	}
	if x := s.Task("twice"); x.State != record.Queued || x.Losses != 0 {
		t.Errorf("%+v", x)
	}
}

func TestRaisedLossLimitKeepsSlotsBusy(t *testing.T) {
	for limit, want := range map[int32]int{0: 3, 20: 17, record.NoLossLimit: 50} {
		s := newestState()
		for i := range 4 {
			s.Step(withLossLimit(fmt.Sprint("t", i), limit))
		}
		n := 0
		for n < 50 && preempt(s) == 4 {
			n++
		}
		if n != want {
			t.Errorf("with the limit %d, %d workers were full, want %d", limit, n, want)
		}
	}
}

// Whatever the limits and the order are, only the task that kills its workers fails.
func TestDeadlyTaskIsSingledOutAmongOtherLimits(t *testing.T) {
	limits := []int32{0, 2, 4, 7, 20, record.NoLossLimit}
	for _, ofDeadly := range limits[:len(limits)-1] {
		for _, ofOthers := range limits {
			for place := range 3 {
				s, deadly := newestState(), fmt.Sprint("t", place)
				for i := range 3 {
					limit := ofOthers
					if i == place {
						limit = ofDeadly
					}
					s.Step(withLossLimit(fmt.Sprint("t", i), limit))
				}
				crashes(t, s, map[string]bool{deadly: true})
				for i := range 3 {
					x, want := s.Task(fmt.Sprint("t", i)), record.Succeeded
					if i == place {
						want = record.Failed
					}
					if x.State != want {
						t.Errorf("%s is deadly with the limit %d, the others have %d: %s is %v after %d losses", deadly, ofDeadly, ofOthers, x.ID, x.State, x.Losses)
					}
				}
			}
		}
	}
}

func TestDeadlyTaskWithoutLimitFailsNoNeighbour(t *testing.T) {
	s := newestState()
	s.Step(withLossLimit("deadly", record.NoLossLimit))
	s.Step(withLossLimit("harmless", 0))
	crashes(t, s, map[string]bool{"deadly": true})
	if x := s.Task("harmless"); x.State == record.Failed || x.Losses != record.SuspectLosses {
		t.Errorf("the neighbour is %v after %d losses", x.State, x.Losses)
	}
}

func TestCopiesAndFoldsInheritLossLimit(t *testing.T) {
	for limit, ofFold := range map[int32]uint32{1: record.DefaultLossLimit, 20: 20} {
		s := newestState()
		x := &record.Task{Options: &record.TaskOptions{FailAfterLosses: limit, RunState: record.RunState{SingledOut: true}}}
		if got := s.copyTask(x, "copy", nil).Options; got.FailAfterLosses != limit || got.SingledOut {
			t.Errorf("the copy has %+v", got)
		}
		if got := (&record.Task{Options: foldOptions(x, "sum")}).LossLimit(); got != ofFold {
			t.Errorf("the fold of a task with the limit %d has %d", limit, got)
		}
	}
}

func TestLoneTaskIsExplained(t *testing.T) {
	s := newestState()
	s.Step(withLossLimit("a", 0))
	s.Step(withLossLimit("b", 0))
	for range record.SuspectLosses {
		preempt(s)
	}
	s.Step(withLossLimit("new", 0))
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 4})
	if got := s.Worker("w").LoneTask(); got != "a" || !s.Task("a").RunsAlone(s.Level) || s.Task("new").RunsAlone(s.Level) {
		t.Errorf("the lone task is %q", got)
	}
	const want = "a worker; the free slots are on one whose task runs alone after lost workers"
	for _, id := range []string{"b", "new"} {
		if got, reason := s.WaitsFor(s.Task(id)), s.WaitReasons().Of(s.Task(id)); !strings.HasPrefix(got, want) || reason != (record.WaitReason{Code: waiting.Busy, Text: want}) {
			t.Errorf("%s waits for %q, %+v", id, got, reason)
		}
	}
	s.Step(&record.DrainWorker{Worker: "w", Drain: true})
	if got := s.WaitsFor(s.Task("new")); got != "a worker, all are busy or draining" {
		t.Errorf("with a draining worker, the task waits for %q", got)
	}
}
