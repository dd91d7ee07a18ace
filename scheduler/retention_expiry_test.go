package scheduler

import (
	"strings"
	"testing"
)

// An accepted task keeps its rights, and gains none, however long ago its token has expired.
func TestExpiryFailsNoAcceptedWork(t *testing.T) {
	s := newSecuredState(t)
	bob := s.create(Grant{Name: "bob", Role: RoleRun, Namespaces: []string{"b*"}, Queues: allNames}, second)
	idle := s.create(Grant{Name: "idle", Role: RoleRun}, second)
	for _, id := range []string{"parent", "intruder", "last"} {
		s.want(OK, bob, &Submit{ID: id, Kind: Run})
	}
	s.want(OK, "", &RaiseLevel{lastingRights})
	s.state.Advance(2 * ExpiredTokenRetention)
	s.create(Grant{Name: "new", Role: RoleRead}, 0)
	if s.state.Token(idle) != nil {
		t.Error("a token without work has stayed")
	}
	s.want(Denied, bob, &Submit{ID: "late", Kind: Run})
	s.want(OK, "", &WorkerUp{Worker: "n1", Incarnation: 1, Slots: 4})
	if x := s.succeed("parent", &Submit{ID: "child", Kind: Run, Namespace: "b"}); x.State != Succeeded || s.state.PermitsNamespace(bob, "b").Code != OK {
		t.Errorf("after the expiry: %v", x.Causes)
	}
	if x := s.succeed("intruder", &Submit{ID: "other", Kind: Run, Namespace: "a"}); x.State != Failed || s.state.PermitsNamespace(bob, "a").Code != Denied {
		t.Error("the expired token has gained rights")
	}
	s.want(OK, s.admin, &RemoveToken{bob})
	if x := s.succeed("last", &Submit{ID: "other", Kind: Run}); x.State != Failed {
		t.Error("the revoked token has submitted a task")
	}
}

func TestHandOver(t *testing.T) {
	s := newSecuredState(t)
	runner := func(name, namespaces string, lifetime int64) string {
		return s.create(Grant{Name: name, Role: RoleRun, Namespaces: []string{namespaces}, Queues: allNames}, lifetime)
	}
	old, next, stranger := runner("old", "b", second), runner("next", "b", 0), runner("stranger", "a", 0)
	to := func(token string) Command { return &ChangeSchedule{Name: "tick", Change: HandOver, ID: token} }
	s.want(OK, old, &PutSchedule{Name: "tick", CatchUp: CatchUpNone, Next: second, Task: &Submit{Kind: Run, Namespace: "b"}})
	s.want(Conflict, s.admin, to(next)) // the level is too low
	s.want(OK, "", &RaiseLevel{lastingRights})
	s.want(Denied, old, to(s.admin))
	s.state.Advance(10 * second)
	s.want(Denied, s.admin, &ChangeSchedule{Name: "tick", Change: RunNow, ID: "1"})
	s.want(NotFound, s.admin, to(""))
	s.want(Conflict, s.admin, to(stranger))
	s.want(OK, s.admin, to(next))
	s.want(Duplicate, s.admin, to(next))
	s.want(Conflict, s.admin, to(old))
	s.want(OK, s.admin, &ChangeSchedule{Name: "tick", Change: RunNow, ID: "1"})
	if by := s.state.Task(RunID("tick", "1")).By; by != next {
		t.Errorf("the task has the rights of %s", by)
	}
}

func TestUniqueKeyHidesForeignTask(t *testing.T) {
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{scopedUniqueKeys})
	bob := s.create(Grant{Name: "bob", Role: RoleRun, Namespaces: []string{"b"}, Queues: allNames}, 0)
	task := func(id, namespace, key string) Command {
		return &Submit{ID: id, Kind: Run, Namespace: namespace, Options: &TaskOptions{Unique: &UniqueKey{key, WhilePeriod, MaxUniqueFor}}}
	}
	s.want(OK, s.admin, task("secret", "a", "k1"))
	s.want(OK, s.admin, task("known", "b", "k2"))
	for _, c := range []Command{&Cancel{"secret"}, &Cancel{"known"}, &RemoveTask{"secret"}, &RemoveTask{"known"}} {
		s.want(OK, s.admin, c)
		if r := s.state.Step(WithToken(bob, task("mine", "b", "k1"))); r.Code != Denied || strings.Contains(r.Detail, "secret") {
			t.Errorf("after %#v: %+v", c, r)
		}
		s.want(Duplicate, bob, task("mine", "b", "k2"))
	}
}
