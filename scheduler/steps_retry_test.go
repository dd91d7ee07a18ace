package scheduler

import (
	"strings"
	"testing"
)

func (s *scene) retryLoop() {
	s.t.Helper()
	s.reload()
	c, r := s.state.RetryOfLoop("l", "")
	if r.Code != OK {
		s.t.Fatal(r.Detail)
	}
	s.do(c)
}

func (s *scene) wantNoRetry(by, reason string) {
	s.t.Helper()
	if c, r := s.state.RetryOfLoop("l", by); c != nil || !strings.Contains(r.Detail, reason) {
		s.t.Errorf("the retry has the answer %q, want %q", r.Detail, reason)
	}
}

func TestRetryOfALoop(t *testing.T) {
	s := newStretchScene(t)
	s.wantNoRetry("", "there is no loop")
	s.do(stretchedLoop(9, false))
	s.failInRound(4)
	s.retryLoop()
	s.runToRound(6)
	s.do(&ChangeStep{ID: "l", Change: StopStep})
	s.runToEnd()
	s.wantRounds(Cancelled, 6)
	s.wait(Retention) // a cell needs no program
	s.retryLoop()
	s.runToEnd()
	s.wantRounds(Succeeded, 9)
	if s.loop().StoreEvery == 0 {
		t.Error("the retry has ended --store-every")
	}
	s.wantNoRetry("", "has succeeded")
}

func TestRetryOfALoopNeedsItsTokenAndProgram(t *testing.T) {
	s := newJournalScene(t, loopJournals, 3, 1)
	s.do(&ChangeStep{ID: "l", Change: StopStep})
	s.runHeads()
	s.state.steps.open["l"].by = "ann"
	s.wantNoRetry("", "another token")
	s.state.steps.open["l"].by = ""
	s.wait(Retention)
	s.wantNoRetry("", "released its program")
}
