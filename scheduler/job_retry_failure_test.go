package scheduler

import (
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// newFailedBatch returns a scene with the ended job j. Its only task j.0 has a result and a failed
// input.
func newFailedBatch(t *testing.T, level uint64) *scene {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: level})
	s.do(&record.OpenJob{ID: "j"})
	s.do(&record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Inputs: 2})
	s.do(&record.SealJob{ID: "j", Total: 1})
	s.do(&record.Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Permanent, Cause: "failed", InputsDone: 1, Outcome: []byte("results")})
	return s
}

func retryOfBatch() *record.Replace {
	return &record.Replace{Job: "j", Round: 1, Task: "j.0", Last: true, Items: []record.Replacement{{ID: "j.0/1/r1"}}}
}

// wantParked checks the number of parked tasks before and after a restart.
func (s *scene) wantParked(want uint64) {
	s.t.Helper()
	for range 2 {
		if got := parkedByQueue(s.state)[(*record.TaskOptions)(nil).QueueName()]; got != want {
			s.t.Errorf("level %d: %d tasks are parked, want %d", s.state.Level, got, want)
		}
		s.reload()
	}
}

func TestReplacedFailureIsNotParked(t *testing.T) {
	for level, parked := range map[uint64]uint64{since.KeptFailures - 1: 1, since.KeptFailures: 0} {
		s := newFailedBatch(t, level)
		s.wantParked(1)
		s.do(retryOfBatch())
		s.wantParked(parked)
		s.end("j.0/1/r1", record.Permanent)
		s.wantParked(parked + 1)
		s.wait(2 * record.Retention)
		s.wantParked(0)
	}
}

func TestJobKeepsItsRemovedFailure(t *testing.T) {
	for _, removal := range []record.Command{&record.RemoveTask{ID: "j.0"}, &record.PurgeTask{ID: "j.0"}} {
		s := newFailedBatch(t, since.KeptFailures-1)
		s.do(&record.RaiseLevel{Level: since.KeptFailures})
		for range 2 {
			s.do(removal)
			s.wantParked(0)
		}
		if x := s.wantState("j.0", record.Failed); x.Handling != record.Dismissed || string(x.Outcome) != "results" {
			t.Errorf("%T leaves %+v", removal, x)
		}
		s.do(retryOfBatch())
		s.do(&record.Complete{Task: "j.0/1/r1", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, InputsDone: 1})
		s.wantParked(0)
		if j := s.state.Job("j"); j.Done != 2 || j.Failed != 0 || s.state.Task("j.0").Handling != record.Dismissed {
			t.Errorf("after %T, the retry leaves %+v", removal, j)
		}
		s.do(&record.RemoveJob{ID: "j"})
		s.wantParked(0)
		if s.state.Task("j.0") != nil {
			t.Errorf("after %T, the task outlasts the removal of its job", removal)
		}
	}
}

func TestLowerLevelDeletesRemovedFailure(t *testing.T) {
	s := newFailedBatch(t, since.KeptFailures-1)
	s.do(&record.RemoveTask{ID: "j.0"})
	s.wantParked(0)
	s.refused(retryOfBatch(), record.NotFound, "")
}

func TestDismissedTaskCanFailAgain(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: since.KeptFailures})
	s.do(&record.OpenJob{ID: "j"})
	s.do(&record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Inputs: 1})
	s.do(&record.Cancel{ID: "j.0"})
	s.end("j.0", record.Permanent)
	for range 2 {
		s.do(&record.RemoveTask{ID: "j.0"})
		s.wantParked(0)
		s.do(&record.Retry{ID: "j.0"})
		s.end("j.0", record.Permanent)
		s.wantParked(1)
	}
}

// A job of an early release does not count its inputs, and cannot retry them.
func TestRemovalFreesTheIDInOtherJobs(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: since.KeptFailures})
	s.do(&record.OpenJob{ID: "j"})
	for range 2 {
		s.do(&record.Submit{ID: "a", Job: "j", Kind: record.Run})
		s.end("a", record.Permanent)
		s.do(&record.RemoveTask{ID: "a"})
	}
}
