package scheduler

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestEventsThatEndAStoreInterval(t *testing.T) {
	for name, x := range map[string]struct {
		event func(*storeIntervalScene)
		state record.TaskState
	}{
		"the time is over":     {func(s *storeIntervalScene) { s.wait(60 * record.Second) }, record.Running},
		"a stop":               {func(s *storeIntervalScene) { s.do(&record.ChangeStep{ID: "l", Change: record.StopStep}) }, record.Cancelled},
		"the flag is left out": {func(s *storeIntervalScene) { s.do(loopOf(100, false)) }, record.Running},
		"the worker will leave": {func(s *storeIntervalScene) {
			s.do(&record.WorkerOffers{Worker: "w", Incarnation: s.incarnation, Offer: record.Offer{Ends: s.now + record.Second}})
		}, record.Running},
		"all vote": {func(s *storeIntervalScene) {
			for _, part := range s.heads() {
				c := s.run(part)
				c.VotesToStop = true
				s.do(c)
			}
		}, record.Succeeded},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStoreIntervalScene(t)
			s.do(intervalLoop(100, false))
			s.runToRound(5)
			x.event(s)
			s.runUntil(func(x *record.StepInfo) bool { return x.Done > 1 })
			s.wantRounds(x.state, 5)
		})
	}
}

func TestFilesEndAStoreInterval(t *testing.T) {
	s := newBank(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.StoredIntervals})
	has := append(slices.Clone(runsEverything), "level:10", "level:9")
	slices.Sort(has)
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Node: "n1", Incarnation: 2, Slots: 9, Has: has})
	s.want(record.OK, "", uploadOf("frame"))
	s.want(record.OK, "", &record.OpenStep{ID: "l", Group: []string{"plate"}, Rounds: 9, StoreEvery: record.Second, Task: methodCall("", "", "A.Pay", "v1")})
	for _, c := range []record.Complete{{}, {}, {Files: ManifestOf("frame")}, {}} { // the last one stores
		task := s.state.Head("plate")
		d := s.state.WorkingCopyOf(task)
		c.Status, c.StoreInterval, c.WorkingCopy = record.Success, d.StoreInterval, d.Count
		s.report(task.ID, c)
	}
	if x := s.state.StepInfo("l", nil); x.Done != 3 || x.RunningRound != 4 {
		t.Errorf("the loop is %+v, want three stored rounds", x)
	}
}

func TestOnlyStoredRoundsLeaveTheGroup(t *testing.T) {
	s := newStoreIntervalScene(t)
	s.do(intervalLoop(9, false))
	s.runToRound(4)
	s.sendsTo = "outside"
	s.runUntil(func(*record.StepInfo) bool { return s.state.Head("outside") != nil })
	s.wantLog("c0", logAfter(3)+" 4")
	s.runToRound(8)
	if got := s.loop().StoresBecause; !strings.Contains(got, "leave the group") {
		t.Errorf("the loop stores because %q", got)
	}
	s.runToEnd()
	s.wantRounds(record.Succeeded, 9)
}

// wantInterval checks the length of the store interval that has just begun, and runs it to its
// store.
func (s *storeIntervalScene) wantInterval(length int64) {
	s.t.Helper()
	done := s.loop().Done
	s.waitAsShortRounds(length - 1)
	s.runToRound(done + 2)
	s.wantRounds(record.Running, done)
	s.wait(1)
	s.runToRound(done + 3)
	s.wantRounds(record.Running, done+2)
}

// loseStoreIntervals loses some store intervals in a row, and runs the loop to the beginning of the
// next one.
func (s *storeIntervalScene) loseStoreIntervals(count int) {
	s.t.Helper()
	for range count {
		s.loseWorkingCopy()
		s.runToRound(s.loop().Done + 2)
	}
}

func TestLossHalvesTheInterval(t *testing.T) {
	type row struct {
		losses int
		want   int64
	}
	forEachCase(t, map[string]row{
		"no loss":    {0, storeEvery},
		"one loss":   {1, storeEvery / 2},
		"two losses": {2, storeEvery / 4},
	}, func(_ *testing.T, s *storeIntervalScene, x row) {
		s.beginInRound(2)
		s.loseStoreIntervals(x.losses)
		s.wantInterval(x.want)
	})
}

func TestStoreDoublesTheIntervalUpToTheFlag(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(intervalLoop(100, false))
		s.runToRound(2)
		s.loseStoreIntervals(2)
		s.wantInterval(storeEvery / 4)
		s.wantInterval(storeEvery / 2)
		s.wantInterval(storeEvery)
		s.wantInterval(storeEvery)
	})
}

// The resumption may bring other code, whose faults only an ordinary round explains.
func TestFirstRoundAfterAResumptionIsOrdinary(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(3)
		s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
		s.runToEnd()
		s.do(intervalLoop(9, true))
		s.runToRound(8)
		s.wantRounds(record.Running, 4)
	})
}

func TestCommandWithoutTheFlagEndsTheStoreIntervals(t *testing.T) {
	beforeTheDefault(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(3)
		s.do(loopOf(9, false))
		s.runToRound(5)
		s.runIn("c0")
		s.wantLog("c0", logAfter(4)+" 5")
	})
}

// The round waits for its first part here, which a stop takes back in a loop without store
// intervals.
func TestStopBetweenTwoRoundsKeepsTheStoreInterval(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(4)
		s.runIn("c0", "c1", "c2", "c0", "c1")
		s.state.useUpWorkBudgets()
		s.runIn("c2")
		s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
		s.runToEnd()
		s.wantRounds(record.Cancelled, 5)
	})
}

func TestFullMemoryEndsAStoreInterval(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.runIn(trio...) // the parts, whose messages would wait for memory
		s.do(&record.SetMemory{Bytes: 1, Node: "n"})
		s.runUntil(func(x *record.StepInfo) bool { return x.RunningRound > 5 })
		s.wantRounds(record.Running, 5)
		s.do(&record.SetMemory{})
		s.wait(record.Second)
		s.wantSuccess()
	})
}

func TestLossNamesTheFullMemory(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.do(&record.SetMemory{Bytes: 1, Node: "n"})
		s.do(s.reportWithMessages(10))
		s.do(&record.SetMemory{})
		s.wait(firstMemoryWait)
		if s.state.Level < since.NamedDiscards {
			s.wantRepetition("the worker that had namespace c0 was lost or takes no more tasks")
			return
		}
		s.wantRepetition("the farm's memory was too full for the messages of namespace c0")
	})
}

func TestWorkerOfAnEarlierLevelGetsNoTaskOfTheLoop(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.incarnation++
		s.do(&record.WorkerUp{Worker: "w", Node: "w", Incarnation: s.incarnation, Slots: 8, Has: []string{"level:9"}})
		s.do(intervalLoop(9, false))
		if list := s.state.Assigned("w"); len(list) > 0 {
			t.Fatalf("the worker has got %s", list[0].ID)
		}
		s.restartWorker()
		s.wantSuccess()
	})
}

// Such a message may need another worker than the one with the working copy, or wait for a long
// time.
func TestUnsuitableMessageWaitsForAStore(t *testing.T) {
	forEachCase(t, map[string]*record.TaskOptions{
		"other resources": {Requires: &record.Requirements{Amounts: resources.Amounts{CPUs: 2}}},
		"a further need":  {Needs: []string{"label:disk=ssd"}},
		"a dependency":    {Timing: record.Timing{After: []string{"init-c0"}, AfterWhen: record.AllFinished}},
		"an import":       {Sharing: importing([]string{"other"}, nil)},
	}, func(_ *testing.T, s *storeIntervalScene, options *record.TaskOptions) {
		s.beginInRound(5)
		s.wantStoreBeforeMessage(options.Clone())
	})
}

// The working copy is in the process of the methods, and a cell runs in another process.
func TestMessageOfAnotherKindWaitsForAStore(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(s.loopOfMethods(9))
		s.runToRound(5)
		s.wantStoreBeforeMessage(nil)
	})
}

// wantStoreBeforeMessage lets c0 send a cell with some options in round 5, and checks that all
// members are stored when that message starts.
func (s *storeIntervalScene) wantStoreBeforeMessage(options *record.TaskOptions) {
	s.t.Helper()
	c := s.reportIn("c0")
	message := &record.Submit{ID: c.Task + "/1", Namespace: "c1", Kind: record.Run, Body: []byte("m5"), Options: options}
	c.Submits = []*record.Submit{message}
	s.do(c)
	s.runIn("c1", "c2")
	s.runUntil(func(*record.StepInfo) bool { return s.state.Task(message.ID).State == record.Running })
	s.wantState(message.ID, record.Running)
	for _, name := range trio {
		s.wantLog(name, logAfter(4)+" 5")
	}
}

func TestMessageWithTheNeedsOfThePartsRunsOnTheWorkingCopy(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		loop := s.loopOfMethods(9) // its messages get the architecture of the program as a need
		loop.Task.Options.Requires = &record.Requirements{Amounts: resources.Amounts{CPUs: 1}}
		s.do(loop)
		s.runToRound(8)
		s.wantRounds(record.Running, 1)
		s.wantSuccess()
	})
}

func TestFilesDoNotHideAMessageThatLeavesTheGroup(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(s.loopOfMethods(9))
		s.runToRound(5)
		s.sendsTo = "outside"
		s.runIn("c0")
		s.sendsTo = ""
		s.do(uploadOf("frame"))
		c := s.reportIn("c1")
		c.Files = manifestOf("frame")
		s.do(c)
		s.runUntil(func(*record.StepInfo) bool { return s.state.Head("outside") != nil })
		s.wantLog("c0", logAfter(4)+" 5")
	})
}

func TestLoopExplainsEarlyStoresWhileTheyLast(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		wantReason := func(round uint64, want string) {
			t.Helper()
			s.runToRound(round)
			if got := s.loop().StoresBecause; got != want {
				t.Errorf("in round %d the loop stores because %q, want %q", round, got, want)
			}
		}
		s.do(intervalLoop(100, false))
		s.runToRound(3)
		for _, first := range []uint64{3, 7} {
			s.do(&record.WorkerOffers{Worker: "w", Incarnation: s.incarnation, Offer: record.Offer{Ends: s.now + record.Second}})
			wantReason(first+1, "") // one early store is no news
			wantReason(first+2, "a worker is near the end of its lifetime")
			s.do(&record.WorkerOffers{Worker: "w", Incarnation: s.incarnation})
			wantReason(first+4, "")
		}
	})
}

func TestLoopWithoutTheFlagExplainsNoStores(t *testing.T) {
	beforeTheDefault(t, func(t *testing.T, s *storeIntervalScene) {
		s.sendsTo = "outside"
		s.beginInRound(6)
		if s.loop().StoresBecause == "" {
			t.Fatal("the loop with the flag explains nothing")
		}
		s.do(loopOf(9, false))
		if got := s.loop().StoresBecause; got != "" {
			t.Errorf("the loop stores because %q", got)
		}
	})
}

// Such a loop stores nothing about store intervals, and a node that restarts must agree with the
// others.
func TestLoopThatLosesTheFlagBeforeItsFirstStoreIntervalForgetsIt(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.deployTo("c1")
		s.beginInRound(3)
		s.do(loopOf(9, false))
		before := s.loop().StoreIntervalInfo
		s.reload()
		if after := s.loop().StoreIntervalInfo; after != before {
			t.Errorf("a restart turns %+v into %+v", before, after)
		}
	})
}

// A killed process of such a task is no failure.
func TestAssignmentsInTheGroupNameThePart(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		wantPart := func(when, namespace string, want bool) {
			t.Helper()
			if got := s.state.WorkingCopyOf(s.state.Head(namespace)).Cell != nil; got != want {
				t.Errorf("%s, the task in %s names the part: %t, want %t", when, namespace, got, want)
			}
		}
		s.sendsTo = "outside"
		s.beginInRound(1)
		s.runIn(trio...)
		s.sendsTo = ""
		wantPart("in an ordinary round", "c0", true)
		wantPart("in an ordinary round", "outside", false)
		s.runToRound(3)
		s.do(loopOf(9, false))
		wantPart("in the last stretch", "c0", true)
	})
}
