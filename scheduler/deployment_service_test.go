package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"farm/internal/work/kinds"
)

// serviceCommand deploys a program to acct-* and log.
func serviceCommand(program string, accountBase, logBase uint64) *Deploy {
	c := deployCommand("acct-*", program, accountBase, "A.Pay", "A.Tick")
	c.Others = []Deploy{*deployCommand("log", program, logBase, "L.Add")}
	return c
}

func newServiceBank(t *testing.T) *bank {
	s := newBank(t)
	s.want(OK, "", &RaiseLevel{services})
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
	for name, change := range map[string]func(*Deploy){
		"type":   func(c *Deploy) { c.Deployment.Type = "A" },
		"slots":  func(c *Deploy) { c.Deployment.Slots = kinds.MaxDeployedSlots },
		"commit": func(c *Deploy) { c.Deployment.Commit, c.Deployment.Attached = "abc", programOf("v2") },
		"wider":  func(c *Deploy) { c.Deployment.Pattern, c.Widens = "a*", "acct-*" },
		"others": func(c *Deploy) { c.Others = serviceCommand("v1", 1, 0).Others },
	} {
		t.Run(name, func(t *testing.T) {
			s := newBank(t)
			s.want(OK, s.admin, deployCommand("acct-*", "v1", 1, "A.Pay"))
			c := deployCommand("acct-*", "v1", 2, "A.Pay")
			change(c)
			s.want(Invalid, s.admin, c)
			s.want(OK, "", &RaiseLevel{services})
			s.want(OK, s.admin, c)
			s.wantVersions(c.Deployment.Pattern, 1, 2, 3)
			if got, want := s.state.DeploymentOf("acct-1"), c.Deployment; got.Type != want.Type || got.Slots != want.Slots || got.Commit != want.Commit {
				t.Errorf("the farm has stored %+v, want %+v", got, want)
			}
			c.Deployment.Commit = "another"
			s.want(Duplicate, s.admin, c)
		})
	}
}

func TestServiceSwitchesTogether(t *testing.T) {
	s := newServiceBank(t)
	s.want(OK, s.ci, serviceCommand("v1", 1, 0))
	s.want(OK, s.ci, timer("timer", "acct-1"))
	s.want(OK, s.ci, methodCall("add", "log", "L.Add", ""))
	s.want(NotFound, s.ci, methodCall("astray", "log", "A.Pay", ""))
	for _, refused := range []struct {
		code   Code
		change func(*Deploy)
	}{
		{Conflict, func(c *Deploy) { c.Base = 1 }},
		{Conflict, func(c *Deploy) { c.Changed = []string{"L.Add"} }},
		{Denied, func(c *Deploy) { c.Deployment.Pattern = "foreign" }},
		{Invalid, func(c *Deploy) { c.Deployment.Pattern = "acct-*" }},
		{Invalid, func(c *Deploy) { c.Deployment.Type = "A" }},
		{Limit, func(c *Deploy) { c.Deployment.Slots = kinds.MaxDeployedSlots + 1 }},
	} {
		c := serviceCommand("v2", 2, 2)
		refused.change(&c.Others[0])
		s.want(refused.code, s.ci, c)
	}
	s.want(OK, s.ci, serviceCommand("v2", 2, 2))
	s.wantProgram("timer", "v2")
	s.wantProgram("add", "v2")

	alone := deployCommand("log", "v1", 3, "L.Add")
	s.want(Conflict, s.ci, alone)
	alone.Force = true
	s.want(OK, s.ci, alone)
	s.wantVersions("log", 2, 3, 4)
	s.wantVersions("acct-*", 1, 2, 3)
	s.want(OK, s.ci, deployCommand("acct-*", "v1", 3, "A.Tick"))
}

func TestServiceRespectsTheLimits(t *testing.T) {
	s := newServiceBank(t)
	many := func(prefix, count int) *Deploy {
		c := deployCommand(fmt.Sprint("p", prefix), "v1", 0, "A.Pay")
		for i := range count - 1 {
			c.Others = append(c.Others, *deployCommand(fmt.Sprint("p", prefix, "-", i), "v1", 0, "A.Pay"))
		}
		return c
	}
	const most = kinds.MaxServicePatterns
	s.want(Limit, s.admin, many(0, most+1))
	for i := 1; i < maxDeployments/most; i++ {
		s.want(OK, s.admin, many(i, most))
	}
	s.want(Limit, s.admin, many(0, most))
	s.want(OK, s.admin, many(0, most-1))
}

func TestServiceOutlivesItsToken(t *testing.T) {
	s := newServiceBank(t)
	s.want(OK, s.ci, serviceCommand("v1", 1, 0))
	s.want(OK, s.admin, &RemoveToken{s.ci})
	s.want(OK, s.web, methodCall("pay", "acct-1", "A.Pay", ""))
	if code := s.send("pay", methodCall("out", "log", "L.Add", "")); code != OK {
		t.Errorf("a message within the service: %v", code)
	}
}

func TestWiderPatternKeepsVersionsAndTimers(t *testing.T) {
	s := newServiceBank(t)
	s.want(OK, s.ci, serviceCommand("v1", 1, 0))
	s.want(OK, s.web, timer("timer", "acct-1"))
	widen := func(pattern string) *Deploy {
		c := serviceCommand("v2", 2, 2)
		c.Deployment.Pattern, c.Widens = pattern, "acct-*"
		return c
	}
	s.want(Denied, s.ci, widen("a*"))
	s.want(Invalid, s.admin, widen("acct-1*"))
	s.want(Conflict, s.admin, widen("*"))
	s.want(OK, s.admin, widen("a*"))
	s.wantProgram("timer", "v2")
	s.wantVersions("a*", 1, 2, 3)
	s.wantVersions("acct-*")
	s.wantState("timer", Queued)
	s.want(OK, s.admin, &RemoveDeployment{Pattern: "a*", Force: true})
	s.wantVersions("a*")
	s.want(OK, s.ci, deployCommand("log", "v1", 3, "L.Add"))
}

func TestTypeExcludesWaitingAndRetriedCalls(t *testing.T) {
	s := newServiceBank(t)
	s.want(OK, s.web, timer("timer", "acct-1"))
	c := deployCommand("acct-*", "v1", 1, "B.Pay")
	c.Deployment.Type, c.Force = "B", true
	s.want(Conflict, s.ci, c)
	s.want(OK, s.web, &Cancel{ID: "timer"})
	s.want(OK, s.ci, c)
	s.want(NotFound, s.web, &Retry{ID: "timer"})
}
