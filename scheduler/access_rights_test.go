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
)

// securedState applies commands as a replica does that restarts after each of them.
type securedState struct {
	state *State
	t     testing.TB
	admin string
}

func testKey(name string) Fingerprint { return sha256.Sum256([]byte(name)) }

var (
	testAuthority = Authority{[]byte("certificate"), []byte("key")}
	secureAtOnce  = &Secure{StageSecured, []Member{{Node: "n1", Key: testKey("n1")}}, testAuthority, testKey(FirstToken)}
	allNames      = []string{"*"}
)

func newSecuredState(t testing.TB) *securedState {
	s := &securedState{mustLoad(plainRecords{}), t, TokenID(FirstToken, testKey(FirstToken))}
	s.state.Advance(second)
	s.want(OK, "", &FoundCluster{"c"})
	s.want(Conflict, "", secureAtOnce) // an older node could not apply it
	s.want(OK, "", &RaiseLevel{Security})
	s.want(OK, "", secureAtOnce)
	return s
}

// want applies the command of a token and checks its code. A refused command must change nothing.
func (s *securedState) want(code Code, token string, c Command) {
	s.t.Helper()
	in := wire.NewReader(WithToken(token, c).AppendTo(nil))
	decoded, err := DecodeCommand(in)
	if err != nil || in.Done() != nil {
		s.t.Fatalf("%T: %v, %v", c, err, in.Done())
	}
	before := s.state.settled()
	if r := s.state.Step(decoded); r.Code != code {
		s.t.Errorf("%T %+v of %q: %v (%s), want %v", c, c, token, r.Code, r.Detail, code)
	}
	if code != OK && !reflect.DeepEqual(before, s.state.settled()) {
		s.t.Errorf("the refused %T has changed the state", c)
	}
	s.state = mustLoad(s.state.settled())
}

func (s *securedState) create(g Grant, lifetime int64) string {
	s.t.Helper()
	g.Key = testKey(g.Name)
	s.want(OK, s.admin, &CreateToken{g, lifetime})
	return TokenID(g.Name, g.Key)
}

// succeed reports the success of a running task, with its submissions.
func (s *securedState) succeed(id string, submits ...*Submit) *TaskRecord {
	t := s.state.Task(id)
	s.state.Step(&Complete{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Epoch: t.Epoch, Status: Success, Submits: submits})
	s.state = mustLoad(s.state.settled())
	return s.state.Task(id)
}

func TestMatchesLikeRegexp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range 50 {
			pattern, name := rapid.StringMatching(`[ab*]{0,5}`).Draw(t, "pattern"), rapid.StringMatching(`[ab]{0,6}`).Draw(t, "name")
			if want := regexp.MustCompile("^" + strings.ReplaceAll(pattern, "*", ".*") + "$").MatchString(name); matches(pattern, name) != want {
				t.Fatalf("%q matches %q: want %v", pattern, name, want)
			}
		}
	})
}

func TestPatternsLimitCommands(t *testing.T) {
	s := newSecuredState(t)
	bob := s.create(Grant{Name: "bob", Role: RoleAdmin, Namespaces: []string{"b*"}, Queues: []string{DefaultQueue}, Handlers: []string{"b*"}}, 0)
	unique := &TaskOptions{Unique: &UniqueKey{Key: "k", While: WhileRunning}}
	schedule := func(name, namespace string) Command {
		return &PutSchedule{Name: name, CatchUp: CatchUpNone, Next: second, Replace: true, Task: &Submit{Kind: Run, Namespace: namespace}}
	}
	worker := func(name string, has ...string) Command {
		return &WorkerUp{Worker: name, Incarnation: 1, Slots: 1, Has: has}
	}
	for _, c := range []Command{&Submit{ID: "other", Kind: Run, Namespace: "a", Options: unique}, &Submit{ID: "private", Kind: Run},
		&Submit{ID: "shared", Kind: Run, Namespace: "b"}, &OpenJob{ID: "other"}, schedule("other", "a"), schedule("shared", "b"), worker("other", "handler:a")} {
		s.want(OK, s.admin, c)
	}
	for _, c := range []Command{
		&Submit{ID: "x", Kind: Run, Namespace: "a"},
		&Submit{ID: "x", Kind: Run, Namespace: "b/a"},
		&Submit{ID: "x", Kind: Drop, Namespace: "a"},
		&Submit{ID: "x", Kind: Fork, Namespace: "b", Body: ForkBody("a")},
		&Submit{ID: "x", Kind: Run, Job: "other"},
		&Submit{ID: "other", Kind: Run},
		&Submit{ID: "x", Kind: Run, Options: unique},
		&Submit{ID: "x", Kind: Run, Options: &TaskOptions{Queue: "mail"}},
		&Submit{ID: "x", Kind: Run, Options: &TaskOptions{Needs: []string{"handler:b", "handler:c"}}},
		&Submit{ID: "x", Kind: Run, Options: &TaskOptions{Timing: Timing{After: []string{"private"}, AfterWhen: AllFinished}}},
		&Cancel{"other"}, &Cancel{"private"}, &Retry{ID: "other"}, &RemoveTask{"other"},
		&OpenJob{ID: "x", Fold: "a"}, &OpenJob{ID: "other"}, &SealJob{ID: "other"}, &CancelJob{"other"}, &LimitJob{"other", 1}, &AttendJob{"other", Held}, &LimitFailures{"other", 1}, &RaiseRetries{"other", 1}, &Replace{Job: "other"},
		&SpeculateJob{"other", SpeculateAlways},
		schedule("x", "a"), schedule("other", "b"), &ChangeSchedule{Name: "other", Change: Remove},
		&SetQueue{Name: "mail"}, &DrainWorker{Worker: "other"},
		worker("x", "handler:b"), &Retry{ID: "shared"}, &ChangeSchedule{Name: "shared", Change: RunNow, ID: "1"},
		&CreateToken{Grant: adminGrant("x", testKey("x"))}, &RemoveToken{s.admin}, &Enroll{Node: "n2"}, &Rotate{2, testAuthority},
		&WorkerLost{Worker: "other"}, &SetFull{"x"}, &FenceUploads{Below: 1}, &EndUploads{},
	} {
		s.want(Denied, bob, c)
	}
	for _, c := range []Command{&Submit{ID: "own", Kind: Run}, &Cancel{"own"}, &Cancel{"shared"}, &OpenJob{ID: "own", Fold: "b"},
		schedule("own", "b"), &SetQueue{Name: DefaultQueue, Paused: new(true)}} {
		s.want(OK, bob, c)
	}
	s.want(OK, s.admin, &Retry{ID: "own"})
	got := []string{s.state.Task("own").By, s.state.Job("own").By, s.state.Schedule("own").By, s.state.Queue(DefaultQueue).By, s.state.Task("shared").By}
	if want := []string{bob, bob, bob, bob, s.admin}; !slices.Equal(got, want) {
		t.Errorf("the owners are %q, want %q", got, want)
	}
	server := s.create(Grant{Name: "server", Role: RoleWork, Queues: allNames, Handlers: []string{"b"}}, 0)
	for _, c := range []Command{worker("x"), worker("x", "handler:a"), worker("other", "handler:b"), worker("n1", "handler:b")} {
		s.want(Denied, server, c)
	}
	s.want(OK, server, worker("x", "handler:b"))
	slow := s.create(Grant{Name: "slow", Role: RoleRun, Namespaces: allNames, Queues: []string{"slow"}}, 0)
	s.want(Denied, slow, &OpenJob{ID: "x", Fold: "b"})
	caller := s.create(Grant{Name: "caller", Role: RoleRun, Queues: allNames, Handlers: allNames}, 0)
	s.want(Denied, caller, &Submit{ID: "x", Kind: Run})
	s.want(OK, caller, &Submit{ID: "x", Kind: Run, Options: &TaskOptions{Needs: []string{"handler:a"}}})
}

func TestChildrenHaveTheRightsOfTheSubmitter(t *testing.T) {
	s := newSecuredState(t)
	bob := s.create(Grant{Name: "bob", Role: RoleRun, Namespaces: []string{"b"}, Queues: allNames}, 0)
	s.want(OK, "", &WorkerUp{Worker: "n1", Incarnation: 1, Slots: 4})
	s.want(OK, bob, &Submit{ID: "parent", Kind: Run})
	s.succeed("parent", &Submit{ID: "child", Kind: Run})
	child := s.succeed("child", &Submit{ID: "inside", Kind: Run, Namespace: "b"}, &Submit{ID: "outside", Kind: Run, Namespace: "a"})
	if code, _ := child.Refusal(); code != Denied || child.By != bob || s.state.Task("inside") != nil {
		t.Errorf("the child is %+v", child)
	}
}

func TestWorkOfAnInvalidToken(t *testing.T) {
	for _, end := range []string{"was revoked", "has expired"} {
		s := newSecuredState(t)
		bob := s.create(adminGrant("bob", Fingerprint{}), 9*second)
		put := &PutSchedule{Name: "tick", CatchUp: CatchUpNone, Next: second, Replace: true, Task: &Submit{Kind: Run}}
		for _, c := range []Command{put, &Submit{ID: "alone", Kind: Run}, &Submit{ID: "parent", Kind: Run}} {
			s.want(OK, bob, c)
		}
		s.want(Conflict, bob, &RemoveToken{bob})
		if at := s.state.NextDeadline(); at != 10*second {
			t.Errorf("the leader would advance the clock at %d", at)
		}
		if end == "was revoked" {
			s.want(OK, s.admin, &RemoveToken{bob})
		} else {
			s.state.Advance(10 * second)
			if s.state.NextDeadline() != 0 {
				t.Error("the leader would advance the clock again and again")
			}
		}
		s.want(Denied, bob, &Submit{ID: "late", Kind: Run})
		s.want(OK, "", &WorkerUp{Worker: "n1", Incarnation: 1, Slots: 4})
		if alone, parent := s.succeed("alone"), s.succeed("parent", &Submit{ID: "child", Kind: Run}); alone.State != Succeeded || parent.State != Failed {
			t.Errorf("%s: the waiting tasks are %v and %v", end, alone.State, parent.State)
		}
		s.want(OK, "", &FireSchedule{Name: "tick", Revision: s.state.Schedule("tick").Revision, From: second, Times: []int64{second}, Next: 20 * second})
		if x := s.state.Schedule("tick"); x.Fired != 0 || !strings.HasSuffix(x.Problem, end) {
			t.Errorf("%s: the schedule is %+v", end, x)
		}
		s.want(OK, s.admin, put)
		s.want(OK, s.admin, &ChangeSchedule{Name: "tick", Change: RunNow, ID: "1"})
	}
}

func TestKeysOfMembers(t *testing.T) {
	s := newSecuredState(t)
	join := s.create(Grant{Name: "join", Role: RoleNode, Once: true}, 0)
	again := &Enroll{"n1", "new folder", testKey("again")}
	s.want(OK, join, again)
	s.want(Duplicate, join, again)
	s.want(Denied, join, &Enroll{"n2", "", testKey("n2")})
	s.want(OK, "", &ChangeMember{again.Key, MemberJoined})
	if m := s.state.Trust().Members; len(m) != 1 || m[0].Key != again.Key {
		t.Errorf("after the node returned with a new folder, the members are %+v", m)
	}
	s.want(OK, NodePrefix+"n1", &Submit{ID: "a", Kind: Run})
	s.want(OK, "", &ChangeMember{again.Key, MemberLeft})
	s.want(Denied, NodePrefix+"n1", &Submit{ID: "b", Kind: Run})
	s.want(Denied, join, again)
}

func TestRotationStrandsNoToken(t *testing.T) {
	s := newSecuredState(t)
	for generation := uint64(2); generation <= MaxAuthorities; generation++ {
		s.want(OK, s.admin, &Rotate{generation, testAuthority})
	}
	next := &Rotate{MaxAuthorities + 1, testAuthority}
	s.want(Limit, s.admin, next)
	newer := s.create(adminGrant("newer", Fingerprint{}), 0)
	s.want(OK, newer, &RemoveToken{s.admin})
	s.want(OK, newer, next)
	s.want(Duplicate, newer, next)
	if n := len(s.state.Trust().Chain); n != MaxAuthorities {
		t.Errorf("the chain has %d certificates", n)
	}
}

func TestUsersCannotFlushTheAuditLog(t *testing.T) {
	s := newSecuredState(t)
	for range MaxAuditEvents + 10 {
		s.state.Step(&As{s.admin, &SetQueue{Name: "q", Paused: new(true)}})
	}
	var got []string
	for _, e := range s.state.AuditEvents(1, 4) {
		got = append(got, fmt.Sprint(e.Number, " ", e.Action, " ", e.Detail))
	}
	if want := []string{"2 token.create role admin", "3 farm.secure ", "14 queue.set paused=true", "15 queue.set paused=true"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if records := len(s.state.settled()); records > MaxAuditEvents+10 {
		t.Errorf("there are %d records", records)
	}
}

func TestIDsGiveNoAccessToOtherTasks(t *testing.T) {
	s := newSecuredState(t)
	bob := s.create(Grant{Name: "bob", Role: RoleRun, Namespaces: []string{"b"}, Queues: allNames}, 0)
	s.want(OK, s.admin, &PutSchedule{Name: "pay", CatchUp: CatchUpNone, Next: second, Task: &Submit{Kind: Run}})
	id := TickID("pay", second)
	s.want(OK, bob, &Submit{ID: id, Kind: Run})
	s.want(OK, bob, &Submit{ID: "reader", Kind: Run, Options: &TaskOptions{Timing: Timing{After: []string{id}, AfterWhen: AllFinished}}})
	s.want(OK, "", &FireSchedule{Name: "pay", Revision: s.state.Schedule("pay").Revision, From: second, Times: []int64{second}, Next: 2 * second})
	if x := s.state.Schedule("pay"); x.Fired != 0 || x.Problem == "" || s.state.InputOf(s.state.Task("reader"), id) == nil {
		t.Errorf("while bob has the ID, the schedule is %+v", x)
	}
	s.want(OK, bob, &Cancel{id})
	s.want(OK, bob, &RemoveTask{id})
	s.want(OK, s.admin, &Submit{ID: id, Kind: Run})
	if s.state.InputOf(s.state.Task("reader"), id) != nil {
		t.Error("the task of bob receives the result of the admin's task")
	}
}
