package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/record"
)

const insufficient = "error: insufficient funds"

func TestOnlyTheErrorsOfClientsAreAnswers(t *testing.T) {
	s := newBank(t)
	parked := uint64(0)
	fail := func(id, cause string, isAnswer bool) {
		t.Helper()
		s.report(id, record.Complete{Status: record.Failure, Cause: cause})
		s.wantState(id, record.Failed)
		if !isAnswer {
			parked++
		}
		if got := s.state.Task(id).Answered(); got != isAnswer {
			t.Errorf("task %s: Answered is %v", id, got)
		}
		if got := parkedByQueue(s.state)[record.DefaultQueue]; got != parked {
			t.Errorf("after task %s, %d tasks are parked, want %d", id, got, parked)
		}
	}
	s.want(record.OK, s.web, methodCall("refused", "acct-1", "A.Pay", ""))
	fail("refused", insufficient, true)
	s.want(record.OK, s.web, &record.Retry{ID: "refused"})
	fail("refused", "call: panic: jammed", false)
	s.want(record.OK, s.admin, methodCall("same-code", "acct-1", "A.Pay", "v1"))
	fail("same-code", insufficient, true)
	s.want(record.OK, s.admin, methodCall("undeployed", "other", "A.Pay", "v1"))
	fail("undeployed", insufficient, false)

	s.want(record.OK, s.web, methodCall("sender", "acct-1", "A.Pay", ""))
	s.send("sender", methodCall("message", "acct-2", "A.Pay", ""))
	fail("message", insufficient, false)
	for _, id := range []string{record.RunID("fee", "1"), record.TickID("monthly.fee", 1800000000*record.Second)} {
		s.want(record.OK, s.web, methodCall(id, "acct-1", "A.Tick", ""))
		fail(id, insufficient, false)
	}
}

func TestAnswersDisplaceNoFailure(t *testing.T) {
	const limit = 10
	s := newBank(t)
	s.state.retention.Limits.Class.Count = limit
	fail := func(id, cause string) { // without want, which loads the state again with the usual limits
		s.state.Step(methodCall(id, "acct-1", "A.Pay", ""))
		s.state.settled()
		x := s.state.Task(id)
		s.state.Step(&record.Complete{Task: id, Attempt: x.Attempt, Worker: "n1", Incarnation: 1, Epoch: x.Epoch, Status: record.Failure, Cause: cause})
		s.wantState(id, record.Failed)
	}
	fail("bug", "call: panic: jammed")
	for i := range 5 * limit {
		fail(fmt.Sprint("refused-", i), insufficient)
	}
	if s.state.Task("bug") == nil {
		t.Error("the answers have displaced a failure")
	}
	if s.state.Task("refused-0") != nil {
		t.Error("the answers exceed the limit of finished tasks")
	}
}

func TestAnswersBlameNoWorker(t *testing.T) {
	for cause, isBlamed := range map[string]bool{insufficient: false, "call: panic: jammed": true} {
		s := newBank(t)
		call := methodCall("call", "acct-1", "A.Pay", "")
		call.Retries = 1
		s.want(record.OK, s.web, call)
		s.report("call", record.Complete{Status: record.Failure, Cause: cause})
		if got := len(s.state.Task("call").FailedAttempts().List) > 0; got != isBlamed {
			t.Errorf("after %q, the blame of the worker is %v", cause, got)
		}
	}
}
