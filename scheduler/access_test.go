package scheduler

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// securedState applies commands as a replica does that restarts after each of them.
type securedState struct {
	state *State
	t     testing.TB
	admin string
}

func testKey(name string) record.Fingerprint { return sha256.Sum256([]byte(name)) }

var (
	testAuthority = record.Authority{Certificate: []byte("certificate"), PrivateKey: []byte("key")}
	secureAtOnce  = &record.Secure{Stage: record.StageSecured, Members: []record.Member{{Node: "n1", Key: testKey("n1")}}, Authority: testAuthority, Admin: testKey(record.FirstToken)}
	allNames      = []string{"*"}
)

func newSecuredState(t testing.TB) *securedState {
	s := &securedState{mustLoad(plainRecords{}), t, record.TokenID(record.FirstToken, testKey(record.FirstToken))}
	s.state.Advance(record.Second)
	s.want(record.OK, "", &record.FoundCluster{Cluster: "c"})
	s.want(record.Conflict, "", secureAtOnce) // an older node could not apply it
	s.want(record.OK, "", &record.RaiseLevel{Level: since.Security})
	s.want(record.OK, "", secureAtOnce)
	return s
}

// want applies the command of a token and checks its code. A refused command must change nothing.
func (s *securedState) want(code record.Code, token string, c record.Command) {
	s.t.Helper()
	in := wire.NewReader(record.WithToken(token, c).AppendTo(nil))
	decoded, err := record.DecodeCommand(in)
	if err != nil || in.Done() != nil {
		s.t.Fatalf("%T: %v, %v", c, err, in.Done())
	}
	before := s.state.settled()
	if r := s.state.Step(decoded); r.Code != code {
		s.t.Errorf("%T %+v of %q: %v (%s), want %v", c, c, token, r.Code, r.Detail, code)
	}
	if code != record.OK && !reflect.DeepEqual(before, s.state.settled()) {
		s.t.Errorf("the refused %T has changed the state", c)
	}
	s.state = mustLoad(s.state.settled())
}

func (s *securedState) create(g record.Grant, lifetime int64) string {
	s.t.Helper()
	g.Key = testKey(g.Name)
	s.want(record.OK, s.admin, &record.CreateToken{Grant: g, Lifetime: lifetime})
	return record.TokenID(g.Name, g.Key)
}

// succeed reports the success of a running task, with its submissions.
func (s *securedState) succeed(id string, submits ...*record.Submit) *record.Task {
	t := s.state.Task(id)
	s.state.Step(&record.Complete{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Epoch: t.Epoch, Status: record.Success, Submits: submits})
	s.state = mustLoad(s.state.settled())
	return s.state.Task(id)
}

func TestMatchesLikeRegexp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range 50 {
			pattern, name := rapid.StringMatching(`[ab*]{0,5}`).Draw(t, "pattern"), rapid.StringMatching(`[ab]{0,6}`).Draw(t, "name")
			if want := regexp.MustCompile("^" + strings.ReplaceAll(pattern, "*", ".*") + "$").MatchString(name); record.Matches(pattern, name) != want {
				t.Fatalf("%q matches %q: want %v", pattern, name, want)
			}
		}
	})
}

func TestPatternsLimitCommands(t *testing.T) {
	s := newSecuredState(t)
	bob := s.create(record.Grant{Name: "bob", Role: record.RoleAdmin, Namespaces: []string{"b*"}, Queues: []string{record.DefaultQueue}, Handlers: []string{"b*"}}, 0)
	unique := &record.TaskOptions{Unique: &record.UniqueKey{Key: "k", While: record.WhileRunning}}
	schedule := func(name, namespace string) record.Command {
		return &record.PutSchedule{Name: name, CatchUp: record.CatchUpNone, Next: record.Second, Replace: true, Task: &record.Submit{Kind: record.Run, Namespace: namespace}}
	}
	worker := func(name string, has ...string) record.Command {
		return &record.WorkerUp{Worker: name, Incarnation: 1, Slots: 1, Has: has}
	}
	for _, c := range []record.Command{&record.Submit{ID: "other", Kind: record.Run, Namespace: "a", Options: unique}, &record.Submit{ID: "private", Kind: record.Run},
		&record.Submit{ID: "shared", Kind: record.Run, Namespace: "b"}, &record.OpenJob{ID: "other"}, schedule("other", "a"), schedule("shared", "b"), worker("other", "handler:a")} {
		s.want(record.OK, s.admin, c)
	}
	for _, c := range []record.Command{
		&record.Submit{ID: "x", Kind: record.Run, Namespace: "a"},
		&record.Submit{ID: "x", Kind: record.Run, Namespace: "b/a"},
		&record.Submit{ID: "x", Kind: record.Drop, Namespace: "a"},
		&record.Submit{ID: "x", Kind: record.Fork, Namespace: "b", Body: record.ForkBody("a")},
		&record.Submit{ID: "x", Kind: record.Run, Job: "other"},
		&record.Submit{ID: "other", Kind: record.Run},
		&record.Submit{ID: "x", Kind: record.Run, Options: unique},
		&record.Submit{ID: "x", Kind: record.Run, Options: &record.TaskOptions{Queue: "mail"}},
		&record.Submit{ID: "x", Kind: record.Run, Options: &record.TaskOptions{Needs: []string{"handler:b", "handler:c"}}},
		&record.Submit{ID: "x", Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{After: []string{"private"}, AfterWhen: record.AllFinished}}},
		&record.Cancel{ID: "other"}, &record.Cancel{ID: "private"}, &record.Retry{ID: "other"}, &record.RemoveTask{ID: "other"},
		&record.OpenJob{ID: "x", Fold: "a"}, &record.OpenJob{ID: "other"}, &record.SealJob{ID: "other"}, &record.CancelJob{ID: "other"}, &record.LimitJob{ID: "other", Concurrency: 1}, &record.AttendJob{ID: "other", Attendance: record.Held}, &record.LimitFailures{ID: "other", StopAfter: 1}, &record.RaiseRetries{ID: "other", Retries: 1}, &record.Replace{Job: "other"},
		&record.SpeculateJob{ID: "other", Mode: record.SpeculateAlways},
		schedule("x", "a"), schedule("other", "b"), &record.ChangeSchedule{Name: "other", Change: record.Remove},
		&record.SetQueue{Name: "mail"}, &record.DrainWorker{Worker: "other"},
		worker("x", "handler:b"), &record.Retry{ID: "shared"}, &record.ChangeSchedule{Name: "shared", Change: record.RunNow, ID: "1"},
		&record.CreateToken{Grant: access.AdminGrant("x", testKey("x"))}, &record.RemoveToken{ID: s.admin}, &record.Enroll{Node: "n2"}, &record.Rotate{Generation: 2, Authority: testAuthority},
		&record.WorkerLost{Worker: "other"}, &record.SetFull{Reason: "x"}, &record.FenceUploads{Below: 1}, &record.EndUploads{},
	} {
		s.want(record.Denied, bob, c)
	}
	for _, c := range []record.Command{&record.Submit{ID: "own", Kind: record.Run}, &record.Cancel{ID: "own"}, &record.Cancel{ID: "shared"}, &record.OpenJob{ID: "own", Fold: "b"},
		schedule("own", "b"), &record.SetQueue{Name: record.DefaultQueue, Paused: new(true)}} {
		s.want(record.OK, bob, c)
	}
	s.want(record.OK, s.admin, &record.Retry{ID: "own"})
	got := []string{s.state.Task("own").By, s.state.Job("own").By, s.state.Schedule("own").By, s.state.Queue(record.DefaultQueue).By, s.state.Task("shared").By}
	if want := []string{bob, bob, bob, bob, s.admin}; !slices.Equal(got, want) {
		t.Errorf("the owners are %q, want %q", got, want)
	}
	server := s.create(record.Grant{Name: "server", Role: record.RoleWork, Queues: allNames, Handlers: []string{"b"}}, 0)
	for _, c := range []record.Command{worker("x"), worker("x", "handler:a"), worker("other", "handler:b"), worker("n1", "handler:b")} {
		s.want(record.Denied, server, c)
	}
	s.want(record.OK, server, worker("x", "handler:b"))
	slow := s.create(record.Grant{Name: "slow", Role: record.RoleRun, Namespaces: allNames, Queues: []string{"slow"}}, 0)
	s.want(record.Denied, slow, &record.OpenJob{ID: "x", Fold: "b"})
	caller := s.create(record.Grant{Name: "caller", Role: record.RoleRun, Queues: allNames, Handlers: allNames}, 0)
	s.want(record.Denied, caller, &record.Submit{ID: "x", Kind: record.Run})
	s.want(record.OK, caller, &record.Submit{ID: "x", Kind: record.Run, Options: &record.TaskOptions{Needs: []string{"handler:a"}}})
}

func TestChildrenHaveTheRightsOfTheSubmitter(t *testing.T) {
	s := newSecuredState(t)
	bob := s.create(record.Grant{Name: "bob", Role: record.RoleRun, Namespaces: []string{"b"}, Queues: allNames}, 0)
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Incarnation: 1, Slots: 4})
	s.want(record.OK, bob, &record.Submit{ID: "parent", Kind: record.Run})
	s.succeed("parent", &record.Submit{ID: "child", Kind: record.Run})
	child := s.succeed("child", &record.Submit{ID: "inside", Kind: record.Run, Namespace: "b"}, &record.Submit{ID: "outside", Kind: record.Run, Namespace: "a"})
	if code, _ := child.Refusal(); code != record.Denied || child.By != bob || s.state.Task("inside") != nil {
		t.Errorf("the child is %+v", child)
	}
}

func TestWorkOfAnInvalidToken(t *testing.T) {
	for _, end := range []string{"was revoked", "has expired"} {
		s := newSecuredState(t)
		bob := s.create(access.AdminGrant("bob", record.Fingerprint{}), 9*record.Second)
		put := &record.PutSchedule{Name: "tick", CatchUp: record.CatchUpNone, Next: record.Second, Replace: true, Task: &record.Submit{Kind: record.Run}}
		for _, c := range []record.Command{put, &record.Submit{ID: "alone", Kind: record.Run}, &record.Submit{ID: "parent", Kind: record.Run}} {
			s.want(record.OK, bob, c)
		}
		s.want(record.Conflict, bob, &record.RemoveToken{ID: bob})
		if at := s.state.NextDeadline(); at != 10*record.Second {
			t.Errorf("the leader would advance the clock at %d", at)
		}
		if end == "was revoked" {
			s.want(record.OK, s.admin, &record.RemoveToken{ID: bob})
		} else {
			s.state.Advance(10 * record.Second)
			if s.state.NextDeadline() != 0 {
				t.Error("the leader would advance the clock again and again")
			}
		}
		s.want(record.Denied, bob, &record.Submit{ID: "late", Kind: record.Run})
		s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Incarnation: 1, Slots: 4})
		if alone, parent := s.succeed("alone"), s.succeed("parent", &record.Submit{ID: "child", Kind: record.Run}); alone.State != record.Succeeded || parent.State != record.Failed {
			t.Errorf("%s: the waiting tasks are %v and %v", end, alone.State, parent.State)
		}
		s.want(record.OK, "", &record.FireSchedule{Name: "tick", Revision: s.state.Schedule("tick").Revision, From: record.Second, Times: []int64{record.Second}, Next: 20 * record.Second})
		if x := s.state.Schedule("tick"); x.Fired != 0 || !strings.HasSuffix(x.Problem, end) {
			t.Errorf("%s: the schedule is %+v", end, x)
		}
		s.want(record.OK, s.admin, put)
		s.want(record.OK, s.admin, &record.ChangeSchedule{Name: "tick", Change: record.RunNow, ID: "1"})
	}
}

func TestKeysOfMembers(t *testing.T) {
	s := newSecuredState(t)
	join := s.create(record.Grant{Name: "join", Role: record.RoleNode, Once: true}, 0)
	again := &record.Enroll{Node: "n1", Instance: "new folder", Key: testKey("again")}
	s.want(record.OK, join, again)
	s.want(record.Duplicate, join, again)
	s.want(record.Denied, join, &record.Enroll{Node: "n2", Instance: "", Key: testKey("n2")})
	s.want(record.OK, "", &record.ChangeMember{Key: again.Key, Change: record.MemberJoined})
	if m := s.state.Trust().Members; len(m) != 1 || m[0].Key != again.Key {
		t.Errorf("after the node returned with a new folder, the members are %+v", m)
	}
	s.want(record.OK, record.NodePrefix+"n1", &record.Submit{ID: "a", Kind: record.Run})
	s.want(record.OK, "", &record.ChangeMember{Key: again.Key, Change: record.MemberLeft})
	s.want(record.Denied, record.NodePrefix+"n1", &record.Submit{ID: "b", Kind: record.Run})
	s.want(record.Denied, join, again)
}

func TestRotationStrandsNoToken(t *testing.T) {
	s := newSecuredState(t)
	for generation := uint64(2); generation <= record.MaxAuthorities; generation++ {
		s.want(record.OK, s.admin, &record.Rotate{Generation: generation, Authority: testAuthority})
	}
	next := &record.Rotate{Generation: record.MaxAuthorities + 1, Authority: testAuthority}
	s.want(record.Limit, s.admin, next)
	newer := s.create(access.AdminGrant("newer", record.Fingerprint{}), 0)
	s.want(record.OK, newer, &record.RemoveToken{ID: s.admin})
	s.want(record.OK, newer, next)
	s.want(record.Duplicate, newer, next)
	if n := len(s.state.Trust().Chain); n != record.MaxAuthorities {
		t.Errorf("the chain has %d certificates", n)
	}
}

func TestUsersCannotFlushTheAuditLog(t *testing.T) {
	s := newSecuredState(t)
	for range access.MaxAuditEvents + 10 {
		s.state.Step(&record.As{Token: s.admin, Command: &record.SetQueue{Name: "q", Paused: new(true)}})
	}
	var got []string
	for _, e := range s.state.AuditEvents(1, 4) {
		got = append(got, fmt.Sprint(e.Number, " ", e.Action, " ", e.Detail))
	}
	if want := []string{"2 token.create role admin", "3 farm.secure ", "14 queue.set paused=true", "15 queue.set paused=true"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if records := len(s.state.settled()); records > access.MaxAuditEvents+10 {
		t.Errorf("there are %d records", records)
	}
}

func TestIDsGiveNoAccessToOtherTasks(t *testing.T) {
	s := newSecuredState(t)
	bob := s.create(record.Grant{Name: "bob", Role: record.RoleRun, Namespaces: []string{"b"}, Queues: allNames}, 0)
	s.want(record.OK, s.admin, &record.PutSchedule{Name: "pay", CatchUp: record.CatchUpNone, Next: record.Second, Task: &record.Submit{Kind: record.Run}})
	id := record.TickID("pay", record.Second)
	s.want(record.OK, bob, &record.Submit{ID: id, Kind: record.Run})
	s.want(record.OK, bob, &record.Submit{ID: "reader", Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{After: []string{id}, AfterWhen: record.AllFinished}}})
	s.want(record.OK, "", &record.FireSchedule{Name: "pay", Revision: s.state.Schedule("pay").Revision, From: record.Second, Times: []int64{record.Second}, Next: 2 * record.Second})
	if x := s.state.Schedule("pay"); x.Fired != 0 || x.Problem == "" || s.state.InputOf(s.state.Task("reader"), id) == nil {
		t.Errorf("while bob has the ID, the schedule is %+v", x)
	}
	s.want(record.OK, bob, &record.Cancel{ID: id})
	s.want(record.OK, bob, &record.RemoveTask{ID: id})
	s.want(record.OK, s.admin, &record.Submit{ID: id, Kind: record.Run})
	if s.state.InputOf(s.state.Task("reader"), id) != nil {
		t.Error("the task of bob receives the result of the admin's task")
	}
}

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

func TestRenewedTokenKeepsItsWorkers(t *testing.T) {
	s := newMachineState(t)
	token := s.create(workerGrant("w", allNames, allNames), record.RenewedLifetime)
	s.want(record.Invalid, s.admin, &record.RenewToken{ID: token})
	s.want(record.OK, "", &record.RaiseLevel{Level: since.RenewedTokens})
	s.want(record.OK, token, machineUp("m"))
	s.want(record.OK, s.admin, &record.Submit{ID: "t", Kind: record.Run, Namespace: "a"})
	for range 3 {
		s.state.Advance(s.state.Clock + record.RenewedLifetime - 1)
		s.want(record.OK, s.admin, &record.RenewToken{ID: token})
	}
	s.wantOn("m", "t")

	s.state.Advance(s.state.Clock + record.RenewedLifetime)
	s.wantOn("", "t")
	s.want(record.Denied, token, machineUp("m"))
	s.want(record.OK, s.admin, &record.RenewToken{ID: token})
	s.want(record.OK, token, machineUp("m"))

	s.want(record.OK, s.admin, &record.RemoveToken{ID: token})
	s.want(record.NotFound, s.admin, &record.RenewToken{ID: token})
}

func TestWhichTokensCanBeRenewed(t *testing.T) {
	s := newMachineState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.RenewedTokens})
	for _, token := range []string{
		s.create(workerGrant("lasting", allNames, allNames), 0),
		s.create(workerGrant("long", allNames, allNames), record.RenewedLifetime+1),
		s.create(access.AdminGrant("client", testKey("client")), record.Second),
	} {
		s.want(record.Conflict, s.admin, &record.RenewToken{ID: token})
	}
	token := s.create(workerGrant("w", allNames, allNames), record.Second)
	s.want(record.Denied, token, &record.RenewToken{ID: token})
	s.want(record.Conflict, s.create(access.AdminGrant("other", testKey("other")), 0), &record.RenewToken{ID: token})
}
