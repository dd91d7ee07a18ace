package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestNoTaskHidesALoop(t *testing.T) {
	s := newStepScene(t)
	loop := loopOf(1, false)
	loop.ID = "l-1"
	namesake := &record.Submit{ID: loop.ID, Namespace: "other", Kind: record.Run}
	s.do(loop)
	s.refused(namesake, record.Conflict, "ID of a loop")
	s.refused(&record.OpenStep{ID: "l", Group: trio}, record.Conflict, "ID of a loop")
	s.do(&record.Submit{ID: "parent", Namespace: "other", Kind: record.Run})
	report := s.logReport("parent")
	report.Submits = []*record.Submit{namesake}
	s.state.Step(report)
	s.wantState("parent", record.Failed)

	s.runHeads()
	s.do(namesake)
	loop.Rounds++
	s.refused(loop, record.Conflict, "remove that task")
}

func TestWaitOfALoopStaysWithinThePatterns(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(1, false))
	report := s.logReport(s.heads()[0].ID, "c1")
	report.Submits[0].Options = &record.TaskOptions{Queue: "secret", Needs: []string{"label:secret=1"}}
	s.do(report)
	s.runHeads()
	limited := &record.Token{ID: "web", Grant: record.Grant{Role: record.RoleRun, Namespaces: allNames, Queues: []string{record.DefaultQueue}}}
	for _, token := range []*record.Token{nil, limited} {
		if got := s.state.LoopWaitsFor("l", token); got == "" || strings.Contains(got, "secret") != (token == nil) {
			t.Errorf("token %v learns %q", token, got)
		}
	}
}

func TestUnorderedSendersNeedTheLevel(t *testing.T) {
	s := newScene(t, 8)
	for _, level := range []uint64{since.RecordedSteps - 1, since.RecordedSteps} {
		s.do(&record.RaiseLevel{Level: level})
		id := strings.Repeat("a", int(level))
		s.do(&record.Submit{ID: id, Namespace: "c0", Kind: record.Run})
		s.do(s.logReport(id, "c1"))
		if got := s.state.Task(id).SentUnordered(); got != (level == since.RecordedSteps) {
			t.Errorf("at level %d, the mark is %t", level, got)
		}
	}
}

func TestStoppedLoopContinuesAfterYears(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(3, false))
	s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
	s.runHeads()
	s.wait(record.Retention)
	finished := loopOf(1, false)
	finished.ID, finished.Group = "finished", trio[2:]
	s.do(finished)
	s.runHeads()
	s.wait(8 * record.MaxKeep)
	if s.state.StepInfo(finished.ID, nil) != nil {
		t.Error("the finished loop does not expire")
	}
	s.do(loopOf(3, false))
	s.runHeads()
	s.wantLog("c0", "> x x x")
}
