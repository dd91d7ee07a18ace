package scheduler

import (
	"slices"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// caller creates a token with the role call for acct-1 and acct-2.
func (s *bank) caller(name string, methods ...string) string {
	s.t.Helper()
	s.state.Step(&record.RaiseLevel{Level: since.FinalAnswers})
	return s.create(record.Grant{Name: name, Role: record.RoleCall, Namespaces: []string{"acct-1", "acct-2"}, Queues: []string{record.DefaultQueue}, Handlers: methods}, 0)
}

func payment(id string) *record.Submit { return methodCall(id, "acct-1", "A.Pay", "") }

func TestRoleCallNeedsTheLevel(t *testing.T) {
	s := newBank(t)
	s.want(record.Invalid, s.admin, &record.CreateToken{Grant: record.Grant{Name: "front", Key: testKey("front"), Role: record.RoleCall}})
}

func TestRoleCallOnlyCalls(t *testing.T) {
	s := newBank(t)
	front := s.caller("front", "A.Pay")
	for name, change := range map[string]func(*record.Submit){
		"method":    func(c *record.Submit) { c.Body = callBody("A.Tick") },
		"namespace": func(c *record.Submit) { c.Namespace = "acct-3" },
		"queue":     func(c *record.Submit) { c.Options.Queue = "fast" },
		"cell":      func(c *record.Submit) { c.Options = nil },
		"change":    func(c *record.Submit) { c.Kind = record.Fork },
		"job":       func(c *record.Submit) { c.Job = "job" },
		"program":   func(c *record.Submit) { c.Options.Attached = programOf("v1") },
		"files": func(c *record.Submit) {
			c.Options.Attached = &record.Attachments{Shared: &programOf("v1").Program[0].Content}
		},
		"retries":    func(c *record.Submit) { c.Retries = 1 },
		"priority":   func(c *record.Submit) { c.Priority = 1 },
		"delay":      func(c *record.Submit) { c.Delay = record.Second },
		"start":      func(c *record.Submit) { c.Options.At = record.Second },
		"dependency": func(c *record.Submit) { c.Options.After = []string{"other"} },
		"unique key": func(c *record.Submit) { c.Options.Unique = &record.UniqueKey{Key: "fee", While: record.WhileQueued} },
		"label":      func(c *record.Submit) { c.Options.Needs = append(c.Options.Needs, "label:a=b") },
		"level":      func(c *record.Submit) { c.Options.Needs = append(c.Options.Needs, "level:99") },
		"resources":  func(c *record.Submit) { c.Options.Requires = &record.Requirements{} },
		"losses":     func(c *record.Submit) { c.Options.FailAfterLosses = -1 },
		"ID":         func(c *record.Submit) { c.ID = record.TickID("fee", 1800000000*record.Second) },
	} {
		c := payment("pay")
		change(c)
		if r := s.state.Step(record.WithToken(front, c)); r.Code != record.Denied {
			t.Errorf("%s: the result is %v", name, r)
		}
	}
	c := payment("pay")
	c.Timeout, c.Options.Key, c.Options.Within, c.Options.Keep = record.Second, "ann", 60*record.Second, 60*record.Second
	s.want(record.OK, front, c)
	for _, other := range []record.Command{&record.Cancel{ID: "pay"}, &record.Retry{ID: "pay"}, &record.RemoveTask{ID: "pay"}, &record.PutSchedule{Name: "often", Task: payment("")}} {
		s.want(record.Denied, front, other)
	}
	if code := s.send("pay", methodCall("message", "acct-9", "A.Tick", "")); code != record.OK {
		t.Errorf("the limits of the caller apply to the method's message: %v", code)
	}
}

func TestRoleCallSeesOnlyItsCalls(t *testing.T) {
	s := newBank(t)
	front := s.caller("front", "*")
	wide := s.create(record.Grant{Name: "wide", Role: record.RoleCall, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	s.want(record.OK, front, payment("pay"))
	s.want(record.Duplicate, front, payment("pay"))
	s.want(record.Denied, wide, payment("pay"))

	s.want(record.Conflict, s.admin, &record.HandOverToken{From: front, To: s.caller("narrow", "A.Tick")})
	s.want(record.OK, s.admin, &record.HandOverToken{From: front, To: wide})
	s.want(record.Duplicate, wide, payment("pay"))

	s.want(record.OK, s.web, &record.Submit{ID: "cell", Kind: record.Run, Namespace: "acct-1"})
	s.want(record.Conflict, s.admin, &record.HandOverToken{From: s.web, To: wide})
	s.want(record.Conflict, s.admin, &record.HandOverToken{From: s.ci, To: wide})
}

func TestFinalAnswerOutlastsItsToken(t *testing.T) {
	for _, cause := range []string{insufficient, "call: panic: jammed"} {
		s := newBank(t)
		front := s.caller("front", "*")
		s.want(record.OK, front, payment("final"))
		s.report("final", record.Complete{Status: record.Failure, Cause: cause})
		s.want(record.OK, s.web, payment("open"))
		s.report("open", record.Complete{Status: record.Failure, Cause: cause})
		s.want(record.OK, s.admin, &record.RemoveToken{ID: front})

		s.want(record.Conflict, s.admin, &record.Retry{ID: "final", Selected: true})
		s.want(record.OK, s.admin, &record.Retry{ID: "open", Selected: true})
		s.want(record.OK, s.admin, &record.Retry{ID: "final"})
	}
}

func TestDetachedErrorIsParkedButHeard(t *testing.T) {
	for _, level := range []uint64{since.FinalAnswers - 1, since.FinalAnswers} {
		s := newBank(t)
		s.state.Step(&record.RaiseLevel{Level: level})
		c := payment("pay")
		s.state.SetDetached(c)
		s.want(record.OK, s.web, c)
		s.report("pay", record.Complete{Status: record.Failure, Cause: insufficient})
		heard, final := s.state.Task("pay").Heard()
		if parked := s.state.Task("pay").Parked(); parked != (level == since.FinalAnswers) || !heard || final {
			t.Errorf("level %d: parked %v, heard %v, final %v", level, parked, heard, final)
		}
	}
}

func TestOnlyCommittedStateActsOutside(t *testing.T) {
	for _, c := range []struct {
		level      uint64
		capability string // of the worker; the deployment needs it if it is a grant
		second     record.TaskState
	}{
		{since.CommittedSideEffects, "grant:read:prices", record.Running},
		{since.CommittedSideEffects, "grant:network", record.Queued},
		{since.CommittedSideEffects, "grant:write:mail", record.Queued},
		{since.CommittedSideEffects, "no-sandbox:", record.Queued},
		{since.CommittedSideEffects - 1, "grant:network", record.Running},
	} {
		t.Run(c.capability, func(t *testing.T) {
			s := newBank(t)
			s.state.Step(&record.RaiseLevel{Level: c.level})
			has := append(slices.Clone(runsEverything), c.capability)
			slices.Sort(has)
			s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Node: "n1", Incarnation: 2, Slots: 9, Has: slices.Compact(has)})
			deploy := deployCommand("acct-*", "v2", 1, "A.Pay")
			if record.BelongsToCode(c.capability) {
				deploy.Deployment.Needs = []string{c.capability, record.ProgramNeed}
			}
			s.want(record.OK, s.ci, deploy)
			s.want(record.OK, s.web, payment("first"))
			s.want(record.OK, s.web, payment("second"))
			s.wantState("second", c.second)
			first := s.state.Task("first")
			s.want(record.OK, "", &record.Complete{Task: "first", Attempt: first.Attempt, Worker: "n1", Incarnation: 2, Epoch: first.Epoch, Status: record.Success})
			s.wantState("second", record.Running)
		})
	}
}
