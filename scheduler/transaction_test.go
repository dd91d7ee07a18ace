package scheduler

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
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
	s.Step(&record.RaiseLevel{Level: since.Transactions})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 8})
	return s
}

// reportOf returns a report of the current attempt of a task.
func (s *State) reportOf(id string, status record.Status, a *record.Access) *record.Complete {
	t := s.Task(id)
	return &record.Complete{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Epoch: t.Epoch,
		BaseVersion: s.ContentVersion(t.Home()).Version, Status: status, Access: a}
}

func writeOf(namespace string, size int) record.Write {
	return record.Write{Namespace: namespace, Delta: record.Delta{Put: []record.Item{{Key: "k", Value: make([]byte, size)}}}}
}

func wantRefusal(t *testing.T, x *record.Task, code record.Code, text string) {
	t.Helper()
	if is, detail := x.Refusal(); is != code || !strings.Contains(detail, text) {
		t.Errorf("task %s is %s %q, want %v %q", x.ID, x.State, x.Causes, code, text)
	}
}

func TestImportLimits(t *testing.T) {
	s := sharingState()
	with := func(names ...string) *record.TaskOptions { return &record.TaskOptions{Sharing: importing(nil, names)} }
	submitted(t, s, record.Submit{ID: "t", Options: with(numberedNames(record.MaxImports + 1)...)}, record.Limit, fmt.Sprint(record.MaxImports))
	submitted(t, s, record.Submit{ID: "t", Options: with("a/b")}, record.Invalid, "not a valid name")
	submitted(t, s, record.Submit{ID: "t", Namespace: "a", Options: with("a")}, record.Invalid, "cannot import it")
	submitted(t, s, record.Submit{ID: "t", Options: &record.TaskOptions{Sharing: &record.Sharing{Imports: []record.Import{{Name: "a"}, {Name: "a"}}}}}, record.Invalid, "not sorted")
	submitted(t, s, record.Submit{ID: "t", Namespace: "a", Kind: record.Drop, Options: with("b")}, record.Invalid, "do not suit")
	submitted(t, s, record.Submit{ID: "t", Namespace: "a", Kind: record.Commit, Options: with("b")}, record.Invalid, "do not suit")
	submitted(t, s, record.Submit{ID: "t", Kind: record.Commit}, record.Invalid, "do not suit")
	submitted(t, s, record.Submit{ID: "t", Options: with(numberedNames(record.MaxImports)...)}, record.OK, "")
	s.Step(s.reportOf("t", record.Incomplete, &record.Access{Reads: []record.ContentVersion{{Namespace: "more"}}}))
	wantRefusal(t, s.Task("t"), record.Limit, fmt.Sprint(record.MaxImports))

	submitted(t, s, record.Submit{ID: "malformed", Kind: record.Commit, Body: []byte{9}, Options: with("a")}, record.OK, "")
	wantRefusal(t, s.Task("malformed"), record.Invalid, "malformed")

	s.namespaces.TableForTests()["full"] = &record.Namespace{Name: "full", Tasks: make([]*record.Task, record.MaxNamespaceQueue)}
	submitted(t, s, record.Submit{ID: "writer", Options: with("full")}, record.Limit, "wait in namespace full")
	submitted(t, s, record.Submit{ID: "sender", Options: &record.TaskOptions{Sharing: importing([]string{"full"}, nil)}}, record.OK, "")
	report := s.reportOf("sender", record.Success, &record.Access{Writes: []record.Write{writeOf("a", 1)}})
	report.Submits = []*record.Submit{{ID: "message", Namespace: "full", Kind: record.Run}}
	s.Step(report)
	wantRefusal(t, s.Task("sender"), record.Limit, "undelivered messages")
	if s.Namespace("a") != nil {
		t.Error("the sender has failed, but its write took effect")
	}
}

// TestWriteLimits checks that a transaction changes nothing if its second write is refused.
func TestWriteLimits(t *testing.T) {
	for _, c := range []struct {
		write      record.Write
		b          *record.Namespace
		namespaces int
		code       record.Code
		text       string
	}{
		{write: writeOf("b", record.MaxChangeBytes/2), code: record.Limit, text: "the transaction changes"},
		{write: writeOf("a", 1), code: record.Invalid, text: "not sorted"},
		{write: writeOf("b/c", 1), code: record.Invalid, text: "not a valid name"},
		{write: writeOf("b", 1), b: &record.Namespace{Name: "b", Items: record.MaxItems}, code: record.Limit, text: "items"},
		{write: writeOf("b", 1), b: &record.Namespace{Name: "b", Bytes: record.MaxNamespaceBytes}, code: record.Limit, text: "would hold"},
		{write: writeOf("b", 1), namespaces: record.FirstMaxNamespaces - 1, code: record.Limit, text: "namespaces, which is the limit"},
	} {
		s := sharingState()
		for _, name := range numberedNames(c.namespaces) {
			s.namespaces.TableForTests()[name] = nil
		}
		if c.b != nil {
			s.namespaces.TableForTests()["b"] = c.b
		}
		submitted(t, s, record.Submit{ID: "t"}, record.OK, "")
		s.Step(s.reportOf("t", record.Success, &record.Access{Writes: []record.Write{writeOf("a", record.MaxChangeBytes/2), c.write}}))
		wantRefusal(t, s.Task("t"), c.code, c.text)
		if s.Namespace("a") != nil {
			t.Errorf("%s: the first write took effect", c.text)
		}
	}
}

func TestTransactionReportsAgainWithItsChunks(t *testing.T) {
	s := sharingState()
	submitted(t, s, record.Submit{ID: "t"}, record.OK, "")
	report := s.reportOf("t", record.Success, &record.Access{Writes: []record.Write{writeOf("a", 1), {Namespace: "b", Delta: record.Delta{Put: []record.Item{{Key: "k", Manifest: manifestOf("x")}}}}}})
	if r := s.Step(report); r.Code != record.Missing || s.namespaces.Count() > 0 {
		t.Fatalf("without the chunk: %+v, %d namespaces", r, s.namespaces.Count())
	}
	s.Step(&record.Upload{Hash: chunk.HashOf([]byte("x")), Bytes: []byte("x")})
	if r := s.Step(report); r.Code != record.OK || s.namespaces.Count() != 2 {
		t.Fatalf("with the chunk: %+v, %d namespaces", r, s.namespaces.Count())
	}
}

func TestBlockedLimit(t *testing.T) {
	s := sharingState()
	ids := numberedNames(active.MaxBlocked + 1)
	for _, id := range ids {
		submitted(t, s, record.Submit{ID: id, Namespace: "a"}, record.OK, "")
		s.Step(s.reportOf(id, record.Blocked, nil))
	}
	wantRefusal(t, s.Task(ids[active.MaxBlocked]), record.Limit, "wait for a change of namespace a")
	s.Step((&record.Access{Writes: []record.Write{writeOf("a", 1)}}).CommitTask("change"))
	if n := s.Namespace("a").Queue(); n != active.MaxBlocked || s.Head("a").ID != ids[0] {
		t.Errorf("the change has woken %d tasks, first %s", n, s.Head("a").ID)
	}
}

func TestPatternsLimitImports(t *testing.T) {
	s := newSecuredState(t)
	bob := s.create(record.Grant{Name: "bob", Role: record.RoleAdmin, Namespaces: []string{"b*"}, Queues: allNames}, 0)
	s.want(record.OK, "", &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 8})
	reader := func(id, name string) *record.Submit {
		return &record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Sharing: importing([]string{name}, nil)}}
	}
	read, write := &record.Access{Reads: []record.ContentVersion{{Namespace: "a"}}}, &record.Access{Writes: []record.Write{writeOf("a", 1)}}
	s.want(record.Denied, bob, reader("x", "a"))
	s.want(record.Denied, bob, read.CommitTask("x"))
	s.want(record.Denied, bob, write.CommitTask("x"))
	s.want(record.Denied, bob, &record.PutSchedule{Name: "x", CatchUp: record.CatchUpNone, Next: record.Second, Task: reader("", "a")})

	for status, a := range map[record.Status]*record.Access{record.Incomplete: read, record.Blocked: read, record.Success: write} {
		id := fmt.Sprint("discovers", status)
		s.want(record.OK, bob, reader(id, "b"))
		s.want(record.OK, "", s.state.reportOf(id, status, a))
		wantRefusal(t, s.state.Task(id), record.Denied, "namespace")
		if s.state.Task(id).Uses("a") {
			t.Errorf("a retry of %s would get namespace a", id)
		}
	}
	s.want(record.OK, bob, &record.Submit{ID: "undeclared", Kind: record.Commit, Body: write.AppendTo(nil), Options: reader("", "b").Options})
	wantRefusal(t, s.state.Task("undeclared"), record.Denied, "namespace")

	s.want(record.OK, bob, reader("parent", "b"))
	s.want(record.OK, "", s.state.reportOf("parent", record.Incomplete, &record.Access{Reads: []record.ContentVersion{{Namespace: "b2"}}}))
	if x := s.state.Task("parent"); x.State != record.Running || !x.Uses("b2") {
		t.Errorf("after discovering a namespace of its token the task is %s %q", x.State, x.Causes)
	}
	wantRefusal(t, s.succeed("parent", reader("child", "a")), record.Denied, "namespace")
	if s.state.Namespace("a") != nil {
		t.Error("namespace a was written")
	}
}

// TestContentVersionsNeverRepeat drops and creates namespaces while the clock stands still or
// creeps.
func TestContentVersionsNeverRepeat(t *testing.T) {
	s, seen := sharingState(), map[record.ContentVersion]bool{}
	for i := range 40 {
		s.Advance(record.Second + int64(i*i/32))
		s.Step((&record.Access{Writes: []record.Write{writeOf("a", 1), writeOf("b", 1)}}).CommitTask(fmt.Sprint("create", i)))
		for _, name := range []string{"a", "b"} {
			if x := s.ContentVersion(name); x.Version != 1 || seen[x] {
				t.Fatalf("round %d has the stamp %+v", i, x)
			}
			seen[s.ContentVersion(name)] = true
			submitted(t, s, record.Submit{ID: fmt.Sprint("drop", name, i), Namespace: name, Kind: record.Drop}, record.OK, "")
			s = mustLoad(s.settled())
		}
	}
}

// TestOneNamespaceKeepsItsRecords checks that ordinary tasks have the same records as at the first
// level.
func TestOneNamespaceKeepsItsRecords(t *testing.T) {
	records := func(level uint64) plainRecords {
		s := mustLoad(plainRecords{})
		s.Advance(record.Second)
		s.Step(&record.RaiseLevel{Level: level})
		s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		submitted(t, s, record.Submit{ID: "done", Namespace: "a"}, record.OK, "")
		submitted(t, s, record.Submit{ID: "live", Namespace: "a"}, record.OK, "")
		report := s.reportOf("done", record.Success, nil)
		report.Delta = writeOf("a", 1).Delta
		s.Step(report)
		all := s.settled()
		delete(all, "m") // has the level
		return all
	}
	was, is := records(record.FirstLevel), records(since.Transactions)
	if !maps.EqualFunc(was, is, bytes.Equal) || is["t/done"][0] != record.RecordVersion || is["q/live"][0] != record.RecordVersion {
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
		if again, err := record.DecodeCommand(in); err != nil || in.Done() != nil || !bytes.Equal(again.AppendTo(nil), b) {
			t.Fatalf("%+v is decoded as %+v: %v", c, again, err)
		}
		if _, err := record.DecodeCommand(wire.NewReader(b[:g.rnd.IntN(len(b))])); err == nil {
			t.Fatalf("a part of %+v is a command", c)
		}
		s.Step(c)
	}
}
