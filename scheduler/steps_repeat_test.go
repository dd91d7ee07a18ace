package scheduler

import (
	"slices"
	"testing"
)

func TestRepeatedStepCorrectsAName(t *testing.T) {
	s := newStepScene(t)
	s.do(&OpenStep{ID: "a", Group: []string{"c0", "typo"}})
	s.part("a", 0)
	s.runHeads()
	s.refused(&OpenStep{ID: "a", Group: []string{"c1", "c0"}}, Conflict, "belongs to c0")
	s.do(&OpenStep{ID: "a", Group: trio[:2]})
	s.reload()
	s.part("a", 1)
	s.runHeads()
	s.wantLog("c1", "> a")
}

func TestRepeatedStepExpectsRemovedParts(t *testing.T) {
	s := newStepScene(t)
	s.do(&OpenStep{ID: "a", Group: trio})
	for i := range trio {
		s.part("a", i)
	}
	s.runHeads()
	s.state.retention.forgetFinished(s.state.Task("a-0"), s.state.moment())
	s.state.retention.forgetFinished(s.state.Task("a-1"), s.state.moment())
	s.do(&OpenStep{ID: "a", Group: trio})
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
	for receiver, want := range map[string]Code{"acct-1": OK, "acct-2": Denied} {
		s := newStepBank(t)
		group := []string{"acct-1"}
		d := logDelta(">")
		s.want(OK, "", &Submit{ID: "init", Namespace: "acct-1", Kind: Patch, Body: d.Encode()})
		s.want(OK, s.ci, &OpenStep{ID: "a", Group: group})
		part := methodCall("a-0", "acct-1", "A.Tick", "")
		part.Step = "a"
		s.want(OK, s.ci, part)
		s.send("a-0", methodCall("message", receiver, "A.Pay", ""))
		s.want(want, s.web, &OpenStep{ID: "a", Group: group, Resume: true})
		s.want(map[Code]Code{OK: Conflict, Denied: Denied}[want], s.web, &ChangeStep{ID: "a", Change: UndoStep})
		s.report("message", Complete{Status: Permanent})
		s.want(OK, s.web, &ChangeStep{ID: "a", Change: UndoStep})
		s.want(map[Code]Code{OK: NotFound, Denied: OK}[want], "", &Retry{ID: "message"})
	}
}

func TestUndoOfSharedStepStaysWithinThePatterns(t *testing.T) {
	for _, way := range []string{"open", "resume", "orphan", "own"} {
		s := newStepBank(t)
		group := []string{"acct-1"}
		d := logDelta(">")
		s.want(OK, "", &Submit{ID: "init", Namespace: "acct-1", Kind: Patch, Body: d.Encode()})
		opener, caller := s.ci, s.ci
		switch way {
		case "open":
			opener = s.web
		case "own": // the message has the token of the deployment
			opener, caller = s.web, s.web
		}
		s.want(OK, opener, &OpenStep{ID: "a", Group: group})
		part := methodCall("a-0", "acct-1", "A.Tick", "")
		part.Step = "a"
		s.want(OK, caller, part)
		if way == "resume" {
			s.want(OK, s.web, &OpenStep{ID: "a", Group: group, Resume: true, Task: methodCall("", "", "A.Tick", "")})
		}
		s.send("a-0", methodCall("message", "acct-2", "A.Pay", ""))
		s.report("message", Complete{Status: Permanent})
		if way == "orphan" {
			s.want(OK, "", &RemoveToken{s.ci})
		}
		s.want(Denied, s.web, &RemoveTask{ID: "message"})
		for _, token := range []string{s.web, ""} {
			s.want(OK, token, &ChangeStep{ID: "a", Change: UndoStep})
			if stays := s.state.Task("message") != nil; stays != (token == s.web) {
				t.Errorf("%s: after the undo of token %q, the message has stays=%t", way, token, stays)
			}
		}
	}
}

func TestLiveStepGrowsAtTheFront(t *testing.T) {
	s := newStepScene(t)
	alone := &OpenStep{ID: "a", Group: trio[2:], Watched: true}
	s.do(alone)
	s.do(&Submit{ID: "a", Namespace: "c2", Kind: Run, Body: []byte("a"), Step: "a"})
	s.do(&OpenStep{ID: "a", Group: trio, Watched: true})
	s.reload()
	s.end("a", Permanent)
	s.do(&Retry{ID: "a"})
	s.do(s.logReport("a", trio...))
	s.do(alone)
	s.part("a", 0)
	s.part("a", 1)
	s.runHeads()
	for _, name := range trio {
		s.wantLog(name, "> a ac2")
	}
	s.refused(&OpenStep{ID: "a", Group: []string{"c0", "new", "c1", "c2"}, Watched: true}, Conflict, "belongs to c1")
}
