package scheduler

import (
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

const declined = kinds.ReturnedError + ": sold out"

// ask adds a request and its reply to a report, and returns the request.
func ask(c *record.Complete, id, from, to string) *record.Submit {
	request, reply := methodCall(id, to, "A.Pay", ""), methodCall(id+"r", from, "A.Tick", "")
	reply.Options.After, reply.Options.AfterWhen = []string{id}, record.AllFinished
	c.Submits, c.Replies = append(c.Submits, request, reply), append(c.Replies, reply.ID)
	return request
}

// setTimer adds a named timer to a report, and returns it.
func setTimer(c *record.Complete, id, namespace, name string) *record.Submit {
	x := timer(id, namespace)
	c.Submits, c.Timers = append(c.Submits, x), append(c.Timers, record.TimerChange{Name: name, Task: id})
	return x
}

func newBoundBank(t *testing.T) *bank {
	s := newBank(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.BoundMessages})
	return s
}

// order runs the call o in acct-1, which sends the request o/1 with the reply o/1r. It returns the
// result of report.
func (s *bank) order(adjust func(*record.Complete)) record.Code {
	s.t.Helper()
	s.want(record.OK, s.web, methodCall("o", "acct-1", "A.Pay", ""))
	c := record.Complete{Status: record.Success}
	ask(&c, "o/1", "acct-1", "acct-2")
	adjust(&c)
	return s.report("o", c)
}

func asItIs(*record.Complete) {}

func TestBindingsNeedTheLevel(t *testing.T) {
	if code := newBank(t).order(asItIs); code != record.Invalid {
		t.Errorf("a request at level 7 gives %v", code)
	}
}

func TestInvalidBindings(t *testing.T) {
	for name, adjust := range map[string]func(*record.Complete){
		"a reply to another object": func(c *record.Complete) { c.Submits[1].Namespace = "acct-3" },
		"a reply to another task":   func(c *record.Complete) { c.Submits[1].Options.After = []string{"o"} },
		"a reply without a request": func(c *record.Complete) { c.Replies = []string{"o/1"} },
		"the same reply twice":      func(c *record.Complete) { c.Replies = []string{"o/1r", "o/1r"} },
		"a request with a key": func(c *record.Complete) {
			c.Submits[0].Options.Unique = &record.UniqueKey{Key: "k", While: record.WhileRunning}
		},
		"a timer of another object": func(c *record.Complete) { setTimer(c, "o/2", "acct-2", "x") },
		"a timer with an ID":        func(c *record.Complete) { setTimer(c, "chosen", "acct-1", "x") },
		"the name of a reply":       func(c *record.Complete) { c.Timers = []record.TimerChange{{Name: record.ReplyName("o/1r")}} },
	} {
		if code := newBoundBank(t).order(adjust); code != record.Invalid {
			t.Errorf("%s gives %v", name, code)
		}
	}
}

func TestDeploymentKeepsTheMethodOfAReply(t *testing.T) {
	s := newBoundBank(t)
	s.order(asItIs)
	s.want(record.Conflict, s.ci, deployCommand("acct-*", "v2", 1, "A.Pay"))
}

func TestRequestCanExpireAtOnce(t *testing.T) {
	s := newBoundBank(t)
	s.state.Advance(s.state.Clock + record.Second)
	s.order(func(c *record.Complete) { c.Submits[0].Options.Deadline = 1 })
	s.wantState("o/1r", record.Running)
	s.want(record.Conflict, s.admin, &record.Retry{ID: "o/1"})
}

func TestRequestWithAFailedDependencyGetsItsReply(t *testing.T) {
	s := newBoundBank(t)
	s.order(func(c *record.Complete) {
		o := ask(c, "o/2", "acct-1", "acct-3").Options
		o.After, o.AfterWhen = []string{"o/1"}, record.AllSucceeded
	})
	s.report("o/1", record.Complete{Status: record.Failure, Cause: declined})
	s.report("o/1r", record.Complete{Status: record.Success})
	s.wantState("o/2r", record.Running)
}

func TestNobodyAdvisesRetryingTheRequestOfARemovedSender(t *testing.T) {
	s := newBoundBank(t)
	s.order(asItIs)
	s.want(record.OK, s.admin, &record.Submit{ID: "drop", Namespace: "acct-1", Kind: record.Drop})
	s.report("o/1", record.Complete{Status: record.Failure, Cause: declined})
	if heard, final := s.state.Task("o/1").Heard(); !heard || final || s.state.Task("o/1").Answered() {
		t.Errorf("the request has heard=%t and final=%t, want it unconfirmed", heard, final)
	}
}

func TestReplyArrivesInAFullFarm(t *testing.T) {
	s := newBoundBank(t)
	s.order(asItIs)
	s.want(record.OK, "", &record.SetMemory{Bytes: 1, Node: "n1"})
	s.report("o/1", record.Complete{Status: record.Success})
	s.wantState("o/1r", record.Running)
}

func TestTimerMovesInAFullFarm(t *testing.T) {
	s := newBoundBank(t)
	s.order(func(c *record.Complete) { setTimer(c, "o/2", "acct-1", "x") })
	s.want(record.OK, s.web, methodCall("move", "acct-1", "A.Pay", ""))
	s.want(record.OK, "", &record.SetMemory{Bytes: 1, Node: "n1"})
	c := record.Complete{Status: record.Success}
	setTimer(&c, "move/1", "acct-1", "x")
	setTimer(&c, "move/2", "acct-1", "x")
	s.report("move", c)
	s.wantState("o/2", record.Cancelled)
}

func TestRequestStaysForItsReply(t *testing.T) {
	s := newBoundBank(t)
	s.order(asItIs)
	s.report("o/1", record.Complete{Status: record.Failure, Cause: "call: panic"})
	s.state.Advance(s.state.Clock + 2*record.Retention)
	s.want(record.OK, s.admin, &record.Retry{ID: "o/1"})
	s.report("o/1", record.Complete{Status: record.Success})
	s.state.Advance(s.state.Clock + record.Retention/2)
	s.report("o/1r", record.Complete{Status: record.Failure, Cause: "call: panic"})
	s.want(record.Conflict, s.admin, &record.PurgeTask{ID: "o/1"})
	for range 2 {
		s.state.Advance(s.state.Clock + record.Retention/2 - record.Second)
		s.wantState("o/1", record.Succeeded)
	}
	for range 2 {
		s.state.Advance(s.state.Clock + record.Retention)
	}
	if s.state.Task("o/1") != nil {
		t.Error("the request outlasts its reply")
	}
	if n := s.state.retention.Bindings().Count("acct-1"); n != 0 {
		t.Errorf("%d ties are left", n)
	}
}

func TestStepWaitsForRepliesButNotForRepairs(t *testing.T) {
	s := newBoundBank(t)
	want := func(messages [2]int) {
		t.Helper()
		if live, failed, _ := s.state.MessagesFrom("o", 9); [2]int{live, len(failed)} != messages {
			t.Errorf("%d messages are live and %d have failed, want %v", live, len(failed), messages)
		}
	}
	s.order(asItIs)
	s.report("o/1", record.Complete{Status: record.Failure, Cause: "call: panic"})
	want([2]int{0, 1})
	s.want(record.OK, s.admin, &record.Retry{ID: "o/1"})
	s.report("o/1", record.Complete{Status: record.Failure, Cause: declined})
	want([2]int{1, 0})
	s.report("o/1r", record.Complete{Status: record.Success})
	want([2]int{0, 0})
}
