package scheduler

import (
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// payThroughBank lets a part in c0 send to the bank, which sends to a supplier twice, and to c0.
// The part's own second message fails, and so does the first one of the bank.
func (s *scene) payThroughBank(part string) {
	s.do(s.logReport(part, "bank", "other"))
	report := s.logReport(part+"/0", "supplier", "supplier", "c0")
	for _, c := range report.Submits[1:] {
		c.Options = &record.TaskOptions{Queue: "paused"}
	}
	s.do(&record.SetQueue{Name: "paused", Paused: new(true)})
	s.do(report)
	s.end(part+"/1", record.Permanent)
}

func TestUndoKeepsTheMessagesOfSendersThatStay(t *testing.T) {
	for name, open := range map[string]func(*scene){
		"a step": func(s *scene) {
			s.do(&record.OpenStep{ID: "a", Group: trio[:1]})
			s.part("a", 0)
		},
		"a loop": func(s *scene) {
			s.do(&record.OpenStep{ID: "a", Group: trio[:1], Rounds: 2, Task: &record.Submit{Kind: record.Run, Body: []byte("a")}})
		},
	} {
		for _, level := range []uint64{since.RecordedSteps, since.KeptMessages} { // at which the messages are sent
			s := newSceneOfLevel(t, level)
			open(s)
			part := s.state.Head("c0").ID
			s.payThroughBank(part)
			if credit := s.state.Task(part + "/0/0"); credit.State == record.Running { // the failed loop buffers it
				s.end(credit.ID, record.Permanent)
			} else {
				s.do(&record.Cancel{ID: credit.ID})
			}
			s.state.Step(&record.RaiseLevel{Level: since.KeptMessages})
			s.do(&record.ChangeStep{ID: "a", Change: record.UndoStep})
			s.reload()
			s.do(&record.Submit{ID: "undo", Namespace: "c0", Kind: record.Restore, Body: record.UndoBody("a")})
			if x := s.state.StepInfo("a", nil); x.Removed != 1 || x.Kept != 3 {
				t.Errorf("%s of level %d: %d messages are removed and %d kept, want 1 and 3", name, level, x.Removed, x.Kept)
			}
			s.refused(&record.Retry{ID: part + "/1"}, record.NotFound, "")
			s.do(&record.SetQueue{Name: "paused", Paused: new(false)})
			s.runAll()
			s.wantLog("c0", ">")
			s.wantState(part+"/0/2", record.Failed)
			s.wantLog("supplier", " ac0bank")
			s.do(&record.Retry{ID: part + "/0/0"})
			s.do(&record.Retry{ID: part + "/0/2"})
			s.runAll()
			s.wantLog("c0", "> ac0bank")
			s.wantLog("supplier", " ac0bank ac0bank")
		}
	}
}

func TestUndoOfLevel9RemovesAllMessages(t *testing.T) {
	s := newStepScene(t)
	s.do(&record.OpenStep{ID: "a", Group: trio[:1]})
	s.part("a", 0)
	s.payThroughBank("a-0")
	s.end("a-0/0/0", record.Permanent)
	s.do(&record.ChangeStep{ID: "a", Change: record.UndoStep})
	for _, id := range []string{"a-0/1", "a-0/0/0", "a-0/0/1", "a-0/0/2"} {
		s.refused(&record.Retry{ID: id}, record.NotFound, "")
	}
}

func TestResumedMessageKeepsItsOwnResources(t *testing.T) {
	withCPUs := func(n uint32) *record.TaskOptions {
		return &record.TaskOptions{Requires: &record.Requirements{Amounts: resources.Amounts{CPUs: n}}}
	}
	for level, wantLicences := range map[uint64]uint32{since.RecordedSteps: 0, since.KeptResources: 1} {
		s := newSceneOfLevel(t, level)
		s.do(&record.OpenStep{ID: "a", Group: trio[:1]})
		s.part("a", 0)
		report := s.logReport("a-0", "solver")
		licence := resources.Amounts{Counted: map[string]uint32{"licence": 1}}
		report.Submits[0].Options = &record.TaskOptions{Requires: &record.Requirements{Amounts: licence}}
		s.do(report)
		for _, cpus := range []uint32{64, 2} { // the second resumption corrects the first
			s.do(&record.Cancel{ID: "a-0/0"})
			s.reload()
			s.do(&record.OpenStep{ID: "a", Group: trio[:1], Resume: true, Task: &record.Submit{Kind: record.Run, Options: withCPUs(cpus)}})
			if got := s.state.Task("a-0/0").Requirements(); got.CPUs != cpus || got.Counted["licence"] != wantLicences {
				t.Errorf("at level %d the message requires %+v, want %d CPUs and %d licences", level, got, cpus, wantLicences)
			}
		}
	}
}

func TestLoopPassesAnEmptySuperstep(t *testing.T) {
	for _, raisesLate := range []bool{false, true} {
		s := newStepBank(t)
		if !raisesLate {
			s.want(record.OK, "", &record.RaiseLevel{Level: since.SkippedSupersteps})
		}
		s.want(record.OK, "", &record.OpenStep{ID: "l", Group: []string{"acct-1", "acct-2"}, Rounds: 1, Task: methodCall("", "", "A.Tick", "")})
		c := record.Complete{Status: record.Success}
		ask(&c, "l/1", "acct-1", "acct-3")
		s.report(s.state.Head("acct-1").ID, c)
		s.want(record.OK, "", &record.Cancel{ID: "l/1"})
		s.report(s.state.Head("acct-2").ID, record.Complete{Status: record.Success})
		if raisesLate {
			s.wantState("l/1r", record.Queued)
			s.want(record.OK, "", &record.RaiseLevel{Level: since.SkippedSupersteps})
		}
		s.send("l/1r")
		if got := s.state.StepInfo("l", nil).State; got != record.Succeeded {
			t.Errorf("the loop is %v", got)
		}
	}
}
