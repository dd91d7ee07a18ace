package scheduler

import "testing"

// newFailedBatch returns a scene with the ended job j. Its only task j.0 has a result and a failed input.
func newFailedBatch(t *testing.T, level uint64) *scene {
	s := newScene(t, 1)
	s.do(&RaiseLevel{level})
	s.do(&OpenJob{ID: "j"})
	s.do(&Submit{ID: "j.0", Job: "j", Kind: Run, Inputs: 2})
	s.do(&SealJob{ID: "j", Total: 1})
	s.do(&Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: Permanent, Cause: "failed", InputsDone: 1, Outcome: []byte("results")})
	return s
}

func retryOfBatch() *Replace {
	return &Replace{Job: "j", Round: 1, Task: "j.0", Last: true, Items: []Replacement{{ID: "j.0/1/r1"}}}
}

// wantParked checks the number of parked tasks before and after a restart.
func (s *scene) wantParked(want uint64) {
	s.t.Helper()
	for range 2 {
		if got := s.state.retention.parked.byQueue[(*TaskOptions)(nil).queue()]; got != want {
			s.t.Errorf("level %d: %d tasks are parked, want %d", s.state.Level, got, want)
		}
		s.reload()
	}
}

func TestReplacedFailureIsNotParked(t *testing.T) {
	for level, parked := range map[uint64]uint64{keptFailures - 1: 1, keptFailures: 0} {
		s := newFailedBatch(t, level)
		s.wantParked(1)
		s.do(retryOfBatch())
		s.wantParked(parked)
		s.end("j.0/1/r1", Permanent)
		s.wantParked(parked + 1)
		s.wait(2 * Retention)
		s.wantParked(0)
	}
}

func TestJobKeepsItsRemovedFailure(t *testing.T) {
	for _, removal := range []Command{&RemoveTask{ID: "j.0"}, &PurgeTask{ID: "j.0"}} {
		s := newFailedBatch(t, keptFailures-1)
		s.do(&RaiseLevel{keptFailures})
		for range 2 {
			s.do(removal)
			s.wantParked(0)
		}
		if x := s.wantState("j.0", Failed); x.Handling() != Dismissed || string(x.Outcome) != "results" {
			t.Errorf("%T leaves %+v", removal, x)
		}
		s.do(retryOfBatch())
		s.do(&Complete{Task: "j.0/1/r1", Attempt: 1, Worker: "w", Incarnation: 1, Status: Success, InputsDone: 1})
		s.wantParked(0)
		if j := s.state.Job("j"); j.Done != 2 || j.Failed != 0 || s.state.Task("j.0").Handling() != Dismissed {
			t.Errorf("after %T, the retry leaves %+v", removal, j)
		}
		s.do(&RemoveJob{ID: "j"})
		s.wantParked(0)
		if s.state.Task("j.0") != nil {
			t.Errorf("after %T, the task outlasts the removal of its job", removal)
		}
	}
}

func TestLowerLevelDeletesRemovedFailure(t *testing.T) {
	s := newFailedBatch(t, keptFailures-1)
	s.do(&RemoveTask{ID: "j.0"})
	s.wantParked(0)
	s.refused(retryOfBatch(), NotFound, "")
}

func TestDismissedTaskCanFailAgain(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{keptFailures})
	s.do(&OpenJob{ID: "j"})
	s.do(&Submit{ID: "j.0", Job: "j", Kind: Run, Inputs: 1})
	s.do(&Cancel{ID: "j.0"})
	s.end("j.0", Permanent)
	for range 2 {
		s.do(&RemoveTask{ID: "j.0"})
		s.wantParked(0)
		s.do(&Retry{ID: "j.0"})
		s.end("j.0", Permanent)
		s.wantParked(1)
	}
}

// A job of an early release does not count its inputs, and cannot retry them.
func TestRemovalFreesTheIDInOtherJobs(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{keptFailures})
	s.do(&OpenJob{ID: "j"})
	for range 2 {
		s.do(&Submit{ID: "a", Job: "j", Kind: Run})
		s.end("a", Permanent)
		s.do(&RemoveTask{ID: "a"})
	}
}
