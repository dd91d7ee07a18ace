package scheduler

import (
	"strings"
	"testing"
)

func TestNoTaskHidesALoop(t *testing.T) {
	s := newStepScene(t)
	loop := loopOf(1, false)
	loop.ID = "l-1"
	namesake := &Submit{ID: loop.ID, Namespace: "other", Kind: Run}
	s.do(loop)
	s.refused(namesake, Conflict, "ID of a loop")
	s.refused(&OpenStep{ID: "l", Group: trio}, Conflict, "ID of a loop")
	s.do(&Submit{ID: "parent", Namespace: "other", Kind: Run})
	report := s.logReport("parent")
	report.Submits = []*Submit{namesake}
	s.state.Step(report)
	s.wantState("parent", Failed)

	s.runHeads()
	s.do(namesake)
	loop.Rounds++
	s.refused(loop, Conflict, "remove that task")
}

func TestWaitOfALoopStaysWithinThePatterns(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(1, false))
	report := s.logReport(s.heads()[0].ID, "c1")
	report.Submits[0].Options = &TaskOptions{Queue: "secret", Needs: []string{"label:secret=1"}}
	s.do(report)
	s.runHeads()
	limited := &Token{ID: "web", Grant: Grant{Role: RoleRun, Namespaces: allNames, Queues: []string{DefaultQueue}}}
	for _, token := range []*Token{nil, limited} {
		if got := s.state.LoopWaitsFor("l", token); got == "" || strings.Contains(got, "secret") != (token == nil) {
			t.Errorf("token %v learns %q", token, got)
		}
	}
}

func TestUnorderedSendersNeedTheLevel(t *testing.T) {
	s := newScene(t, 8)
	for _, level := range []uint64{recordedSteps - 1, recordedSteps} {
		s.do(&RaiseLevel{level})
		id := strings.Repeat("a", int(level))
		s.do(&Submit{ID: id, Namespace: "c0", Kind: Run})
		s.do(s.logReport(id, "c1"))
		if got := s.state.Task(id).SentUnordered(); got != (level == recordedSteps) {
			t.Errorf("at level %d, the mark is %t", level, got)
		}
	}
}

func TestStoppedLoopContinuesAfterYears(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(3, false))
	s.do(&ChangeStep{ID: "l", Change: StopStep})
	s.runHeads()
	s.wait(Retention)
	finished := loopOf(1, false)
	finished.ID, finished.Group = "finished", trio[2:]
	s.do(finished)
	s.runHeads()
	s.wait(8 * MaxKeep)
	if s.state.StepInfo(finished.ID, nil) != nil {
		t.Error("the finished loop does not expire")
	}
	s.do(loopOf(3, false))
	s.runHeads()
	s.wantLog("c0", "> x x x")
}
