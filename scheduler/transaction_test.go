package scheduler

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

func numberedNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("n%04d", i))
	}
	return names
}

// sharingState returns a state with transactions and a worker.
func sharingState() *State {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Transactions})
	s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 8})
	return s
}

// reportOf returns a report of the current attempt of a task.
func (s *State) reportOf(id string, status Status, a *Access) *Complete {
	t := s.Task(id)
	return &Complete{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Epoch: t.Epoch,
		BaseVersion: s.Stamp(t.Home()).Version, Status: status, Access: a}
}

func writeOf(namespace string, size int) Write {
	return Write{Namespace: namespace, Delta: Delta{Put: []Item{{Key: "k", Value: make([]byte, size)}}}}
}

func wantRefusal(t *testing.T, x *TaskRecord, code Code, text string) {
	t.Helper()
	if is, detail := x.Refusal(); is != code || !strings.Contains(detail, text) {
		t.Errorf("task %s is %s %q, want %v %q", x.ID, x.State, x.Causes, code, text)
	}
}

func TestImportLimits(t *testing.T) {
	s := sharingState()
	with := func(names ...string) *TaskOptions { return &TaskOptions{Sharing: importing(nil, names)} }
	submitted(t, s, Submit{ID: "t", Options: with(numberedNames(MaxImports + 1)...)}, Limit, fmt.Sprint(MaxImports))
	submitted(t, s, Submit{ID: "t", Options: with("a/b")}, Invalid, "not a valid name")
	submitted(t, s, Submit{ID: "t", Namespace: "a", Options: with("a")}, Invalid, "cannot import it")
	submitted(t, s, Submit{ID: "t", Options: &TaskOptions{Sharing: &Sharing{Imports: []Import{{Name: "a"}, {Name: "a"}}}}}, Invalid, "not sorted")
	submitted(t, s, Submit{ID: "t", Namespace: "a", Kind: Drop, Options: with("b")}, Invalid, "do not suit")
	submitted(t, s, Submit{ID: "t", Namespace: "a", Kind: Commit, Options: with("b")}, Invalid, "do not suit")
	submitted(t, s, Submit{ID: "t", Kind: Commit}, Invalid, "do not suit")
	submitted(t, s, Submit{ID: "t", Options: with(numberedNames(MaxImports)...)}, OK, "")
	s.Step(s.reportOf("t", Incomplete, &Access{Reads: []Stamp{{Namespace: "more"}}}))
	wantRefusal(t, s.Task("t"), Limit, fmt.Sprint(MaxImports))

	submitted(t, s, Submit{ID: "malformed", Kind: Commit, Body: []byte{9}, Options: with("a")}, OK, "")
	wantRefusal(t, s.Task("malformed"), Invalid, "malformed")

	s.namespaces.byName["full"] = &NamespaceRecord{Name: "full", tasks: make([]*TaskRecord, MaxNamespaceQueue)}
	submitted(t, s, Submit{ID: "writer", Options: with("full")}, Limit, "wait in namespace full")
	submitted(t, s, Submit{ID: "sender", Options: &TaskOptions{Sharing: importing([]string{"full"}, nil)}}, OK, "")
	report := s.reportOf("sender", Success, &Access{Writes: []Write{writeOf("a", 1)}})
	report.Submits = []*Submit{{ID: "message", Namespace: "full", Kind: Run}}
	s.Step(report)
	wantRefusal(t, s.Task("sender"), Limit, "undelivered messages")
	if s.Namespace("a") != nil {
		t.Error("the sender has failed, but its write took effect")
	}
}

// TestWriteLimits checks that a transaction changes nothing if its second write is refused.
func TestWriteLimits(t *testing.T) {
	for _, c := range []struct {
		write      Write
		b          *NamespaceRecord
		namespaces int
		code       Code
		text       string
	}{
		{write: writeOf("b", MaxChangeBytes/2), code: Limit, text: "the transaction changes"},
		{write: writeOf("a", 1), code: Invalid, text: "not sorted"},
		{write: writeOf("b/c", 1), code: Invalid, text: "not a valid name"},
		{write: writeOf("b", 1), b: &NamespaceRecord{Name: "b", Items: MaxItems}, code: Limit, text: "items"},
		{write: writeOf("b", 1), b: &NamespaceRecord{Name: "b", Bytes: MaxNamespaceBytes}, code: Limit, text: "would hold"},
		{write: writeOf("b", 1), namespaces: firstMaxNamespaces - 1, code: Limit, text: "namespaces, which is the limit"},
	} {
		s := sharingState()
		for _, name := range numberedNames(c.namespaces) {
			s.namespaces.byName[name] = nil
		}
		if c.b != nil {
			s.namespaces.byName["b"] = c.b
		}
		submitted(t, s, Submit{ID: "t"}, OK, "")
		s.Step(s.reportOf("t", Success, &Access{Writes: []Write{writeOf("a", MaxChangeBytes/2), c.write}}))
		wantRefusal(t, s.Task("t"), c.code, c.text)
		if s.Namespace("a") != nil {
			t.Errorf("%s: the first write took effect", c.text)
		}
	}
}

func TestTransactionReportsAgainWithItsChunks(t *testing.T) {
	s := sharingState()
	submitted(t, s, Submit{ID: "t"}, OK, "")
	report := s.reportOf("t", Success, &Access{Writes: []Write{writeOf("a", 1), {Namespace: "b", Delta: Delta{Put: []Item{{Key: "k", Manifest: manifestOf("x")}}}}}})
	if r := s.Step(report); r.Code != Missing || s.namespaces.count() > 0 {
		t.Fatalf("without the chunk: %+v, %d namespaces", r, s.namespaces.count())
	}
	s.Step(&Upload{Hash: chunk.HashOf([]byte("x")), Bytes: []byte("x")})
	if r := s.Step(report); r.Code != OK || s.namespaces.count() != 2 {
		t.Fatalf("with the chunk: %+v, %d namespaces", r, s.namespaces.count())
	}
}

func TestBlockedLimit(t *testing.T) {
	s := sharingState()
	ids := numberedNames(MaxBlocked + 1)
	for _, id := range ids {
		submitted(t, s, Submit{ID: id, Namespace: "a"}, OK, "")
		s.Step(s.reportOf(id, Blocked, nil))
	}
	wantRefusal(t, s.Task(ids[MaxBlocked]), Limit, "wait for a change of namespace a")
	s.Step((&Access{Writes: []Write{writeOf("a", 1)}}).CommitTask("change"))
	if n := s.Namespace("a").Queue(); n != MaxBlocked || s.Head("a").ID != ids[0] {
		t.Errorf("the change has woken %d tasks, first %s", n, s.Head("a").ID)
	}
}

func TestPatternsLimitImports(t *testing.T) {
	s := newSecuredState(t)
	bob := s.create(Grant{Name: "bob", Role: RoleAdmin, Namespaces: []string{"b*"}, Queues: allNames}, 0)
	s.want(OK, "", &WorkerUp{Worker: "w", Incarnation: 1, Slots: 8})
	reader := func(id, name string) *Submit {
		return &Submit{ID: id, Kind: Run, Options: &TaskOptions{Sharing: importing([]string{name}, nil)}}
	}
	read, write := &Access{Reads: []Stamp{{Namespace: "a"}}}, &Access{Writes: []Write{writeOf("a", 1)}}
	s.want(Denied, bob, reader("x", "a"))
	s.want(Denied, bob, read.CommitTask("x"))
	s.want(Denied, bob, write.CommitTask("x"))
	s.want(Denied, bob, &PutSchedule{Name: "x", CatchUp: CatchUpNone, Next: second, Task: reader("", "a")})

	for status, a := range map[Status]*Access{Incomplete: read, Blocked: read, Success: write} {
		id := fmt.Sprint("discovers", status)
		s.want(OK, bob, reader(id, "b"))
		s.want(OK, "", s.state.reportOf(id, status, a))
		wantRefusal(t, s.state.Task(id), Denied, "namespace")
		if s.state.Task(id).uses("a") {
			t.Errorf("a retry of %s would get namespace a", id)
		}
	}
	s.want(OK, bob, &Submit{ID: "undeclared", Kind: Commit, Body: write.AppendTo(nil), Options: reader("", "b").Options})
	wantRefusal(t, s.state.Task("undeclared"), Denied, "namespace")

	s.want(OK, bob, reader("parent", "b"))
	s.want(OK, "", s.state.reportOf("parent", Incomplete, &Access{Reads: []Stamp{{Namespace: "b2"}}}))
	if x := s.state.Task("parent"); x.State != Running || !x.uses("b2") {
		t.Errorf("after discovering a namespace of its token the task is %s %q", x.State, x.Causes)
	}
	wantRefusal(t, s.succeed("parent", reader("child", "a")), Denied, "namespace")
	if s.state.Namespace("a") != nil {
		t.Error("namespace a was written")
	}
}

// TestStampsNeverRepeat drops and creates namespaces while the clock stands still or creeps.
func TestStampsNeverRepeat(t *testing.T) {
	s, seen := sharingState(), map[Stamp]bool{}
	for i := range 40 {
		s.Advance(second + int64(i*i/32))
		s.Step((&Access{Writes: []Write{writeOf("a", 1), writeOf("b", 1)}}).CommitTask(fmt.Sprint("create", i)))
		for _, name := range []string{"a", "b"} {
			if x := s.Stamp(name); x.Version != 1 || seen[x] {
				t.Fatalf("round %d has the stamp %+v", i, x)
			}
			seen[s.Stamp(name)] = true
			submitted(t, s, Submit{ID: fmt.Sprint("drop", name, i), Namespace: name, Kind: Drop}, OK, "")
			s = mustLoad(s.settled())
		}
	}
}

// TestOneNamespaceKeepsItsRecords checks that ordinary tasks have the same records as at the first level.
func TestOneNamespaceKeepsItsRecords(t *testing.T) {
	records := func(level uint64) plainRecords {
		s := mustLoad(plainRecords{})
		s.Advance(second)
		s.Step(&RaiseLevel{level})
		s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		submitted(t, s, Submit{ID: "done", Namespace: "a"}, OK, "")
		submitted(t, s, Submit{ID: "live", Namespace: "a"}, OK, "")
		report := s.reportOf("done", Success, nil)
		report.Delta = writeOf("a", 1).Delta
		s.Step(report)
		all := s.settled()
		delete(all, "m") // has the level
		return all
	}
	was, is := records(FirstLevel), records(Transactions)
	if !maps.EqualFunc(was, is, bytes.Equal) || is["t/done"][0] != recordVersion || is["q/live"][0] != recordVersion {
		t.Errorf("the records are\n%q, at the first level\n%q", is, was)
	}
}

func TestSharingCommandsEncode(t *testing.T) {
	s := mustLoad(plainRecords{})
	g := newTraffic(1, s)
	g.share()
	for range 2000 {
		s.Advance(g.advance())
		c := g.command()
		b := c.AppendTo(nil)
		in := wire.NewReader(b)
		if again, err := DecodeCommand(in); err != nil || in.Done() != nil || !bytes.Equal(again.AppendTo(nil), b) {
			t.Fatalf("%+v is decoded as %+v: %v", c, again, err)
		}
		if _, err := DecodeCommand(wire.NewReader(b[:g.rnd.IntN(len(b))])); err == nil {
			t.Fatalf("a part of %+v is a command", c)
		}
		s.Step(c)
	}
}
