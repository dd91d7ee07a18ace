package scheduler

import (
	"fmt"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/internal/work/warning/waiting"
)

var panics = Complete{Status: Failure, Cause: panicked}

// bankAt returns a bank at a level.
func bankAt(t *testing.T, level uint64) *bank {
	s := newBank(t)
	s.want(OK, "", &RaiseLevel{level})
	return s
}

func TestWhichFailuresLast(t *testing.T) {
	declines := Complete{Status: Failure, Cause: kinds.ReturnedError + ": no"}
	message := func(adjust func(*Submit)) func(*Complete) {
		return func(c *Complete) {
			c.Submits = []*Submit{methodCall("o/1", "acct-2", "A.Pay", "")}
			adjust(c.Submits[0])
		}
	}
	request := func(c *Complete) { c.ask("o/1", "acct-1", "acct-2") }
	namedTimer := func(c *Complete) { c.setTimer("o/1", "acct-1", "fee") }
	plain := message(func(*Submit) {})
	for _, x := range []struct {
		name  string
		send  func(*Complete)
		end   Complete
		lasts bool
	}{
		{"message", plain, panics, true},
		{"message that returns an error", plain, declines, true},
		{"message with a short keep", message(func(c *Submit) { c.Options.Keep = 24 * 3600 * second }), panics, true},
		{"timer", message(func(c *Submit) { c.Delay = second }), panics, true},
		{"named timer", namedTimer, panics, true},
		{"request", request, panics, true},
		{"declined request", request, declines, false},
		{"cancelled message", plain, Complete{Status: Stopped}, false},
	} {
		for _, level := range []uint64{lastingFailures - 1, lastingFailures} { // when the task fails
			t.Run(fmt.Sprint(x.name, " ", level), func(t *testing.T) {
				s := bankAt(t, level)
				s.want(OK, s.admin, methodCall("o", "acct-1", "A.Pay", ""))
				c := Complete{Status: Success}
				x.send(&c)
				s.report("o", c)
				s.state.Advance(s.state.Clock + 3600*second)
				s.report("o/1", x.end)
				if reply := s.state.Task("o/1r"); reply != nil && reply.State == Running {
					s.report("o/1r", Complete{Status: Success})
				}
				s.state.Step(&RaiseLevel{lastingFailures})
				memory := s.state.Memory().Used
				passWeeks(s)
				if lasts := s.state.Task("o/1") != nil; lasts != x.lasts || s.state.Memory().Used > memory {
					t.Fatalf("the task has lasts=%t, and the account has gone from %d to %d bytes", lasts, memory, s.state.Memory().Used)
				}
				if err := checkRetained(s.state); err != nil {
					t.Error(err)
				}
				if x.lasts {
					s.want(OK, s.admin, &Retry{ID: "o/1", Selected: true})
				}
				if kept := &s.state.retention.shelves; kept.lasting != (amount{}) || kept.destinations != 0 {
					t.Errorf("%+v remain for %d destinations", kept.lasting, kept.destinations)
				}
			})
		}
	}
}

func TestReplacedTimerDoesNotLast(t *testing.T) {
	s := bankAt(t, lastingFailures)
	s.order(func(c *Complete) { *c = Complete{Status: Success}; c.setTimer("o/1", "acct-1", "fee") })
	s.state.Advance(s.state.Clock + 3600*second)
	s.report("o/1", panics)
	passWeeks(s)
	s.want(OK, s.web, methodCall("end", "acct-1", "A.Pay", ""))
	s.report("end", Complete{Status: Success, Timers: []TimerChange{{Name: "fee"}}})
	s.state.Advance(s.state.Clock + wantedExtension)
	if s.state.Task("o/1") != nil {
		t.Error("the timer stays although nobody can retry it")
	}
}

// sendAtLimit lets a new call in acct-1, or a running task, succeed with messages in a farm that keeps two failures
// for each destination. It reports whether the attempt has taken effect.
func (s *bank) sendAtLimit(id string, messages ...*Submit) bool {
	s.t.Helper()
	if s.state.Task(id) == nil {
		s.want(OK, s.admin, methodCall(id, "acct-1", "A.Pay", ""))
	}
	s.reloadAtLimit()
	x := s.state.Task(id)
	s.state.Step(&Complete{Task: id, Attempt: x.Attempt, Worker: "n1", Incarnation: x.Incarnation, Epoch: x.Epoch,
		BaseVersion: s.state.namespaces.get(x.Namespace).Version, Status: Success, Submits: messages})
	s.reloadAtLimit()
	return s.state.Task(id).State == Succeeded
}

func (s *bank) reloadAtLimit() {
	s.state = mustLoad(s.state.settled())
	s.state.retention.limits.lasting.count = 2
}

func TestKeptFailuresHoldBackOnlyTheirSenders(t *testing.T) {
	s := bankAt(t, lastingFailures)
	s.want(OK, s.admin, deployCommand("log", "v2", 0, "A.Pay", "A.Tick"))
	pay := func(id, to string) *Submit { return methodCall(id, to, "A.Pay", "") }
	s.sendAtLimit("a", pay("a/1", "acct-2"), pay("a/2", "acct-3"), pay("a/3", "acct-4"))
	s.report("a/1", panics)
	s.report("a/2", panics)

	if !s.sendAtLimit("healthy", pay("healthy/1", "log"), methodCall("healthy/2", "acct-2", "A.Tick", "")) {
		t.Error("the failures stop another deployment or method")
	}
	if !s.sendAtLimit("a/3", pay("a/3/1", "acct-4")) {
		t.Error("the failures stop a healthy series")
	}
	if s.sendAtLimit("b", pay("b/1", "acct-5")) || s.state.Task("b/1") != nil {
		t.Fatal("a full destination takes a further message")
	}
	if r := s.state.WaitReasons().Of(s.state.Task("b")); r.Code != waiting.Failures || !r.Stuck {
		t.Errorf("the sender waits for %+v", r)
	}
	want := LimitUsage{Name: "kept_failures", Object: "method=A.Pay ns=acct-*", Used: 2, Max: 2}
	if got := s.state.retention.lastingUsages()[0]; got != want {
		t.Errorf("the usage is %+v, want %+v", got, want)
	}
	s.state.Advance(s.state.Clock + 2*second)
	s.wantState("b", Queued)

	s.state.Step(&RemoveTask{ID: "a/1"})
	s.state.Advance(s.state.Clock + second)
	s.wantState("b", Running)
	if !s.sendAtLimit("b", pay("b/1", "acct-5")) || s.state.Task("b").Failures != 0 {
		t.Errorf("after a removal the sender is %+v", s.state.Task("b"))
	}
}

func TestManyDestinationsAreBounded(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{NewestLevel})
	r := &s.state.retention
	r.limits.lasting.count = 200
	fill := func(shelf string, n int) {
		for i := range n {
			r.shelves.add(shelved{listed{kind: listedParked, id: fmt.Sprint(shelf, i)}, forever, shelf})
		}
	}
	for i := range maxDestinations {
		fill(r.shelfOfDestination(fmt.Sprint("c", i), "", nil), 1)
	}
	mail := r.shelfOfDestination("", "", &TaskOptions{Needs: []string{NeedHandler + "mail"}})
	fill(mail, 2)
	if r.shelves.destinations != maxDestinations/2+2 || !r.isFull("uns=*") || r.isFull(mail) {
		t.Errorf("there are %d destinations, and the shared one has %+v", r.shelves.destinations, r.shelves.total("uns=*"))
	}
	fill("uns=c1x", 1000)
	if !r.isFull(mail) || r.isFull("uns=c0") {
		t.Errorf("with %+v in all, the limit is %+v", r.shelves.lasting, r.lastingLimit())
	}
}

func TestFloodDisplacesNoEarlierFailedMessage(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{lastingFailures - 1})
	s.state.retention.limits.class.count = 2
	s.do(&Submit{ID: "a", Kind: Run})
	s.do(&Complete{Task: "a", Attempt: 1, Worker: s.state.Task("a").Worker, Incarnation: 1, Status: Success, Submits: []*Submit{{ID: "a/1", Kind: Run}}})
	s.end("a/1", Permanent)
	s.do(&RaiseLevel{lastingFailures})
	s.finishTask(Submit{ID: "b"}, Permanent)
	s.finishTask(Submit{ID: "c"}, Permanent)
	if lost := s.state.RealRetention(s.now).Queues; s.state.Task("a/1") == nil || len(lost) > 0 {
		t.Errorf("the subtask is %v, and failures were lost in %v", s.state.Task("a/1"), lost)
	}
}

func TestSuccessDismissesFailuresOfItsInput(t *testing.T) {
	otherCommand := func(o *TaskOptions) { o.Fingerprint.Sum = chunk.Hash{2} }
	otherSetting := func(o *TaskOptions) { o.Needs = append([]string{"grant:network"}, o.Needs...) }
	for name, x := range map[string]struct {
		level            uint64
		awaited, isOfBob bool
		change           func(*TaskOptions)
		want             Handling
	}{
		"same work":             {level: repairedInputs, want: Dismissed},
		"repaired":              {level: repairedInputs, awaited: true, change: otherSetting, want: Dismissed},
		"unheard, only similar": {level: repairedInputs, change: otherSetting},
		"other input":           {level: repairedInputs, awaited: true, change: otherCommand},
		"other token":           {level: repairedInputs, awaited: true, isOfBob: true},
		"earlier level":         {level: repairedInputs - 1, awaited: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newReuseScene(t, x.level)
			for _, id := range []string{"monday", "tuesday"} {
				c := reusing(id, x.change)
				c.Awaited = x.awaited
				s.want(OK, s.alice, &OpenJob{ID: id, Work: string(kinds.Command)})
				s.want(OK, s.alice, c)
				s.want(OK, s.alice, &SealJob{ID: id, Inputs: 1})
				s.end(id, Complete{Status: Permanent})
			}
			token := s.alice
			if x.isOfBob {
				token = s.bob
			}
			s.submit(token, "wednesday", "", nil)
			s.end("wednesday", succeeded)
			for _, id := range []string{"monday", "tuesday"} {
				if got := s.state.Task(id).Handling(); got != x.want || s.state.Job(id).Failed != 1 {
					t.Errorf("task %s has the handling %d, want %d; its job is %+v", id, got, x.want, s.state.Job(id))
				}
				s.want(OK, s.alice, &RemoveJob{ID: id})
			}
			s.state.rec.Scan("gi/", "", func(key string, _ []byte) bool {
				t.Errorf("the record %q remains", key)
				return true
			})
		})
	}
}
