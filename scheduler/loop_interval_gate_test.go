package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestOtherTasksWaitForTheStore(t *testing.T) {
	s := newStoreIntervalScene(t)
	s.do(intervalLoop(9, false))
	s.runToRound(5)
	s.call("first", "c1")
	s.call("second", "c1")
	if got := s.state.WaitsFor(s.wantState("first", record.Queued)); !strings.Contains(got, "loop l") {
		t.Errorf("the task waits for %q", got)
	}
	s.runToEnd()
	s.wantLog("c1", strings.Replace(logAfter(9), "m5", "m5 first second", 1))
	if x := s.loop(); x.Losses != 0 {
		t.Errorf("the loop is %+v", x)
	}
}

// A handler can write to a namespace that it has not announced, if that namespace queue is empty.
func TestTransactionCannotWriteUnderAWorkingCopy(t *testing.T) {
	s := newStoreIntervalScene(t)
	s.do(intervalLoop(9, false))
	s.runToRound(5)
	s.do(s.run(s.heads()[0]))
	s.do(&record.Submit{ID: "tx", Kind: record.Run, Options: &record.TaskOptions{Sharing: &record.Sharing{Imports: []record.Import{{Name: "other"}}}}})
	tx := s.wantState("tx", record.Running)
	s.do(&record.Complete{Task: tx.ID, Attempt: tx.Attempt, Worker: tx.Worker, Incarnation: tx.Incarnation, Status: record.Success,
		Access: &record.Access{Writes: []record.Write{{Namespace: "c0", Delta: logDelta("overwritten")}}}})
	s.wantState("tx", record.Queued)
	s.wantRounds(record.Running, 1)
}

func TestStoreIntervalDoesNotBeginBehindAnotherTask(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(1)
		s.runIn("c0", "c1", "c2", "c0")
		s.call("slow", "c0")
		s.runIn("c1", "c2")                     // round 1 ends while that task runs
		if s.state.Level < since.SteeredLoops { // later levels pause for it
			s.runIn("c1")
			s.wantLog("c1", logAfter(1)+" 2") // so round 2 is an ordinary one
		}
		s.runToEnd()
		s.wantLog("c0", strings.Replace(logAfter(9), "m1", "m1 slow", 1))
		s.wantLosses(0, "")
	})
}

func TestTwoLoopsNeverHaveWorkingCopiesOfOneMember(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.do(&record.OpenStep{ID: "k", Group: []string{"c0", "slow"}, Rounds: 2, StoreEvery: storeEvery, Task: &record.Submit{Kind: record.Run, Body: []byte("k")}})
		s.runIn("c0")
		s.do(intervalLoop(9, false))
		s.runIn(trio...) // the parts of round 1
		s.runIn(trio...) // its messages
		s.runIn("c0")    // it has a working copy now, and an empty namespace queue
		s.runIn("slow")  // the other loop could begin a store interval
		s.runToEnd()
		s.wantLog("c0", strings.NewReplacer(">", "> k", "m2", "m2 k").Replace(logAfter(9)))
		s.wantLosses(0, "")
		if x := s.state.StepInfo("k", nil); x.State != record.Succeeded || x.Losses != 0 {
			t.Errorf("the other loop is %+v", x)
		}
	})
}

// readMembers submits a transaction that only reads c0 and c2.
func (s *storeIntervalScene) readMembers() {
	s.t.Helper()
	s.do(&record.Submit{ID: "reader", Kind: record.Run, Options: &record.TaskOptions{Sharing: importing([]string{"c0", "c2"}, nil)}})
}

func TestTransactionNeverReadsHalfAStore(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		s.runToHalfAppliedStore()
		s.readMembers()
		s.runUntil(func(*record.StepInfo) bool { return s.state.Task("reader").State == record.Running })
		s.wantState("reader", record.Running) // its assignment has the items of this moment
		s.wantLog("c0", logAfter(9))
		s.wantLog("c2", logAfter(9))
	})
}

func TestTransactionReadsTheLastStoreDuringAStoreInterval(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.readMembers()
		s.wantState("reader", record.Running)
		s.wantRounds(record.Running, 1)
	})
}

// foldInto runs a job with one result, whose fold enters the queue of a namespace at once.
func (s *storeIntervalScene) foldInto(namespace string) {
	s.t.Helper()
	s.do(&record.OpenJob{ID: "j", Fold: namespace})
	s.do(&record.Submit{ID: "input", Job: "j", Kind: record.Run})
	s.end("input", record.Success)
}

func TestFoldInAMember(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.runIn("c1") // its namespace queue is empty now
		s.foldInto("c1")
		s.runToEnd()
		if s.state.Level >= since.RequestedStores {
			s.wantLog("c1", strings.Replace(logAfter(9), "m5", "m5 fold", 1))
			s.wantLosses(0, "")
			return
		}
		s.wantLog("c1", strings.Replace(logAfter(9), "m1", "m1 fold", 1))
		s.wantLosses(1, "needed namespace c1 at once")
	})
}

func TestFoldInAMemberCompletesADecidedStore(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(9)
		s.runToHalfAppliedStore()
		s.foldInto("c2")
		s.runToEnd()
		s.wantLog("c1", logAfter(9))
		s.wantLog("c2", logAfter(9)+" fold")
		s.wantLosses(0, "")
	})
}

// deployTo deploys the program of loopOfMethods. The message of round 5 calls the method "m5".
func (s *storeIntervalScene) deployTo(pattern string) {
	s.t.Helper()
	s.state.Step(uploadOf("v1"))
	s.do(deployCommand(pattern, "v1", 0, strings.Fields("A.Step m1 m2 m3 m4 m5 m6 m7 m8 m9")...))
}

// Each commit after a deployment must come from its code, and the working copies are older.
func TestDeploymentOfAMemberLosesTheStoreInterval(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(s.loopOfMethods(9))
		s.runToRound(5)
		s.deployTo("other*")
		s.wantLosses(0, "")
		s.deployTo("c1")
		s.runUntil(func(x *record.StepInfo) bool { return x.Done > 1 })
		s.wantRounds(record.Running, 2)
		s.wantLosses(1, "a deployment has taken over")
		s.wantSuccess()
	})
}

func TestRoundsAreOrdinaryWhileAMemberHasADeployment(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.deployTo("c1")
		s.beginInRound(5)
		s.wantRounds(record.Running, 4)
		if got := s.loop().StoresBecause; !strings.Contains(got, "has a deployment") {
			t.Errorf("the loop stores because %q", got)
		}
	})
}

func TestRemovedLoopReleasesItsMembers(t *testing.T) {
	onEachLevel(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.do(&record.WorkerLost{Worker: "w", Incarnation: s.incarnation, Cause: "no heartbeat"}) // only a loop at rest can be removed
		s.do(&record.ChangeStep{ID: "l", Change: record.RemoveStep})
		s.restartWorker()
		s.call("later", "c1")
		s.runToEnd()
		s.wantLog("c1", logAfter(1)+" later")
	})
}

func TestMemberWithoutVariablesLastsAsLongAsItsStoreInterval(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		loop := intervalLoop(3, false)
		loop.ID, loop.Group = "k", []string{"empty"}
		s.do(loop)
		for range 3 + 1 { // the rounds and the store
			c := s.reportIn("empty")
			c.Delta = record.Delta{}
			s.do(c)
		}
		if x := s.state.StepInfo("k", nil); x.State != record.Succeeded || s.state.Namespace("empty") != nil {
			t.Errorf("the loop is %+v, and its member is %+v", x, s.state.Namespace("empty"))
		}
	})
}
