package scheduler

import (
	"testing"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

const tooLarge = "worker w lacks memory: too large"

// reportShortage lets the first task of c0 end with a shortage.
func (s *storeIntervalScene) reportShortage(status record.Status) {
	c := s.reportIn("c0")
	c.Status, c.Shortage = status, "too large"
	s.state.Step(c)
	s.reload()
}

// wantNextStoreInterval runs the loop to its next store interval, and checks the stored rounds
// before it.
func (s *storeIntervalScene) wantNextStoreInterval(afterRound, losses uint64) {
	s.t.Helper()
	s.runUntil(func(x *record.StepInfo) bool { return x.RunningRound > x.Done+1 && x.StoresBecause == "" })
	s.wantRounds(record.Running, afterRound)
	s.wantLosses(losses, "")
}

func TestShortageStoresTheIntervalAndLosesNothing(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.do(intervalLoop(20, false))
		s.runToRound(4)
		s.reportShortage(record.Success)
		if got := s.loop().StoresBecause; got != "" {
			t.Errorf("before the end of the round, the loop stores because %q", got)
		}
		s.runToRound(5)
		reason, done := tooLarge, uint64(3+loops.RoundsAfterShortage)
		if s.state.Level < since.HeededShortages {
			reason, done = "", 1
		}
		if got := s.loop().StoresBecause; got != reason {
			t.Errorf("the loop stores because %q, want %q", got, reason)
		}
		s.wantNextStoreInterval(done, 0)
		s.wantSuccess()
	})
}

func TestRoundsStayOrdinaryWhileTheShortageLasts(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.HeededShortages)
	s.do(intervalLoop(30, false))
	for round := uint64(1); round <= 15; round++ {
		s.runToRound(round)
		s.wantRounds(record.Running, round-1)
		s.reportShortage(record.Success)
	}
	s.wantNextStoreInterval(14+loops.RoundsAfterShortage, 0)
}

func TestLossesForMemoryBecomeRarer(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.HeededShortages)
	s.do(intervalLoop(40, false))
	s.runToRound(3)
	s.reportShortage(record.WorkingCopyLost)
	s.wantNextStoreInterval(1+loops.RoundsAfterShortage, 1)
	s.reportShortage(record.WorkingCopyLost)
	s.wantNextStoreInterval(1+3*loops.RoundsAfterShortage, 2)
	s.wantSuccess()
}
