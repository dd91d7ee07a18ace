package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
)

func TestLoopNamesAStuckTaskOutsideItsGroup(t *testing.T) {
	for _, receiver := range []string{"", "ledger"} {
		s := newStepScene(t)
		s.do(loopOf(1, false))
		report := s.logReport(s.heads()[0].ID, receiver)
		report.Submits[0].Options = &record.TaskOptions{Needs: []string{"label:mail=1"}}
		s.do(report)
		s.runHeads()
		if got := s.state.LoopWaitsFor("l", nil); !strings.Contains(got, report.Submits[0].ID) {
			t.Errorf("with the receiver %q, the loop waits for %q", receiver, got)
		}
	}
}

func TestLoopNamesADependencyOnALaterSuperstep(t *testing.T) {
	for _, hasTimerBetween := range []bool{false, true} {
		s, part := newBankWithLoop(t)
		c := record.Complete{Status: record.Success}
		request := ask(&c, part+"/1", "acct-1", "acct-2")
		dependOnLast := func(x *record.Submit) {
			x.Options.After, x.Options.AfterWhen = []string{c.Submits[len(c.Submits)-1].ID}, record.AllSucceeded
			c.Submits = append(c.Submits, x)
		}
		if hasTimerBetween { // a timer does not belong to the loop
			dependOnLast(timer(part+"/t", "acct-3"))
		}
		dependOnLast(methodCall(part+"/2", "acct-3", "A.Pay", ""))
		s.report(part, c)
		if got := s.state.StepInfo("l", nil).Blocked; got != "" {
			t.Errorf("the request still runs, but the loop says %q", got)
		}
		s.send(request.ID)
		want := "task " + part + "/2 depends on task " + c.Replies[0] + ", which runs in a later superstep"
		if got := s.state.StepInfo("l", nil).Blocked; !strings.HasPrefix(got, want) {
			t.Errorf("with a timer between = %t, the loop says %q, want %q", hasTimerBetween, got, want)
		}
	}
}

func TestLoopMayWaitForAChainOfTimers(t *testing.T) {
	s, part := newBankWithLoop(t)
	chain := []*record.Submit{timer(part+"/1", "acct-2"), timer(part+"/2", "acct-2"), methodCall(part+"/3", "acct-3", "A.Pay", "")}
	for i, x := range chain[1:] {
		x.Options.After, x.Options.AfterWhen = []string{chain[i].ID}, record.AllSucceeded
	}
	s.report(part, record.Complete{Status: record.Success, Submits: chain})
	if x := s.state.StepInfo("l", nil); x.Messages != 1 || x.Blocked != "" {
		t.Errorf("the loop is %+v", x)
	}
}
