package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// newHandOverState returns a secured farm at the level InheritedWork.
func newHandOverState(t *testing.T) *securedState {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.InheritedWork})
	return s
}

// runner creates a token with the role run for some namespaces, a moment after the previous one.
func (s *securedState) runner(name string, lifetime int64, namespaces ...string) string {
	s.t.Helper()
	s.state.Advance(s.state.Clock + record.Second)
	return s.create(record.Grant{Name: name, Role: record.RoleRun, Namespaces: namespaces, Queues: allNames}, lifetime)
}

func (s *securedState) startWorker() {
	s.t.Helper()
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 64})
}

func scheduleIn(namespace string) *record.PutSchedule {
	return &record.PutSchedule{Name: "nightly", CatchUp: record.CatchUpNone, Next: 1000 * record.Second, Task: &record.Submit{Kind: record.Run, Namespace: namespace}}
}

// childIn returns a submission for a report.
func childIn(id, namespace string) *record.Submit {
	return &record.Submit{ID: id, Kind: record.Run, Namespace: namespace}
}

func TestHandOverKeepsAllWork(t *testing.T) {
	for _, removedBefore := range []bool{false, true} {
		s := newHandOverState(t)
		old, successor := s.runner("old", 0, "a"), s.runner("heir", 0, "a")
		for _, c := range []record.Command{&record.Submit{ID: "waiting", Kind: record.Run}, &record.Submit{ID: "delayed", Kind: record.Run, Delay: 10 * record.Second},
			&record.Submit{ID: "cancelled", Kind: record.Run}, &record.Cancel{ID: "cancelled"}, &record.OpenJob{ID: "job"}, &record.Submit{ID: "job.0", Job: "job", Kind: record.Run}, scheduleIn("a")} {
			s.want(record.OK, old, c)
		}
		s.want(record.Denied, successor, &record.Retry{ID: "cancelled"})
		s.want(record.Denied, successor, &record.Submit{ID: "job.1", Job: "job", Kind: record.Run})
		if removedBefore {
			s.want(record.OK, s.admin, &record.RemoveToken{ID: old})
		}
		s.want(record.OK, s.admin, &record.HandOverToken{From: old, To: successor})
		s.want(record.Duplicate, s.admin, &record.HandOverToken{From: old, To: successor})
		s.want(record.Denied, old, &record.Submit{ID: "late", Kind: record.Run})
		s.want(record.OK, successor, &record.Retry{ID: "cancelled"})
		s.want(record.OK, successor, &record.Submit{ID: "job.1", Job: "job", Kind: record.Run})
		s.want(record.OK, successor, &record.ChangeSchedule{Name: "nightly", Change: record.RunNow, ID: "1"})
		s.state.Advance(s.state.Clock + 10*record.Second)
		s.startWorker()
		for _, id := range []string{"waiting", "delayed", "cancelled", "job.0", "job.1", record.RunID("nightly", "1")} {
			if x := s.succeed(id, childIn("child-"+id, "")); x.State != record.Succeeded {
				t.Fatalf("task %s is %v: %q", id, x.State, x.Causes)
			}
			if x := s.succeed("child-"+id, childIn("grandchild-"+id, "a")); x.State != record.Succeeded {
				t.Errorf("the child of %s is %v: %q", id, x.State, x.Causes)
			}
		}
	}
}

func TestHandOverGivesNoRights(t *testing.T) {
	s := newHandOverState(t)
	old, narrow := s.runner("old", 0, "a", "b"), s.runner("narrow", 0, "a")
	reader := s.create(record.Grant{Name: "reader", Role: record.RoleRead, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	expired := s.runner("expired", record.Second, "*")
	s.state.Advance(s.state.Clock + record.Second)
	s.want(record.Denied, narrow, &record.HandOverToken{From: old, To: narrow})
	s.want(record.Conflict, s.admin, &record.HandOverToken{From: old, To: reader})
	s.want(record.Conflict, s.admin, &record.HandOverToken{From: old, To: expired})
	s.want(record.Conflict, s.admin, &record.HandOverToken{From: s.admin, To: narrow})
	s.want(record.NotFound, s.admin, &record.HandOverToken{From: old, To: "nobody"})
	s.want(record.Invalid, s.admin, &record.HandOverToken{From: old, To: old})
	s.want(record.Invalid, s.admin, &record.HandOverToken{From: "", To: narrow})
	s.want(record.Invalid, s.admin, &record.HandOverToken{From: record.NodePrefix + "n1", To: narrow})
	for _, work := range [][2]record.Command{
		{&record.Submit{ID: "outside", Kind: record.Run, Namespace: "b"}, &record.Cancel{ID: "outside"}},
		{&record.OpenJob{ID: "folded", Fold: "b"}, &record.CancelJob{ID: "folded"}},
		{scheduleIn("b"), &record.ChangeSchedule{Name: "nightly", Change: record.Remove}},
	} {
		s.want(record.OK, old, work[0])
		s.want(record.Conflict, s.admin, &record.HandOverToken{From: old, To: narrow})
		s.want(record.OK, old, work[1])
	}
	for _, c := range []record.Command{&record.Submit{ID: "inside", Kind: record.Run}, &record.OpenJob{ID: "plain"}, &record.Submit{ID: "plain.0", Job: "plain", Kind: record.Run, Namespace: "b"}, &record.Cancel{ID: "plain.0"}} {
		s.want(record.OK, old, c)
	}
	s.want(record.OK, s.admin, &record.HandOverToken{From: old, To: narrow})
	for _, c := range []record.Command{&record.Retry{ID: "outside"}, &record.RemoveTask{ID: "outside"}, &record.OpenJob{ID: "folded"}, &record.Replace{Job: "folded"}, &record.Retry{ID: "plain.0"},
		&record.Replace{Job: "plain", Task: "plain.0"}, &record.Submit{ID: "x", Kind: record.Run, Namespace: "b"}} {
		s.want(record.Denied, narrow, c)
	}
	s.startWorker()
	if x := s.succeed("inside", childIn("child", "b")); x.State != record.Failed {
		t.Errorf("an inherited task has kept a right of the revoked token: %v", x.State)
	}
}

func TestHandOverWaitsForItsLevel(t *testing.T) {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.InheritedWork - 1})
	old, successor := s.runner("old", 0, "a"), s.runner("heir", 0, "a")
	for _, c := range []record.Command{scheduleIn("a"), &record.Submit{ID: "t", Kind: record.Run, Namespace: "a"}, &record.Cancel{ID: "t"}} {
		s.want(record.OK, old, c)
	}
	s.want(record.Invalid, s.admin, &record.HandOverToken{From: old, To: successor})
	s.want(record.OK, s.admin, &record.RemoveToken{ID: old})
	s.want(record.Duplicate, successor, scheduleIn("a"))
	s.want(record.Denied, successor, &record.Retry{ID: "t"})
	s.want(record.OK, s.admin, &record.Retry{ID: "t"})
	if by := s.state.Task("t").By; by != old {
		t.Errorf("the task belongs to %s", by)
	}
}

func TestRetryAdoptsTheTaskOfARevokedToken(t *testing.T) {
	s := newHandOverState(t)
	old, next, foreign := s.runner("old", 0, "a", "b"), s.runner("next", 0, "a"), s.runner("foreign", 0, "c")
	s.want(record.OK, old, &record.Submit{ID: "t", Kind: record.Run, Namespace: "a"})
	s.want(record.OK, s.admin, &record.RemoveToken{ID: old})
	s.startWorker()
	if x := s.succeed("t", childIn("child", "a")); x.State != record.Failed {
		t.Fatalf("the task of a revoked token has submitted another: %v", x.State)
	}
	s.want(record.Denied, foreign, &record.Retry{ID: "t"})
	s.want(record.OK, next, &record.Retry{ID: "t"})
	if x := s.succeed("t", childIn("child", "b")); x.State != record.Failed {
		t.Fatalf("the task has a right that its new token lacks: %v", x.State)
	}
	s.want(record.OK, next, &record.Retry{ID: "t"})
	if x := s.succeed("t", childIn("child", "a")); x.State != record.Succeeded || s.state.Task("child").By != next {
		t.Errorf("the task is %v: %q", x.State, x.Causes)
	}
}

func TestRepeatedScheduleChangesItsToken(t *testing.T) {
	const month = 30 * 24 * 3600 * record.Second
	s := newHandOverState(t)
	older := s.runner("older", 0, "a")
	first := s.runner("first", month, "a")
	shorter, wider, next := s.runner("shorter", month/2, "a"), s.runner("wider", 0, "a", "b"), s.runner("next", month, "a")
	repeat := func(token, owner string) {
		t.Helper()
		code := record.Duplicate
		if token == owner {
			code = record.OK
		}
		s.want(code, token, scheduleIn("a"))
		if x := s.state.Schedule("nightly"); x.By != owner || x.Next != 1000*record.Second {
			t.Errorf("after a request of %s, the schedule is %+v, want the token %s", token, x, owner)
		}
	}
	repeat(first, first)
	for _, token := range []string{older, shorter, wider, s.admin} {
		repeat(token, first)
	}
	repeat(next, next)
	repeat(first, next) // an old instance of the program restarts
	s.want(record.OK, s.admin, &record.RemoveToken{ID: next})
	s.want(record.Denied, s.runner("foreign", 0, "c"), scheduleIn("a"))
	repeat(shorter, shorter)
	s.state.Advance(s.state.Clock + month)
	repeat(wider, wider)
}

// Tokens are removed and handed over at random. The model changes the owner of each task, which the
// state avoids.
func TestHandOversFollowAModel(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		s := newHandOverState(t)
		var tokens []string
		valid, owner := map[string]bool{}, map[string]string{}
		for i := range 5 {
			id := s.runner(fmt.Sprint("t", i), 0, fmt.Sprint("n", i))
			s.want(record.OK, id, &record.Submit{ID: id, Kind: record.Run})
			tokens, valid[id], owner[id] = append(tokens, id), true, id
		}
		for range 8 {
			from, to := rapid.SampledFrom(tokens).Draw(r, "from"), rapid.SampledFrom(tokens).Draw(r, "to")
			var c record.Command = &record.HandOverToken{From: from, To: to}
			if from == to {
				c = &record.RemoveToken{ID: from}
			}
			possible := valid[to] && owner[from] == from
			if got := s.state.Step(record.WithToken(s.admin, c)); (got.Code == record.OK) != possible {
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
				uses := s.state.PermitsNamespace(task, fmt.Sprint("n", i)).Code == record.OK
				if cancels := s.state.Permits(token, &record.Cancel{ID: task}).Code == record.OK; uses != want || cancels != want {
					r.Fatalf("task %s has the rights of token %s: %v, and belongs to it: %v; want %v", task, token, uses, cancels, want)
				}
			}
		}
	})
}

func TestPredecessorsAreBounded(t *testing.T) {
	s := newHandOverState(t)
	busy, successor := s.runner("busy", 0, "a"), s.runner("heir", 0, "a")
	s.want(record.OK, busy, &record.Submit{ID: "t", Kind: record.Run})
	want := []string{busy}
	s.want(record.OK, s.admin, &record.HandOverToken{From: busy, To: successor})
	for i := range access.MaxPredecessors + 1 {
		want = append(want, fmt.Sprint("gone", i))
		s.state.Step(&record.HandOverToken{From: want[len(want)-1], To: successor})
	}
	if got := mustLoad(s.state.settled()).Token(successor).Predecessors; !slices.Equal(got, slices.Delete(want, 1, 3)) {
		t.Errorf("the heir has %d predecessors, first %q", len(got), got[:3])
	}
	s.want(record.OK, s.admin, &record.Cancel{ID: "t"})
	s.want(record.OK, s.admin, &record.RemoveToken{ID: successor})
	s.want(record.OK, s.admin, &record.HandOverToken{From: "other", To: s.admin})
	if s.state.settled().Get(access.SuccessorPrefix+successor) != nil {
		t.Error("a revoked heir without work has kept its record")
	}
}

// An expired token stays for as long as a task needs its rights, also an inherited task.
func TestExpiredSuccessorKeepsItsWork(t *testing.T) {
	s := newHandOverState(t)
	old, successor := s.runner("old", 0, "a"), s.runner("heir", 10*record.Second, "a")
	s.want(record.OK, old, &record.Submit{ID: "t", Kind: record.Run})
	s.want(record.OK, s.admin, &record.HandOverToken{From: old, To: successor})
	s.state.Advance(s.state.Clock + 2*record.ExpiredTokenRetention)
	s.runner("any", 0, "b") // removes outdated tokens
	s.startWorker()
	if x := s.succeed("t", childIn("child", "a")); x.State != record.Succeeded {
		t.Errorf("the task is %v: %q", x.State, x.Causes)
	}
}

// The commands of a revoked token do not gain the right of their new token to run without the
// sandbox.
func TestPassedWorkKeepsTheSandbox(t *testing.T) {
	s, guest := farmWithGuest(t, since.InheritedWork)
	owner := s.create(access.AdminGrant("owner", testKey("owner")), 0)
	for _, c := range []record.Command{commandTask("left", ""), &record.Cancel{ID: "left"}, &record.ChangeSchedule{Name: "cron", Change: record.Remove}, commandSchedule()} {
		s.want(record.OK, guest, c)
	}
	s.want(record.OK, s.admin, &record.RemoveToken{ID: guest})
	s.want(record.OK, owner, &record.Retry{ID: "left"})
	s.wantRequester("left", owner+kinds.OutsiderSuffix)
	s.want(record.OK, s.admin, &record.HandOverToken{From: guest, To: owner})
	s.wantRequester(s.fire(), owner+kinds.OutsiderSuffix)
}
