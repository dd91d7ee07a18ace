package scheduler

import (
	"reflect"
	"testing"
)

// Each function leaves a live fold task of "a" that is not "a/fold", and returns its ID.
var otherFoldTasks = map[string]func(*scene) string{
	"the retry of the job": func(s *scene) string {
		s.end("a/fold", Permanent)
		s.do(&Replace{Job: "j", Round: 1, Task: "a/fold", Last: true, Items: []Replacement{{ID: "a/fold/r1"}}})
		return "a/fold/r1"
	},
	"a part": func(s *scene) string {
		t := s.wantState("a/fold", Running)
		s.do(&Complete{Task: t.ID, Attempt: t.Attempt, Worker: "w", Incarnation: 1, Epoch: t.Epoch, Status: Permanent,
			Parts: []Part{{ID: t.ID}, {ID: "a/0-0/fold"}}})
		s.end("a/0-0/fold", Permanent)
		s.end("a/fold", Success)
		s.do(&Retry{ID: "a/0-0/fold"})
		return "a/0-0/fold"
	},
}

// newFoldScene returns a scene at level 9 in which "a/fold" runs. "a" has a failed input.
func newFoldScene(t *testing.T) *scene {
	s := newScene(t, 1)
	s.do(&RaiseLevel{countedFolds - 1})
	s.submitA("j")
	s.do(&SealJob{ID: "j", Total: 1})
	s.do(&Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: Permanent, Cause: "failed", InputsDone: 1})
	return s
}

func TestEachFoldTaskKeepsItsResults(t *testing.T) {
	for name, leaveFold := range otherFoldTasks {
		for level, keeps := range map[uint64]bool{countedFolds - 1: false, countedFolds: true} {
			s := newFoldScene(t)
			id := leaveFold(s)
			s.state.Step(&RaiseLevel{level})
			if r := mustLoad(s.state.settled()).Step(&RemoveTask{"a"}); (r.Code == Conflict) != keeps {
				t.Errorf("%s at level %d: the removal of the results gets %+v", name, level, r)
			}
			restarted := mustLoad(s.state.settled())
			s.wait(2 * Retention)
			restarted.Advance(s.now)
			if !reflect.DeepEqual(s.state.settled(), restarted.settled()) {
				t.Errorf("%s at level %d: a replica that restarts differs", name, level)
			}
			if got := s.state.InputOf(s.state.Task(id), "a"); (got != nil) != keeps {
				t.Errorf("%s at level %d: the fold gets the results of %v", name, level, got)
			}
			s.end(id, Success)
			s.wait(2 * Retention)
			if s.state.Task("a") != nil || len(s.state.live.folds) > 0 {
				t.Errorf("%s at level %d: the results outlast their fold", name, level)
			}
		}
	}
}

func TestJobRetriesNoFoldWithoutResults(t *testing.T) {
	for level, want := range map[uint64]Code{countedFolds - 1: OK, countedFolds: Conflict} {
		s := newFoldScene(t)
		s.end("a/fold", Permanent)
		s.do(&RemoveTask{"a"})
		s.state.Step(&RaiseLevel{level})
		retry := &Replace{Job: "j", Round: 1, Task: "a/fold", Last: true, Items: []Replacement{{ID: "a/fold/r1"}}}
		if r := s.state.Step(retry); r.Code != want {
			t.Errorf("level %d: %+v, want %v", level, r, want)
		}
	}
}
