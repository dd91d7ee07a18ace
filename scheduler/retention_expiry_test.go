package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// An accepted task keeps its rights, and gains none, however long ago its token has expired.
func TestExpiryFailsNoAcceptedWork(t *testing.T) {
	s := newSecuredState(t)
	bob := s.create(record.Grant{Name: "bob", Role: record.RoleRun, Namespaces: []string{"b*"}, Queues: allNames}, record.Second)
	idle := s.create(record.Grant{Name: "idle", Role: record.RoleRun}, record.Second)
	for _, id := range []string{"parent", "intruder", "last"} {
		s.want(record.OK, bob, &record.Submit{ID: id, Kind: record.Run})
	}
	s.want(record.OK, "", &record.RaiseLevel{Level: since.LastingRights})
	s.state.Advance(2 * record.ExpiredTokenRetention)
	s.create(record.Grant{Name: "new", Role: record.RoleRead}, 0)
	if s.state.Token(idle) != nil {
		t.Error("a token without work has stayed")
	}
	s.want(record.Denied, bob, &record.Submit{ID: "late", Kind: record.Run})
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Incarnation: 1, Slots: 4})
	if x := s.succeed("parent", &record.Submit{ID: "child", Kind: record.Run, Namespace: "b"}); x.State != record.Succeeded || s.state.PermitsNamespace(bob, "b").Code != record.OK {
		t.Errorf("after the expiry: %v", x.Causes)
	}
	if x := s.succeed("intruder", &record.Submit{ID: "other", Kind: record.Run, Namespace: "a"}); x.State != record.Failed || s.state.PermitsNamespace(bob, "a").Code != record.Denied {
		t.Error("the expired token has gained rights")
	}
	s.want(record.OK, s.admin, &record.RemoveToken{ID: bob})
	if x := s.succeed("last", &record.Submit{ID: "other", Kind: record.Run}); x.State != record.Failed {
		t.Error("the revoked token has submitted a task")
	}
}

func TestHandOver(t *testing.T) {
	s := newSecuredState(t)
	runner := func(name, namespaces string, lifetime int64) string {
		return s.create(record.Grant{Name: name, Role: record.RoleRun, Namespaces: []string{namespaces}, Queues: allNames}, lifetime)
	}
	old, next, stranger := runner("old", "b", record.Second), runner("next", "b", 0), runner("stranger", "a", 0)
	to := func(token string) record.Command {
		return &record.ChangeSchedule{Name: "tick", Change: record.HandOver, ID: token}
	}
	s.want(record.OK, old, &record.PutSchedule{Name: "tick", CatchUp: record.CatchUpNone, Next: record.Second, Task: &record.Submit{Kind: record.Run, Namespace: "b"}})
	s.want(record.Conflict, s.admin, to(next)) // the level is too low
	s.want(record.OK, "", &record.RaiseLevel{Level: since.LastingRights})
	s.want(record.Denied, old, to(s.admin))
	s.state.Advance(10 * record.Second)
	s.want(record.Denied, s.admin, &record.ChangeSchedule{Name: "tick", Change: record.RunNow, ID: "1"})
	s.want(record.NotFound, s.admin, to(""))
	s.want(record.Conflict, s.admin, to(stranger))
	s.want(record.OK, s.admin, to(next))
	s.want(record.Duplicate, s.admin, to(next))
	s.want(record.Conflict, s.admin, to(old))
	s.want(record.OK, s.admin, &record.ChangeSchedule{Name: "tick", Change: record.RunNow, ID: "1"})
	if by := s.state.Task(record.RunID("tick", "1")).By; by != next {
		t.Errorf("the task has the rights of %s", by)
	}
}

func TestUniqueKeyHidesForeignTask(t *testing.T) {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.ScopedUniqueKeys})
	bob := s.create(record.Grant{Name: "bob", Role: record.RoleRun, Namespaces: []string{"b"}, Queues: allNames}, 0)
	task := func(id, namespace, key string) record.Command {
		return &record.Submit{ID: id, Kind: record.Run, Namespace: namespace, Options: &record.TaskOptions{Unique: &record.UniqueKey{Key: key, While: record.WhilePeriod, Period: record.MaxUniqueFor}}}
	}
	s.want(record.OK, s.admin, task("secret", "a", "k1"))
	s.want(record.OK, s.admin, task("known", "b", "k2"))
	for _, c := range []record.Command{&record.Cancel{ID: "secret"}, &record.Cancel{ID: "known"}, &record.RemoveTask{ID: "secret"}, &record.RemoveTask{ID: "known"}} {
		s.want(record.OK, s.admin, c)
		if r := s.state.Step(record.WithToken(bob, task("mine", "b", "k1"))); r.Code != record.Denied || strings.Contains(r.Detail, "secret") {
			t.Errorf("after %#v: %+v", c, r)
		}
		s.want(record.Duplicate, bob, task("mine", "b", "k2"))
	}
}
