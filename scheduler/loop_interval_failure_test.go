package scheduler

import (
	"testing"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// failingLoop returns a scene whose loop has 40 rounds, and runs the tasks of a round.
func failingLoop(t *testing.T, retries uint32, round uint64) *storeIntervalScene {
	s := newDefaultScene(t)
	c := loopOf(40, false)
	c.Task.Retries = retries
	s.do(c)
	s.runToRound(round)
	return s
}

// wantFailedAfter checks that the loop ends with one failed task, and that its members show a
// round.
func (s *storeIntervalScene) wantFailedAfter(done uint64, failed *record.Task) {
	s.t.Helper()
	s.runToEnd()
	s.wantRounds(record.Failed, done)
	if x := s.state.StepDetails("l", nil); len(x.Failed) != 1 || x.Failed[0].ID != failed.ID || x.RunningRound != done || x.Losses != 0 {
		s.t.Fatalf("the loop is %+v, want only the failure of %s", x, failed.ID)
	}
}

func TestLoopCatchesUpToItsFailure(t *testing.T) {
	for name, repair := range map[string]func(id string) record.Command{
		"retry":  func(id string) record.Command { return &record.Retry{ID: id} },
		"resume": func(string) record.Command { return loopOf(40, true) },
	} {
		t.Run(name, func(t *testing.T) {
			s := failingLoop(t, 0, 17)
			failed := s.failInRound(17)
			s.wantFailedAfter(16, failed)
			s.do(repair(failed.ID))
			if a, b := s.state.Head("c0").Attempt, s.state.Head(failed.Namespace).Attempt; a != 1 || b != 2 {
				t.Errorf("the parts have the attempts %d and %d, want 1, and 2 for the one that has failed", a, b)
			}
			s.wantSuccess()
		})
	}
}

func TestFirstFailureOutlastsThoseOfTheRepeatedRounds(t *testing.T) {
	s := failingLoop(t, 0, 17)
	first := s.failInRound(17)
	s.failInRound(12)
	s.failInRound(3)
	s.wantFailedAfter(16, first)
}

func TestLoopGivesUpCatchingUpAtARoundThatAlwaysFails(t *testing.T) {
	s := failingLoop(t, 0, 33)
	first := s.failInRound(33)
	failures := 0
	for ; s.loop().State == record.Running && failures < 100; failures++ {
		s.runUntil(func(x *record.StepInfo) bool { return x.RunningRound == 20 })
		if s.loop().State == record.Running {
			s.failInRound(20)
		}
	}
	s.wantFailedAfter(19, first)
	if failures > 20 {
		t.Errorf("the loop has failed %d times", failures)
	}
}

func TestVoteInARepeatedRoundHidesNoFailure(t *testing.T) {
	s := failingLoop(t, 0, 17)
	failed := s.failInRound(17)
	s.runToRound(5)
	for _, name := range trio {
		c := s.reportIn(name)
		c.VotesToStop = true
		s.do(c)
	}
	s.wantFailedAfter(16, failed)
}

func TestStopBeforeAFailureCostsNoRound(t *testing.T) {
	s := failingLoop(t, 0, 17)
	s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
	s.wantFailedAfter(16, s.failInRound(17))
}

func TestStoppedLoopCatchesUp(t *testing.T) {
	s := failingLoop(t, 0, 17)
	failed := s.failInRound(17)
	s.runToRound(6)
	s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
	s.wantFailedAfter(16, failed)
}

func TestFailureInAStoreIntervalUsesOneRetry(t *testing.T) {
	for _, retries := range []uint32{1, 3} {
		s := failingLoop(t, retries, 17)
		member := s.failInRound(17).Namespace
		s.runUntil(func(x *record.StepInfo) bool { return x.Done == 16 })
		s.wantRounds(record.Running, 16)
		attempts := uint32(1)
		for ; s.state.Head(member) != nil; s.wait(minute) {
			attempts++
			if got := s.state.Head(member).Attempt; got != attempts {
				t.Fatalf("attempt %d has the number %d", attempts, got)
			}
			s.do(asFailure(s.reportIn(member)))
		}
		if attempts != retries+1 {
			t.Errorf("the part has had %d attempts with %d retries", attempts, retries)
		}
	}
}

func TestRoundsAfterARetryAreOrdinaryForAWhile(t *testing.T) {
	s := failingLoop(t, 1, 17)
	s.failInRound(17)
	s.runToRound(17 + loops.RoundsAfterFailure + 3)
	s.wantRounds(record.Running, 17+loops.RoundsAfterFailure)
	s.wantSuccess()
	s.wantLosses(0, "")
}

func TestMessageOfADroppedStoreIntervalCanBeSkipped(t *testing.T) {
	s := failingLoop(t, 0, 4)
	s.runIn(trio...)
	message := s.failInRound(4)
	s.wantFailedAfter(3, message)
	s.refused(&record.PurgeTask{ID: message.ID}, record.Conflict, "--force")
	s.do(&record.ChangeStep{ID: message.ID, Change: record.SkipMessage})
	s.runIn(trio...)
	s.do(asFailure(s.reportIn(message.Namespace)))
	s.runUntil(func(x *record.StepInfo) bool { return x.Done == 4 })
	s.wantLog(message.Namespace, logAfter(3)+" 4")
}

func TestLoopCannotEndBeforeItsFailure(t *testing.T) {
	s := failingLoop(t, 0, 17)
	failed := s.failInRound(17)
	s.runToRound(6)
	s.refused(loopOf(16, false), record.Conflict, "has reached round 17")
	s.wantFailedAfter(16, failed)
	s.refused(loopOf(16, true), record.Conflict, "has reached round 17")
}

func TestSteeringChangesNoRoundThatALoopRepeats(t *testing.T) {
	for _, setsInRound := range []uint64{17, 6} {
		s := failingLoop(t, 0, 17)
		var failed *record.Task
		if setsInRound < 17 {
			failed = s.failInRound(17)
			s.runToRound(setsInRound)
		}
		d := record.Delta{Put: []record.Item{{Key: "v/log", Value: []byte("set")}}}
		s.do(&record.Submit{ID: "set", Namespace: "c0", Kind: record.Patch, Body: d.Encode()})
		if failed == nil {
			failed = s.failInRound(17)
		}
		s.runUntil(func(x *record.StepInfo) bool { return x.Done > 1 })
		if x := s.loop(); x.Done != 16 {
			t.Fatalf("the loop has stored round %d, want 16", x.Done)
		}
		s.runToEnd()
		s.wantState(failed.ID, record.Failed)
		s.wantLog("c0", "set")
		s.wantSteering("before round 17, a set has changed log in c0")
	}
}
