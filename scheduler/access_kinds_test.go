package scheduler

import (
	"testing"

	"farm/internal/work/kinds"
)

// addKind adds a kind of work for the duration of a test.
func addKind(t *testing.T, k *kinds.Kind) *TaskOptions {
	before := kinds.All
	kinds.All = append(before[:len(before):len(before)], k)
	t.Cleanup(func() { kinds.All = before })
	return &TaskOptions{Work: k.Stated(), Needs: []string{k.Capability("")}}
}

func TestKindsNeedTheirLevel(t *testing.T) {
	s := newSecuredState(t)
	now, later := addKind(t, &kinds.Kind{Name: "now", Level: StatedKinds}), addKind(t, &kinds.Kind{Name: "later", Level: NewestLevel + 1})
	s.want(Invalid, "", &Submit{ID: "a", Kind: Run, Options: now})
	s.want(OK, "", &RaiseLevel{StatedKinds})
	s.want(OK, "", &Submit{ID: "a", Kind: Run, Options: now})
	if got := s.state.Task("a").Options.Work; got != "now" {
		t.Errorf("the stored kind is %q", got)
	}
	for _, token := range []string{"", s.admin} {
		for _, o := range []*TaskOptions{later, {Work: "unknown"}, {Work: "cell"}, {Work: "handler"}} {
			s.want(Invalid, token, &Submit{ID: "b", Kind: Run, Options: o})
			s.want(Invalid, token, &PutSchedule{Name: "b", CatchUp: CatchUpNone, Next: second, Task: &Submit{Kind: Run, Options: o}})
		}
	}
	s.want(Invalid, "", &Submit{ID: "b", Kind: Drop, Namespace: "n", Options: &TaskOptions{Work: "now"}})
}

// A token that may run every cell and handler has no way to start work of a kind for administrators.
func TestTokensDoNotGainKinds(t *testing.T) {
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{StatedKinds})
	o := addKind(t, &kinds.Kind{Name: "shell", Level: StatedKinds})
	schedule := func(name string) Command {
		return &PutSchedule{Name: name, CatchUp: CatchUpNone, Next: second, Task: &Submit{Kind: Run, Options: o}}
	}
	for _, c := range []Command{&OpenJob{ID: "j"}, &Submit{ID: "j.0", Kind: Run, Job: "j", Inputs: 1, Options: o}, &Cancel{"j.0"},
		&Submit{ID: "old", Kind: Run, Options: o}, &Cancel{"old"}, schedule("old")} {
		s.want(OK, s.admin, c)
	}
	s.want(OK, "", &WorkerUp{Worker: "n1", Incarnation: 1, Slots: 4})
	for _, g := range []Grant{
		{Name: "runner", Role: RoleRun, Namespaces: allNames, Queues: allNames, Handlers: allNames},
		{Name: "limited", Role: RoleAdmin, Namespaces: allNames, Queues: allNames, Handlers: []string{"h"}},
	} {
		token := s.create(g, 0)
		for _, c := range []Command{&Submit{ID: "x", Kind: Run, Options: o}, schedule("x"), &Retry{ID: "old"}, &Replace{Job: "j", Round: 1, Task: "j.0"},
			&ChangeSchedule{Name: "old", Change: RunNow, ID: "1"}, &ChangeSchedule{Name: "old", Change: Resume, Next: second}} {
			s.want(Denied, token, c)
		}
		s.want(OK, token, &Submit{ID: g.Name, Kind: Run})
		if code, _ := s.succeed(g.Name, &Submit{ID: "child", Kind: Run, Options: o}).Refusal(); code != Denied || s.state.Task("child") != nil {
			t.Errorf("a cell of %s has submitted the kind: %v", g.Name, code)
		}
	}
	s.want(OK, s.admin, &Retry{ID: "old"})

	sandboxed := addKind(t, &kinds.Kind{Name: "sandboxed", Level: StatedKinds, Right: kinds.ByNamespace})
	s.want(OK, s.create(Grant{Name: "cells", Role: RoleRun, Namespaces: []string{"a"}, Queues: allNames}, 0), &Submit{ID: "y", Kind: Run, Options: sandboxed})
	s.want(Denied, s.create(Grant{Name: "calls", Role: RoleRun, Handlers: allNames, Queues: allNames}, 0), &Submit{ID: "z", Kind: Run, Options: sandboxed})
}
