package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func (s *scene) retryLoop() {
	s.t.Helper()
	s.reload()
	c, r := s.state.RetryOfLoop("l", "")
	if r.Code != record.OK {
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
	s := newStoreIntervalScene(t)
	s.wantNoRetry("", "there is no loop")
	s.do(intervalLoop(9, false))
	s.failInRound(4)
	s.retryLoop()
	s.runToRound(6)
	s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
	s.runToEnd()
	s.wantRounds(record.Cancelled, 6)
	s.wait(record.Retention) // a cell needs no program
	s.retryLoop()
	s.runToEnd()
	s.wantRounds(record.Succeeded, 9)
	if s.loop().StoreEvery == 0 {
		t.Error("the retry has ended --store-every")
	}
	s.wantNoRetry("", "has succeeded")
}

func TestRetryOfALoopNeedsItsTokenAndProgram(t *testing.T) {
	s := newLoopHistoryScene(t, since.LoopHistories, 3, 1)
	s.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
	s.runHeads()
	s.state.steps.Get("l").By = "ann"
	s.wantNoRetry("", "another token")
	s.state.steps.Get("l").By = ""
	s.wait(record.Retention)
	s.wantNoRetry("", "released its program")
}
