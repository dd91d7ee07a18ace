package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// askingLoop is a bank with the loop l of one round, in which acct-1 asks acct-2.
type askingLoop struct {
	*bank
	request string
}

func payingLoop(retries uint32, resume bool) *record.OpenStep {
	task := methodCall("", "", "A.Pay", "")
	task.Retries = retries
	return &record.OpenStep{ID: "l", Group: []string{"acct-1"}, Rounds: 1, Resume: resume, Task: task}
}

// newAskingLoop returns a loop whose request runs. own is the number of retries that its sender
// asks for.
func newAskingLoop(t *testing.T, level uint64, loop *record.OpenStep, own uint32) askingLoop {
	s := newBank(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: level})
	has := append(slices.Clone(runsEverything), "level:10", "level:9")
	slices.Sort(has)
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Node: "n1", Incarnation: 2, Slots: 9, Has: has})
	s.want(record.OK, s.ci, loop)
	part := s.state.Head("acct-1").ID
	c := record.Complete{Status: record.Success}
	ask(&c, part+"/1", "acct-1", "acct-2").Retries = own
	s.report(part, c)
	return askingLoop{bank: s, request: part + "/1"}
}

// wantAttempts lets a task fail until it has no retry left, and checks the number of these
// attempts.
func (s *bank) wantAttempts(id, cause string, want int) {
	s.t.Helper()
	got := 0
	for ; s.state.Task(id).State == record.Running; got++ {
		s.report(id, record.Complete{Status: record.Failure, Cause: cause})
	}
	if got != want {
		s.t.Fatalf("level %d: task %s has %d attempts that end with %q, want %d", s.state.Level, id, got, cause, want)
	}
}

// wantReply checks that the loop succeeds with the reply.
func (s askingLoop) wantReply() {
	s.t.Helper()
	s.report(s.request+"r", record.Complete{Status: record.Success})
	if x := s.state.StepInfo("l", nil); x.State != record.Succeeded {
		s.t.Errorf("after the reply, the loop is %v", x.State)
	}
}

func TestAnswerUsesNoLentRetry(t *testing.T) {
	for _, c := range []struct {
		cause       string
		own         uint32
		before, now int // attempts below the level SingleAnswers, and from it on
	}{
		{cause: declined, before: 5, now: 1},
		{cause: panicked, before: 5, now: 5},
		{cause: "timeout: 1s", before: 5, now: 5},
		{cause: declined, own: 2, before: 3, now: 3},
		{cause: declined, own: 4, before: 5, now: 5},
		{cause: panicked, own: 2, before: 3, now: 3},
	} {
		for level, want := range map[uint64]int{since.SingleAnswers - 1: c.before, since.SingleAnswers: c.now} {
			t.Run(fmt.Sprint(c.cause, " with ", c.own, " own retries at level ", level), func(t *testing.T) {
				s := newAskingLoop(t, level, payingLoop(4, false), c.own)
				s.wantAttempts(s.request, c.cause, want)
				if c.cause == declined {
					s.wantReply()
				}
			})
		}
	}
}

func TestAnswerAfterAPanicEndsTheRequest(t *testing.T) {
	s := newAskingLoop(t, since.SingleAnswers, payingLoop(4, false), 0)
	s.report(s.request, record.Complete{Status: record.Failure, Cause: panicked})
	s.wantAttempts(s.request, declined, 1)
	s.wantReply()
}

// Nobody receives the error of a part, a reply or a plain message, so it is no answer.
func TestErrorsOfOtherTasksUseLentRetries(t *testing.T) {
	s := newAskingLoop(t, since.SingleAnswers, payingLoop(4, false), 0)
	message := methodCall(s.request+"/1", "acct-3", "A.Tick", "")
	s.report(s.request, record.Complete{Status: record.Success, Submits: []*record.Submit{message}})
	s.wantAttempts(s.request+"r", declined, 5)
	s.wantAttempts(message.ID, declined, 5)
}

func TestAnswerUsesNoRetryOfARepair(t *testing.T) {
	resume := func(s askingLoop) { s.want(record.OK, s.ci, payingLoop(4, true)) }
	retryLoop := func(s askingLoop) {
		c, _ := s.state.RetryOfLoop("l", s.ci)
		s.want(record.OK, s.ci, c)
	}
	retryRequest := func(s askingLoop) { s.want(record.OK, s.ci, &record.Retry{ID: s.request}) }
	for name, c := range map[string]struct {
		lent, own uint32
		repair    func(askingLoop)
	}{
		"the first retries":       {repair: resume},
		"more than the loop had":  {lent: 2, repair: resume},
		"more than its own":       {own: 1, repair: resume},
		"a retry of the loop":     {lent: 4, repair: retryLoop},
		"the same with its own":   {lent: 4, own: 1, repair: retryLoop},
		"a retry of that request": {lent: 4, repair: retryRequest},
	} {
		for level, answers := range map[uint64]int{since.SingleAnswers - 1: 5, since.SingleAnswers: int(c.own) + 1} {
			t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) {
				s := newAskingLoop(t, level, payingLoop(c.lent, false), c.own)
				s.report(s.request, record.Complete{Status: record.Permanent, Cause: panicked})
				c.repair(s)
				s.wantAttempts(s.request, panicked, 5)
				c.repair(s)
				s.wantAttempts(s.request, declined, answers)
				s.wantReply()
			})
		}
	}
}

func TestRequestKeepsTheRetriesOfItsLevel(t *testing.T) {
	for lent, want := range map[uint32]int{0: 1, 2: 3} {
		s := newAskingLoop(t, since.SingleAnswers-1, payingLoop(lent, false), 0)
		s.report(s.request, record.Complete{Status: record.Permanent, Cause: panicked})
		s.want(record.OK, "", &record.RaiseLevel{Level: since.SingleAnswers})
		s.want(record.OK, s.ci, payingLoop(4, true))
		s.wantAttempts(s.request, declined, want)
	}
}

// The members of a loop with store intervals cannot send requests, but the receivers of their
// messages can. The loop stores before such a message runs, so an answer drops no interval.
func TestAnswerInALoopWithStoreIntervals(t *testing.T) {
	loop := payingLoop(4, false)
	loop.StoreEvery = 60 * record.Second
	s := newAskingLoop(t, since.SingleAnswers, loop, 0)
	part := s.request[:len(s.request)-len("/1")]
	if code, _ := s.state.Task(part).Refusal(); code != record.Invalid {
		t.Fatalf("the request of a member is refused with %v", code)
	}
	s.want(record.OK, s.ci, &record.Retry{ID: part})
	s.report(part, record.Complete{Status: record.Success, Submits: []*record.Submit{methodCall(part+"/2", "acct-2", "A.Tick", "")}})
	c := record.Complete{Status: record.Success}
	s.request = ask(&c, part+"/2/1", "acct-2", "acct-3").ID
	s.report(part+"/2", c)
	s.wantAttempts(s.request, declined, 1)
	s.wantReply()
}
