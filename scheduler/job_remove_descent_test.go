package scheduler

import (
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// newSimScene returns a farm at a level, in which the job "sim" is open.
func newSimScene(t *testing.T, level uint64) *scene {
	s := newStepScene(t)
	s.state.Step(&record.RaiseLevel{Level: level})
	s.do(&record.OpenJob{ID: "sim"})
	return s
}

// spawn lets a running private task succeed with the subtask ID/0.
func (s *scene) spawn(id string) {
	s.t.Helper()
	t := s.wantState(id, record.Running)
	s.do(&record.Complete{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: record.Success,
		Submits: []*record.Submit{{ID: id + "/0", Kind: record.Run}}})
}

// removeSim ends the job, and removes it at a level, after a restart.
func (s *scene) removeSim(level uint64) record.Code {
	s.t.Helper()
	s.do(&record.CancelJob{ID: "sim"})
	s.state.Step(&record.RaiseLevel{Level: level})
	s.reload()
	return s.state.Step(&record.RemoveJob{ID: "sim"}).Code
}

func TestRemovalOfAJobSparesALoop(t *testing.T) {
	const before, now = since.RecordedDescent - 1, since.RecordedDescent
	for _, c := range []struct{ created, removed uint64 }{{before, before}, {before, now}, {now, now}} {
		s := newSimScene(t, c.created)
		loop := loopOf(2, false)
		loop.ID = "sim.1"
		s.do(loop)
		failed := s.heads()[0].ID
		s.end(failed, record.Permanent)
		s.runHeads()
		if code := s.removeSim(c.removed); code != record.OK {
			t.Fatalf("%+v: the answer is %v", c, code)
		}
		if stays := s.state.Task(failed) != nil; stays != (c.removed == now) {
			t.Errorf("%+v: the failed part stays: %t", c, stays)
		}
	}
}

func TestRemovalOfAJobWaitsForNoForeignMessage(t *testing.T) {
	for level, want := range map[uint64]record.Code{since.RecordedDescent - 1: record.Conflict, since.RecordedDescent: record.OK} {
		s := newSimScene(t, since.RecordedDescent-1)
		s.do(&record.Submit{ID: "sim.1", Namespace: "c0", Kind: record.Run})
		s.do(s.logReport("sim.1", "c1"))
		if got := s.removeSim(level); got != want {
			t.Errorf("level %d: the answer is %v, want %v", level, got, want)
		}
		s.wantState("sim.1/0", record.Running)
	}
}

// The level rises between the subtasks of the job's own input and their subtasks.
func TestRemovalOfAJobTakesOnlyItsOwnSubtasks(t *testing.T) {
	s := newSimScene(t, since.RecordedDescent-1)
	s.do(&record.Submit{ID: "sim.0", Job: "sim", Kind: record.Run})
	s.spawn("sim.0")
	s.do(&record.RaiseLevel{Level: since.RecordedDescent})
	s.do(&record.OpenJob{ID: "other"})
	for _, c := range []*record.Submit{{ID: "sim.1", Job: "sim"}, {ID: "sim.2"}, {ID: "sim.3", Job: "other"}} {
		c.Kind = record.Run
		s.do(c)
		s.spawn(c.ID)
	}
	goes := map[string]bool{"sim.0/0": true, "sim.1/0": true, "sim.2/0": false, "sim.3/0": false}
	for id := range goes {
		s.spawn(id)
		s.end(id+"/0", record.Permanent)
	}
	s.do(&record.PurgeTask{ID: "sim.2"})
	if code := s.removeSim(since.RecordedDescent); code != record.OK {
		t.Fatalf("the answer is %v", code)
	}
	for child, want := range goes {
		for _, id := range []string{child, child + "/0"} {
			if isGone := s.state.Task(id) == nil; isGone != want {
				t.Errorf("%s is gone: %t", id, isGone)
			}
		}
	}
}

func TestNoPartHidesALoop(t *testing.T) {
	for level, want := range map[uint64]bool{since.RecordedDescent - 1: true, since.RecordedDescent: false} {
		s := newSimScene(t, level)
		loop := loopOf(1, false)
		loop.ID = "sim.1"
		s.do(loop)
		s.do(&record.Submit{ID: "sim.0", Job: "sim", Kind: record.Run})
		x := s.wantState("sim.0", record.Running)
		parts := []record.Part{{ID: "sim.0", Span: record.Span{First: 0, Count: 1}}, {ID: "sim.1", Span: record.Span{First: 1, Count: 1}}}
		s.do(&record.Complete{Task: x.ID, Attempt: x.Attempt, Worker: x.Worker, Incarnation: x.Incarnation, Status: record.Success, Yield: &record.Yield{Parts: parts}})
		if hides := s.state.Task("sim.1") != nil; hides != want {
			t.Errorf("level %d: a part has the ID of the loop: %t", level, hides)
		}
	}
}
