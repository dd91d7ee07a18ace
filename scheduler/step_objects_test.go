package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"farm/internal/work/source"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// newBankWithLoop begins the loop l of one round in acct-1, and returns the ID of its part too.
func newBankWithLoop(t *testing.T) (*bank, string) {
	s := newBank(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.RecordedSteps})
	has := append(slices.Clone(runsEverything), "level:9")
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Node: "n1", Incarnation: 2, Slots: 9, Has: has})
	s.want(record.OK, s.ci, &record.OpenStep{ID: "l", Group: []string{"acct-1"}, Rounds: 1, Task: methodCall("", "", "A.Pay", "")})
	return s, s.state.Head("acct-1").ID
}

// closeWithOpenMessages lets acct-1 remove itself while a reply and a message to itself are due.
func (s *bank) closeWithOpenMessages(part string) {
	c := record.Complete{Status: record.Success}
	ask(&c, part+"/1", "acct-1", "acct-2")
	c.Submits = append(c.Submits, methodCall(part+"/2", "acct-1", "A.Tick", ""), methodCall(part+"/3", "acct-1", "A.Tick", ""))
	s.report(part, c)
	s.report(part+"/1", record.Complete{Status: record.Success})
	s.report(part+"/2", record.Complete{Status: record.Success, Removes: true})
}

func TestObjectThatRemovesItselfFailsNoLoop(t *testing.T) {
	s, part := newBankWithLoop(t)
	s.closeWithOpenMessages(part)
	if x := s.state.StepInfo("l", nil); x.State != record.Succeeded {
		t.Errorf("the loop is %v, with %d failures", x.State, x.Failures)
	}
	s.want(record.OK, "", &record.Retry{ID: part + "/3"})
	if x := s.state.StepInfo("l", nil); x.Failures != 0 || x.Messages != 0 {
		t.Errorf("after a retry, the loop has %d failures and %d messages", x.Failures, x.Messages)
	}
}

func TestObjectThatRemovesItselfFailsNoMessage(t *testing.T) {
	for level, want := range map[uint64]int{since.RecordedSteps - 1: 2, since.RecordedSteps: 0} {
		s := newBank(t)
		s.want(record.OK, "", &record.RaiseLevel{Level: level})
		s.want(record.OK, s.web, methodCall("o", "acct-1", "A.Pay", ""))
		s.closeWithOpenMessages("o")
		if live, failed, _ := s.state.MessagesFrom("o", 9); live != 0 || len(failed) != want {
			t.Errorf("at level %d, %d messages are live and %d have failed, want 0 and %d", level, live, len(failed), want)
		}
	}
}

func TestFailedCallOfALoopIsUnheard(t *testing.T) {
	s, part := newBankWithLoop(t)
	s.report(part, record.Complete{Status: record.Permanent, Cause: declined})
	if got := s.state.Task(part).Hearing(); got != source.Unheard {
		t.Errorf("the failure is %v", got)
	}
}

func TestLoopContinuesWithoutTheReplyOfARemovedObject(t *testing.T) {
	for _, repair := range []string{"resume", "remove"} {
		s, part := newBankWithLoop(t)
		c := record.Complete{Status: record.Success}
		ask(&c, part+"/1", "acct-1", "acct-2")
		c.Submits = append(c.Submits, methodCall(part+"/2", "acct-3", "A.Tick", ""))
		s.report(part, c)
		reply := s.state.Task(part + "/1").Binding().Reply
		s.report(part+"/1", record.Complete{Status: record.Success})
		s.want(record.OK, "", &record.Submit{ID: "drop", Namespace: "acct-1", Kind: record.Drop})
		s.report(part+"/2", record.Complete{Status: record.Success})
		if got := s.state.StepInfo("l", nil).State; got != record.Failed {
			t.Fatalf("after the removal of the object, the loop is %v", got)
		}
		if repair == "remove" {
			s.want(record.OK, "", &record.RemoveTask{ID: reply})
		} else {
			s.want(record.OK, s.ci, &record.OpenStep{ID: "l", Group: []string{"acct-1"}, Rounds: 1, Resume: true, Task: methodCall("", "", "A.Pay", "")})
		}
		if got := mustLoad(s.state.settled()).StepInfo("l", nil).State; got != record.Succeeded {
			t.Errorf("after %s, the loop is %v", repair, got)
		}
	}
}

func TestOwnRemovalIsTheWorkOfItsLoop(t *testing.T) {
	for _, resets := range []int{0, 1} {
		s, _ := newBankWithLoop(t)
		round := func(n uint64, c record.Complete) {
			s.want(record.OK, s.ci, &record.OpenStep{ID: "l", Group: []string{"acct-1"}, Rounds: n, Task: methodCall("", "", "A.Pay", "")})
			s.report(s.state.Head("acct-1").ID, c)
		}
		writes := record.Complete{Status: record.Success, Delta: record.Delta{Put: []record.Item{{Key: "v/N", Value: []byte{1}}}}}
		round(1, writes)
		if resets > 0 {
			s.want(record.OK, "", &record.Submit{ID: "drop", Namespace: "acct-1", Kind: record.Drop})
		}
		for i, c := range []record.Complete{{Status: record.Success, Removes: true}, writes} {
			round(uint64(2+i), c)
			x := s.state.StepDetails("l", nil)
			if isReset := loops.WasReset(&s.state.namespaces, s.state.steps.Find("l"), 0); isReset != (resets > 0) {
				t.Errorf("after round %d, the namespace counts as reset: %v", x.Done, isReset)
			}
			if x.Obstacles[0] == "" {
				t.Errorf("after round %d, an undo would succeed without restoring the object", x.Done)
			}
		}
	}
}

func TestOwnRemovalInPortionsFailsNoLoop(t *testing.T) {
	s, part := newBankWithLoop(t)
	s.want(record.OK, "", &record.SetMemory{Bytes: 32 << 10 * active.WorkBudgetPart, Node: "n"})
	c := record.Complete{Status: record.Success, Removes: true}
	for i := range 100 {
		c.Submits = append(c.Submits, methodCall(fmt.Sprint(part, "/", i), "acct-1", "A.Tick", ""))
	}
	s.report(part, c)
	for range 20 {
		s.state.Advance(s.state.Clock + 1)
		s.want(record.OK, "", &record.Tick{})
	}
	if x := s.state.StepInfo("l", nil); x.State != record.Succeeded {
		t.Errorf("the loop is %v, with %d failures", x.State, x.Failures)
	}
}

// A loop gives a reply further needs. A restarted replica must count its turns in the same share.
func TestTurnsOfALoopsReplyAfterARestart(t *testing.T) {
	for _, risesLate := range []bool{false, true} {
		s, part := newBankWithLoop(t)
		if !risesLate {
			s.want(record.OK, "", &record.RaiseLevel{Level: since.RevisedShares})
		}
		s.want(record.OK, "", &record.WorkerSlots{Worker: "n1", Incarnation: 2, Slots: 1})
		succeed := func(state *State, id string, c record.Complete) {
			x := state.Task(id)
			c.Task, c.Attempt, c.Worker, c.Incarnation, c.Epoch = id, x.Attempt, "n1", x.Incarnation, x.Epoch
			c.Status, c.BaseVersion, c.Duration = record.Success, state.namespaces.Get(x.Namespace).Version, record.Second
			if r := state.Step(&c); r.Code != record.OK {
				t.Fatalf("%s: %+v", id, r)
			}
		}
		var c record.Complete
		ask(&c, part+"/1", "acct-1", "acct-2")
		ask(&c, part+"/2", "acct-1", "acct-2")
		succeed(s.state, part, c)
		succeed(s.state, part+"/1", record.Complete{})
		succeed(s.state, part+"/2", record.Complete{})
		s.state.Step(&record.RaiseLevel{Level: since.RevisedShares})

		restarted := s.state.twin()
		for _, state := range []*State{s.state, restarted.state} {
			state.Step(methodCall("rival", "acct-3", "A.Pay", ""))
			succeed(state, c.Replies[0], record.Complete{})
		}
		if err := restarted.same(s.state); err != nil {
			t.Errorf("the level rises late: %v: %v", risesLate, err)
		}
	}
}
