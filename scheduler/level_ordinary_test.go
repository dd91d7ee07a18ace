package scheduler

import (
	"fmt"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A new rule can break the use that was right before it. This file has such uses, which must work
// both below and above the level of the rule.

// atEachLevel runs a test at all levels that have loops.
func atEachLevel(t *testing.T, test func(t *testing.T, level uint64)) {
	for level := uint64(since.RecordedSteps); level <= record.NewestLevel; level++ {
		t.Run(fmt.Sprint(level), func(t *testing.T) { test(t, level) })
	}
}

func TestPriorityOfAJobReachesItsTasks(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level uint64) {
		l := newLab(t, level, 1)
		l.do(&record.Submit{ID: "first", Kind: record.Run})
		l.do(&record.Submit{ID: "earlier", Kind: record.Run, Priority: 2})
		l.do(&record.OpenJob{ID: "a", Fold: "sum"})
		for _, id := range []string{"a.0", "a.1"} {
			l.do(&record.Submit{ID: id, Job: "a", Kind: record.Run, Priority: 3})
		}
		l.expectStarts("first a.0 a.1 a.0/fold a.1/fold earlier")
		for _, id := range []string{"a.0", "a.1", "a.0/fold", "a.1/fold"} {
			if got := l.state.Task(id).Priority; got != 3 {
				t.Errorf("%s has the priority %d, want 3", id, got)
			}
		}
	})
}

func TestFoldWaitsBehindEarlierTasks(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level uint64) {
		l := newLab(t, level, 1)
		l.do(&record.OpenJob{ID: "a", Fold: "sum"})
		l.do(&record.Submit{ID: "a.0", Job: "a", Kind: record.Run})
		l.do(&record.Submit{ID: "earlier", Kind: record.Run})
		l.do(l.report("a.0", record.Success))
		l.do(&record.Submit{ID: "later", Kind: record.Run})
		l.expectStarts("earlier a.0/fold later")
	})
}

func TestFoldedResultsExpire(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level uint64) {
		s := newSceneOfLevel(t, level)
		s.submitA("j")
		s.end("a", record.Success)
		s.end("a/fold", record.Success)
		s.do(&record.SealJob{ID: "j", Total: 1})
		s.wait(2 * retention.NeededExtension)
		if s.state.Task("a") != nil {
			t.Error("the task stays although its results are folded")
		}
	})
}

func TestMessagesOfALoopRunByThePositionOfTheirSenders(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level uint64) {
		s := newSceneOfLevel(t, level)
		s.do(loopOf(1, false))
		for _, name := range []string{"c2", "c0", "c1"} {
			s.do(s.logReport(s.state.Head(name).ID, "c1"))
		}
		s.runHeads()
		s.wantLog("c1", "> x xc0 xc1 xc2")
	})
}

func TestLoopWaitsForASuperstepThatHasTasks(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level uint64) {
		s := newSceneOfLevel(t, level)
		s.do(loopOf(1, false))
		part := s.state.Head("c0").ID
		s.do(s.logReport(part, "c0", "c1"))
		s.runRound()
		s.do(s.logReport(part+"/0", "c2"))
		s.wantState(part+"/0/0", record.Queued)
		s.do(s.logReport(part + "/1"))
		s.wantState(part+"/0/0", record.Running)
	})
}

func TestUndoRemovesTheMessagesOfItsGroup(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level uint64) {
		s := newSceneOfLevel(t, level)
		s.do(&record.OpenStep{ID: "a", Group: trio[:2]})
		s.part("a", 0)
		s.do(s.logReport("a-0", "c1", "bank")) // c1 never gets its part
		s.end("a-0/1", record.Permanent)
		s.do(&record.ChangeStep{ID: "a", Change: record.UndoStep})
		s.refused(&record.Retry{ID: "a-0/0"}, record.NotFound, "")
		s.refused(&record.Retry{ID: "a-0/1"}, record.NotFound, "")
	})
}

// failMessage begins a loop without options, and returns the ID of its message, which has failed
// once.
func (s *scene) failMessage() string {
	s.t.Helper()
	s.do(loopOf(1, false))
	part := s.state.Head("c0").ID
	s.do(s.logReport(part, "c1"))
	s.runRound()
	s.end(part+"/0", record.Failure)
	return part + "/0"
}

func TestLoopLendsNoRetriesThatItLacks(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level uint64) {
		s := newSceneOfLevel(t, level)
		s.wantState(s.failMessage(), record.Failed)
	})
}

func TestResumedMessageGetsTheResourcesOfItsLoop(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level uint64) {
		s := newSceneOfLevel(t, level)
		message := s.failMessage()
		resumption := loopOf(1, true)
		resumption.Task.Options = &record.TaskOptions{Requires: &record.Requirements{Amounts: resources.Amounts{CPUs: 2}}}
		s.do(resumption)
		if got := s.state.Task(message).Requirements(); got == nil || got.CPUs != 2 {
			t.Errorf("the message requires %+v, want 2 CPUs", got)
		}
	})
}

func TestRepliesOfALoopStartInTheirOrder(t *testing.T) {
	atEachLevel(t, func(t *testing.T, level uint64) {
		s, part := newBankWithLoop(t)
		s.state.Step(&record.RaiseLevel{Level: level})
		c := record.Complete{Status: record.Success}
		ask(&c, part+"/1", "acct-1", "acct-2")
		ask(&c, part+"/2", "acct-1", "acct-3")
		s.report(part, c)
		s.send(part + "/2")
		s.send(part + "/1")
		for _, reply := range c.Replies {
			if got := s.state.Head("acct-1").ID; got != reply {
				t.Fatalf("%s has its turn, want %s", got, reply)
			}
			s.send(reply)
		}
	})
}
