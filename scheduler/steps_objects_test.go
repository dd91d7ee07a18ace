package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"farm/internal/work/source"
)

// newBankWithLoop begins the loop l of one round in acct-1, and returns the ID of its part too.
func newBankWithLoop(t *testing.T) (*bank, string) {
	s := newBank(t)
	s.want(OK, "", &RaiseLevel{recordedSteps})
	has := append(slices.Clone(runsEverything), "level:9")
	s.want(OK, "", &WorkerUp{Worker: "n1", Node: "n1", Incarnation: 2, Slots: 9, Has: has})
	s.want(OK, s.ci, &OpenStep{ID: "l", Group: []string{"acct-1"}, Rounds: 1, Task: methodCall("", "", "A.Pay", "")})
	return s, s.state.Head("acct-1").ID
}

// closeWithOpenMessages lets acct-1 remove itself while a reply and a message to itself are due.
func (s *bank) closeWithOpenMessages(part string) {
	c := Complete{Status: Success}
	c.ask(part+"/1", "acct-1", "acct-2")
	c.Submits = append(c.Submits, methodCall(part+"/2", "acct-1", "A.Tick", ""), methodCall(part+"/3", "acct-1", "A.Tick", ""))
	s.report(part, c)
	s.report(part+"/1", Complete{Status: Success})
	s.report(part+"/2", Complete{Status: Success, Removes: true})
}

func TestObjectThatRemovesItselfFailsNoLoop(t *testing.T) {
	s, part := newBankWithLoop(t)
	s.closeWithOpenMessages(part)
	if x := s.state.StepInfo("l", nil); x.State != Succeeded {
		t.Errorf("the loop is %v, with %d failures", x.State, x.Failures)
	}
	s.want(OK, "", &Retry{ID: part + "/3"})
	if x := s.state.StepInfo("l", nil); x.Failures != 0 || x.Messages != 0 {
		t.Errorf("after a retry, the loop has %d failures and %d messages", x.Failures, x.Messages)
	}
}

func TestObjectThatRemovesItselfFailsNoMessage(t *testing.T) {
	for level, want := range map[uint64]int{recordedSteps - 1: 2, recordedSteps: 0} {
		s := newBank(t)
		s.want(OK, "", &RaiseLevel{level})
		s.want(OK, s.web, methodCall("o", "acct-1", "A.Pay", ""))
		s.closeWithOpenMessages("o")
		if live, failed, _ := s.state.MessagesFrom("o", 9); live != 0 || len(failed) != want {
			t.Errorf("at level %d, %d messages are live and %d have failed, want 0 and %d", level, live, len(failed), want)
		}
	}
}

func TestFailedCallOfALoopIsUnheard(t *testing.T) {
	s, part := newBankWithLoop(t)
	s.report(part, Complete{Status: Permanent, Cause: declined})
	if got := s.state.Task(part).Hearing(); got != source.Unheard {
		t.Errorf("the failure is %v", got)
	}
}

func TestLoopContinuesWithoutTheReplyOfARemovedObject(t *testing.T) {
	for _, repair := range []string{"resume", "remove"} {
		s, part := newBankWithLoop(t)
		c := Complete{Status: Success}
		c.ask(part+"/1", "acct-1", "acct-2")
		c.Submits = append(c.Submits, methodCall(part+"/2", "acct-3", "A.Tick", ""))
		s.report(part, c)
		reply := s.state.Task(part + "/1").tie().reply
		s.report(part+"/1", Complete{Status: Success})
		s.want(OK, "", &Submit{ID: "drop", Namespace: "acct-1", Kind: Drop})
		s.report(part+"/2", Complete{Status: Success})
		if got := s.state.StepInfo("l", nil).State; got != Failed {
			t.Fatalf("after the removal of the object, the loop is %v", got)
		}
		if repair == "remove" {
			s.want(OK, "", &RemoveTask{ID: reply})
		} else {
			s.want(OK, s.ci, &OpenStep{ID: "l", Group: []string{"acct-1"}, Rounds: 1, Resume: true, Task: methodCall("", "", "A.Pay", "")})
		}
		if got := mustLoad(s.state.settled()).StepInfo("l", nil).State; got != Succeeded {
			t.Errorf("after %s, the loop is %v", repair, got)
		}
	}
}

func TestOwnRemovalIsTheWorkOfItsLoop(t *testing.T) {
	for _, resets := range []int{0, 1} {
		s, _ := newBankWithLoop(t)
		round := func(n uint64, c Complete) {
			s.want(OK, s.ci, &OpenStep{ID: "l", Group: []string{"acct-1"}, Rounds: n, Task: methodCall("", "", "A.Pay", "")})
			s.report(s.state.Head("acct-1").ID, c)
		}
		writes := Complete{Status: Success, Delta: Delta{Put: []Item{{Key: "v/N", Value: []byte{1}}}}}
		round(1, writes)
		if resets > 0 {
			s.want(OK, "", &Submit{ID: "drop", Namespace: "acct-1", Kind: Drop})
		}
		for i, c := range []Complete{{Status: Success, Removes: true}, writes} {
			round(uint64(2+i), c)
			x := s.state.StepDetails("l", nil)
			if isReset := s.state.namespaces.wasReset(s.state.steps.find("l"), 0); isReset != (resets > 0) {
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
	s.want(OK, "", &SetMemory{Bytes: 32 << 10 * portionPart, Node: "n"})
	c := Complete{Status: Success, Removes: true}
	for i := range 100 {
		c.Submits = append(c.Submits, methodCall(fmt.Sprint(part, "/", i), "acct-1", "A.Tick", ""))
	}
	s.report(part, c)
	for range 20 {
		s.state.Advance(s.state.Clock + 1)
		s.want(OK, "", &Tick{})
	}
	if x := s.state.StepInfo("l", nil); x.State != Succeeded {
		t.Errorf("the loop is %v, with %d failures", x.State, x.Failures)
	}
}

// A loop gives a reply further needs. A restarted replica must count its turns in the same share.
func TestTurnsOfALoopsReplyAfterARestart(t *testing.T) {
	for _, risesLate := range []bool{false, true} {
		s, part := newBankWithLoop(t)
		if !risesLate {
			s.want(OK, "", &RaiseLevel{revisedShares})
		}
		s.want(OK, "", &WorkerSlots{Worker: "n1", Incarnation: 2, Slots: 1})
		succeed := func(state *State, id string, c Complete) {
			x := state.Task(id)
			c.Task, c.Attempt, c.Worker, c.Incarnation, c.Epoch = id, x.Attempt, "n1", x.Incarnation, x.Epoch
			c.Status, c.BaseVersion, c.Duration = Success, state.namespaces.get(x.Namespace).Version, second
			if r := state.Step(&c); r.Code != OK {
				t.Fatalf("%s: %+v", id, r)
			}
		}
		var c Complete
		c.ask(part+"/1", "acct-1", "acct-2")
		c.ask(part+"/2", "acct-1", "acct-2")
		succeed(s.state, part, c)
		succeed(s.state, part+"/1", Complete{})
		succeed(s.state, part+"/2", Complete{})
		s.state.Step(&RaiseLevel{revisedShares})

		restarted := s.state.twin()
		for _, state := range []*State{s.state, restarted.state} {
			state.Step(methodCall("rival", "acct-3", "A.Pay", ""))
			succeed(state, c.Replies[0], Complete{})
		}
		if err := restarted.same(s.state); err != nil {
			t.Errorf("the level rises late: %v: %v", risesLate, err)
		}
	}
}
