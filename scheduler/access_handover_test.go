package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/work/kinds"
)

// newHandOverState returns a secured farm at the level InheritedWork.
func newHandOverState(t *testing.T) *securedState {
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{InheritedWork})
	return s
}

// runner creates a token with the role run for some namespaces, a moment after the previous one.
func (s *securedState) runner(name string, lifetime int64, namespaces ...string) string {
	s.t.Helper()
	s.state.Advance(s.state.Clock + second)
	return s.create(Grant{Name: name, Role: RoleRun, Namespaces: namespaces, Queues: allNames}, lifetime)
}

func (s *securedState) startWorker() {
	s.t.Helper()
	s.want(OK, "", &WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 64})
}

func scheduleIn(namespace string) *PutSchedule {
	return &PutSchedule{Name: "nightly", CatchUp: CatchUpNone, Next: 1000 * second, Task: &Submit{Kind: Run, Namespace: namespace}}
}

// childIn returns a submission for a report.
func childIn(id, namespace string) *Submit { return &Submit{ID: id, Kind: Run, Namespace: namespace} }

func TestHandOverKeepsAllWork(t *testing.T) {
	for _, removedBefore := range []bool{false, true} {
		s := newHandOverState(t)
		old, heir := s.runner("old", 0, "a"), s.runner("heir", 0, "a")
		for _, c := range []Command{&Submit{ID: "waiting", Kind: Run}, &Submit{ID: "delayed", Kind: Run, Delay: 10 * second},
			&Submit{ID: "cancelled", Kind: Run}, &Cancel{"cancelled"}, &OpenJob{ID: "job"}, &Submit{ID: "job.0", Job: "job", Kind: Run}, scheduleIn("a")} {
			s.want(OK, old, c)
		}
		s.want(Denied, heir, &Retry{ID: "cancelled"})
		s.want(Denied, heir, &Submit{ID: "job.1", Job: "job", Kind: Run})
		if removedBefore {
			s.want(OK, s.admin, &RemoveToken{old})
		}
		s.want(OK, s.admin, &HandOverToken{old, heir})
		s.want(Duplicate, s.admin, &HandOverToken{old, heir})
		s.want(Denied, old, &Submit{ID: "late", Kind: Run})
		s.want(OK, heir, &Retry{ID: "cancelled"})
		s.want(OK, heir, &Submit{ID: "job.1", Job: "job", Kind: Run})
		s.want(OK, heir, &ChangeSchedule{Name: "nightly", Change: RunNow, ID: "1"})
		s.state.Advance(s.state.Clock + 10*second)
		s.startWorker()
		for _, id := range []string{"waiting", "delayed", "cancelled", "job.0", "job.1", RunID("nightly", "1")} {
			if x := s.succeed(id, childIn("child-"+id, "")); x.State != Succeeded {
				t.Fatalf("task %s is %v: %q", id, x.State, x.Causes)
			}
			if x := s.succeed("child-"+id, childIn("grandchild-"+id, "a")); x.State != Succeeded {
				t.Errorf("the child of %s is %v: %q", id, x.State, x.Causes)
			}
		}
	}
}

func TestHandOverGivesNoRights(t *testing.T) {
	s := newHandOverState(t)
	old, narrow := s.runner("old", 0, "a", "b"), s.runner("narrow", 0, "a")
	reader := s.create(Grant{Name: "reader", Role: RoleRead, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	expired := s.runner("expired", second, "*")
	s.state.Advance(s.state.Clock + second)
	s.want(Denied, narrow, &HandOverToken{old, narrow})
	s.want(Conflict, s.admin, &HandOverToken{old, reader})
	s.want(Conflict, s.admin, &HandOverToken{old, expired})
	s.want(Conflict, s.admin, &HandOverToken{s.admin, narrow})
	s.want(NotFound, s.admin, &HandOverToken{old, "nobody"})
	s.want(Invalid, s.admin, &HandOverToken{old, old})
	s.want(Invalid, s.admin, &HandOverToken{"", narrow})
	s.want(Invalid, s.admin, &HandOverToken{NodePrefix + "n1", narrow})
	for _, work := range [][2]Command{
		{&Submit{ID: "outside", Kind: Run, Namespace: "b"}, &Cancel{"outside"}},
		{&OpenJob{ID: "folded", Fold: "b"}, &CancelJob{"folded"}},
		{scheduleIn("b"), &ChangeSchedule{Name: "nightly", Change: Remove}},
	} {
		s.want(OK, old, work[0])
		s.want(Conflict, s.admin, &HandOverToken{old, narrow})
		s.want(OK, old, work[1])
	}
	for _, c := range []Command{&Submit{ID: "inside", Kind: Run}, &OpenJob{ID: "plain"}, &Submit{ID: "plain.0", Job: "plain", Kind: Run, Namespace: "b"}, &Cancel{"plain.0"}} {
		s.want(OK, old, c)
	}
	s.want(OK, s.admin, &HandOverToken{old, narrow})
	for _, c := range []Command{&Retry{ID: "outside"}, &RemoveTask{"outside"}, &OpenJob{ID: "folded"}, &Replace{Job: "folded"}, &Retry{ID: "plain.0"},
		&Replace{Job: "plain", Task: "plain.0"}, &Submit{ID: "x", Kind: Run, Namespace: "b"}} {
		s.want(Denied, narrow, c)
	}
	s.startWorker()
	if x := s.succeed("inside", childIn("child", "b")); x.State != Failed {
		t.Errorf("an inherited task has kept a right of the revoked token: %v", x.State)
	}
}

func TestHandOverWaitsForItsLevel(t *testing.T) {
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{InheritedWork - 1})
	old, heir := s.runner("old", 0, "a"), s.runner("heir", 0, "a")
	for _, c := range []Command{scheduleIn("a"), &Submit{ID: "t", Kind: Run, Namespace: "a"}, &Cancel{"t"}} {
		s.want(OK, old, c)
	}
	s.want(Invalid, s.admin, &HandOverToken{old, heir})
	s.want(OK, s.admin, &RemoveToken{old})
	s.want(Duplicate, heir, scheduleIn("a"))
	s.want(Denied, heir, &Retry{ID: "t"})
	s.want(OK, s.admin, &Retry{ID: "t"})
	if by := s.state.Task("t").By; by != old {
		t.Errorf("the task belongs to %s", by)
	}
}

func TestRetryAdoptsTheTaskOfARevokedToken(t *testing.T) {
	s := newHandOverState(t)
	old, next, foreign := s.runner("old", 0, "a", "b"), s.runner("next", 0, "a"), s.runner("foreign", 0, "c")
	s.want(OK, old, &Submit{ID: "t", Kind: Run, Namespace: "a"})
	s.want(OK, s.admin, &RemoveToken{old})
	s.startWorker()
	if x := s.succeed("t", childIn("child", "a")); x.State != Failed {
		t.Fatalf("the task of a revoked token has submitted another: %v", x.State)
	}
	s.want(Denied, foreign, &Retry{ID: "t"})
	s.want(OK, next, &Retry{ID: "t"})
	if x := s.succeed("t", childIn("child", "b")); x.State != Failed {
		t.Fatalf("the task has a right that its new token lacks: %v", x.State)
	}
	s.want(OK, next, &Retry{ID: "t"})
	if x := s.succeed("t", childIn("child", "a")); x.State != Succeeded || s.state.Task("child").By != next {
		t.Errorf("the task is %v: %q", x.State, x.Causes)
	}
}

func TestRepeatedScheduleChangesItsToken(t *testing.T) {
	const month = 30 * 24 * 3600 * second
	s := newHandOverState(t)
	older := s.runner("older", 0, "a")
	first := s.runner("first", month, "a")
	shorter, wider, next := s.runner("shorter", month/2, "a"), s.runner("wider", 0, "a", "b"), s.runner("next", month, "a")
	repeat := func(token, owner string) {
		t.Helper()
		code := Duplicate
		if token == owner {
			code = OK
		}
		s.want(code, token, scheduleIn("a"))
		if x := s.state.Schedule("nightly"); x.By != owner || x.Next != 1000*second {
			t.Errorf("after a request of %s, the schedule is %+v, want the token %s", token, x, owner)
		}
	}
	repeat(first, first)
	for _, token := range []string{older, shorter, wider, s.admin} {
		repeat(token, first)
	}
	repeat(next, next)
	repeat(first, next) // an old instance of the program restarts
	s.want(OK, s.admin, &RemoveToken{next})
	s.want(Denied, s.runner("foreign", 0, "c"), scheduleIn("a"))
	repeat(shorter, shorter)
	s.state.Advance(s.state.Clock + month)
	repeat(wider, wider)
}

// Tokens are removed and handed over at random. The model changes the owner of each task, which the state avoids.
func TestHandOversFollowAModel(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		s := newHandOverState(t)
		var tokens []string
		valid, owner := map[string]bool{}, map[string]string{}
		for i := range 5 {
			id := s.runner(fmt.Sprint("t", i), 0, fmt.Sprint("n", i))
			s.want(OK, id, &Submit{ID: id, Kind: Run})
			tokens, valid[id], owner[id] = append(tokens, id), true, id
		}
		for range 8 {
			from, to := rapid.SampledFrom(tokens).Draw(r, "from"), rapid.SampledFrom(tokens).Draw(r, "to")
			var c Command = &HandOverToken{from, to}
			if from == to {
				c = &RemoveToken{from}
			}
			possible := valid[to] && owner[from] == from
			if got := s.state.Step(WithToken(s.admin, c)); (got.Code == OK) != possible {
				r.Fatalf("%+v: %+v", c, got)
			}
			s.state = mustLoad(s.state.settled())
			if !possible {
				continue
			}
			valid[from] = false
			for _, task := range tokens {
				if owner[task] == from {
					owner[task] = to
				}
			}
		}
		for _, task := range tokens {
			for i, token := range tokens {
				want := valid[token] && owner[task] == token
				uses := s.state.PermitsNamespace(task, fmt.Sprint("n", i)).Code == OK
				if cancels := s.state.Permits(token, &Cancel{task}).Code == OK; uses != want || cancels != want {
					r.Fatalf("task %s has the rights of token %s: %v, and belongs to it: %v; want %v", task, token, uses, cancels, want)
				}
			}
		}
	})
}

func TestPredecessorsAreBounded(t *testing.T) {
	s := newHandOverState(t)
	busy, heir := s.runner("busy", 0, "a"), s.runner("heir", 0, "a")
	s.want(OK, busy, &Submit{ID: "t", Kind: Run})
	want := []string{busy}
	s.want(OK, s.admin, &HandOverToken{busy, heir})
	for i := range MaxPredecessors + 1 {
		want = append(want, fmt.Sprint("gone", i))
		s.state.Step(&HandOverToken{want[len(want)-1], heir})
	}
	if got := mustLoad(s.state.settled()).Token(heir).predecessors; !slices.Equal(got, slices.Delete(want, 1, 3)) {
		t.Errorf("the heir has %d predecessors, first %q", len(got), got[:3])
	}
	s.want(OK, s.admin, &Cancel{"t"})
	s.want(OK, s.admin, &RemoveToken{heir})
	s.want(OK, s.admin, &HandOverToken{"other", s.admin})
	if s.state.settled().Get(heirPrefix+heir) != nil {
		t.Error("a revoked heir without work has kept its record")
	}
}

// An expired token stays for as long as a task needs its rights, also an inherited task.
func TestExpiredHeirKeepsItsWork(t *testing.T) {
	s := newHandOverState(t)
	old, heir := s.runner("old", 0, "a"), s.runner("heir", 10*second, "a")
	s.want(OK, old, &Submit{ID: "t", Kind: Run})
	s.want(OK, s.admin, &HandOverToken{old, heir})
	s.state.Advance(s.state.Clock + 2*ExpiredTokenRetention)
	s.runner("any", 0, "b") // removes outdated tokens
	s.startWorker()
	if x := s.succeed("t", childIn("child", "a")); x.State != Succeeded {
		t.Errorf("the task is %v: %q", x.State, x.Causes)
	}
}

// The commands of a revoked token do not gain the right of their new token to run without the sandbox.
func TestPassedWorkKeepsTheSandbox(t *testing.T) {
	s, guest := farmWithGuest(t, InheritedWork)
	owner := s.create(adminGrant("owner", testKey("owner")), 0)
	for _, c := range []Command{commandTask("left", ""), &Cancel{"left"}, &ChangeSchedule{Name: "cron", Change: Remove}, commandSchedule()} {
		s.want(OK, guest, c)
	}
	s.want(OK, s.admin, &RemoveToken{guest})
	s.want(OK, owner, &Retry{ID: "left"})
	s.wantRequester("left", owner+kinds.WithOutsider)
	s.want(OK, s.admin, &HandOverToken{guest, owner})
	s.wantRequester(s.fire(), owner+kinds.WithOutsider)
}
