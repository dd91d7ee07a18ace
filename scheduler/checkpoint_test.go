package scheduler

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func newCheckpointScene(t *testing.T) *scene {
	s := newScene(t, 4)
	s.do(&record.RaiseLevel{Level: since.Checkpoints})
	return s
}

// access returns the access of the current attempt of a task.
func (s *scene) access(id string) record.CheckpointAccess {
	t := s.wantState(id, record.Running)
	a := record.CheckpointAccess{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation}
	if n := s.state.namespaces.Get(t.Home()); n != nil {
		a.Epoch, a.BaseVersion = n.Epoch, n.Version
	}
	return a
}

func (s *scene) saving(id string, number uint64, data string) *record.SaveCheckpoint {
	return &record.SaveCheckpoint{CheckpointAccess: s.access(id), Number: number, Data: []byte(data), Files: nil}
}

func (s *scene) wantCheckpoint(a record.CheckpointAccess, want string) {
	s.t.Helper()
	s.reload()
	if got, r := s.state.LoadCheckpoint(&a); r.Code != record.OK || string(got) != want {
		s.t.Fatalf("attempt %d of task %s loads %q, %v; want %q", a.Attempt, a.Task, got, r, want)
	}
}

func TestOnlyTheCurrentAttemptSaves(t *testing.T) {
	s := newCheckpointScene(t)
	s.submit("a", "", record.Timing{})
	s.wantCheckpoint(s.access("a"), "")
	first, second := s.saving("a", 7, "first"), s.saving("a", 8, "second")
	s.do(first)
	s.do(second)
	s.reload()
	s.refused(first, record.Duplicate, "")
	s.refused(second, record.Duplicate, "")
	late := s.saving("a", 9, "late")
	s.do(&record.WorkerUp{Worker: "w", Incarnation: 2, Slots: 1})
	s.refused(late, record.Stale, "not the current one")
	if _, r := s.state.LoadCheckpoint(&late.CheckpointAccess); r.Code != record.Stale {
		t.Errorf("a replaced attempt loads with %v", r)
	}
	for _, spoil := range []func(*record.SaveCheckpoint){
		func(c *record.SaveCheckpoint) { c.Attempt-- }, func(c *record.SaveCheckpoint) { c.Incarnation-- }, func(c *record.SaveCheckpoint) { c.Worker = "v" }, func(c *record.SaveCheckpoint) { c.Task = "b" },
	} {
		c := s.saving("a", 20, "wrong")
		spoil(c)
		s.refused(c, record.Stale, "not the current one")
	}
	s.wantCheckpoint(s.access("a"), "second")
	s.do(s.saving("a", 1, "third")) // a new incarnation begins with low numbers
	s.wantCheckpoint(s.access("a"), "third")
	if size, saved := s.state.CheckpointsOf("a"); size != 5 || saved != s.state.Clock {
		t.Errorf("the checkpoint has %d bytes and the time %d", size, saved)
	}
}

func TestCheckpointCommandBytes(t *testing.T) {
	c := &record.SaveCheckpoint{CheckpointAccess: record.CheckpointAccess{Task: "t", Attempt: 1, Worker: "w", Incarnation: 2, Epoch: 3, BaseVersion: 4, Input: 5, Basis: []byte("b")}, Number: 6, Data: []byte("d"), Files: nil}
	b := c.AppendTo(nil)
	got, err := record.DecodeCommand(wire.NewReader(b))
	if string(b) != "\x4b\x01t\x01\x01w\x02\x03\x04\x05\x01b\x06\x01d" || err != nil || !reflect.DeepEqual(got, c) {
		t.Errorf("%q is decoded as %+v, %v", b, got, err)
	}
}

func TestCheckpointHasABasis(t *testing.T) {
	s := newCheckpointScene(t)
	patch := func(id string) {
		s.do(&record.Submit{ID: id, Namespace: "n", Kind: record.Patch, Body: (&record.Delta{Put: []record.Item{{Key: "v/x", Value: []byte(id)}}}).Encode()})
	}
	patch("p1")
	s.submit("a", "n", record.Timing{})
	s.do(s.saving("a", 1, "saved"))
	s.end("a", record.Failure)
	s.wantCheckpoint(s.access("a"), "saved")
	other := s.access("a")
	other.Basis = []byte("other imports")
	s.wantCheckpoint(other, "")
	other = s.access("a")
	other.Input = 1
	s.wantCheckpoint(other, "")

	s.end("a", record.Permanent)
	s.wait(record.Second)
	s.do(&record.Submit{ID: "drop", Namespace: "n", Kind: record.Drop})
	patch("p2") // the same version with other content
	s.do(&record.Retry{ID: "a"})
	s.wantCheckpoint(s.access("a"), "")

	s.submit("b", "n", record.Timing{}) // runs in advance, on a change that a has made
	ahead := s.saving("b", 2, "ahead")
	ahead.BaseVersion++
	s.refused(ahead, record.Conflict, "earlier tasks")
	s.end("a", record.Permanent)
	s.refused(ahead, record.Stale, "current version")
}

func TestLifeOfACheckpoint(t *testing.T) {
	pushOut := func(s *scene) { // the list expires when another task ends
		s.wait(record.Retention + record.Second)
		s.submit("later", "", record.Timing{})
		s.end("later", record.Success)
	}
	for name, c := range map[string]struct {
		keep  int64
		then  func(*scene)
		stays bool
	}{
		"failure":        {0, func(s *scene) { s.end("j.0", record.Permanent) }, true},
		"snooze":         {0, func(s *scene) { s.end("j.0", record.Snoozed) }, true},
		"retry":          {0, func(s *scene) { s.end("j.0", record.Permanent); s.do(&record.Retry{ID: "j.0"}) }, true},
		"retry own keep": {record.Second, func(s *scene) { s.end("j.0", record.Permanent); s.do(&record.Retry{ID: "j.0"}) }, true},
		"resumed job": {0, func(s *scene) {
			s.do(&record.CancelJob{ID: "j"})
			s.end("j.0", record.Stopped)
			s.do(&record.Replace{Job: "j", Round: 1})
			s.do(&record.Replace{Job: "j", Round: 1, Task: "j.0", Last: true})
			s.wantCheckpoint(s.access("j.0"), "saved")
		}, true},
		"success":          {0, func(s *scene) { s.end("j.0", record.Success) }, false},
		"removal":          {0, func(s *scene) { s.end("j.0", record.Permanent); s.do(&record.RemoveTask{ID: "j.0"}) }, false},
		"expiry of parked": {0, func(s *scene) { s.end("j.0", record.Permanent); pushOut(s) }, false},
		"expiry":           {0, func(s *scene) { s.do(&record.Cancel{ID: "j.0"}); s.end("j.0", record.Stopped); pushOut(s) }, false},
		"own expiry":       {record.Second, func(s *scene) { s.end("j.0", record.Permanent); s.wait(record.Second) }, false},
		"replacement": {0, func(s *scene) {
			s.end("j.0", record.Permanent)
			s.do(&record.Replace{Job: "j", Round: 1, Task: "j.0", Items: []record.Replacement{{ID: "j.0/r1"}}, Last: true})
		}, false},
		"division": {0, func(s *scene) {
			s.do(&record.Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Failure, Parts: []record.Part{{ID: "j.0", Body: nil, Span: record.Span{First: 0, Count: 1}}, {ID: "j.1", Body: nil, Span: record.Span{First: 1, Count: 1}}}})
			s.wantState("j.1", record.Running)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCheckpointScene(t)
			s.do(&record.OpenJob{ID: "j"})
			s.do(&record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Inputs: 2, Options: &record.TaskOptions{Timing: record.Timing{Keep: c.keep}}})
			s.do(&record.SealJob{ID: "j", Total: 1})
			save := s.saving("j.0", 1, "saved")
			s.do(save)
			save.Input = 1
			s.do(save)
			c.then(s)
			records := 0
			for key := range s.state.settled() {
				if strings.HasPrefix(key, blobs.CheckpointPrefix) || strings.HasPrefix(key, blobs.CheckpointDataPrefix) {
					records++
				}
			}
			want := map[bool]int{true: 2}[c.stays]
			count, size := s.state.checkpoints.Usages()
			if count.Used != uint64(want) || size.Used != uint64(5*want) || records != 2*want || s.state.HasCheckpoint("j.0") != c.stays {
				t.Errorf("%d checkpoints with %d bytes are in %d records, want %d checkpoints", count.Used, size.Used, records, want)
			}
		})
	}
}

func TestCheckpointRefusals(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: since.Checkpoints - 1})
	s.submit("a", "", record.Timing{})
	s.refused(s.saving("a", 1, "x"), record.Invalid, "feature level 3")
	s.do(&record.RaiseLevel{Level: since.Checkpoints})
	s.refused(s.saving("a", 1, ""), record.Invalid, "empty")
	s.refused(s.saving("a", 1, strings.Repeat("x", blobs.MaxCheckpointBytes+1)), record.Limit, "1048577 bytes")
	for n := range uint64(blobs.CheckpointBurst) {
		s.do(s.saving("a", n+1, "burst"))
	}
	s.wait(blobs.CheckpointInterval - 1)
	s.reload()
	next := s.saving("a", 20, "next")
	s.refused(next, record.Limit, "too often")
	if r := s.state.CheckpointAllowed(next, s.state.Clock+1); r.Code != record.OK { // the clock of an idle farm stands still
		t.Errorf("a moment later: %v", r)
	}
	s.wait(1)
	s.do(next)
	s.refused(s.saving("a", 21, "x"), record.Limit, "too often")
	s.end("a", record.Failure)
	s.do(s.saving("a", 22, "of a new attempt"))
	s.do(&record.SetFull{Reason: "n1 has 3 MiB left"})
	s.refused(s.saving("a", 23, "x"), record.Limit, "3 MiB left")
	s.wantCheckpoint(s.access("a"), "of a new attempt")

	never := func() error { return nil }
	if err := s.state.CheckRecords(never); err != nil {
		t.Error(err)
	}
	s.state.rec.Put(blobs.CheckpointDataPrefix+"a/"+string(make([]byte, 8)), []byte{record.RecordVersion})
	if err := s.state.CheckRecords(never); err == nil {
		t.Error("nobody notices that the data is missing")
	}
}

// recordsWithoutData saves the memory for the data of checkpoints.
type recordsWithoutData struct{ record.Records }

func (r recordsWithoutData) Put(key string, value []byte) {
	if !strings.HasPrefix(key, blobs.CheckpointDataPrefix) {
		r.Records.Put(key, value)
	}
}

// At a limit of the farm a further checkpoint is refused, until a task with checkpoints ends.
func TestCheckpointsFillTheFarm(t *testing.T) {
	tier.Gate(t)
	for size, fit := range map[int]int{1: blobs.MaxCheckpoints, blobs.MaxCheckpointBytes: blobs.MaxTotalCheckpointBytes / blobs.MaxCheckpointBytes} {
		t.Run(fmt.Sprint(fit), func(t *testing.T) {
			s := newCheckpointScene(t)
			s.state.checkpoints = blobs.NewCheckpoints(recordsWithoutData{s.state.rec}, &s.state.blobs.Files)
			s.submit("many", "", record.Timing{})
			s.submit("one", "", record.Timing{})
			c := s.saving("many", 1, strings.Repeat("x", size))
			for i := range uint32(fit) {
				c.Input = i
				s.do(c)
			}
			s.reload()
			s.refused(s.saving("one", 2, "x"), record.Limit, "keep their checkpoints")
			c.Number++
			s.do(c) // a replacement needs no space
			s.end("many", record.Success)
			s.do(s.saving("one", 3, "x"))
		})
	}
}

func TestTokensForCheckpoints(t *testing.T) {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.Checkpoints})
	all := []string{"*"}
	worker := s.create(record.Grant{Name: "w", Role: record.RoleWork, Queues: all, Handlers: []string{"h"}}, hour)
	submitter := s.create(record.Grant{Name: "s", Role: record.RoleRun, Namespaces: all, Queues: all, Handlers: all}, 0)
	s.want(record.OK, worker, &record.WorkerUp{Worker: "v", Incarnation: 1, Slots: 1, Has: []string{"handler:h"}})
	s.want(record.OK, submitter, &record.Submit{ID: "a", Kind: record.Run, Options: &record.TaskOptions{Needs: []string{"handler:h"}}})
	c := &record.SaveCheckpoint{CheckpointAccess: record.CheckpointAccess{Task: "a", Attempt: 1, Worker: "v", Incarnation: 1}, Number: 1, Data: []byte("x"), Files: nil}
	s.want(record.Denied, submitter, c)
	s.want(record.OK, worker, c)
	s.state.Advance(s.state.Clock + hour)
	c.Number++
	s.want(record.Denied, worker, c)
}

// checkpointCount returns the number of checkpoints in the farm.
func checkpointCount(s *State) uint64 {
	count, _ := s.checkpoints.Usages()
	return count.Used
}

func TestCheckpointHoldsItsFiles(t *testing.T) {
	s := newCheckpointScene(t)
	s.do(&record.WorkerUp{Worker: "w", Incarnation: 2, Slots: 4, Has: runsEverything})
	for _, text := range []string{"program", "first", "second"} {
		s.do(uploadOf(text))
	}
	saving := func(id string, number uint64, files string) *record.SaveCheckpoint {
		c := s.saving(id, number, "data")
		c.Files = manifestOf(files)
		if got, err := record.DecodeCommand(wire.NewReader(c.AppendTo(nil))); err != nil || !reflect.DeepEqual(got, c) {
			t.Fatalf("the command is decoded as %+v, %v", got, err)
		}
		return c
	}
	wantStored := func(text string, want bool) {
		t.Helper()
		s.reload()
		if err := s.state.CheckRecords(func() error { return nil }); err != nil || (s.state.Part(chunk.HashOf([]byte(text))) != nil) != want {
			t.Fatalf("want %t for the chunk %q; %v", want, text, err)
		}
	}
	for _, id := range []string{"a", "b"} {
		s.do(&record.Submit{ID: id, Kind: record.Run, Options: workOptions(kinds.Program, programOf("program"))})
	}
	s.refused(saving("a", 1, "first"), record.Invalid, "feature level 4")
	s.do(&record.RaiseLevel{Level: since.CheckpointFiles})
	s.refused(saving("a", 1, "absent"), record.Missing, "not there")
	s.do(saving("a", 1, "first"))
	s.do(saving("a", 2, "first"))
	wantStored("first", true)
	s.do(saving("a", 3, "second"))
	s.do(saving("b", 1, "second"))
	wantStored("first", false)
	if got := s.state.FilesOfCheckpoint("a", 0); !reflect.DeepEqual(got, manifestOf("second")) {
		t.Errorf("the checkpoint has the files %v", got)
	}
	s.end("a", record.Success)
	s.end("b", record.Failure)
	s.wait(2 * record.UploadLease)
	wantStored("second", true)
	s.do(&record.RemoveTask{ID: "b"})
	wantStored("second", false)
}
