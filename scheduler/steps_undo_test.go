package scheduler

import (
	"testing"

	"farm/internal/work/resources"
)

// payThroughBank lets a part in c0 send to the bank, which sends to a supplier twice, and to c0.
// The part's own second message fails, and so does the first one of the bank.
func (s *scene) payThroughBank(part string) {
	s.do(s.logReport(part, "bank", "other"))
	report := s.logReport(part+"/0", "supplier", "supplier", "c0")
	for _, c := range report.Submits[1:] {
		c.Options = &TaskOptions{Queue: "paused"}
	}
	s.do(&SetQueue{Name: "paused", Paused: new(true)})
	s.do(report)
	s.end(part+"/1", Permanent)
}

func TestUndoKeepsTheMessagesOfSendersThatStay(t *testing.T) {
	for name, open := range map[string]func(*scene){
		"a step": func(s *scene) {
			s.do(&OpenStep{ID: "a", Group: trio[:1]})
			s.part("a", 0)
		},
		"a loop": func(s *scene) {
			s.do(&OpenStep{ID: "a", Group: trio[:1], Rounds: 2, Task: &Submit{Kind: Run, Body: []byte("a")}})
		},
	} {
		for _, level := range []uint64{recordedSteps, keptMessages} { // at which the messages are sent
			s := newSceneOfLevel(t, level)
			open(s)
			part := s.state.Head("c0").ID
			s.payThroughBank(part)
			if credit := s.state.Task(part + "/0/0"); credit.State == Running { // the failed loop withholds it
				s.end(credit.ID, Permanent)
			} else {
				s.do(&Cancel{ID: credit.ID})
			}
			s.state.Step(&RaiseLevel{keptMessages})
			s.do(&ChangeStep{ID: "a", Change: UndoStep})
			s.reload()
			s.do(&Submit{ID: "undo", Namespace: "c0", Kind: Restore, Body: UndoBody("a")})
			if x := s.state.StepInfo("a", nil); x.Removed != 1 || x.Kept != 3 {
				t.Errorf("%s of level %d: %d messages are removed and %d kept, want 1 and 3", name, level, x.Removed, x.Kept)
			}
			s.refused(&Retry{ID: part + "/1"}, NotFound, "")
			s.do(&SetQueue{Name: "paused", Paused: new(false)})
			s.runAll()
			s.wantLog("c0", ">")
			s.wantState(part+"/0/2", Failed)
			s.wantLog("supplier", " ac0bank")
			s.do(&Retry{ID: part + "/0/0"})
			s.do(&Retry{ID: part + "/0/2"})
			s.runAll()
			s.wantLog("c0", "> ac0bank")
			s.wantLog("supplier", " ac0bank ac0bank")
		}
	}
}

func TestUndoOfLevel9RemovesAllMessages(t *testing.T) {
	s := newStepScene(t)
	s.do(&OpenStep{ID: "a", Group: trio[:1]})
	s.part("a", 0)
	s.payThroughBank("a-0")
	s.end("a-0/0/0", Permanent)
	s.do(&ChangeStep{ID: "a", Change: UndoStep})
	for _, id := range []string{"a-0/1", "a-0/0/0", "a-0/0/1", "a-0/0/2"} {
		s.refused(&Retry{ID: id}, NotFound, "")
	}
}

func TestResumedMessageKeepsItsOwnResources(t *testing.T) {
	withCPUs := func(n uint32) *TaskOptions {
		return &TaskOptions{Requires: &Requirements{Amounts: resources.Amounts{CPUs: n}}}
	}
	for level, wantLicences := range map[uint64]uint32{recordedSteps: 0, keptResources: 1} {
		s := newSceneOfLevel(t, level)
		s.do(&OpenStep{ID: "a", Group: trio[:1]})
		s.part("a", 0)
		report := s.logReport("a-0", "solver")
		licence := resources.Amounts{Counted: map[string]uint32{"licence": 1}}
		report.Submits[0].Options = &TaskOptions{Requires: &Requirements{Amounts: licence}}
		s.do(report)
		for _, cpus := range []uint32{64, 2} { // the second resumption corrects the first
			s.do(&Cancel{ID: "a-0/0"})
			s.reload()
			s.do(&OpenStep{ID: "a", Group: trio[:1], Resume: true, Task: &Submit{Kind: Run, Options: withCPUs(cpus)}})
			if got := s.state.Task("a-0/0").Requirements(); got.CPUs != cpus || got.Counted["licence"] != wantLicences {
				t.Errorf("at level %d the message requires %+v, want %d CPUs and %d licences", level, got, cpus, wantLicences)
			}
		}
	}
}

func TestLoopPassesAnEmptyWave(t *testing.T) {
	for _, raisesLate := range []bool{false, true} {
		s := newStepBank(t)
		if !raisesLate {
			s.want(OK, "", &RaiseLevel{skippedWaves})
		}
		s.want(OK, "", &OpenStep{ID: "l", Group: []string{"acct-1", "acct-2"}, Rounds: 1, Task: methodCall("", "", "A.Tick", "")})
		c := Complete{Status: Success}
		c.ask("l/1", "acct-1", "acct-3")
		s.report(s.state.Head("acct-1").ID, c)
		s.want(OK, "", &Cancel{ID: "l/1"})
		s.report(s.state.Head("acct-2").ID, Complete{Status: Success})
		if raisesLate {
			s.wantState("l/1r", Queued)
			s.want(OK, "", &RaiseLevel{skippedWaves})
		}
		s.send("l/1r")
		if got := s.state.StepInfo("l", nil).State; got != Succeeded {
			t.Errorf("the loop is %v", got)
		}
	}
}
