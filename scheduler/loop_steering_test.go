package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// forEachKindOfRound runs a test with the loop "l" of nine rounds, in the middle of round 3: c0 has
// run its part.
func forEachKindOfRound(t *testing.T, test func(*testing.T, *storeIntervalScene)) {
	for name, prepare := range map[string]func(*storeIntervalScene, *record.OpenStep){
		"ordinary rounds":           func(_ *storeIntervalScene, c *record.OpenStep) { c.StoreEvery = 1 },
		"a stretch":                 func(*storeIntervalScene, *record.OpenStep) {},
		"a store between two waves": func(s *storeIntervalScene, _ *record.OpenStep) { s.sendsTo = "outside" },
	} {
		t.Run(name, func(t *testing.T) {
			s, loop := newStoreIntervalSceneOfLevel(t, since.SteeredLoops), intervalLoop(9, false)
			prepare(s, loop)
			s.do(loop)
			s.runToRound(3)
			s.runIn("c0")
			test(t, s)
			if err := CheckInvariants(s.state); err != nil {
				t.Error(err)
			}
		})
	}
}

// shownLogs returns the logs of the members as their readers see them.
func (s *storeIntervalScene) shownLogs() (logs []string) {
	shown := s.state.AfterRounds(trio, s.state.Membership)
	for _, name := range trio {
		log, _ := shown.Item(name, "v/log")
		shown.Items(name, 0, func(key string, value []byte, _ uint64) {
			if key == "v/log" && string(value) != string(log) {
				s.t.Errorf("%s has the log %q, but its list has %q", name, log, value)
			}
		})
		logs = append(logs, string(log))
	}
	return logs
}

// wantWholeRound checks that all members show the same log, and that it ends with a message.
func (s *storeIntervalScene) wantWholeRound(*record.StepInfo) bool {
	s.t.Helper()
	logs := s.shownLogs()
	if len(slices.Compact(slices.Clone(logs))) > 1 || logs[0] != logAfter(uint64(strings.Count(logs[0], "m"))) {
		s.t.Fatalf("readers see %q", logs)
	}
	return false
}

func (s *storeIntervalScene) wantAllLogs(want string) {
	s.t.Helper()
	for _, name := range trio {
		s.wantLog(name, want)
	}
}

func (s *storeIntervalScene) wantSteering(want ...string) {
	s.t.Helper()
	var got []string
	for _, e := range s.loopHistory().Warnings {
		got = append(got, e.Text)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("the journal has %q, want %q", got, want)
	}
}

func (s *storeIntervalScene) hasCopies() (has bool) {
	s.state.rec.Scan(record.ReaderCopyPrefix, "", func(string, []byte) bool {
		has = true
		return false
	})
	return has
}

func TestReadersSeeWholeRounds(t *testing.T) {
	forEachKindOfRound(t, func(t *testing.T, s *storeIntervalScene) {
		s.runUntil(s.wantWholeRound)
		if got := s.shownLogs()[0]; got != logAfter(9) || s.hasCopies() {
			t.Errorf("readers see %q at the end; copies are left: %t", got, s.hasCopies())
		}
	})
}

func TestReadersSeeNoPartOfALargeStore(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.SteeredLoops)
	s.beginInRound(9)
	s.runToHalfAppliedStore()
	if _, _, there := s.state.AfterRounds(trio, s.state.Membership).Stored("c0", "v/state"); there {
		t.Error("readers see a variable of the store")
	}
	s.runUntil(s.wantWholeRound)
	s.wantRounds(record.Succeeded, 9)
}

func TestForkCopiesAWholeRound(t *testing.T) {
	forEachKindOfRound(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(&record.Submit{ID: "fork", Namespace: "copy", Kind: record.Fork, Body: record.ForkBody("c0")})
		s.wantLog("copy", logAfter(s.loop().Done))
	})
}

// The chunks of a large value stay for its readers, however many versions follow.
func TestReadersKeepALargeValue(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.SteeredLoops)
	s.do(ordinaryRounds(2, false))
	for _, value := range []string{"first", "second"} {
		s.do(uploadOf(value))
		c := s.reportIn("c0")
		c.Delta.Put = append(c.Delta.Put, record.Item{Key: "v/state", Manifest: ManifestOf(value)})
		s.do(c)
		if value == "first" {
			s.runToRound(2)
		}
	}
	if got, _ := s.state.AfterRounds(trio, s.state.Membership).Item("c0", "v/state"); string(got) != "first" {
		t.Errorf("readers see %q", got)
	}
	refs := func() uint64 {
		c, _ := s.state.blobs.Chunks.Count(ManifestOf("first").Chunks[0])
		return c.Refs
	}
	during := refs()
	s.runToEnd()
	if refs() != during-1 {
		t.Errorf("the old value has %d references in the round, and %d after it", during, refs())
	}
}

func TestStepWaitsForAllItsParts(t *testing.T) {
	forEachKindOfRound(t, func(t *testing.T, s *storeIntervalScene) {
		s.do(&record.OpenStep{ID: "up", Group: trio})
		s.part("up", 0)
		s.part("up", 1)
		s.runToRound(5) // the loop does not wait for the client
		s.part("up", 2)
		s.runUntil(func(*record.StepInfo) bool { return s.state.Task("up-0").State == record.Succeeded })
		s.wantWholeRound(nil)
		s.runToEnd()
		s.wantAllLogs(strings.Replace(logAfter(9), "m5", "m5 up", 1))
		s.wantSteering("before round 6, step up has changed log in all namespaces")
	})
}

func TestLoopWaitsForTheMessagesOfAStep(t *testing.T) {
	forEachKindOfRound(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(&record.OpenStep{ID: "up", Group: trio[:1]})
		s.part("up", 0)
		s.runUntil(func(*record.StepInfo) bool { return s.state.Task("up-0").State == record.Running })
		s.call("late", "c1")
		s.do(s.logReport("up-0", "far"))
		s.do(s.logReport("up-0/0", "c1"))
		s.runToEnd()
		s.wantLog("c1", strings.NewReplacer("m3", "m3 upc0far", "m4", "m4 late").Replace(logAfter(9)))
	})
}

func TestStepOfADeadClientChangesNothing(t *testing.T) {
	forEachKindOfRound(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(&record.OpenStep{ID: "up", Group: trio})
		s.part("up", 0)
		s.runToRound(5)
		s.wait(loops.SteerGracePeriod)
		s.runToRound(7)
		s.wantState("up-0", record.Cancelled)
		s.do(&record.OpenStep{ID: "up", Group: trio})
		for position := range trio {
			s.part("up", position)
		}
		s.runToEnd()
		s.wantAllLogs(strings.Replace(logAfter(9), "m7", "m7 up", 1))
	})
}

// stageRate submits a set of a group for some members.
func (s *storeIntervalScene) stageRate(names ...string) {
	for _, name := range names {
		d := record.Delta{Put: []record.Item{{Key: "v/rate", Value: []byte("2")}}}
		c := &record.Submit{ID: "set-" + name, Namespace: name, Kind: record.Patch, Body: d.Encode()}
		c.FollowRendezvous("all")
		s.do(c)
	}
}

func TestSetsOfAGroupWaitForTheirRendezvous(t *testing.T) {
	forEachKindOfRound(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(record.Rendezvous("all", "c0"))
		s.stageRate("c0", "c1")
		s.runToRound(5)
		s.stageRate("c2")
		s.do((&record.Access{}).CommitTask("all"))
		s.wantState("set-c0", record.Queued)
		s.wantSuccess()
		s.wantSteering("before round 6, a set has changed rate in all namespaces")
	})
}

func TestSetsOfADeadClientChangeNothing(t *testing.T) {
	forEachKindOfRound(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(record.Rendezvous("all", "c0"))
		s.stageRate("c0", "c1")
		s.wait(record.ReservationLease)
		s.wantState("set-c1", record.Failed)
		s.wantSuccess()
		s.wantSteering()
	})
}

func TestPauseWaitsForTheNextTryOfASet(t *testing.T) {
	for _, comes := range []bool{true, false} {
		t.Run(fmt.Sprint(comes), func(t *testing.T) {
			forEachKindOfRound(t, func(t *testing.T, s *storeIntervalScene) {
				create := func(id string) {
					d := record.Delta{At: s.state.Namespace("c1").Version + 1, Put: []record.Item{{Key: "v/rate", Value: []byte("2")}}}
					s.do(&record.Submit{ID: id, Namespace: "c1", Kind: record.Patch, Body: d.Encode()})
				}
				create("set")
				s.runToEnd()
				s.wantRounds(record.Running, 3)
				if comes {
					create("set.1")
					s.wantState("set.1", record.Succeeded)
				} else {
					s.wait(loops.SteerGracePeriod)
				}
				s.wantSuccess()
			})
		})
	}
}

func TestLookCostsNoOrdinaryRound(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.SteeredLoops)
	s.beginInRound(3)
	s.call("look", "c1")
	s.runToRound(4)
	s.wantState("look", record.Succeeded)
	if d := s.state.WorkingCopyOf(s.state.Head("c0")); d.StoreInterval == 0 {
		t.Error("round 4 is an ordinary one")
	}
}

func TestMemberOfARunningLoopKeepsItsTime(t *testing.T) {
	forEachKindOfRound(t, func(_ *testing.T, s *storeIntervalScene) {
		restore := &record.Submit{ID: "back", Namespace: "c1", Kind: record.Restore, Body: record.RestoreBody(1)}
		s.refused(restore, record.Conflict, "loop l runs in namespace c1")
		s.refused(&record.Submit{ID: "drop", Namespace: "c1", Kind: record.Drop}, record.Conflict, "loop l runs in namespace c1")
		s.do(&record.OpenStep{ID: "up", Group: trio[:1]})
		s.refused(&record.ChangeStep{ID: "up", Change: record.UndoStep}, record.Conflict, "loop l runs in namespace c0")
		s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
		s.runToEnd()
		s.do(restore)
		s.wantState("back", record.Succeeded)
	})
}

func TestFailedLoopShowsItsRepair(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.SteeredLoops)
	s.do(ordinaryRounds(9, false))
	s.failInRound(3)
	s.runToEnd()
	s.call("repair", "c1")
	s.runToEnd()
	if got := s.shownLogs()[1]; got != logAfter(2)+" repair" {
		t.Errorf("readers see %q", got)
	}
	s.do(&record.Submit{ID: "back", Namespace: "c1", Kind: record.Restore, Body: record.RestoreBody(s.state.Namespace("c1").Version - 1)})
	s.do(ordinaryRounds(9, true))
	s.runUntil(s.wantWholeRound)
	s.wantRounds(record.Succeeded, 9)
}

func TestResumedRoundClosesItsGateInABusyEntry(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.SteeredLoops)
	s.do(ordinaryRounds(9, false))
	s.failInRound(3)
	s.runToEnd()
	s.do(&record.SetMemory{Bytes: MemoryForSmallWorkBudgets, Node: "n1"})
	s.state.Step(ordinaryRounds(9, true)) // the new part uses up the work budget
	d := record.Delta{Put: []record.Item{{Key: "v/rate", Value: []byte("2")}}}
	s.state.Step(&record.Submit{ID: "set", Namespace: "c0", Kind: record.Patch, Body: d.Encode()})
	s.wantState("set", record.Queued)
}

func TestSetReachesARoundThatWaitsForIt(t *testing.T) {
	for name, imports := range map[string][]string{"in the group": nil, "perhaps elsewhere": {"switch"}} {
		t.Run(name, func(t *testing.T) {
			s, loop := newStoreIntervalSceneOfLevel(t, since.SteeredLoops), ordinaryRounds(2, false)
			if imports != nil {
				loop.Task.Options = &record.TaskOptions{Sharing: importing(imports, nil)}
			}
			loop.Group = trio[:1]
			s.do(loop)
			part := s.heads()[0]
			c := &record.Complete{Task: part.ID, Attempt: part.Attempt, Worker: part.Worker, Incarnation: part.Incarnation, Epoch: part.Epoch, Status: record.Blocked}
			c.BaseVersion = s.state.Namespace("c0").Version
			if imports != nil {
				c.Access = &record.Access{}
			}
			s.do(c)
			s.put("go", "c0", "v/go", "true")
			if imports != nil {
				s.wantState("go", record.Queued)
				s.wait(record.ClientGracePeriod)
			}
			s.wantState("go", record.Succeeded)
			s.wantState(part.ID, record.Running)
			s.wantSteering("during round 1, a set has changed go in c0")
		})
	}
}

func TestStepReachesAllMembersOfARoundThatWaitsForIt(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.SteeredLoops)
	s.do(ordinaryRounds(2, false))
	s.runIn("c1", "c2")
	waits := s.reportIn("c0")
	waits.Status, waits.Delta, waits.Submits = record.Blocked, record.Delta{}, nil
	s.do(waits)
	s.do(&record.OpenStep{ID: "up", Group: trio})
	s.part("up", 0)
	s.part("up", 1)
	s.wantState("up-0", record.Queued)
	s.part("up", 2)
	for position := range trio {
		s.wantState(fmt.Sprint("up-", position), record.Running)
	}
}

// ordinaryRounds is loopOf with an interval that stores each round.
func ordinaryRounds(rounds uint64, resume bool) *record.OpenStep {
	c := loopOf(rounds, resume)
	c.StoreEvery = 1
	return c
}
