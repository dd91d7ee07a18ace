package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// serviceCommand deploys a program to acct-* and log.
func serviceCommand(program string, accountBase, logBase uint64) *record.Deploy {
	c := deployCommand("acct-*", program, accountBase, "A.Pay", "A.Tick")
	c.Others = []record.Deploy{*deployCommand("log", program, logBase, "L.Add")}
	return c
}

func newServiceBank(t *testing.T) *bank {
	s := newBank(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.Services})
	return s
}

// wantVersions checks the kept versions of a pattern after a restart.
func (s *bank) wantVersions(pattern string, want ...uint64) {
	s.t.Helper()
	s.state = mustLoad(s.state.settled())
	var got []uint64
	for _, d := range s.state.Versions(pattern) {
		got = append(got, d.Version)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("%s has the versions %d, want %d", pattern, got, want)
	}
	if err := s.state.CheckRecords(func() error { return nil }); err != nil {
		s.t.Error(err)
	}
}

func TestServiceFieldsNeedTheLevel(t *testing.T) {
	for name, change := range map[string]func(*record.Deploy){
		"type":   func(c *record.Deploy) { c.Deployment.Type = "A" },
		"slots":  func(c *record.Deploy) { c.Deployment.Slots = kinds.MaxDeployedSlots },
		"commit": func(c *record.Deploy) { c.Deployment.Commit, c.Deployment.Attached = "abc", programOf("v2") },
		"wider":  func(c *record.Deploy) { c.Deployment.Pattern, c.Widens = "a*", "acct-*" },
		"others": func(c *record.Deploy) { c.Others = serviceCommand("v1", 1, 0).Others },
	} {
		t.Run(name, func(t *testing.T) {
			s := newBank(t)
			s.want(record.OK, s.admin, deployCommand("acct-*", "v1", 1, "A.Pay"))
			c := deployCommand("acct-*", "v1", 2, "A.Pay")
			change(c)
			s.want(record.Invalid, s.admin, c)
			s.want(record.OK, "", &record.RaiseLevel{Level: since.Services})
			s.want(record.OK, s.admin, c)
			s.wantVersions(c.Deployment.Pattern, 1, 2, 3)
			if got, want := s.state.DeploymentOf("acct-1"), c.Deployment; got.Type != want.Type || got.Slots != want.Slots || got.Commit != want.Commit {
				t.Errorf("the farm has stored %+v, want %+v", got, want)
			}
			c.Deployment.Commit = "another"
			s.want(record.Duplicate, s.admin, c)
		})
	}
}

func TestServiceSwitchesTogether(t *testing.T) {
	s := newServiceBank(t)
	s.want(record.OK, s.ci, serviceCommand("v1", 1, 0))
	s.want(record.OK, s.ci, timer("timer", "acct-1"))
	s.want(record.OK, s.ci, methodCall("add", "log", "L.Add", ""))
	s.want(record.NotFound, s.ci, methodCall("astray", "log", "A.Pay", ""))
	for _, refused := range []struct {
		code   record.Code
		change func(*record.Deploy)
	}{
		{record.Conflict, func(c *record.Deploy) { c.Base = 1 }},
		{record.Conflict, func(c *record.Deploy) { c.Changed = []string{"L.Add"} }},
		{record.Denied, func(c *record.Deploy) { c.Deployment.Pattern = "foreign" }},
		{record.Invalid, func(c *record.Deploy) { c.Deployment.Pattern = "acct-*" }},
		{record.Invalid, func(c *record.Deploy) { c.Deployment.Type = "A" }},
		{record.Limit, func(c *record.Deploy) { c.Deployment.Slots = kinds.MaxDeployedSlots + 1 }},
	} {
		c := serviceCommand("v2", 2, 2)
		refused.change(&c.Others[0])
		s.want(refused.code, s.ci, c)
	}
	s.want(record.OK, s.ci, serviceCommand("v2", 2, 2))
	s.wantProgram("timer", "v2")
	s.wantProgram("add", "v2")

	alone := deployCommand("log", "v1", 3, "L.Add")
	s.want(record.Conflict, s.ci, alone)
	alone.Force = true
	s.want(record.OK, s.ci, alone)
	s.wantVersions("log", 2, 3, 4)
	s.wantVersions("acct-*", 1, 2, 3)
	s.want(record.OK, s.ci, deployCommand("acct-*", "v1", 3, "A.Tick"))
}

func TestServiceRespectsTheLimits(t *testing.T) {
	s := newServiceBank(t)
	many := func(prefix, count int) *record.Deploy {
		c := deployCommand(fmt.Sprint("p", prefix), "v1", 0, "A.Pay")
		for i := range count - 1 {
			c.Others = append(c.Others, *deployCommand(fmt.Sprint("p", prefix, "-", i), "v1", 0, "A.Pay"))
		}
		return c
	}
	const most = kinds.MaxServicePatterns
	s.want(record.Limit, s.admin, many(0, most+1))
	for i := 1; i < record.MaxDeployments/most; i++ {
		s.want(record.OK, s.admin, many(i, most))
	}
	s.want(record.Limit, s.admin, many(0, most))
	s.want(record.OK, s.admin, many(0, most-1))
}

func TestServiceOutlivesItsToken(t *testing.T) {
	s := newServiceBank(t)
	s.want(record.OK, s.ci, serviceCommand("v1", 1, 0))
	s.want(record.OK, s.admin, &record.RemoveToken{ID: s.ci})
	s.want(record.OK, s.web, methodCall("pay", "acct-1", "A.Pay", ""))
	if code := s.send("pay", methodCall("out", "log", "L.Add", "")); code != record.OK {
		t.Errorf("a message within the service: %v", code)
	}
}

func TestWiderPatternKeepsVersionsAndTimers(t *testing.T) {
	s := newServiceBank(t)
	s.want(record.OK, s.ci, serviceCommand("v1", 1, 0))
	s.want(record.OK, s.web, timer("timer", "acct-1"))
	widen := func(pattern string) *record.Deploy {
		c := serviceCommand("v2", 2, 2)
		c.Deployment.Pattern, c.Widens = pattern, "acct-*"
		return c
	}
	s.want(record.Denied, s.ci, widen("a*"))
	s.want(record.Invalid, s.admin, widen("acct-1*"))
	s.want(record.Conflict, s.admin, widen("*"))
	s.want(record.OK, s.admin, widen("a*"))
	s.wantProgram("timer", "v2")
	s.wantVersions("a*", 1, 2, 3)
	s.wantVersions("acct-*")
	s.wantState("timer", record.Queued)
	s.want(record.OK, s.admin, &record.RemoveDeployment{Pattern: "a*", Force: true})
	s.wantVersions("a*")
	s.want(record.OK, s.ci, deployCommand("log", "v1", 3, "L.Add"))
}

func TestTypeExcludesWaitingAndRetriedCalls(t *testing.T) {
	s := newServiceBank(t)
	s.want(record.OK, s.web, timer("timer", "acct-1"))
	c := deployCommand("acct-*", "v1", 1, "B.Pay")
	c.Deployment.Type, c.Force = "B", true
	s.want(record.Conflict, s.ci, c)
	s.want(record.OK, s.web, &record.Cancel{ID: "timer"})
	s.want(record.OK, s.ci, c)
	s.want(record.NotFound, s.web, &record.Retry{ID: "timer"})
}
