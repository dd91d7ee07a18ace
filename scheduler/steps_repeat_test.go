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
