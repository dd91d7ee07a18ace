package scheduler

import (
	"slices"
	"testing"

	"farm/scheduler/record"
)

func TestRepeatedStepCorrectsAName(t *testing.T) {
	s := newStepScene(t)
	s.do(&record.OpenStep{ID: "a", Group: []string{"c0", "typo"}})
	s.part("a", 0)
	s.runHeads()
	s.refused(&record.OpenStep{ID: "a", Group: []string{"c1", "c0"}}, record.Conflict, "belongs to c0")
	s.do(&record.OpenStep{ID: "a", Group: trio[:2]})
	s.reload()
	s.part("a", 1)
	s.runHeads()
	s.wantLog("c1", "> a")
}

func TestRepeatedStepExpectsRemovedParts(t *testing.T) {
	s := newStepScene(t)
	s.do(&record.OpenStep{ID: "a", Group: trio})
	for i := range trio {
		s.part("a", i)
	}
	s.runHeads()
	s.state.retention.ForgetFinished(s.state.Task("a-0"), s.state.moment())
	s.state.retention.ForgetFinished(s.state.Task("a-1"), s.state.moment())
	s.do(&record.OpenStep{ID: "a", Group: trio})
	if got := s.state.StepDetails("a", nil).Succeeded; !slices.Equal(got, []int{2}) {
		t.Errorf("the client hears that the parts %v do not run again", got)
	}
	s.part("a", 0)
	s.do(s.logReport("a-0", "c1"))
	s.part("a", 1)
	s.runHeads()
	s.wantLog("c1", "> a a ac0")
}

func TestStepOfAnotherToken(t *testing.T) {
	for receiver, want := range map[string]record.Code{"acct-1": record.OK, "acct-2": record.Denied} {
		s := newStepBank(t)
		group := []string{"acct-1"}
		d := logDelta(">")
		s.want(record.OK, "", &record.Submit{ID: "init", Namespace: "acct-1", Kind: record.Patch, Body: d.Encode()})
		s.want(record.OK, s.ci, &record.OpenStep{ID: "a", Group: group})
		part := methodCall("a-0", "acct-1", "A.Tick", "")
		part.Step = "a"
		s.want(record.OK, s.ci, part)
		s.send("a-0", methodCall("message", receiver, "A.Pay", ""))
		s.want(want, s.web, &record.OpenStep{ID: "a", Group: group, Resume: true})
		s.want(map[record.Code]record.Code{record.OK: record.Conflict, record.Denied: record.Denied}[want], s.web, &record.ChangeStep{ID: "a", Change: record.UndoStep})
		s.report("message", record.Complete{Status: record.Permanent})
		s.want(record.OK, s.web, &record.ChangeStep{ID: "a", Change: record.UndoStep})
		s.want(map[record.Code]record.Code{record.OK: record.NotFound, record.Denied: record.OK}[want], "", &record.Retry{ID: "message"})
	}
}

func TestUndoOfSharedStepStaysWithinThePatterns(t *testing.T) {
	for _, way := range []string{"open", "resume", "orphan", "own"} {
		s := newStepBank(t)
		group := []string{"acct-1"}
		d := logDelta(">")
		s.want(record.OK, "", &record.Submit{ID: "init", Namespace: "acct-1", Kind: record.Patch, Body: d.Encode()})
		opener, caller := s.ci, s.ci
		switch way {
		case "open":
			opener = s.web
		case "own": // the message has the token of the deployment
			opener, caller = s.web, s.web
		}
		s.want(record.OK, opener, &record.OpenStep{ID: "a", Group: group})
		part := methodCall("a-0", "acct-1", "A.Tick", "")
		part.Step = "a"
		s.want(record.OK, caller, part)
		if way == "resume" {
			s.want(record.OK, s.web, &record.OpenStep{ID: "a", Group: group, Resume: true, Task: methodCall("", "", "A.Tick", "")})
		}
		s.send("a-0", methodCall("message", "acct-2", "A.Pay", ""))
		s.report("message", record.Complete{Status: record.Permanent})
		if way == "orphan" {
			s.want(record.OK, "", &record.RemoveToken{ID: s.ci})
		}
		s.want(record.Denied, s.web, &record.RemoveTask{ID: "message"})
		for _, token := range []string{s.web, ""} {
			s.want(record.OK, token, &record.ChangeStep{ID: "a", Change: record.UndoStep})
			if stays := s.state.Task("message") != nil; stays != (token == s.web) {
				t.Errorf("%s: after the undo of token %q, the message has stays=%t", way, token, stays)
			}
		}
	}
}

func TestLiveStepGrowsAtTheFront(t *testing.T) {
	s := newStepScene(t)
	alone := &record.OpenStep{ID: "a", Group: trio[2:], Watched: true}
	s.do(alone)
	s.do(&record.Submit{ID: "a", Namespace: "c2", Kind: record.Run, Body: []byte("a"), Step: "a"})
	s.do(&record.OpenStep{ID: "a", Group: trio, Watched: true})
	s.reload()
	s.end("a", record.Permanent)
	s.do(&record.Retry{ID: "a"})
	s.do(s.logReport("a", trio...))
	s.do(alone)
	s.part("a", 0)
	s.part("a", 1)
	s.runHeads()
	for _, name := range trio {
		s.wantLog(name, "> a ac2")
	}
	s.refused(&record.OpenStep{ID: "a", Group: []string{"c0", "new", "c1", "c2"}, Watched: true}, record.Conflict, "belongs to c1")
}
