package scheduler

import (
	"fmt"
	"testing"
)

// shop is a secured farm with a node that runs cells, and a worker for the handler "shop". Its first task, "a", has the
// token of the administrator.
type shop struct {
	*securedState
	worker string // token of the worker for the handler
	tokens int
}

func newShop(t *testing.T, level uint64, namespaces ...string) *shop {
	s := &shop{securedState: newSecuredState(t)}
	s.want(OK, "", &RaiseLevel{level})
	s.want(OK, "", &WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 9})
	s.want(OK, "", &WorkerUp{Worker: "w", Incarnation: 1, Slots: 9, Has: []string{"handler:shop"}})
	s.deploy("shop", namespaces...)
	s.want(OK, s.admin, &Submit{ID: "salary", Kind: Run, Namespace: "payroll"})
	s.want(OK, s.admin, &OpenJob{ID: "sum", Fold: "payroll"})
	s.want(OK, s.admin, &Submit{ID: "a", Kind: Run, Options: handling("shop", nil)})
	return s
}

// deploy gives the worker a new token, and revokes its old one.
func (s *shop) deploy(name string, namespaces ...string) {
	if s.worker != "" {
		s.want(OK, s.admin, &RemoveToken{s.worker})
	}
	s.tokens++
	key := testKey(fmt.Sprint(s.tokens))
	s.want(OK, s.admin, &CreateToken{Grant: Grant{Name: name, Key: key, Role: RoleWork, Namespaces: namespaces, Queues: allNames, Handlers: []string{"shop"}}})
	s.worker = TokenID(name, key)
}

// report sends a report as the worker of a running task, and returns the code with which the task has failed, or OK.
func (s *shop) report(id string, c Complete) Code {
	s.t.Helper()
	x, token := s.state.Task(id), ""
	if x.Worker == "w" {
		token = s.worker
	}
	c.Task, c.Attempt, c.Worker, c.Incarnation, c.Epoch = id, x.Attempt, x.Worker, 1, x.Epoch
	s.want(OK, token, &c)
	if code, _ := s.state.Task(id).Refusal(); code != 0 {
		return code
	}
	return OK
}

func (s *shop) submit(parent string, c Submit) Code {
	s.t.Helper()
	c.Kind = Run
	return s.report(parent, Complete{Status: Success, Submits: []*Submit{&c}})
}

// waysToPayroll has each way in which the task "a" of a shop can reach a namespace through its descendants.
var waysToPayroll = map[string]func(s *shop) Code{
	"namespace": func(s *shop) Code { return s.submit("a", Submit{ID: "b", Namespace: "payroll"}) },
	"import": func(s *shop) Code {
		return s.submit("a", Submit{ID: "b", Options: &TaskOptions{Sharing: importing([]string{"payroll"}, nil)}})
	},
	"dependency": func(s *shop) Code {
		return s.submit("a", Submit{ID: "b", Options: &TaskOptions{Timing: Timing{After: []string{"salary"}, AfterWhen: AllFinished}}})
	},
	"fold": func(s *shop) Code { return s.submit("a", Submit{ID: "b", Job: "sum"}) },
	"late import": func(s *shop) Code {
		s.submit("a", Submit{ID: "b"})
		return s.report("b", Complete{Status: Incomplete, Access: &Access{Reads: []Stamp{{Namespace: "payroll"}}}})
	},
	"grandchild": func(s *shop) Code {
		s.submit("a", Submit{ID: "b", Namespace: "shop-1"})
		return s.submit("b", Submit{ID: "c", Namespace: "payroll"})
	},
	"retried grandchild": func(s *shop) Code {
		s.submit("a", Submit{ID: "b"})
		s.report("b", Complete{Status: Permanent})
		s.want(OK, s.admin, &Retry{ID: "b"})
		return s.submit("b", Submit{ID: "c", Namespace: "payroll"})
	},
	"another service": func(s *shop) Code {
		s.submit("a", Submit{ID: "b", Options: handling("shop", nil)})
		s.deploy("office", "*")
		return s.report("b", Complete{Status: Success, Access: &Access{Reads: s.state.stamps([]string{"payroll"})}})
	},
}

func TestSubtasksStayConfined(t *testing.T) {
	for way, reach := range waysToPayroll {
		for _, c := range []struct {
			level      uint64
			namespaces []string
			want       Code
		}{
			{confinedSubtasks, []string{"shop-*"}, Denied},
			{confinedSubtasks, []string{"shop-*", "pay*"}, OK},
			{confinedSubtasks, nil, OK},
			{confinedSubtasks - 1, []string{"shop-*"}, OK},
		} {
			if got := reach(newShop(t, c.level, c.namespaces...)); got != c.want {
				t.Errorf("%s at level %d with the patterns %q: %v, want %v", way, c.level, c.namespaces, got, c.want)
			}
		}
	}
}

// A timer outlives the tokens of its workers, and a new token with the same name gives it more namespaces.
func TestConfinedTimerGetsNewTokens(t *testing.T) {
	s := newShop(t, confinedSubtasks, "shop-*")
	id := "a"
	tick := func() Code {
		parent := id
		id += "a"
		return s.submit(parent, Submit{ID: id, Options: handling("shop", nil)})
	}
	for i := range maxConfiners + 1 {
		s.deploy(fmt.Sprint("shop", i), "shop-*")
		if code := tick(); code != OK {
			t.Fatalf("tick %d with the same patterns: %v", i, code)
		}
	}
	s.deploy(fmt.Sprint("shop", maxConfiners), "shop-*", "payroll")
	tick()
	if r := s.state.PermitsSubtask(s.state.Task(id), "", "payroll"); r.Code != OK {
		t.Errorf("with a further pattern: %s", r.Detail)
	}
	for i := 1; i <= maxConfiners; i++ {
		s.deploy(fmt.Sprint("other", i), fmt.Sprint("other", i))
		if code := tick(); (code == Limit) != (i == maxConfiners) {
			t.Errorf("with %d different tokens: %v", i+1, code)
		}
	}
}

// No worker with the new token runs the subtask, so only the retry can give it a further namespace.
func TestRetryWidensConfinement(t *testing.T) {
	for name, c := range map[string]struct {
		token      string
		namespaces []string
		want       Code
	}{
		"further pattern": {"shop", []string{"payroll", "shop-*"}, OK},
		"same patterns":   {"shop", []string{"shop-*"}, Denied},
		"other tenant":    {"shop", []string{"payroll", "office"}, Denied},
		"other name":      {"office", []string{"payroll", "shop-*"}, Denied},
	} {
		s := newShop(t, confinedSubtasks, "shop-*")
		s.submit("a", Submit{ID: "b"})
		if code := s.submit("b", Submit{ID: "c", Namespace: "payroll"}); code != Denied {
			t.Fatalf("%s: before the retry: %v", name, code)
		}
		s.deploy(c.token, c.namespaces...)
		s.want(OK, s.admin, &Retry{ID: "b"})
		if r := s.state.PermitsSubtask(s.state.Task("b"), "", "payroll"); r.Code != c.want {
			t.Errorf("%s: %v, want %v", name, r.Code, c.want)
		}
		if r := s.state.PermitsSubtask(s.state.Task("b"), "", "bank"); r.Code != Denied {
			t.Errorf("%s: the task is no longer confined", name)
		}
	}
}
