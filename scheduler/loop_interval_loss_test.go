package scheduler

import (
	"math/rand/v2"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The worker compares the store interval and the count too. This is the second check.
func TestStoreOfAnotherWorkingCopyIsALoss(t *testing.T) {
	forEachCase(t, map[string]func(c *record.Complete, earlierStoreInterval uint64){
		"an earlier stretch with the right count": func(c *record.Complete, earlier uint64) { c.StoreInterval = earlier },
		"the right stretch with a task too many":  func(c *record.Complete, _ uint64) { c.WorkingCopy++ },
	}, func(_ *testing.T, s *storeIntervalScene, spoil func(*record.Complete, uint64)) {
		s.beginInRound(5)
		earlier := s.state.WorkingCopyOf(s.state.Head("c0")).StoreInterval
		s.wait(storeEvery)
		s.runToRound(9)
		s.runToStore()
		s.runIn("c0", "c1")
		c := s.reportIn("c2")
		c.Delta = logDelta("outdated")
		spoil(c, earlier)
		s.state.Step(c)
		s.wantRounds(record.Running, 5)
		s.wantLosses(1, "outdated variables of namespace c2")
		s.wantSuccess()
	})
}

func TestFaultOfTheWorkerIsALoss(t *testing.T) {
	forEachCase(t, map[string]record.Status{
		"draft lost": record.WorkingCopyLost, "unfit": record.Unfit, "disturbed": record.Disturbed, "elsewhere": record.Elsewhere,
	}, func(_ *testing.T, s *storeIntervalScene, status record.Status) {
		s.beginInRound(5)
		c := s.reportIn("c1")
		c.Status, c.Cause = status, "no memory"
		s.state.Step(c)
		s.wantRepetition("worker w has lost the variables of namespace c1: no memory")
	})
}

func TestStoreEndsTheLossesInARow(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(2)
		s.loseStoreIntervals(3)
		if x := s.loop(); x.LossesInRow != 3 {
			t.Errorf("before the store, the loop is %+v", x)
		}
		s.wantSuccess()
		if x := s.loop(); x.LossesInRow != 0 || x.Losses != 3 {
			t.Errorf("after the store, the loop is %+v", x)
		}
	})
}

func TestLateReportDoesNotDisturbTheRepeatedRound(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		late := s.reportIn("c1")
		s.loseWorkingCopy()
		s.runToRound(5)
		s.refused(late, record.Stale, "is not the current one")
		s.wantSuccess()
		s.wantLosses(1, "killed")
	})
}

func TestLossLeavesNoResultOfADroppedRound(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.runIn("c1")
		s.loseWorkingCopy()
		for _, task := range s.state.Finished("", "", 100) {
			if strings.HasPrefix(task.ID, "l/") && !strings.HasPrefix(task.ID, "l/r1-") {
				t.Errorf("%s is kept", task.ID)
			}
		}
	})
}

// The tasks that wait for their removal must not run on the committed variables meanwhile.
func TestLostStoreIntervalIsDroppedInPortions(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.do(&record.SetMemory{Bytes: MemoryForSmallWorkBudgets, Node: "n"})
		s.nextEntry()
		s.loseWorkingCopy()
		for left := len(trio) - 1; left >= 0; left-- {
			if x := s.loop(); x.Cells != left || x.State != record.Running || len(s.state.Assigned("w")) > 0 {
				t.Fatalf("the loop is %+v, want %d parts that do not run", x, left)
			}
			s.reload()
			s.nextEntry()
		}
		s.wantRepetition("killed")
	})
}

// A member without variables exists only from its first part of the store interval on, unless a
// layout gives it a home worker. A queue with a limit has no layout.
func TestLossBeforeAMemberExists(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		loop := intervalLoop(9, false)
		loop.Group = []string{"c0", "empty"}
		s.do(&record.SetQueue{Name: record.DefaultQueue, Concurrency: new(uint32(8))})
		s.do(loop)
		s.do(s.logReport(s.state.Head("c0").ID))
		s.do(&record.SetMemory{Bytes: MemoryForSmallWorkBudgets, Node: "n"})
		s.nextEntry()
		c := s.logReport(s.state.Head("empty").ID)
		c.Delta = record.Delta{}
		s.do(c)
		if n := s.state.Namespace("empty"); n != nil {
			t.Fatalf("the member exists already: %+v", n)
		}
		s.loseWorkingCopy()
		s.wantLosses(1, "killed")
	})
}

func TestRestartDuringADropLeavesTheMembersFree(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.do(&record.SetMemory{Bytes: MemoryForSmallWorkBudgets, Node: "n"})
		s.loseWorkingCopy()
		s.reload()
		s.do(&record.SetMemory{})
		s.nextEntry()
		s.call("other", "c1")
		if s.state.Level >= since.SteeredLoops { // the task waits for the rounds that had finished
			s.runToEnd()
			s.wantLog("c1", strings.Replace(logAfter(9), "m4", "m4 other", 1))
			return
		}
		s.runIn("c1", "c1") // the part of round 2, and that task
		s.wantLog("c1", logAfter(1)+" 2 other")
	})
}

func TestReportedWorkingCopiesAreDroppedInPortions(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		large := logDelta(strings.Repeat("x", s.smallWorkBudget()))
		s.runToStore()
		for _, name := range []string{"c1", "c2"} {
			c := s.reportIn(name)
			c.Delta = large
			s.do(c)
		}
		s.loseWorkingCopy()
		if x := s.loop(); x.RunningRound != 9 {
			t.Errorf("one entry has dropped both drafts: %+v", x)
		}
		s.wantRepetition("killed")
	})
}

// A user who sees the failure can resume at once.
func TestLoopFailsOnlyWhenItsStoreIntervalIsDropped(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.do(&record.SetMemory{Bytes: MemoryForSmallWorkBudgets, Node: "n"})
		s.runIn("c0", "c1")
		s.do(asFailure(s.reportIn("c2")))
		s.wantRounds(record.Running, 1)
		s.wantFailureIn(5)
	})
}

// A worker that ends a task itself, for example at its timeout, need not name the working copy.
func TestFailureWithoutAWorkingCopyIsNoLoss(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		c := asFailure(s.reportIn("c1"))
		c.StoreInterval, c.WorkingCopy = 0, 0
		s.do(c)
		s.wantFailureIn(5)
		s.wantLosses(0, "")
	})
}

func TestFailureAfterARepairIsAnOrdinaryOne(t *testing.T) {
	beforeTheDefault(t, func(t *testing.T, s *storeIntervalScene) {
		s.do(intervalLoop(9, false))
		s.do(&record.Retry{ID: s.failInRound(5).ID})
		failed := s.failInRound(2)
		s.runToEnd()
		if x := s.loop(); x.State != record.Failed || x.FailedRound != 0 {
			t.Errorf("the loop is %+v, want a failure that has dropped nothing", x)
		}
		s.do(&record.Retry{ID: failed.ID})
		s.wantSuccess()
	})
}

func TestRetriesDoNotRepeatAFinalFailure(t *testing.T) {
	forEachCase(t, map[string]func(*storeIntervalScene, *record.Complete){
		"the user has cancelled the task": func(s *storeIntervalScene, c *record.Complete) { s.do(&record.Cancel{ID: c.Task}) },
		"the report is refused":           func(_ *storeIntervalScene, c *record.Complete) { c.Outcome = make([]byte, record.MaxOutcome+1) },
	}, func(_ *testing.T, s *storeIntervalScene, makeFinal func(*storeIntervalScene, *record.Complete)) {
		loop := intervalLoop(9, false)
		loop.Task.Retries = 3
		s.do(loop)
		s.runToRound(5)
		c := asFailure(s.reportIn("c1"))
		makeFinal(s, c)
		s.do(c)
		s.wantFailureIn(5)
	})
}

func TestFailureDropsTheStoreInterval(t *testing.T) {
	for name, repair := range map[string]func(id string) record.Command{
		"retry":  func(id string) record.Command { return &record.Retry{ID: id} },
		"resume": func(string) record.Command { return intervalLoop(9, true) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newStoreIntervalScene(t)
			s.do(intervalLoop(9, false))
			failed := s.failInRound(7)
			s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
			s.wantRounds(record.Failed, 1)
			x := s.state.StepDetails("l", nil)
			if x.FailedRound != 7 || len(x.Failed) != 1 || x.Failed[0].ID != failed.ID {
				t.Fatalf("the loop is %+v", x)
			}
			s.wantState(x.CellIDs[0], record.Succeeded) // the results belong to the stored round
			if _, loops := s.state.StepsIn("c0"); len(loops) != 1 || x.CellIDs[1] != failed.ID {
				t.Errorf("readers learn of the loops %q, and the parts are %q", loops, x.CellIDs)
			}
			s.do(repair(failed.ID))
			s.do(intervalLoop(9, false))
			s.runToEnd()
			s.wantRounds(record.Succeeded, 9)
		})
	}
}

// The repeated rounds would send the message again, so its removal must not seem to work.
func TestMessageOfADroppedStoreIntervalIsNotSkipped(t *testing.T) {
	s := newStoreIntervalScene(t)
	s.do(intervalLoop(9, false))
	s.runToRound(4)
	for _, part := range s.heads() {
		s.do(s.run(part))
	}
	message := s.failInRound(4)
	s.refused(&record.PurgeTask{ID: message.ID}, record.Conflict, "without --store-every")
	s.refused(&record.ChangeStep{ID: message.ID, Change: record.SkipMessage}, record.Conflict, "without --store-every")
	s.wantRounds(record.Failed, 1)
}

func TestRetriesRepeatTheStoreInterval(t *testing.T) {
	s := newStoreIntervalScene(t)
	c := intervalLoop(9, false)
	c.Task.Retries = 1
	s.do(c)
	s.failInRound(6)
	s.failInRound(7)
	if x := s.loop(); x.State != record.Running || x.Losses != 2 || !strings.Contains(x.LastLoss, "panic: x") {
		t.Fatalf("the loop is %+v", x)
	}
	s.failInRound(7)
	s.wantRounds(record.Failed, 3)
}

// Whatever is lost, the namespaces show one round between two store intervals, and the loop ends.
func TestLossesChangeNoResult(t *testing.T) {
	const rounds = 25
	for seed := range seeds.Range(30, 300) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		s := newStoreIntervalScene(t)
		if seed%2 == 0 {
			s.do(&record.SetMemory{Bytes: MemoryForSmallWorkBudgets, Node: "n1"})
		}
		s.do(intervalLoop(rounds, false))
		for i := 0; s.loop().State == record.Running; i++ {
			if i == 100_000 {
				t.Fatalf("seed %d: the loop does not end: %+v", seed, s.loop())
			}
			s.disturb(rnd)
			if x := s.state.steps.Get("l"); x != nil && x.StoreInterval.CanBeLost() {
				s.wantRounds(record.Running, x.Done)
			}
		}
		s.wantRounds(record.Succeeded, rounds)
		if err := CheckInvariants(s.state); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// disturb lets one thing happen, which is usually the report of a task.
func (s *storeIntervalScene) disturb(rnd *rand.Rand) {
	list := s.heads()
	switch choice := rnd.IntN(100); {
	case choice < 1:
		s.restartWorker()
	case choice < 2:
		delete(s.workingCopies, trio[rnd.IntN(len(trio))])
	case choice < 10:
		s.reload()
	case choice < 30 || len(list) == 0:
		s.wait(rnd.Int64N(4 * record.Second))
	case choice < 31: // the task runs, but its report is lost
		t := list[rnd.IntN(len(list))]
		s.run(t)
		s.do(&record.Return{Worker: t.Worker, Incarnation: t.Incarnation, Attempts: []record.AttemptRef{{Task: t.ID, Number: t.Attempt}}})
	default:
		s.state.Step(s.run(list[rnd.IntN(len(list))]))
	}
}

func TestDroppedTasksCountAsNoCancellations(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		wantCancelled := func(byUsers, dropped uint64) {
			t.Helper()
			if s.state.Level < since.UncountedDrops {
				byUsers += dropped
			}
			if got := s.state.Counts().Cancelled; got != byUsers {
				t.Errorf("%d tasks count as cancelled, want %d", got, byUsers)
			}
		}
		s.beginInRound(3)
		s.loseWorkingCopy()
		wantCancelled(0, 3)
		s.runToRound(4)
		s.do(&record.Cancel{ID: s.state.Head("c1").ID})
		stopped := s.reportIn("c1")
		stopped.Status = record.Stopped
		s.do(stopped)
		wantCancelled(1, 5)
	})
}
