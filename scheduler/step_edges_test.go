package scheduler

import (
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestStopWhileARoundWaitsForItsFirstPart(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(2, false))
	s.do(s.logReport(s.state.Head("c0").ID))
	s.do(s.logReport(s.state.Head("c1").ID))
	taken := s.state.steps.Get("l").PartID(2, 0) // as by a task with a chosen ID
	s.state.createTask(&record.Submit{ID: taken, Kind: record.Run}, nil, "")
	s.do(s.logReport(s.state.Head("c2").ID))
	if x := s.state.StepInfo("l", nil); x.Refusal == "" || x.Done != 1 {
		t.Fatalf("the second round does not wait: %+v", x)
	}
	s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
	if x := s.state.StepInfo("l", nil); x.State != record.Cancelled || x.Refusal != "" || x.Done != 1 {
		t.Errorf("the loop has not stopped after its first round: %+v", x)
	}
}

func TestFailureHoldsBackARunningTransaction(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(1, false))
	part := s.state.Head("c0").ID
	report := s.logReport(part, "c1", "c1")
	report.Submits[1].Options = &record.TaskOptions{Sharing: importing(nil, []string{"c2"})}
	s.do(report)
	s.runRound()
	s.end(part+"/0", record.Blocked)
	worker := s.state.Worker(s.wantState(part+"/1", record.Running).Worker)
	s.do(&record.Cancel{ID: part + "/0"})
	if x := s.wantState(part+"/1", record.Queued); !x.IsBuffered() || worker.Assigned() != 0 {
		t.Errorf("the transaction passes the failed message, or its worker keeps %d attempts", worker.Assigned())
	}
}

func TestLoopNeedsATaskThatCanRepeat(t *testing.T) {
	s := newStepScene(t)
	s.do(&record.OpenJob{ID: "j"})
	for _, task := range []*record.Submit{nil, {Kind: record.Run, Job: "j"}, {Kind: record.Run, Delay: record.Second}} {
		s.refused(&record.OpenStep{ID: "l", Group: trio, Rounds: 2, Task: task}, record.Invalid, "a loop needs a cell or method")
	}
}

func TestLoopLendsNothingToASubtaskWithoutANamespace(t *testing.T) {
	s := newStepScene(t)
	loop := loopOf(1, false)
	loop.Task.Options = &record.TaskOptions{Requires: &record.Requirements{Amounts: resources.Amounts{CPUs: 2}}}
	s.do(&record.WorkerOffers{Worker: "w", Incarnation: 2, Offer: record.Offer{Amounts: resources.Amounts{CPUs: 8, Memory: 1 << 30}}})
	s.do(loop)
	part := s.state.Head("c0").ID
	s.do(s.logReport(part, "", "c1"))
	if x := s.state.Task(part + "/0"); x.Requirements() != nil || x.Timeout != 0 {
		t.Errorf("the subtask requires %+v, and has the timeout %d", x.Requirements(), x.Timeout)
	}
	if x := s.state.Task(part + "/1"); x.Requirements() == nil || x.Timeout != loop.Task.Timeout {
		t.Errorf("the message requires %+v, and has the timeout %d", x.Requirements(), x.Timeout)
	}
}

func TestResumptionIgnoresTheSuccessorOfASuccessfulPartsID(t *testing.T) {
	s := newStepScene(t)
	s.do(&record.OpenStep{ID: "a", Group: trio[:2]})
	s.part("a", 0)
	s.part("a", 1)
	s.do(s.logReport("a-0"))
	s.end("a-1", record.Permanent)
	s.do(&record.PurgeTask{ID: "a-0"})
	s.do(&record.OpenStep{ID: "a-0", Group: trio[2:], Watched: true})
	s.do(&record.Submit{ID: "a-0", Namespace: "c2", Kind: record.Run, Step: "a-0"})
	s.do(&record.OpenStep{ID: "a", Group: trio[:2], Resume: true})
}

// The first message to c1 waits in farm.Wait, so c1 handles the second one first, and answers it
// first.
func TestPassedMessageOfALoopSendsLater(t *testing.T) {
	for level, want := range map[uint64]string{since.RecordedSteps: "> x first second", since.OrderedMessages: "> x second first"} {
		s := newStepScene(t)
		s.state.Step(&record.RaiseLevel{Level: level})
		s.do(loopOf(1, false))
		part := s.state.Head("c0").ID
		s.do(s.logReport(part, "c1", "c1"))
		s.do(s.logReport(s.state.Head("c1").ID))
		s.do(s.logReport(s.state.Head("c2").ID))
		s.end(part+"/0", record.Blocked)
		answer := func(id, text string) {
			report := s.logReport(id, "c2")
			report.Submits[0].Body = []byte(text)
			s.do(report)
		}
		answer(part+"/1", "second")
		s.reload()
		answer(part+"/0", "first")
		s.runHeads()
		s.wantLog("c2", want)
	}
}
