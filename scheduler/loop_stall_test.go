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
	s, part := newBankWithLoop(t)
	c := record.Complete{Status: record.Success}
	request := ask(&c, part+"/1", "acct-1", "acct-2")
	dependent := methodCall(part+"/2", "acct-3", "A.Pay", "")
	dependent.Options.After, dependent.Options.AfterWhen = c.Replies, record.AllSucceeded
	c.Submits = append(c.Submits, dependent)
	s.report(part, c)
	if got := s.state.StepInfo("l", nil).Blocked; got != "" {
		t.Errorf("the request still runs, but the loop says %q", got)
	}
	s.send(request.ID)
	want := "task " + dependent.ID + " depends on task " + c.Replies[0] + ", which runs in a later superstep"
	if got := s.state.StepInfo("l", nil).Blocked; !strings.HasPrefix(got, want) {
		t.Errorf("the loop says %q, want %q", got, want)
	}
}
