package scheduler

import "testing"

const tooLarge = "worker w lacks memory: too large"

// reportShortage lets the first task of c0 end with a shortage.
func (s *stretchScene) reportShortage(status Status) {
	c := s.reportIn("c0")
	c.Status, c.Shortage = status, "too large"
	s.state.Step(c)
	s.reload()
}

// wantNextStretch runs the loop to its next stretch, and checks the stored rounds before it.
func (s *stretchScene) wantNextStretch(afterRound, losses uint64) {
	s.t.Helper()
	s.runUntil(func(x *StepInfo) bool { return x.RunningRound > x.Done+1 && x.StoresBecause == "" })
	s.wantRounds(Running, afterRound)
	s.wantLosses(losses, "")
}

func TestShortageStoresTheStretchAndLosesNothing(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *stretchScene) {
		s.do(stretchedLoop(20, false))
		s.runToRound(4)
		s.reportShortage(Success)
		if got := s.loop().StoresBecause; got != "" {
			t.Errorf("before the end of the round, the loop stores because %q", got)
		}
		s.runToRound(5)
		reason, done := tooLarge, uint64(3+roundsAfterShortage)
		if s.state.Level < heededShortages {
			reason, done = "", 1
		}
		if got := s.loop().StoresBecause; got != reason {
			t.Errorf("the loop stores because %q, want %q", got, reason)
		}
		s.wantNextStretch(done, 0)
		s.wantSuccess()
	})
}

func TestRoundsStayOrdinaryWhileTheShortageLasts(t *testing.T) {
	s := newStretchSceneOfLevel(t, heededShortages)
	s.do(stretchedLoop(30, false))
	for round := uint64(1); round <= 15; round++ {
		s.runToRound(round)
		s.wantRounds(Running, round-1)
		s.reportShortage(Success)
	}
	s.wantNextStretch(14+roundsAfterShortage, 0)
}

func TestLossesForMemoryBecomeRarer(t *testing.T) {
	s := newStretchSceneOfLevel(t, heededShortages)
	s.do(stretchedLoop(40, false))
	s.runToRound(3)
	s.reportShortage(DraftLost)
	s.wantNextStretch(1+roundsAfterShortage, 1)
	s.reportShortage(DraftLost)
	s.wantNextStretch(1+3*roundsAfterShortage, 2)
	s.wantSuccess()
}
