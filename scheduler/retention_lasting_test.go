package scheduler

import (
	"fmt"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

var panics = record.Complete{Status: record.Failure, Cause: panicked}

// bankAt returns a bank at a level.
func bankAt(t *testing.T, level uint64) *bank {
	s := newBank(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: level})
	return s
}

func TestWhichFailuresLast(t *testing.T) {
	declines := record.Complete{Status: record.Failure, Cause: kinds.ReturnedError + ": no"}
	message := func(adjust func(*record.Submit)) func(*record.Complete) {
		return func(c *record.Complete) {
			c.Submits = []*record.Submit{methodCall("o/1", "acct-2", "A.Pay", "")}
			adjust(c.Submits[0])
		}
	}
	request := func(c *record.Complete) { ask(c, "o/1", "acct-1", "acct-2") }
	namedTimer := func(c *record.Complete) { setTimer(c, "o/1", "acct-1", "fee") }
	plain := message(func(*record.Submit) {})
	for _, x := range []struct {
		name  string
		send  func(*record.Complete)
		end   record.Complete
		lasts bool
	}{
		{"message", plain, panics, true},
		{"message that returns an error", plain, declines, true},
		{"message with a short keep", message(func(c *record.Submit) { c.Options.Keep = 24 * 3600 * record.Second }), panics, true},
		{"timer", message(func(c *record.Submit) { c.Delay = record.Second }), panics, true},
		{"named timer", namedTimer, panics, true},
		{"request", request, panics, true},
		{"declined request", request, declines, false},
		{"cancelled message", plain, record.Complete{Status: record.Stopped}, false},
	} {
		for _, level := range []uint64{since.LastingFailures - 1, since.LastingFailures} { // when the task fails
			t.Run(fmt.Sprint(x.name, " ", level), func(t *testing.T) {
				s := bankAt(t, level)
				s.want(record.OK, s.admin, methodCall("o", "acct-1", "A.Pay", ""))
				c := record.Complete{Status: record.Success}
				x.send(&c)
				s.report("o", c)
				s.state.Advance(s.state.Clock + 3600*record.Second)
				s.report("o/1", x.end)
				if reply := s.state.Task("o/1r"); reply != nil && reply.State == record.Running {
					s.report("o/1r", record.Complete{Status: record.Success})
				}
				s.state.Step(&record.RaiseLevel{Level: since.LastingFailures})
				memory := s.state.Memory().Used
				passWeeks(s)
				if lasts := s.state.Task("o/1") != nil; lasts != x.lasts || s.state.Memory().Used > memory {
					t.Fatalf("the task has lasts=%t, and the account has gone from %d to %d bytes", lasts, memory, s.state.Memory().Used)
				}
				if err := checkRetained(s.state); err != nil {
					t.Error(err)
				}
				if x.lasts {
					s.want(record.OK, s.admin, &record.Retry{ID: "o/1", Selected: true})
				}
				if kept, err := s.state.retention.LastingUsages()[0], checkRetained(s.state); kept.Used != 0 || err != nil {
					t.Errorf("%+v remain, and the totals have the error %v", kept, err)
				}
			})
		}
	}
}

func TestReplacedTimerDoesNotLast(t *testing.T) {
	s := bankAt(t, since.LastingFailures)
	s.order(func(c *record.Complete) {
		*c = record.Complete{Status: record.Success}
		setTimer(c, "o/1", "acct-1", "fee")
	})
	s.state.Advance(s.state.Clock + 3600*record.Second)
	s.report("o/1", panics)
	passWeeks(s)
	s.want(record.OK, s.web, methodCall("end", "acct-1", "A.Pay", ""))
	s.report("end", record.Complete{Status: record.Success, Timers: []record.TimerChange{{Name: "fee"}}})
	s.state.Advance(s.state.Clock + retention.WantedExtension)
	if s.state.Task("o/1") != nil {
		t.Error("the timer stays although nobody can retry it")
	}
}

// sendAtLimit lets a new call in acct-1, or a running task, succeed with messages in a farm that
// keeps two failures for each destination. It reports whether the attempt has taken effect.
func (s *bank) sendAtLimit(id string, messages ...*record.Submit) bool {
	s.t.Helper()
	if s.state.Task(id) == nil {
		s.want(record.OK, s.admin, methodCall(id, "acct-1", "A.Pay", ""))
	}
	s.reloadAtLimit()
	x := s.state.Task(id)
	s.state.Step(&record.Complete{Task: id, Attempt: x.Attempt, Worker: "n1", Incarnation: x.Incarnation, Epoch: x.Epoch,
		BaseVersion: s.state.namespaces.Get(x.Namespace).Version, Status: record.Success, Submits: messages})
	s.reloadAtLimit()
	return s.state.Task(id).State == record.Succeeded
}

func (s *bank) reloadAtLimit() {
	s.state = mustLoad(s.state.settled())
	s.state.retention.Limits.Lasting.Count = 2
}

func TestKeptFailuresHoldBackOnlyTheirSenders(t *testing.T) {
	s := bankAt(t, since.LastingFailures)
	s.want(record.OK, s.admin, deployCommand("log", "v2", 0, "A.Pay", "A.Tick"))
	pay := func(id, to string) *record.Submit { return methodCall(id, to, "A.Pay", "") }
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
	want := record.LimitUsage{Name: "kept_failures", Object: "method=A.Pay ns=acct-*", Used: 2, Max: 2}
	if got := s.state.retention.LastingUsages()[0]; got != want {
		t.Errorf("the usage is %+v, want %+v", got, want)
	}
	s.state.Advance(s.state.Clock + 2*record.Second)
	s.wantState("b", record.Queued)

	s.state.Step(&record.RemoveTask{ID: "a/1"})
	s.state.Advance(s.state.Clock + record.Second)
	s.wantState("b", record.Running)
	if !s.sendAtLimit("b", pay("b/1", "acct-5")) || s.state.Task("b").Failures != 0 {
		t.Errorf("after a removal the sender is %+v", s.state.Task("b"))
	}
}

func TestFloodDisplacesNoEarlierFailedMessage(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: since.LastingFailures - 1})
	s.state.retention.Limits.Class.Count = 2
	s.do(&record.Submit{ID: "a", Kind: record.Run})
	s.do(&record.Complete{Task: "a", Attempt: 1, Worker: s.state.Task("a").Worker, Incarnation: 1, Status: record.Success, Submits: []*record.Submit{{ID: "a/1", Kind: record.Run}}})
	s.end("a/1", record.Permanent)
	s.do(&record.RaiseLevel{Level: since.LastingFailures})
	s.finishTask(record.Submit{ID: "b"}, record.Permanent)
	s.finishTask(record.Submit{ID: "c"}, record.Permanent)
	if lost := s.state.RealRetention(s.now).Queues; s.state.Task("a/1") == nil || len(lost) > 0 {
		t.Errorf("the subtask is %v, and failures were lost in %v", s.state.Task("a/1"), lost)
	}
}

func TestSuccessDismissesFailuresOfItsInput(t *testing.T) {
	otherCommand := func(o *record.TaskOptions) { o.Fingerprint.Sum = chunk.Hash{2} }
	otherSetting := func(o *record.TaskOptions) { o.Needs = append([]string{"grant:network"}, o.Needs...) }
	for name, x := range map[string]struct {
		level            uint64
		awaited, isOfBob bool
		change           func(*record.TaskOptions)
		want             record.Handling
	}{
		"same work":             {level: since.RepairedInputs, want: record.Dismissed},
		"repaired":              {level: since.RepairedInputs, awaited: true, change: otherSetting, want: record.Dismissed},
		"unheard, only similar": {level: since.RepairedInputs, change: otherSetting},
		"other input":           {level: since.RepairedInputs, awaited: true, change: otherCommand},
		"other token":           {level: since.RepairedInputs, awaited: true, isOfBob: true},
		"earlier level":         {level: since.RepairedInputs - 1, awaited: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newReuseScene(t, x.level)
			for _, id := range []string{"monday", "tuesday"} {
				c := reusing(id, x.change)
				c.Awaited = x.awaited
				s.want(record.OK, s.alice, &record.OpenJob{ID: id, Work: string(kinds.Command)})
				s.want(record.OK, s.alice, c)
				s.want(record.OK, s.alice, &record.SealJob{ID: id, Inputs: 1})
				s.end(id, record.Complete{Status: record.Permanent})
			}
			token := s.alice
			if x.isOfBob {
				token = s.bob
			}
			s.submit(token, "wednesday", "", nil)
			s.end("wednesday", succeeded)
			for _, id := range []string{"monday", "tuesday"} {
				if got := s.state.Task(id).Handling; got != x.want || s.state.Job(id).Failed != 1 {
					t.Errorf("task %s has the handling %d, want %d; its job is %+v", id, got, x.want, s.state.Job(id))
				}
				s.want(record.OK, s.alice, &record.RemoveJob{ID: id})
			}
			s.state.rec.Scan("gi/", "", func(key string, _ []byte) bool {
				t.Errorf("the record %q remains", key)
				return true
			})
		})
	}
}
