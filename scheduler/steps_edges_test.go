package scheduler

import (
	"testing"

	"farm/internal/work/resources"
)

func TestStopWhileARoundWaitsForItsFirstPart(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(2, false))
	s.do(s.logReport(s.state.Head("c0").ID))
	s.do(s.logReport(s.state.Head("c1").ID))
	taken := s.state.steps.open["l"].partID(2, 0) // as by a task with a chosen ID
	s.state.createTask(&Submit{ID: taken, Kind: Run}, nil, "")
	s.do(s.logReport(s.state.Head("c2").ID))
	if x := s.state.StepInfo("l", nil); x.Refusal == "" || x.Done != 1 {
		t.Fatalf("the second round does not wait: %+v", x)
	}
	s.do(&ChangeStep{ID: "l", Change: StopStep})
	if x := s.state.StepInfo("l", nil); x.State != Cancelled || x.Refusal != "" || x.Done != 1 {
		t.Errorf("the loop has not stopped after its first round: %+v", x)
	}
}

func TestFailureWithholdsARunningTransaction(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(1, false))
	part := s.state.Head("c0").ID
	report := s.logReport(part, "c1", "c1")
	report.Submits[1].Options = &TaskOptions{Sharing: importing(nil, []string{"c2"})}
	s.do(report)
	s.runRound()
	s.end(part+"/0", Blocked)
	worker := s.state.Worker(s.wantState(part+"/1", Running).Worker)
	s.do(&Cancel{ID: part + "/0"})
	if x := s.wantState(part+"/1", Queued); !x.isWithheld() || worker.Assigned() != 0 {
		t.Errorf("the transaction passes the failed message, or its worker keeps %d attempts", worker.Assigned())
	}
}

func TestLoopNeedsATaskThatCanRepeat(t *testing.T) {
	s := newStepScene(t)
	s.do(&OpenJob{ID: "j"})
	for _, task := range []*Submit{nil, {Kind: Run, Job: "j"}, {Kind: Run, Delay: second}} {
		s.refused(&OpenStep{ID: "l", Group: trio, Rounds: 2, Task: task}, Invalid, "a loop needs a cell or method")
	}
}

func TestLoopLendsNothingToASubtaskWithoutANamespace(t *testing.T) {
	s := newStepScene(t)
	loop := loopOf(1, false)
	loop.Task.Options = &TaskOptions{Requires: &Requirements{Amounts: resources.Amounts{CPUs: 2}}}
	s.do(&WorkerOffers{Worker: "w", Incarnation: 2, Offer: Offer{Amounts: resources.Amounts{CPUs: 8, Memory: 1 << 30}}})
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

func TestResumptionIgnoresTheHeirOfASuccessfulPartsID(t *testing.T) {
	s := newStepScene(t)
	s.do(&OpenStep{ID: "a", Group: trio[:2]})
	s.part("a", 0)
	s.part("a", 1)
	s.do(s.logReport("a-0"))
	s.end("a-1", Permanent)
	s.do(&PurgeTask{ID: "a-0"})
	s.do(&OpenStep{ID: "a-0", Group: trio[2:], Watched: true})
	s.do(&Submit{ID: "a-0", Namespace: "c2", Kind: Run, Step: "a-0"})
	s.do(&OpenStep{ID: "a", Group: trio[:2], Resume: true})
}

// The first message to c1 waits in farm.Wait, so c1 handles the second one first, and answers it first.
func TestPassedMessageOfALoopSendsLater(t *testing.T) {
	for level, want := range map[uint64]string{recordedSteps: "> x first second", orderedMessages: "> x second first"} {
		s := newStepScene(t)
		s.state.Step(&RaiseLevel{level})
		s.do(loopOf(1, false))
		part := s.state.Head("c0").ID
		s.do(s.logReport(part, "c1", "c1"))
		s.do(s.logReport(s.state.Head("c1").ID))
		s.do(s.logReport(s.state.Head("c2").ID))
		s.end(part+"/0", Blocked)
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
