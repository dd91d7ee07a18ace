package scheduler

import (
	"slices"
	"testing"
)

// caller creates a token with the role call for acct-1 and acct-2.
func (s *bank) caller(name string, methods ...string) string {
	s.t.Helper()
	s.state.Step(&RaiseLevel{finalAnswers})
	return s.create(Grant{Name: name, Role: RoleCall, Namespaces: []string{"acct-1", "acct-2"}, Queues: []string{DefaultQueue}, Handlers: methods}, 0)
}

func payment(id string) *Submit { return methodCall(id, "acct-1", "A.Pay", "") }

func TestRoleCallNeedsTheLevel(t *testing.T) {
	s := newBank(t)
	s.want(Invalid, s.admin, &CreateToken{Grant: Grant{Name: "front", Key: testKey("front"), Role: RoleCall}})
}

func TestRoleCallOnlyCalls(t *testing.T) {
	s := newBank(t)
	front := s.caller("front", "A.Pay")
	for name, change := range map[string]func(*Submit){
		"method":     func(c *Submit) { c.Body = callBody("A.Tick") },
		"namespace":  func(c *Submit) { c.Namespace = "acct-3" },
		"queue":      func(c *Submit) { c.Options.Queue = "fast" },
		"cell":       func(c *Submit) { c.Options = nil },
		"change":     func(c *Submit) { c.Kind = Fork },
		"job":        func(c *Submit) { c.Job = "job" },
		"program":    func(c *Submit) { c.Options.Attached = programOf("v1") },
		"files":      func(c *Submit) { c.Options.Attached = &Attachments{Shared: &programOf("v1").Program[0].Content} },
		"retries":    func(c *Submit) { c.Retries = 1 },
		"priority":   func(c *Submit) { c.Priority = 1 },
		"delay":      func(c *Submit) { c.Delay = second },
		"start":      func(c *Submit) { c.Options.At = second },
		"dependency": func(c *Submit) { c.Options.After = []string{"other"} },
		"unique key": func(c *Submit) { c.Options.Unique = &UniqueKey{Key: "fee", While: WhileQueued} },
		"label":      func(c *Submit) { c.Options.Needs = append(c.Options.Needs, "label:a=b") },
		"level":      func(c *Submit) { c.Options.Needs = append(c.Options.Needs, "level:99") },
		"resources":  func(c *Submit) { c.Options.Requires = &Requirements{} },
		"losses":     func(c *Submit) { c.Options.FailAfterLosses = -1 },
		"ID":         func(c *Submit) { c.ID = TickID("fee", 1800000000*second) },
	} {
		c := payment("pay")
		change(c)
		if r := s.state.Step(WithToken(front, c)); r.Code != Denied {
			t.Errorf("%s: the result is %v", name, r)
		}
	}
	c := payment("pay")
	c.Timeout, c.Options.Key, c.Options.Within, c.Options.Keep = second, "ann", 60*second, 60*second
	s.want(OK, front, c)
	for _, other := range []Command{&Cancel{ID: "pay"}, &Retry{ID: "pay"}, &RemoveTask{ID: "pay"}, &PutSchedule{Name: "often", Task: payment("")}} {
		s.want(Denied, front, other)
	}
	if code := s.send("pay", methodCall("message", "acct-9", "A.Tick", "")); code != OK {
		t.Errorf("the limits of the caller apply to the method's message: %v", code)
	}
}

func TestRoleCallSeesOnlyItsCalls(t *testing.T) {
	s := newBank(t)
	front := s.caller("front", "*")
	wide := s.create(Grant{Name: "wide", Role: RoleCall, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	s.want(OK, front, payment("pay"))
	s.want(Duplicate, front, payment("pay"))
	s.want(Denied, wide, payment("pay"))

	s.want(Conflict, s.admin, &HandOverToken{From: front, To: s.caller("narrow", "A.Tick")})
	s.want(OK, s.admin, &HandOverToken{From: front, To: wide})
	s.want(Duplicate, wide, payment("pay"))

	s.want(OK, s.web, &Submit{ID: "cell", Kind: Run, Namespace: "acct-1"})
	s.want(Conflict, s.admin, &HandOverToken{From: s.web, To: wide})
	s.want(Conflict, s.admin, &HandOverToken{From: s.ci, To: wide})
}

func TestFinalAnswerOutlastsItsToken(t *testing.T) {
	for _, cause := range []string{insufficient, "call: panic: jammed"} {
		s := newBank(t)
		front := s.caller("front", "*")
		s.want(OK, front, payment("final"))
		s.report("final", Complete{Status: Failure, Cause: cause})
		s.want(OK, s.web, payment("open"))
		s.report("open", Complete{Status: Failure, Cause: cause})
		s.want(OK, s.admin, &RemoveToken{front})

		s.want(Conflict, s.admin, &Retry{ID: "final", Selected: true})
		s.want(OK, s.admin, &Retry{ID: "open", Selected: true})
		s.want(OK, s.admin, &Retry{ID: "final"})
	}
}

func TestDetachedErrorIsParkedButHeard(t *testing.T) {
	for _, level := range []uint64{finalAnswers - 1, finalAnswers} {
		s := newBank(t)
		s.state.Step(&RaiseLevel{level})
		c := payment("pay")
		s.state.SetDetached(c)
		s.want(OK, s.web, c)
		s.report("pay", Complete{Status: Failure, Cause: insufficient})
		heard, final := s.state.Task("pay").Heard()
		if parked := s.state.Task("pay").parked(); parked != (level == finalAnswers) || !heard || final {
			t.Errorf("level %d: parked %v, heard %v, final %v", level, parked, heard, final)
		}
	}
}

func TestOnlyCommittedStateActsOutside(t *testing.T) {
	for _, c := range []struct {
		level      uint64
		capability string // of the worker; the deployment needs it if it is a grant
		second     TaskState
	}{
		{committedSideEffects, "grant:read:prices", Running},
		{committedSideEffects, "grant:network", Queued},
		{committedSideEffects, "grant:write:mail", Queued},
		{committedSideEffects, "no-sandbox:", Queued},
		{committedSideEffects - 1, "grant:network", Running},
	} {
		t.Run(c.capability, func(t *testing.T) {
			s := newBank(t)
			s.state.Step(&RaiseLevel{c.level})
			has := append(slices.Clone(runsEverything), c.capability)
			slices.Sort(has)
			s.want(OK, "", &WorkerUp{Worker: "n1", Node: "n1", Incarnation: 2, Slots: 9, Has: slices.Compact(has)})
			deploy := deployCommand("acct-*", "v2", 1, "A.Pay")
			if belongsToCode(c.capability) {
				deploy.Deployment.Needs = []string{c.capability, programNeed}
			}
			s.want(OK, s.ci, deploy)
			s.want(OK, s.web, payment("first"))
			s.want(OK, s.web, payment("second"))
			s.wantState("second", c.second)
			first := s.state.Task("first")
			s.want(OK, "", &Complete{Task: "first", Attempt: first.Attempt, Worker: "n1", Incarnation: 2, Epoch: first.Epoch, Status: Success})
			s.wantState("second", Running)
		})
	}
}
