package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func submitted(t *testing.T, s *State, c record.Submit, want record.Code, text string) {
	t.Helper()
	if c.Kind == 0 {
		c.Kind = record.Run
	}
	if r := s.Step(&c); r.Code != want || !strings.Contains(r.Detail, text) {
		t.Errorf("submit of %.60s: %v %q, want %v %q", c.ID, r.Code, r.Detail, want, text)
	}
}

// TestSubmitLimits checks that invalid submissions are refused and change nothing.
func TestSubmitLimits(t *testing.T) {
	s := mustLoad(plainRecords{})
	long := strings.Repeat("x", record.MaxIDBytes)
	for _, id := range []string{"", "a/b", "-a", ".a", "a b", "ä", long + "x"} {
		submitted(t, s, record.Submit{ID: id}, record.Invalid, "not a name")
		if id != "" {
			submitted(t, s, record.Submit{ID: "a", Namespace: id}, record.Invalid, "not a name")
		}
	}
	submitted(t, s, record.Submit{ID: "a", Kind: record.Commit + 1}, record.Invalid, "out of range")
	submitted(t, s, record.Submit{ID: "a", Timeout: -1}, record.Invalid, "out of range")
	submitted(t, s, record.Submit{ID: "a", Delay: -1}, record.Invalid, "out of range")
	submitted(t, s, record.Submit{ID: "a", Delay: 367 * 24 * 3600 * record.Second}, record.Invalid, "out of range")
	submitted(t, s, record.Submit{ID: "a", Retries: record.MaxRetries + 1}, record.Invalid, "out of range")
	submitted(t, s, record.Submit{ID: "a", Kind: record.Patch}, record.Invalid, "needs a namespace")
	submitted(t, s, record.Submit{ID: "a", Body: make([]byte, record.MaxBodyBytes+1)}, record.Limit, fmt.Sprint(record.MaxBodyBytes))
	if s.tasks.Len() != 0 || s.namespaces.Count() != 0 || s.Order != 0 {
		t.Error("a refused task left something")
	}
	submitted(t, s, record.Submit{ID: long, Namespace: long, Body: make([]byte, record.MaxBodyBytes), Retries: record.MaxRetries}, record.OK, "")
}

// TestFullNamespaceAndQueue checks the limits of waiting tasks, and that other commands still
// work when one is reached.
func TestFullNamespaceAndQueue(t *testing.T) {
	tier.Gate(t)
	s := mustLoad(plainRecords{})
	for i := range record.MaxNamespaceQueue {
		s.Step(&record.Submit{ID: fmt.Sprint("t", i), Namespace: "n", Kind: record.Run})
	}
	submitted(t, s, record.Submit{ID: "more", Namespace: "n"}, record.Limit, fmt.Sprintf("%d tasks wait in namespace n", record.MaxNamespaceQueue))
	submitted(t, s, record.Submit{ID: "more", Namespace: "m"}, record.OK, "")
	for i := s.namespaces.Count(); i < record.FirstMaxNamespaces; i++ {
		s.namespaces.TableForTests()[fmt.Sprint("x", i)] = &record.Namespace{}
	}
	submitted(t, s, record.Submit{ID: "another", Namespace: "new"}, record.Limit, fmt.Sprintf("%d namespaces", record.FirstMaxNamespaces))
	submitted(t, s, record.Submit{ID: "another", Namespace: "m"}, record.OK, "")
	for i := s.tasks.Len(); i < record.MaxLive; i++ {
		addFiller(s, fmt.Sprint("x", i))
	}
	submitted(t, s, record.Submit{ID: "last"}, record.Limit, fmt.Sprintf("%d tasks", record.MaxLive))
	submitted(t, s, record.Submit{ID: "t0"}, record.Duplicate, "")
}

// TestWorkerAndJobLimits checks the limits of workers and jobs.
func TestWorkerAndJobLimits(t *testing.T) {
	s := mustLoad(plainRecords{})
	code := func(c record.Command, want record.Code) {
		t.Helper()
		if r := s.Step(c); r.Code != want {
			t.Errorf("%T: %v %q, want %v", c, r.Code, r.Detail, want)
		}
	}
	code(&record.WorkerUp{Worker: "a/b", Incarnation: 1, Slots: 1}, record.Invalid)
	code(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 0}, record.Invalid)
	code(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: record.MaxSlots + 1}, record.Invalid)
	for _, at := range []struct {
		level   uint64
		workers int
	}{{record.FirstLevel, 1000}, {2, 1000}, {3, record.MaxWorkers}} {
		s.Step(&record.RaiseLevel{Level: at.level})
		for i := len(s.Workers()); i < at.workers; i++ {
			code(&record.WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: record.MaxSlots}, record.OK)
		}
		code(&record.WorkerUp{Worker: "more", Incarnation: 1, Slots: 1}, record.Limit)
	}
	code(&record.WorkerUp{Worker: "w0", Incarnation: 2, Slots: 1}, record.OK)
	code(&record.OpenJob{ID: "a/b"}, record.Invalid)
	code(&record.OpenJob{ID: "j", Fold: "a/b"}, record.Invalid)
	code(&record.OpenJob{ID: "j", Body: make([]byte, record.MaxBodyBytes+1)}, record.Limit)
	for i := range record.MaxJobs {
		code(&record.OpenJob{ID: fmt.Sprint("j", i)}, record.OK)
	}
	code(&record.OpenJob{ID: "more"}, record.Limit)
	code(&record.SealJob{ID: "j0"}, record.OK)
	code(&record.OpenJob{ID: "more"}, record.OK)
}

// TestChangeLimits checks that a task fails if its change exceeds a limit, and that nothing of
// the change is applied.
func TestChangeLimits(t *testing.T) {
	s := mustLoad(plainRecords{})
	n := 0
	patch := func(c record.Delta, want record.TaskState) {
		t.Helper()
		n++
		id := fmt.Sprint("p", n)
		before := uint64(0)
		if x := s.Namespace("n"); x != nil {
			before = x.Version
		}
		s.Step(&record.Submit{ID: id, Namespace: "n", Kind: record.Patch, Body: c.Encode()})
		if x := s.Task(id); x.State != want {
			t.Errorf("patch %d: %s %q, want %s", n, x.State, x.Causes, want)
		}
		if x := s.Namespace("n"); want == record.Failed && x != nil && x.Version != before {
			t.Errorf("patch %d failed and changed the namespace", n)
		}
	}
	put := func(k string, size int) record.Delta {
		return record.Delta{Put: []record.Item{{Key: k, Value: make([]byte, size)}}}
	}
	complete := func(c record.Delta, want record.TaskState) {
		t.Helper()
		n++
		id := fmt.Sprint("p", n)
		s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		s.Step(&record.Submit{ID: id, Namespace: "n", Kind: record.Run})
		x, version := s.Task(id), s.Namespace("n").Version
		s.Step(&record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Epoch: x.Epoch, BaseVersion: version, Status: record.Success, Delta: c})
		if x := s.Task(id); x.State != want {
			t.Errorf("task %d: %s %q, want %s", n, x.State, x.Causes, want)
		}
	}
	complete(put("k", record.MaxChangeBytes-1), record.Succeeded)
	complete(put("k", record.MaxChangeBytes), record.Failed)
	patch(put(strings.Repeat("k", record.MaxItemKey), 0), record.Succeeded)
	patch(put(strings.Repeat("k", record.MaxItemKey+1), 0), record.Failed)
	patch(put("", 0), record.Failed)
	patch(record.Delta{Delete: []string{"b", "a"}}, record.Failed)
	patch(record.Delta{Delete: []string{"a", "a"}}, record.Failed)
	s.Namespace("n").Items = record.MaxItems
	patch(put("new", 0), record.Failed)
	patch(put("k", 1), record.Succeeded) // the item exists already
	patch(record.Delta{Delete: []string{"k"}}, record.Succeeded)
	patch(put("new", 0), record.Succeeded)
	s.Namespace("n").Bytes = record.MaxNamespaceBytes
	patch(put("newer", 0), record.Failed)
	s.Step(&record.Submit{ID: "bad", Namespace: "n", Kind: record.Patch, Body: []byte("\xff")})
	if x := s.Task("bad"); x.State != record.Failed {
		t.Errorf("a patch that is none: %s", x.State)
	}
}

// TestUndoLimit checks a change that replaces more than an undo record can hold. The change
// succeeds. Earlier versions are listed and cannot be restored, and later ones can.
func TestUndoLimit(t *testing.T) {
	s := mustLoad(plainRecords{})
	tasks := 0
	run := func(kind record.Kind, body []byte) *record.Task {
		tasks++
		id := fmt.Sprint("t", tasks)
		s.Step(&record.Submit{ID: id, Namespace: "n", Kind: kind, Body: body})
		return s.Task(id)
	}
	patch := func(c record.Delta) {
		t.Helper()
		if x := run(record.Patch, c.Encode()); x.State != record.Succeeded {
			t.Fatal(x.Causes)
		}
	}
	put := func(k string, size int) record.Delta {
		return record.Delta{Put: []record.Item{{Key: k, Value: make([]byte, size)}}}
	}
	restorable := func(want ...bool) {
		t.Helper()
		var is []bool
		for _, v := range s.History("n") {
			is = append(is, v.Restorable)
		}
		if !slices.Equal(is, want) {
			t.Errorf("restorable: %v, want %v", is, want)
		}
	}
	half := record.MaxUndoBytes / 2
	patch(put("a", half-1))
	patch(put("b", half-1))
	patch(record.Delta{Delete: []string{"a", "b"}}) // exactly the limit
	restorable(true, true, true)
	patch(put("a", half-1))
	patch(put("b", half))
	patch(record.Delta{Delete: []string{"a", "b"}}) // one byte more
	restorable(true, false, false, false, false, false)
	patch(put("c", 1))
	patch(put("c", 2))
	if x := run(record.Restore, record.RestoreBody(5)); x.State != record.Failed || !strings.Contains(x.Causes[0], "version 6 changed more than") || s.Namespace("n").Version != 8 {
		t.Errorf("restored what cannot be: %s %q", x.State, x.Causes)
	}
	if code, _ := s.Task(fmt.Sprint("t", tasks)).Refusal(); code != record.Limit {
		t.Errorf("refused with %v", code)
	}
	if x := run(record.Restore, record.RestoreBody(6)); x.State != record.Succeeded || s.Namespace("n").Items != 0 {
		t.Errorf("%s %q, %d items", x.State, x.Causes, s.Namespace("n").Items)
	}
	for _, v := range s.History("n") {
		if size := len(s.rec.Get(namespaces.UndoKey("n", v.Number))); size > record.MaxUndoBytes+1000 {
			t.Errorf("the undo record of version %d has %d bytes", v.Number, size)
		}
	}
}

// TestForkLimit checks that a namespace above the limit cannot be forked.
func TestForkLimit(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.Submit{ID: "p", Namespace: "a", Kind: record.Patch, Body: (&record.Delta{Put: []record.Item{{Key: "k", Value: []byte("v")}}}).Encode()})
	for size, want := range map[uint64]record.TaskState{record.MaxForkBytes: record.Succeeded, record.MaxForkBytes + 1: record.Failed} {
		s.Namespace("a").Bytes = size
		id := fmt.Sprint("f", size)
		s.Step(&record.Submit{ID: id, Namespace: id, Kind: record.Fork, Body: record.ForkBody("a")})
		if x := s.Task(id); x.State != want {
			t.Errorf("fork of %d bytes: %s %q", size, x.State, x.Causes)
		}
	}
	for _, body := range [][]byte{nil, {9}, record.ForkBody("a/b"), append(record.ForkBody("a"), 0)} {
		s.Step(&record.Submit{ID: fmt.Sprintf("x%x", body), Namespace: "x", Kind: record.Fork, Body: body})
		if code, _ := s.Task(fmt.Sprintf("x%x", body)).Refusal(); code != record.Invalid {
			t.Errorf("fork of %q: %v", body, code)
		}
	}
}

// TestRetentionByBytes checks that the oldest finished tasks expire when there are too many
// bytes.
func TestRetentionByBytes(t *testing.T) {
	s := mustLoad(plainRecords{})
	end := func(id string) {
		s.Step(&record.Submit{ID: id, Kind: record.Run})
		s.Step(&record.Cancel{ID: id})
	}
	end("a")
	end("b")
	_, _, bytes := s.retention.ListCounters()
	*bytes = record.MaxFinishedBytes
	end("c")
	if s.Task("a") != nil || s.Task("c") == nil {
		t.Error("the oldest is not the one that went")
	}
}

// A full queue refuses more tasks, and other queues and changes of namespaces still work.
func TestFullQueueLeavesRoom(t *testing.T) {
	tier.Gate(t)
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: since.QueueLimits})
	full := &record.TaskOptions{Queue: "full"}
	submitted(t, s, record.Submit{ID: "first", Options: full}, record.OK, "")
	s.fillPlacement("full", record.MaxLive-1, false)
	for n := s.tasks.Len(); n < record.MaxLive; n++ {
		addFiller(s, fmt.Sprint("of full ", n))
	}
	submitted(t, s, record.Submit{ID: "next", Options: full}, record.Limit, "queue full")
	submitted(t, s, record.Submit{ID: "other"}, record.OK, "")
	submitted(t, s, record.Submit{ID: "set", Namespace: "n", Kind: record.Patch, Body: (&record.Delta{}).Encode()}, record.OK, "")
	for n := s.tasks.Len(); n < record.MaxLiveTotal; n++ {
		addFiller(s, fmt.Sprint("of others ", n))
	}
	submitted(t, s, record.Submit{ID: "last"}, record.Limit, fmt.Sprintf("%d tasks", record.MaxLiveTotal))
}

// TestNewerRecords checks that Load refuses records of a newer format.
func TestNewerRecords(t *testing.T) {
	for _, key := range []string{"m", "w/x", "n/x", "j/x", "q/x", "l/x"} {
		known := byte(record.RecordVersion)
		switch key {
		case "m":
			known = shiftedVersion
		case "n/x":
			known = record.PartsVersion
		case "w/x":
			known = record.OptionsVersion
		case "q/x":
			known = record.LargeVersion
		case "j/x":
			known = record.CancelledVersion
		}
		_, err := Load(plainRecords{key: {known + 1}})
		if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", key)) || !strings.Contains(err.Error(), fmt.Sprintf("format %d, this farm knows up to %d", known+1, known)) {
			t.Errorf("record %s: %v", key, err)
		}
		if _, err := Load(plainRecords{key: {record.RecordVersion, 0xff}}); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", key)) {
			t.Errorf("record %s, cut off: %v", key, err)
		}
	}
}

// TestNextDeadline checks that NextDeadline returns the time of the next change.
func TestNextDeadline(t *testing.T) {
	s := mustLoad(plainRecords{})
	if s.NextDeadline() != 0 {
		t.Error("a deadline of nothing")
	}
	s.Advance(1000)
	s.Step(&record.Submit{ID: "a", Kind: record.Run, Delay: 500})
	s.Step(&record.Submit{ID: "b", Kind: record.Run, Delay: 300})
	if s.NextDeadline() != 1300 {
		t.Errorf("deadline %d", s.NextDeadline())
	}
	s.Advance(1300)
	s.Advance(200) // from a leader whose clock is behind
	if s.NextDeadline() != 1500 || s.Now() != 1300 {
		t.Errorf("deadline %d at %d", s.NextDeadline(), s.Now())
	}
	s.Step(&record.Cancel{ID: "a"})
	if s.NextDeadline() != 0 {
		t.Errorf("deadline %d", s.NextDeadline())
	}
}
