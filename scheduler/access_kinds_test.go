package scheduler

import (
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// addKind adds a kind of work for the duration of a test.
func addKind(t *testing.T, k *kinds.Kind) *record.TaskOptions {
	before := kinds.All
	kinds.All = append(before[:len(before):len(before)], k)
	t.Cleanup(func() { kinds.All = before })
	return &record.TaskOptions{Work: k.Stated(), Needs: []string{k.Capability("")}}
}

func TestKindsNeedTheirLevel(t *testing.T) {
	s := newSecuredState(t)
	now, later := addKind(t, &kinds.Kind{Name: "now", Level: since.StatedKinds}), addKind(t, &kinds.Kind{Name: "later", Level: record.NewestLevel + 1})
	s.want(record.Invalid, "", &record.Submit{ID: "a", Kind: record.Run, Options: now})
	s.want(record.OK, "", &record.RaiseLevel{Level: since.StatedKinds})
	s.want(record.OK, "", &record.Submit{ID: "a", Kind: record.Run, Options: now})
	if got := s.state.Task("a").Options.Work; got != "now" {
		t.Errorf("the stored kind is %q", got)
	}
	for _, token := range []string{"", s.admin} {
		for _, o := range []*record.TaskOptions{later, {Work: "unknown"}, {Work: "cell"}, {Work: "handler"}} {
			s.want(record.Invalid, token, &record.Submit{ID: "b", Kind: record.Run, Options: o})
			s.want(record.Invalid, token, &record.PutSchedule{Name: "b", CatchUp: record.CatchUpNone, Next: record.Second, Task: &record.Submit{Kind: record.Run, Options: o}})
		}
	}
	s.want(record.Invalid, "", &record.Submit{ID: "b", Kind: record.Drop, Namespace: "n", Options: &record.TaskOptions{Work: "now"}})
}

// A token that may run every cell and handler has no way to start work of a kind for
// administrators.
func TestTokensDoNotGainKinds(t *testing.T) {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.StatedKinds})
	o := addKind(t, &kinds.Kind{Name: "shell", Level: since.StatedKinds})
	schedule := func(name string) record.Command {
		return &record.PutSchedule{Name: name, CatchUp: record.CatchUpNone, Next: record.Second, Task: &record.Submit{Kind: record.Run, Options: o}}
	}
	for _, c := range []record.Command{&record.OpenJob{ID: "j"}, &record.Submit{ID: "j.0", Kind: record.Run, Job: "j", Inputs: 1, Options: o}, &record.Cancel{ID: "j.0"},
		&record.Submit{ID: "old", Kind: record.Run, Options: o}, &record.Cancel{ID: "old"}, schedule("old")} {
		s.want(record.OK, s.admin, c)
	}
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Incarnation: 1, Slots: 4})
	for _, g := range []record.Grant{
		{Name: "runner", Role: record.RoleRun, Namespaces: allNames, Queues: allNames, Handlers: allNames},
		{Name: "limited", Role: record.RoleAdmin, Namespaces: allNames, Queues: allNames, Handlers: []string{"h"}},
	} {
		token := s.create(g, 0)
		for _, c := range []record.Command{&record.Submit{ID: "x", Kind: record.Run, Options: o}, schedule("x"), &record.Retry{ID: "old"}, &record.Replace{Job: "j", Round: 1, Task: "j.0"},
			&record.ChangeSchedule{Name: "old", Change: record.RunNow, ID: "1"}, &record.ChangeSchedule{Name: "old", Change: record.Resume, Next: record.Second}} {
			s.want(record.Denied, token, c)
		}
		s.want(record.OK, token, &record.Submit{ID: g.Name, Kind: record.Run})
		if code, _ := s.succeed(g.Name, &record.Submit{ID: "child", Kind: record.Run, Options: o}).Refusal(); code != record.Denied || s.state.Task("child") != nil {
			t.Errorf("a cell of %s has submitted the kind: %v", g.Name, code)
		}
	}
	s.want(record.OK, s.admin, &record.Retry{ID: "old"})

	sandboxed := addKind(t, &kinds.Kind{Name: "sandboxed", Level: since.StatedKinds, Right: kinds.ByNamespace})
	s.want(record.OK, s.create(record.Grant{Name: "cells", Role: record.RoleRun, Namespaces: []string{"a"}, Queues: allNames}, 0), &record.Submit{ID: "y", Kind: record.Run, Options: sandboxed})
	s.want(record.Denied, s.create(record.Grant{Name: "calls", Role: record.RoleRun, Handlers: allNames, Queues: allNames}, 0), &record.Submit{ID: "z", Kind: record.Run, Options: sandboxed})
}
