package scheduler

import (
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// forBothKindsOfRounds runs a test with a loop that stores each round, and with one that has store
// intervals.
func forBothKindsOfRounds(t *testing.T, test func(s *storeIntervalScene, loop *record.OpenStep)) {
	for name, every := range map[string]int64{"ordinary rounds": 1, "stretches": storeEvery} {
		t.Run(name, func(t *testing.T) {
			s := newStoreIntervalSceneOfLevel(t, since.CutRounds)
			loop := loopOf(9, false)
			loop.StoreEvery = every
			test(s, loop)
			if err := CheckInvariants(s.state); err != nil {
				t.Error(err)
			}
		})
	}
}

// ordinaryLoop returns a loop whose interval is shorter than any round.
func ordinaryLoop() *record.OpenStep {
	c := loopOf(9, false)
	c.StoreEvery = 1
	return c
}

// stateAfterCut returns the state of a loop of forBothKindsOfRounds after the cut of a round that
// has started.
func stateAfterCut(loop *record.OpenStep) record.TaskState {
	if loop.StoreEvery == storeEvery {
		return record.Cancelled
	}
	return record.Failed
}

func (s *storeIntervalScene) stopLoop() { s.do(&record.ChangeStep{ID: "l", Change: record.StopStep}) }

// cutRound stops the loop twice, and lets the grace pass.
func (s *storeIntervalScene) cutRound() {
	s.stopLoop()
	s.do(&record.ChangeStep{ID: "l", Change: record.CutRound})
	s.reload()
	s.wait(cutGrace)
}

// interruptCancelled lets the worker report that it has interrupted the cancelled tasks.
func (s *storeIntervalScene) interruptCancelled() {
	for _, t := range s.heads() {
		if t.State == record.Running && t.Cancelling {
			c := s.logReport(t.ID)
			c.Status, c.Delta = record.Stopped, record.Delta{}
			s.do(c)
		}
	}
}

func (s *storeIntervalScene) loseWorker() {
	s.do(&record.WorkerLost{Worker: "w", Incarnation: s.incarnation})
}

// continueLoop is like "farm task retry".
func (s *storeIntervalScene) continueLoop() {
	s.t.Helper()
	c, r := s.state.RetryOfLoop("l", "")
	if r.Code != record.OK {
		s.t.Fatal(r.Detail)
	}
	s.do(c)
}

func TestCutRoundNeedsTheLevel(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.CutRounds-1)
	s.beginInRound(3)
	s.refused(&record.ChangeStep{ID: "l", Change: record.CutRound}, record.Invalid, "unknown change")
}

func TestCutKeepsTheRoundsBeforeAHangingOne(t *testing.T) {
	forBothKindsOfRounds(t, func(s *storeIntervalScene, loop *record.OpenStep) {
		s.do(loop)
		s.runToRound(5)
		s.cutRound()
		s.interruptCancelled()
		s.runToEnd()
		s.wantRounds(stateAfterCut(loop), 4)
		s.continueLoop()
		s.wantSuccess()
	})
}

// Each task succeeds before its worker hears of the cancellation, as the messages of an endless
// exchange do.
func TestCutReachesTasksThatAriseLater(t *testing.T) {
	forBothKindsOfRounds(t, func(s *storeIntervalScene, loop *record.OpenStep) {
		s.do(loop)
		s.runToRound(5)
		s.cutRound()
		s.runToEnd()
		if x := s.loop(); x.State != stateAfterCut(loop) || x.Done != 4 || x.Cutting {
			s.t.Fatalf("the loop is %+v, want it to rest after round 4", x)
		}
		s.continueLoop()
		s.wantSuccess()
	})
}

func TestCutSparesARoundThatEndsSoon(t *testing.T) {
	forBothKindsOfRounds(t, func(s *storeIntervalScene, loop *record.OpenStep) {
		s.do(loop)
		s.runToRound(5)
		s.stopLoop()
		s.do(&record.ChangeStep{ID: "l", Change: record.CutRound})
		s.runToEnd()
		s.wantRounds(record.Cancelled, 5)
		s.do(loop)
		s.wait(cutGrace)
		s.wantSuccess()
	})
}

func TestRepeatedStopCutsNothing(t *testing.T) {
	forBothKindsOfRounds(t, func(s *storeIntervalScene, loop *record.OpenStep) {
		s.do(loop)
		s.runToRound(5)
		s.stopLoop()
		s.stopLoop()
		s.wait(cutGrace)
		s.interruptCancelled()
		s.runToEnd()
		s.wantRounds(record.Cancelled, 5)
	})
}

func TestFurtherStopsLetALoopCatchUp(t *testing.T) {
	for _, change := range []record.StepChange{record.StopStep, record.CutRound} {
		s := newStoreIntervalSceneOfLevel(t, since.CutRounds)
		s.beginInRound(7)
		s.cutRound()
		s.runToRound(3)
		s.do(&record.ChangeStep{ID: "l", Change: change})
		s.runToRound(4)
		s.wait(cutGrace)
		s.runToEnd()
		s.wantRounds(record.Cancelled, 6)
	}
}

// Random code can hang in a round that has ended before.
func TestCutWhileALoopCatchesUp(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.CutRounds)
	s.beginInRound(7)
	s.cutRound()
	s.runToRound(5)
	s.cutRound()
	s.runToEnd()
	s.wantRounds(record.Cancelled, 4)
	s.continueLoop()
	s.wantSuccess()
}

func TestCutLetsAStoreEnd(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.CutRounds)
	s.beginInRound(5)
	s.stopLoop()
	s.runToStore()
	s.cutRound()
	s.interruptCancelled()
	s.runToEnd()
	s.wantRounds(record.Cancelled, 5)
	s.wantLosses(0, "")
}

func TestCutIsRefusedWhileTheLoopCannotStore(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.CutRounds)
	s.beginInRound(5)
	s.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(true)})
	s.refused(&record.ChangeStep{ID: "l", Change: record.CutRound}, record.Conflict, "farm queue resume default")
}

func TestCutWaitsForTheEndOfAFastPath(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.CutRounds)
	s.mayUseFastPath = true
	s.do(intervalLoop(fastPathLoopRounds, false))
	s.runToEnd()
	s.cutRound()
	s.endFastPath(7, record.FastPathEnd{})
	s.wantFastPathFrom(2)
	if v := s.fastPath(); v.Last != 6 || v.EndsWithRound {
		t.Fatalf("the loop catches up with the sprint %+v", v)
	}
	s.endFastPath(6, record.FastPathEnd{Superstep: 1})
	s.runToEnd()
	s.wantRounds(record.Cancelled, 6)
}

func TestLoopWithoutAWorkerStopsAtOnce(t *testing.T) {
	forBothKindsOfRounds(t, func(s *storeIntervalScene, loop *record.OpenStep) {
		loop.Task.Options = &record.TaskOptions{Needs: []string{"label:gpu"}}
		s.do(loop)
		s.stopLoop()
		s.reload()
		s.wantRounds(record.Cancelled, 0)
		loop.Task.Options = nil
		s.do(loop)
		s.wantSuccess()
	})
}

func TestLoopThatHasLostItsWorkerStopsAtItsStoredRound(t *testing.T) {
	for name, events := range map[string][]func(*storeIntervalScene){
		"before the stop": {(*storeIntervalScene).loseWorker, (*storeIntervalScene).stopLoop},
		"after the stop":  {(*storeIntervalScene).stopLoop, (*storeIntervalScene).loseWorker},
	} {
		t.Run(name, func(t *testing.T) {
			forBothKindsOfRounds(t, func(s *storeIntervalScene, loop *record.OpenStep) {
				s.do(loop)
				s.runToRound(5)
				stored, part := s.loop().Done, s.state.Head("c0").ID
				for _, event := range events {
					event(s)
				}
				s.reload()
				s.wantRounds(record.Cancelled, stored)
				s.restartWorker()
				s.do(loop)
				s.runToRound(5)
				if s.state.Head("c0").ID == part {
					s.t.Errorf("a late report of %s could pass for the new part", part)
				}
				s.wantSuccess()
			})
		})
	}
}

// Some namespaces already show the round, so the loop must not count as stopped between two rounds.
func TestStopWithoutAWorkerFailsARoundThatIsHalfDone(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.CutRounds)
	s.do(ordinaryLoop())
	s.runToRound(5)
	s.runIn("c0")
	s.loseWorker()
	s.stopLoop()
	if x := s.loop(); x.State != record.Failed || x.Done != 4 {
		t.Fatalf("the loop is %+v", x)
	}
	s.restartWorker()
	s.continueLoop()
	s.wantSuccess()
}

func TestRoundThatIsHalfDoneOutlastsARestartOfItsWorker(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.CutRounds)
	s.do(ordinaryLoop())
	s.runToRound(5)
	s.runIn("c0")
	s.stopLoop()
	s.loseWorker()
	s.restartWorker()
	s.runToEnd()
	s.wantRounds(record.Cancelled, 5)
}
