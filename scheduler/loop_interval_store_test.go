package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"farm/internal/base/wire"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestStoreIntervalMakesOneVersion(t *testing.T) {
	s := newStoreIntervalScene(t)
	s.do(intervalLoop(9, false))
	s.runToRound(8)
	s.wantRounds(record.Running, 1)
	before := s.state.Namespace("c0").Version
	s.runUntil(func(x *record.StepInfo) bool { return x.Storing && x.Cells == 1 })
	s.wantRounds(record.Running, 1)
	s.runToEnd()
	s.wantRounds(record.Succeeded, 9)
	if got := s.state.Namespace("c0").Version - before; got != 1 {
		t.Errorf("eight rounds have made %d versions", got)
	}
	if got := len(s.state.Finished("", "", 100)); got != 2*len(trio) {
		t.Errorf("%d tasks are kept, want the sets and the last parts", got)
	}
	s.do(&record.ChangeStep{ID: "l", Change: record.UndoStep})
	s.do(&record.Submit{ID: "undo", Namespace: "c0", Kind: record.Restore, Body: record.UndoBody("l")})
	s.wantLog("c0", ">")
}

func TestStoreBetweenTwoSuperstepsCountsOnlyCompleteRounds(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.sendsTo = "outside"
		s.runToStore()
		s.runIn(trio...)
		s.wantLog("c0", logAfter(4)+" 5")
		if x := s.loop(); x.Done != 4 {
			t.Errorf("the loop is %+v, want four stored rounds", x)
		}
	})
}

// storeLargeValue lets a member report its working copy, with a value in a chunk that nothing else
// uses.
func (s *storeIntervalScene) storeLargeValue(member, value string) {
	s.t.Helper()
	s.do(uploadOf(value))
	c := s.reportIn(member)
	c.Delta.Put = append(c.Delta.Put, record.Item{Key: "v/state", Manifest: manifestOf(value)})
	s.do(c)
}

func TestReportedWorkingCopyKeepsItsChunksUntilTheLastReport(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		s.runToStore()
		s.storeLargeValue("c0", "large")
		s.do(uploadOf("unused"))
		s.wait(record.UploadLease + record.Second)
		if s.state.Part(uploadOf("unused").Hash) != nil {
			t.Fatal("unused chunks have not expired")
		}
		if s.state.Part(uploadOf("large").Hash) == nil {
			t.Fatal("the chunk of the store has expired")
		}
		s.wantSuccess()
		if got, _ := s.state.Item("c0", "v/state"); string(got) != "large" {
			t.Errorf("the value is %q", got)
		}
	})
}

func TestLostStoreFreesItsChunks(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		s.runToStore()
		s.storeLargeValue("c0", "large")
		s.restartWorker()
		s.wantRepetition("")
		s.wait(record.UploadLease + record.Second)
		if s.state.Part(uploadOf("large").Hash) != nil {
			t.Error("the chunk stays")
		}
	})
}

func TestLoopThatIsRemovedDuringAStoreFreesItsChunks(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		s.runToStore()
		s.runIn("c0")
		s.storeLargeValue("c2", "large")
		s.do(&record.SetMemory{Bytes: MemoryForSmallWorkBudgets, Node: "n"})
		s.do(&record.WorkerLost{Worker: "w", Incarnation: s.incarnation, Cause: "no heartbeat"})
		s.do(&record.ChangeStep{ID: "l", Change: record.RemoveStep})
		s.runToEnd()
		s.wait(record.UploadLease + record.Second)
		if s.loop() != nil || s.state.Part(uploadOf("large").Hash) != nil {
			t.Errorf("the chunk or the loop stays: %+v", s.loop())
		}
	})
}

func TestStoreThatFailsItsChecksIsALoss(t *testing.T) {
	type row struct {
		change func(*record.Complete)
		cause  string
	}
	var tooMany []record.Item // together with the log
	for i := range record.MaxItems {
		tooMany = append(tooMany, record.Item{Key: fmt.Sprintf("v/x%06d", i), Value: []byte{1}})
	}
	forEachCase(t, map[string]row{
		"the namespace is at its limit": {func(c *record.Complete) { c.Delta.Put = slices.Concat(c.Delta.Put, tooMany) }, "the limit is"},
		"a value cannot be encoded":     {func(c *record.Complete) { asFailure(c) }, "c2 could not be stored: panic: x"},
	}, func(_ *testing.T, s *storeIntervalScene, x row) {
		s.beginInRound(9)
		s.runToStore()
		s.runIn("c0", "c1")
		c := s.reportIn("c2")
		x.change(c)
		s.state.Step(c)
		s.wantRepetition(x.cause)
	})
}

// The user has never submitted that task, so the loop does not wait for its repair.
func TestCancelledStoreIsALoss(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		s.runToStore()
		id := s.state.Head("c1").ID
		s.do(&record.Cancel{ID: id})
		s.do(&record.Return{Worker: "w", Incarnation: s.incarnation, Attempts: []record.AttemptRef{{Task: id, Number: 1}}})
		s.wantRepetition("was cancelled")
	})
}

// That message waits behind the store, and is no part of it.
func TestMessageThatIsCancelledDuringAStoreFailsTheLoop(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		message := s.state.Head("c0").ID + "/outside"
		s.sendsTo = "outside"
		s.runToStore()
		s.do(&record.Cancel{ID: message})
		s.wantFailureIn(5)
		s.wantLosses(0, "")
	})
}

// A store interval cannot wait for a repair, so the loop fails at its stored round.
func TestRefusedTaskOfAStoreIsALoss(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(secureAtOnce)
		s.do(&record.CreateToken{Grant: record.Grant{Name: "ann", Key: testKey("ann"), Role: record.RoleRun, Namespaces: allNames, Queues: allNames}})
		token := record.TokenID("ann", testKey("ann"))
		s.do(record.WithToken(token, intervalLoop(9, false)))
		s.runToRound(9)
		s.runIn(trio...)
		s.do(&record.RemoveToken{ID: token})
		s.runToEnd()
		if s.state.Level >= since.RequestedStores {
			s.wantRounds(record.Succeeded, 9)
			return
		}
		s.wantRounds(record.Failed, 1)
		s.wantLosses(1, "token")
	})
}

// reportedTasks is an observer that lists the tasks whose reports are accepted.
type reportedTasks struct {
	retention.NoObserver
	ids []string
}

func (o *reportedTasks) Reported(t *record.Task, _ *record.Complete) { o.ids = append(o.ids, t.ID) }

// Without this event, the log of attempts would show the store as returned.
func TestObserverSeesTheReportOfAStore(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		s.runToStore()
		seen := &reportedTasks{}
		s.state.retention.Observer = seen
		c := s.reportIn("c0")
		s.do(c)
		if !slices.Equal(seen.ids, []string{c.Task}) {
			t.Errorf("the observer has seen %q, want %s", seen.ids, c.Task)
		}
	})
}

func TestTasksOfAStoreComeInPortions(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		s.do(&record.SetMemory{Bytes: MemoryForSmallWorkBudgets, Node: "n"})
		s.runToStore()
		for want := 1; want <= len(trio); want++ {
			if got := s.loop().Cells; got != want {
				t.Fatalf("%d entries create %d tasks", want, got)
			}
			s.nextEntry()
		}
		s.wantSuccess()
	})
}

func TestLargeStoreIsAppliedInPortions(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		s.runToHalfAppliedStore()
		s.reload()
		s.nextEntry()
		s.wantLog("c1", logAfter(9))
		s.wantLog("c2", logAfter(1))
		if x := s.loop(); !x.Storing || x.Done != 1 {
			t.Errorf("the loop is %+v", x)
		}
		s.wantSuccess()
	})
}

func TestFurtherCommandOfAnEntryAppliesNoMoreOfAStore(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		s.runToHalfAppliedStore()
		s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
		s.wantLog("c1", logAfter(1))
	})
}

func TestDamagedRecordOfAStoreIsNotApplied(t *testing.T) {
	entry := func(version byte, delta []byte) []byte {
		return wire.AppendBytes(wire.AppendString([]byte{version}, "c0"), delta)
	}
	delta := logDelta("x")
	whole := delta.Encode()
	if namespace, got := loops.DecodeStaged(entry(record.RecordVersion, whole)); namespace != "c0" || !slices.Equal(got.Encode(), whole) {
		t.Fatalf("the intact record has %+v for %q", got, namespace)
	}
	for name, b := range map[string][]byte{
		"another version": entry(record.RecordVersion+1, whole),
		"a cut delta":     entry(record.RecordVersion, whole[:len(whole)/2]),
		"a further byte":  append(entry(record.RecordVersion, whole), 0),
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("the record is accepted")
				}
			}()
			loops.DecodeStaged(b)
		})
	}
}

func TestDecidedStoreCannotBeLost(t *testing.T) {
	forEachCase(t, map[string]func(*storeIntervalScene){
		"the worker restarts": (*storeIntervalScene).restartWorker,
		"a deployment comes":  func(s *storeIntervalScene) { s.deployTo("c*") },
		"the user removes the loop": func(s *storeIntervalScene) {
			s.refused(&record.ChangeStep{ID: "l", Change: record.RemoveStep}, record.Conflict, "still runs")
		},
	}, func(_ *testing.T, s *storeIntervalScene, event func(*storeIntervalScene)) {
		s.beginInRound(9)
		s.runToHalfAppliedStore()
		event(s)
		s.wantSuccess()
		s.wantLosses(0, "")
	})
}
