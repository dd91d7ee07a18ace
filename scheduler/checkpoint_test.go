package scheduler

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/testutil/tier"
)

func newCheckpointScene(t *testing.T) *scene {
	s := newScene(t, 4)
	s.do(&RaiseLevel{Level: Checkpoints})
	return s
}

// access returns the access of the current attempt of a task.
func (s *scene) access(id string) CheckpointAccess {
	t := s.wantState(id, Running)
	a := CheckpointAccess{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation}
	if n := s.state.namespaces.get(t.Home()); n != nil {
		a.Epoch, a.BaseVersion = n.Epoch, n.Version
	}
	return a
}

func (s *scene) saving(id string, number uint64, data string) *SaveCheckpoint {
	return &SaveCheckpoint{s.access(id), number, []byte(data), nil}
}

func (s *scene) wantCheckpoint(a CheckpointAccess, want string) {
	s.t.Helper()
	s.reload()
	if got, r := s.state.LoadCheckpoint(&a); r.Code != OK || string(got) != want {
		s.t.Fatalf("attempt %d of task %s loads %q, %v; want %q", a.Attempt, a.Task, got, r, want)
	}
}

func TestOnlyTheCurrentAttemptSaves(t *testing.T) {
	s := newCheckpointScene(t)
	s.submit("a", "", Timing{})
	s.wantCheckpoint(s.access("a"), "")
	first, second := s.saving("a", 7, "first"), s.saving("a", 8, "second")
	s.do(first)
	s.do(second)
	s.reload()
	s.refused(first, Duplicate, "")
	s.refused(second, Duplicate, "")
	late := s.saving("a", 9, "late")
	s.do(&WorkerUp{Worker: "w", Incarnation: 2, Slots: 1})
	s.refused(late, Stale, "not the current one")
	if _, r := s.state.LoadCheckpoint(&late.CheckpointAccess); r.Code != Stale {
		t.Errorf("a replaced attempt loads with %v", r)
	}
	for _, spoil := range []func(*SaveCheckpoint){
		func(c *SaveCheckpoint) { c.Attempt-- }, func(c *SaveCheckpoint) { c.Incarnation-- }, func(c *SaveCheckpoint) { c.Worker = "v" }, func(c *SaveCheckpoint) { c.Task = "b" },
	} {
		c := s.saving("a", 20, "wrong")
		spoil(c)
		s.refused(c, Stale, "not the current one")
	}
	s.wantCheckpoint(s.access("a"), "second")
	s.do(s.saving("a", 1, "third")) // a new incarnation begins with low numbers
	s.wantCheckpoint(s.access("a"), "third")
	if size, saved := s.state.CheckpointsOf("a"); size != 5 || saved != s.state.Clock {
		t.Errorf("the checkpoint has %d bytes and the time %d", size, saved)
	}
}

func TestCheckpointCommandBytes(t *testing.T) {
	c := &SaveCheckpoint{CheckpointAccess{"t", 1, "w", 2, 3, 4, 5, []byte("b")}, 6, []byte("d"), nil}
	b := c.AppendTo(nil)
	got, err := DecodeCommand(wire.NewReader(b))
	if string(b) != "\x4b\x01t\x01\x01w\x02\x03\x04\x05\x01b\x06\x01d" || err != nil || !reflect.DeepEqual(got, c) {
		t.Errorf("%q is decoded as %+v, %v", b, got, err)
	}
}

func TestCheckpointHasABasis(t *testing.T) {
	s := newCheckpointScene(t)
	patch := func(id string) {
		s.do(&Submit{ID: id, Namespace: "n", Kind: Patch, Body: (&Delta{Put: []Item{{Key: "v/x", Value: []byte(id)}}}).Encode()})
	}
	patch("p1")
	s.submit("a", "n", Timing{})
	s.do(s.saving("a", 1, "saved"))
	s.end("a", Failure)
	s.wantCheckpoint(s.access("a"), "saved")
	other := s.access("a")
	other.Basis = []byte("other imports")
	s.wantCheckpoint(other, "")
	other = s.access("a")
	other.Input = 1
	s.wantCheckpoint(other, "")

	s.end("a", Permanent)
	s.wait(second)
	s.do(&Submit{ID: "drop", Namespace: "n", Kind: Drop})
	patch("p2") // the same version with other content
	s.do(&Retry{ID: "a"})
	s.wantCheckpoint(s.access("a"), "")

	s.submit("b", "n", Timing{}) // runs in advance, on a change that a has made
	ahead := s.saving("b", 2, "ahead")
	ahead.BaseVersion++
	s.refused(ahead, Conflict, "earlier tasks")
	s.end("a", Permanent)
	s.refused(ahead, Stale, "current version")
}

func TestLifeOfACheckpoint(t *testing.T) {
	pushOut := func(s *scene) { // the list expires when another task ends
		s.wait(Retention + second)
		s.submit("later", "", Timing{})
		s.end("later", Success)
	}
	for name, c := range map[string]struct {
		keep  int64
		then  func(*scene)
		stays bool
	}{
		"failure":        {0, func(s *scene) { s.end("j.0", Permanent) }, true},
		"snooze":         {0, func(s *scene) { s.end("j.0", Snoozed) }, true},
		"retry":          {0, func(s *scene) { s.end("j.0", Permanent); s.do(&Retry{ID: "j.0"}) }, true},
		"retry own keep": {second, func(s *scene) { s.end("j.0", Permanent); s.do(&Retry{ID: "j.0"}) }, true},
		"resumed job": {0, func(s *scene) {
			s.do(&CancelJob{ID: "j"})
			s.end("j.0", Stopped)
			s.do(&Replace{Job: "j", Round: 1})
			s.do(&Replace{Job: "j", Round: 1, Task: "j.0", Last: true})
			s.wantCheckpoint(s.access("j.0"), "saved")
		}, true},
		"success":          {0, func(s *scene) { s.end("j.0", Success) }, false},
		"removal":          {0, func(s *scene) { s.end("j.0", Permanent); s.do(&RemoveTask{ID: "j.0"}) }, false},
		"expiry of parked": {0, func(s *scene) { s.end("j.0", Permanent); pushOut(s) }, false},
		"expiry":           {0, func(s *scene) { s.do(&Cancel{ID: "j.0"}); s.end("j.0", Stopped); pushOut(s) }, false},
		"own expiry":       {second, func(s *scene) { s.end("j.0", Permanent); s.wait(second) }, false},
		"replacement": {0, func(s *scene) {
			s.end("j.0", Permanent)
			s.do(&Replace{Job: "j", Round: 1, Task: "j.0", Items: []Replacement{{ID: "j.0/r1"}}, Last: true})
		}, false},
		"division": {0, func(s *scene) {
			s.do(&Complete{Task: "j.0", Attempt: 1, Worker: "w", Incarnation: 1, Status: Failure, Parts: []Part{{"j.0", nil, Span{0, 1}}, {"j.1", nil, Span{1, 1}}}})
			s.wantState("j.1", Running)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCheckpointScene(t)
			s.do(&OpenJob{ID: "j"})
			s.do(&Submit{ID: "j.0", Job: "j", Kind: Run, Inputs: 2, Options: &TaskOptions{Timing: Timing{Keep: c.keep}}})
			s.do(&SealJob{ID: "j", Total: 1})
			save := s.saving("j.0", 1, "saved")
			s.do(save)
			save.Input = 1
			s.do(save)
			c.then(s)
			records := 0
			for key := range s.state.settled() {
				if strings.HasPrefix(key, checkpointPrefix) || strings.HasPrefix(key, checkpointDataPrefix) {
					records++
				}
			}
			want := map[bool]int{true: 2}[c.stays]
			if l := s.state.checkpoints; l.count != want || l.bytes != uint64(5*want) || records != 2*want || s.state.HasCheckpoint("j.0") != c.stays {
				t.Errorf("%d checkpoints with %d bytes are in %d records, want %d checkpoints", l.count, l.bytes, records, want)
			}
		})
	}
}

func TestCheckpointRefusals(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{Level: Checkpoints - 1})
	s.submit("a", "", Timing{})
	s.refused(s.saving("a", 1, "x"), Invalid, "feature level 3")
	s.do(&RaiseLevel{Level: Checkpoints})
	s.refused(s.saving("a", 1, ""), Invalid, "empty")
	s.refused(s.saving("a", 1, strings.Repeat("x", MaxCheckpointBytes+1)), Limit, "1048577 bytes")
	for n := range uint64(CheckpointBurst) {
		s.do(s.saving("a", n+1, "burst"))
	}
	s.wait(CheckpointInterval - 1)
	s.reload()
	next := s.saving("a", 20, "next")
	s.refused(next, Limit, "too often")
	if r := s.state.CheckpointAllowed(next, s.state.Clock+1); r.Code != OK { // the clock of an idle farm stands still
		t.Errorf("a moment later: %v", r)
	}
	s.wait(1)
	s.do(next)
	s.refused(s.saving("a", 21, "x"), Limit, "too often")
	s.end("a", Failure)
	s.do(s.saving("a", 22, "of a new attempt"))
	s.do(&SetFull{Reason: "n1 has 3 MiB left"})
	s.refused(s.saving("a", 23, "x"), Limit, "3 MiB left")
	s.wantCheckpoint(s.access("a"), "of a new attempt")

	never := func() error { return nil }
	if err := s.state.CheckRecords(never); err != nil {
		t.Error(err)
	}
	s.state.rec.Put(s.state.checkpoints.get("a", 0).key(checkpointDataPrefix), []byte{recordVersion})
	if err := s.state.CheckRecords(never); err == nil {
		t.Error("nobody notices that the data is missing")
	}
}

// recordsWithoutData saves the memory for the data of checkpoints.
type recordsWithoutData struct{ Records }

func (r recordsWithoutData) Put(key string, value []byte) {
	if !strings.HasPrefix(key, checkpointDataPrefix) {
		r.Records.Put(key, value)
	}
}

// At a limit of the farm a further checkpoint is refused, until a task with checkpoints ends.
func TestCheckpointsFillTheFarm(t *testing.T) {
	tier.Gate(t)
	for size, fit := range map[int]int{1: MaxCheckpoints, MaxCheckpointBytes: MaxTotalCheckpointBytes / MaxCheckpointBytes} {
		t.Run(fmt.Sprint(fit), func(t *testing.T) {
			s := newCheckpointScene(t)
			s.state.checkpoints.rec = recordsWithoutData{s.state.rec}
			s.submit("many", "", Timing{})
			s.submit("one", "", Timing{})
			c := s.saving("many", 1, strings.Repeat("x", size))
			for i := range uint32(fit) {
				c.Input = i
				s.do(c)
			}
			s.reload()
			s.refused(s.saving("one", 2, "x"), Limit, "keep their checkpoints")
			c.Number++
			s.do(c) // a replacement needs no space
			s.end("many", Success)
			s.do(s.saving("one", 3, "x"))
		})
	}
}

func TestTokensForCheckpoints(t *testing.T) {
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{Level: Checkpoints})
	all := []string{"*"}
	worker := s.create(Grant{Name: "w", Role: RoleWork, Queues: all, Handlers: []string{"h"}}, hour)
	submitter := s.create(Grant{Name: "s", Role: RoleRun, Namespaces: all, Queues: all, Handlers: all}, 0)
	s.want(OK, worker, &WorkerUp{Worker: "v", Incarnation: 1, Slots: 1, Has: []string{"handler:h"}})
	s.want(OK, submitter, &Submit{ID: "a", Kind: Run, Options: &TaskOptions{Needs: []string{"handler:h"}}})
	c := &SaveCheckpoint{CheckpointAccess{Task: "a", Attempt: 1, Worker: "v", Incarnation: 1}, 1, []byte("x"), nil}
	s.want(Denied, submitter, c)
	s.want(OK, worker, c)
	s.state.Advance(s.state.Clock + hour)
	c.Number++
	s.want(Denied, worker, c)
}
