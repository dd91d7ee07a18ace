package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// shop is a secured farm with a node that runs cells, and a worker for the handler "shop". Its
// first task, "a", has the token of the administrator.
type shop struct {
	*securedState
	worker string // token of the worker for the handler
	tokens int
}

func newShop(t *testing.T, level uint64, namespaces ...string) *shop {
	s := &shop{securedState: newSecuredState(t)}
	s.want(record.OK, "", &record.RaiseLevel{Level: level})
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 9})
	s.want(record.OK, "", &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 9, Has: []string{"handler:shop"}})
	s.deploy("shop", namespaces...)
	s.want(record.OK, s.admin, &record.Submit{ID: "salary", Kind: record.Run, Namespace: "payroll"})
	s.want(record.OK, s.admin, &record.OpenJob{ID: "sum", Fold: "payroll"})
	s.want(record.OK, s.admin, &record.Submit{ID: "a", Kind: record.Run, Options: handling("shop", nil)})
	return s
}

// deploy gives the worker a new token, and revokes its old one.
func (s *shop) deploy(name string, namespaces ...string) {
	if s.worker != "" {
		s.want(record.OK, s.admin, &record.RemoveToken{ID: s.worker})
	}
	s.tokens++
	key := testKey(fmt.Sprint(s.tokens))
	s.want(record.OK, s.admin, &record.CreateToken{Grant: record.Grant{Name: name, Key: key, Role: record.RoleWork, Namespaces: namespaces, Queues: allNames, Handlers: []string{"shop"}}})
	s.worker = record.TokenID(name, key)
}

// report sends a report as the worker of a running task, and returns the code with which the task
// has failed, or OK.
func (s *shop) report(id string, c record.Complete) record.Code {
	s.t.Helper()
	x, token := s.state.Task(id), ""
	if x.Worker == "w" {
		token = s.worker
	}
	c.Task, c.Attempt, c.Worker, c.Incarnation, c.Epoch = id, x.Attempt, x.Worker, 1, x.Epoch
	s.want(record.OK, token, &c)
	if code, _ := s.state.Task(id).Refusal(); code != 0 {
		return code
	}
	return record.OK
}

func (s *shop) submit(parent string, c record.Submit) record.Code {
	s.t.Helper()
	c.Kind = record.Run
	return s.report(parent, record.Complete{Status: record.Success, Submits: []*record.Submit{&c}})
}

// waysToPayroll has each way in which the task "a" of a shop can reach a namespace through its
// descendants.
var waysToPayroll = map[string]func(s *shop) record.Code{
	"namespace": func(s *shop) record.Code { return s.submit("a", record.Submit{ID: "b", Namespace: "payroll"}) },
	"import": func(s *shop) record.Code {
		return s.submit("a", record.Submit{ID: "b", Options: &record.TaskOptions{Sharing: importing([]string{"payroll"}, nil)}})
	},
	"dependency": func(s *shop) record.Code {
		return s.submit("a", record.Submit{ID: "b", Options: &record.TaskOptions{Timing: record.Timing{After: []string{"salary"}, AfterWhen: record.AllFinished}}})
	},
	"fold": func(s *shop) record.Code { return s.submit("a", record.Submit{ID: "b", Job: "sum"}) },
	"late import": func(s *shop) record.Code {
		s.submit("a", record.Submit{ID: "b"})
		return s.report("b", record.Complete{Status: record.Incomplete, Access: &record.Access{Reads: []record.ContentVersion{{Namespace: "payroll"}}}})
	},
	"grandchild": func(s *shop) record.Code {
		s.submit("a", record.Submit{ID: "b", Namespace: "shop-1"})
		return s.submit("b", record.Submit{ID: "c", Namespace: "payroll"})
	},
	"retried grandchild": func(s *shop) record.Code {
		s.submit("a", record.Submit{ID: "b"})
		s.report("b", record.Complete{Status: record.Permanent})
		s.want(record.OK, s.admin, &record.Retry{ID: "b"})
		return s.submit("b", record.Submit{ID: "c", Namespace: "payroll"})
	},
	"another service": func(s *shop) record.Code {
		s.submit("a", record.Submit{ID: "b", Options: handling("shop", nil)})
		s.deploy("office", "*")
		return s.report("b", record.Complete{Status: record.Success, Access: &record.Access{Reads: s.state.contentVersions([]string{"payroll"})}})
	},
}

func TestSubtasksStayConfined(t *testing.T) {
	for way, reach := range waysToPayroll {
		for _, c := range []struct {
			level      uint64
			namespaces []string
			want       record.Code
		}{
			{since.ConfinedSubtasks, []string{"shop-*"}, record.Denied},
			{since.ConfinedSubtasks, []string{"shop-*", "pay*"}, record.OK},
			{since.ConfinedSubtasks, nil, record.OK},
			{since.ConfinedSubtasks - 1, []string{"shop-*"}, record.OK},
		} {
			if got := reach(newShop(t, c.level, c.namespaces...)); got != c.want {
				t.Errorf("%s at level %d with the patterns %q: %v, want %v", way, c.level, c.namespaces, got, c.want)
			}
		}
	}
}

// A timer outlives the tokens of its workers, and a new token with the same name gives it more
// namespaces.
func TestConfinedTimerGetsNewTokens(t *testing.T) {
	s := newShop(t, since.ConfinedSubtasks, "shop-*")
	id := "a"
	tick := func() record.Code {
		parent := id
		id += "a"
		return s.submit(parent, record.Submit{ID: id, Options: handling("shop", nil)})
	}
	for i := range record.MaxConfiners + 1 {
		s.deploy(fmt.Sprint("shop", i), "shop-*")
		if code := tick(); code != record.OK {
			t.Fatalf("tick %d with the same patterns: %v", i, code)
		}
	}
	s.deploy(fmt.Sprint("shop", record.MaxConfiners), "shop-*", "payroll")
	tick()
	if r := s.state.PermitsSubtask(s.state.Task(id), "", "payroll"); r.Code != record.OK {
		t.Errorf("with a further pattern: %s", r.Detail)
	}
	for i := 1; i <= record.MaxConfiners; i++ {
		s.deploy(fmt.Sprint("other", i), fmt.Sprint("other", i))
		if code := tick(); (code == record.Limit) != (i == record.MaxConfiners) {
			t.Errorf("with %d different tokens: %v", i+1, code)
		}
	}
}

// No worker with the new token runs the subtask, so only the retry can give it a further namespace.
func TestRetryWidensConfinement(t *testing.T) {
	for name, c := range map[string]struct {
		token      string
		namespaces []string
		want       record.Code
	}{
		"further pattern": {"shop", []string{"payroll", "shop-*"}, record.OK},
		"same patterns":   {"shop", []string{"shop-*"}, record.Denied},
		"other tenant":    {"shop", []string{"payroll", "office"}, record.Denied},
		"other name":      {"office", []string{"payroll", "shop-*"}, record.Denied},
	} {
		s := newShop(t, since.ConfinedSubtasks, "shop-*")
		s.submit("a", record.Submit{ID: "b"})
		if code := s.submit("b", record.Submit{ID: "c", Namespace: "payroll"}); code != record.Denied {
			t.Fatalf("%s: before the retry: %v", name, code)
		}
		s.deploy(c.token, c.namespaces...)
		s.want(record.OK, s.admin, &record.Retry{ID: "b"})
		if r := s.state.PermitsSubtask(s.state.Task("b"), "", "payroll"); r.Code != c.want {
			t.Errorf("%s: %v, want %v", name, r.Code, c.want)
		}
		if r := s.state.PermitsSubtask(s.state.Task("b"), "", "bank"); r.Code != record.Denied {
			t.Errorf("%s: the task is no longer confined", name)
		}
	}
}
