package scheduler

import (
	"slices"
	"testing"
)

func TestRepeatedStepCorrectsAName(t *testing.T) {
	s := newStepScene(t)
	s.do(&OpenStep{ID: "a", Group: []string{"c0", "typo"}})
	s.cell("a", 0)
	s.runHeads()
	s.refused(&OpenStep{ID: "a", Group: []string{"c1", "c0"}}, Conflict, "belongs to c0")
	s.do(&OpenStep{ID: "a", Group: trio[:2]})
	s.reload()
	s.cell("a", 1)
	s.runHeads()
	s.wantLog("c1", "> a")
}

func TestRepeatedStepExpectsRemovedCells(t *testing.T) {
	s := newStepScene(t)
	s.do(&OpenStep{ID: "a", Group: trio})
	for i := range trio {
		s.cell("a", i)
	}
	s.runHeads()
	s.state.forgetFinished(s.state.Task("a-0"))
	s.state.forgetFinished(s.state.Task("a-1"))
	s.do(&OpenStep{ID: "a", Group: trio})
	if got := s.state.StepDetails("a", nil).Succeeded; !slices.Equal(got, []int{2}) {
		t.Errorf("the client hears that the cells %v do not run again", got)
	}
	s.cell("a", 0)
	s.do(s.logReport("a-0", "c1"))
	s.cell("a", 1)
	s.runHeads()
	s.wantLog("c1", "> a a ac0")
}

func TestStepOfAnotherToken(t *testing.T) {
	for receiver, want := range map[string]Code{"acct-1": OK, "acct-2": Denied} {
		s := newStepBank(t)
		group := []string{"acct-1"}
		d := logDelta(">")
		s.want(OK, "", &Submit{ID: "init", Namespace: "acct-1", Kind: Patch, Body: d.Encode()})
		s.want(OK, s.ci, &OpenStep{ID: "a", Group: group})
		cell := methodCall("a-0", "acct-1", "A.Tick", "")
		cell.Step = "a"
		s.want(OK, s.ci, cell)
		s.send("a-0", methodCall("message", receiver, "A.Pay", ""))
		s.want(want, s.web, &OpenStep{ID: "a", Group: group, Resume: true})
		s.report("message", Complete{Status: Permanent})
		s.want(want, s.web, &ChangeStep{ID: "a", Change: UndoStep})
	}
}
