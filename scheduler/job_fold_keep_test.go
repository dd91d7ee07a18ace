package scheduler

import (
	"reflect"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Each function leaves a live fold task of "a" that is not "a/fold", and returns its ID.
var otherFoldTasks = map[string]func(*scene) string{
	"the retry of the job": func(s *scene) string {
		s.end("a/fold", record.Permanent)
		s.do(&record.Replace{Job: "j", Round: 1, Task: "a/fold", Last: true, Items: []record.Replacement{{ID: "a/fold/r1"}}})
		return "a/fold/r1"
	},
	"a part": func(s *scene) string {
		t := s.wantState("a/fold", record.Running)
		s.do(&record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: "w", Incarnation: 1, Epoch: t.Epoch, Status: record.Permanent,
			Parts: []record.Part{{ID: t.ID}, {ID: "a/0-0/fold"}}})
		s.end("a/0-0/fold", record.Permanent)
		s.end("a/fold", record.Success)
		s.do(&record.Retry{ID: "a/0-0/fold"})
		return "a/0-0/fold"
	},
}

// newFoldScene returns a scene at level 9 in which "a/fold" runs. "a" has a failed input.
func newFoldScene(t *testing.T) *scene {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: since.CountedFolds - 1})
	s.submitA("j")
	s.do(&record.SealJob{ID: "j", Total: 1})
	s.do(&record.Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Permanent, Cause: "failed", InputsDone: 1})
	return s
}

func TestEachFoldTaskKeepsItsResults(t *testing.T) {
	for name, leaveFold := range otherFoldTasks {
		for level, keeps := range map[uint64]bool{since.CountedFolds - 1: false, since.CountedFolds: true} {
			s := newFoldScene(t)
			id := leaveFold(s)
			s.state.Step(&record.RaiseLevel{Level: level})
			if r := mustLoad(s.state.settled()).Step(&record.RemoveTask{ID: "a"}); (r.Code == record.Conflict) != keeps {
				t.Errorf("%s at level %d: the removal of the results gets %+v", name, level, r)
			}
			restarted := mustLoad(s.state.settled())
			s.wait(2 * record.Retention)
			restarted.Advance(s.now)
			if !reflect.DeepEqual(s.state.settled(), restarted.settled()) {
				t.Errorf("%s at level %d: a replica that restarts differs", name, level)
			}
			if got := s.state.InputOf(s.state.Task(id), "a"); (got != nil) != keeps {
				t.Errorf("%s at level %d: the fold gets the results of %v", name, level, got)
			}
			s.end(id, record.Success)
			s.wait(2 * record.Retention)
			if s.state.Task("a") != nil || s.state.live.Check(s.state.tasks) != nil || s.state.live.Any(func(t *record.Task) bool { return t.FoldOf != "" }) {
				t.Errorf("%s at level %d: the results outlast their fold", name, level)
			}
		}
	}
}

func TestJobRetriesNoFoldWithoutResults(t *testing.T) {
	for level, want := range map[uint64]record.Code{since.CountedFolds - 1: record.OK, since.CountedFolds: record.Conflict} {
		s := newFoldScene(t)
		s.end("a/fold", record.Permanent)
		s.do(&record.RemoveTask{ID: "a"})
		s.state.Step(&record.RaiseLevel{Level: level})
		retry := &record.Replace{Job: "j", Round: 1, Task: "a/fold", Last: true, Items: []record.Replacement{{ID: "a/fold/r1"}}}
		if r := s.state.Step(retry); r.Code != want {
			t.Errorf("level %d: %+v, want %v", level, r, want)
		}
	}
}
