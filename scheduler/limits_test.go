package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

func submitted(t *testing.T, s *State, c Submit, want Code, text string) {
	t.Helper()
	if c.Kind == 0 {
		c.Kind = Run
	}
	if r := s.Step(&c); r.Code != want || !strings.Contains(r.Detail, text) {
		t.Errorf("submit of %.60s: %v %q, want %v %q", c.ID, r.Code, r.Detail, want, text)
	}
}

// TestSubmitLimits checks that invalid submissions are refused and change nothing.
func TestSubmitLimits(t *testing.T) {
	s := mustLoad(plainRecords{})
	long := strings.Repeat("x", MaxIDBytes)
	for _, id := range []string{"", "a/b", "-a", ".a", "a b", "ä", long + "x"} {
		submitted(t, s, Submit{ID: id}, Invalid, "not a name")
		if id != "" {
			submitted(t, s, Submit{ID: "a", Namespace: id}, Invalid, "not a name")
		}
	}
	submitted(t, s, Submit{ID: "a", Kind: Commit + 1}, Invalid, "out of range")
	submitted(t, s, Submit{ID: "a", Timeout: -1}, Invalid, "out of range")
	submitted(t, s, Submit{ID: "a", Delay: -1}, Invalid, "out of range")
	submitted(t, s, Submit{ID: "a", Delay: 367 * 24 * 3600 * second}, Invalid, "out of range")
	submitted(t, s, Submit{ID: "a", Retries: MaxRetries + 1}, Invalid, "out of range")
	submitted(t, s, Submit{ID: "a", Kind: Patch}, Invalid, "needs a namespace")
	submitted(t, s, Submit{ID: "a", Body: make([]byte, MaxBodyBytes+1)}, Limit, fmt.Sprint(MaxBodyBytes))
	if len(s.tasks.byID) != 0 || s.namespaces.count() != 0 || s.Order != 0 {
		t.Error("a refused task left something")
	}
	submitted(t, s, Submit{ID: long, Namespace: long, Body: make([]byte, MaxBodyBytes), Retries: MaxRetries}, OK, "")
}

// TestFullNamespaceAndQueue checks the limits of waiting tasks, and that other commands still
// work when one is reached.
func TestFullNamespaceAndQueue(t *testing.T) {
	tier.Gate(t)
	s := mustLoad(plainRecords{})
	for i := range MaxNamespaceQueue {
		s.Step(&Submit{ID: fmt.Sprint("t", i), Namespace: "n", Kind: Run})
	}
	submitted(t, s, Submit{ID: "more", Namespace: "n"}, Limit, fmt.Sprintf("%d tasks wait in namespace n", MaxNamespaceQueue))
	submitted(t, s, Submit{ID: "more", Namespace: "m"}, OK, "")
	for i := s.namespaces.count(); i < firstMaxNamespaces; i++ {
		s.namespaces.byName[fmt.Sprint("x", i)] = &NamespaceRecord{}
	}
	submitted(t, s, Submit{ID: "another", Namespace: "new"}, Limit, fmt.Sprintf("%d namespaces", firstMaxNamespaces))
	submitted(t, s, Submit{ID: "another", Namespace: "m"}, OK, "")
	for i := len(s.tasks.byID); i < MaxLive; i++ {
		s.tasks.byID[fmt.Sprint("x", i)] = nil
	}
	submitted(t, s, Submit{ID: "last"}, Limit, fmt.Sprintf("%d tasks", MaxLive))
	submitted(t, s, Submit{ID: "t0"}, Duplicate, "")
}

// TestWorkerAndJobLimits checks the limits of workers and jobs.
func TestWorkerAndJobLimits(t *testing.T) {
	s := mustLoad(plainRecords{})
	code := func(c Command, want Code) {
		t.Helper()
		if r := s.Step(c); r.Code != want {
			t.Errorf("%T: %v %q, want %v", c, r.Code, r.Detail, want)
		}
	}
	code(&WorkerUp{Worker: "a/b", Incarnation: 1, Slots: 1}, Invalid)
	code(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 0}, Invalid)
	code(&WorkerUp{Worker: "w", Incarnation: 1, Slots: MaxSlots + 1}, Invalid)
	for _, at := range []struct {
		level   uint64
		workers int
	}{{FirstLevel, 1000}, {2, 1000}, {3, MaxWorkers}} {
		s.Step(&RaiseLevel{Level: at.level})
		for i := len(s.Workers()); i < at.workers; i++ {
			code(&WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: MaxSlots}, OK)
		}
		code(&WorkerUp{Worker: "more", Incarnation: 1, Slots: 1}, Limit)
	}
	code(&WorkerUp{Worker: "w0", Incarnation: 2, Slots: 1}, OK)
	code(&OpenJob{ID: "a/b"}, Invalid)
	code(&OpenJob{ID: "j", Fold: "a/b"}, Invalid)
	code(&OpenJob{ID: "j", Body: make([]byte, MaxBodyBytes+1)}, Limit)
	for i := range MaxJobs {
		code(&OpenJob{ID: fmt.Sprint("j", i)}, OK)
	}
	code(&OpenJob{ID: "more"}, Limit)
	code(&SealJob{ID: "j0"}, OK)
	code(&OpenJob{ID: "more"}, OK)
}

// TestChangeLimits checks that a task fails if its change exceeds a limit, and that nothing of
// the change is applied.
func TestChangeLimits(t *testing.T) {
	s := mustLoad(plainRecords{})
	n := 0
	patch := func(c Delta, want TaskState) {
		t.Helper()
		n++
		id := fmt.Sprint("p", n)
		before := uint64(0)
		if x := s.Namespace("n"); x != nil {
			before = x.Version
		}
		s.Step(&Submit{ID: id, Namespace: "n", Kind: Patch, Body: c.Encode()})
		if x := s.Task(id); x.State != want {
			t.Errorf("patch %d: %s %q, want %s", n, x.State, x.Causes, want)
		}
		if x := s.Namespace("n"); want == Failed && x != nil && x.Version != before {
			t.Errorf("patch %d failed and changed the namespace", n)
		}
	}
	put := func(k string, size int) Delta { return Delta{Put: []Item{{Key: k, Value: make([]byte, size)}}} }
	complete := func(c Delta, want TaskState) {
		t.Helper()
		n++
		id := fmt.Sprint("p", n)
		s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		s.Step(&Submit{ID: id, Namespace: "n", Kind: Run})
		x, version := s.Task(id), s.Namespace("n").Version
		s.Step(&Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Epoch: x.Epoch, BaseVersion: version, Status: Success, Delta: c})
		if x := s.Task(id); x.State != want {
			t.Errorf("task %d: %s %q, want %s", n, x.State, x.Causes, want)
		}
	}
	complete(put("k", MaxChangeBytes-1), Succeeded)
	complete(put("k", MaxChangeBytes), Failed)
	patch(put(strings.Repeat("k", MaxItemKey), 0), Succeeded)
	patch(put(strings.Repeat("k", MaxItemKey+1), 0), Failed)
	patch(put("", 0), Failed)
	patch(Delta{Delete: []string{"b", "a"}}, Failed)
	patch(Delta{Delete: []string{"a", "a"}}, Failed)
	s.Namespace("n").Items = MaxItems
	patch(put("new", 0), Failed)
	patch(put("k", 1), Succeeded) // the item exists already
	patch(Delta{Delete: []string{"k"}}, Succeeded)
	patch(put("new", 0), Succeeded)
	s.Namespace("n").Bytes = MaxNamespaceBytes
	patch(put("newer", 0), Failed)
	s.Step(&Submit{ID: "bad", Namespace: "n", Kind: Patch, Body: []byte("\xff")})
	if x := s.Task("bad"); x.State != Failed {
		t.Errorf("a patch that is none: %s", x.State)
	}
}

// TestUndoLimit checks a change that replaces more than an undo record can hold. The change
// succeeds. Earlier versions are listed and cannot be restored, and later ones can.
func TestUndoLimit(t *testing.T) {
	s := mustLoad(plainRecords{})
	tasks := 0
	run := func(kind Kind, body []byte) *TaskRecord {
		tasks++
		id := fmt.Sprint("t", tasks)
		s.Step(&Submit{ID: id, Namespace: "n", Kind: kind, Body: body})
		return s.Task(id)
	}
	patch := func(c Delta) {
		t.Helper()
		if x := run(Patch, c.Encode()); x.State != Succeeded {
			t.Fatal(x.Causes)
		}
	}
	put := func(k string, size int) Delta { return Delta{Put: []Item{{Key: k, Value: make([]byte, size)}}} }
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
	half := MaxUndoBytes / 2
	patch(put("a", half-1))
	patch(put("b", half-1))
	patch(Delta{Delete: []string{"a", "b"}}) // exactly the limit
	restorable(true, true, true)
	patch(put("a", half-1))
	patch(put("b", half))
	patch(Delta{Delete: []string{"a", "b"}}) // one byte more
	restorable(true, false, false, false, false, false)
	patch(put("c", 1))
	patch(put("c", 2))
	if x := run(Restore, RestoreBody(5)); x.State != Failed || !strings.Contains(x.Causes[0], "version 6 changed more than") || s.Namespace("n").Version != 8 {
		t.Errorf("restored what cannot be: %s %q", x.State, x.Causes)
	}
	if code, _ := s.Task(fmt.Sprint("t", tasks)).Refusal(); code != Limit {
		t.Errorf("refused with %v", code)
	}
	if x := run(Restore, RestoreBody(6)); x.State != Succeeded || s.Namespace("n").Items != 0 {
		t.Errorf("%s %q, %d items", x.State, x.Causes, s.Namespace("n").Items)
	}
	for _, v := range s.History("n") {
		if size := len(s.rec.Get(undoKey("n", v.Number))); size > MaxUndoBytes+1000 {
			t.Errorf("the undo record of version %d has %d bytes", v.Number, size)
		}
	}
}

// TestForkLimit checks that a namespace above the limit cannot be forked.
func TestForkLimit(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&Submit{ID: "p", Namespace: "a", Kind: Patch, Body: (&Delta{Put: []Item{{Key: "k", Value: []byte("v")}}}).Encode()})
	for size, want := range map[uint64]TaskState{MaxForkBytes: Succeeded, MaxForkBytes + 1: Failed} {
		s.Namespace("a").Bytes = size
		id := fmt.Sprint("f", size)
		s.Step(&Submit{ID: id, Namespace: id, Kind: Fork, Body: ForkBody("a")})
		if x := s.Task(id); x.State != want {
			t.Errorf("fork of %d bytes: %s %q", size, x.State, x.Causes)
		}
	}
	for _, body := range [][]byte{nil, {9}, ForkBody("a/b"), append(ForkBody("a"), 0)} {
		s.Step(&Submit{ID: fmt.Sprintf("x%x", body), Namespace: "x", Kind: Fork, Body: body})
		if code, _ := s.Task(fmt.Sprintf("x%x", body)).Refusal(); code != Invalid {
			t.Errorf("fork of %q: %v", body, code)
		}
	}
}

// TestRetentionByBytes checks that the oldest finished tasks expire when there are too many
// bytes.
func TestRetentionByBytes(t *testing.T) {
	s := mustLoad(plainRecords{})
	end := func(id string) {
		s.Step(&Submit{ID: id, Kind: Run})
		s.Step(&Cancel{ID: id})
	}
	end("a")
	end("b")
	s.retention.finished.bytes += MaxFinishedBytes - s.retention.finished.bytes
	end("c")
	if s.Task("a") != nil || s.Task("c") == nil {
		t.Error("the oldest is not the one that went")
	}
}

// A full queue refuses more tasks, and other queues and changes of namespaces still work.
func TestFullQueueLeavesRoom(t *testing.T) {
	tier.Gate(t)
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Level: QueueLimits})
	full := &TaskOptions{Queue: "full"}
	submitted(t, s, Submit{ID: "first", Options: full}, OK, "")
	s.fillPlacement("full", MaxLive-1, false)
	for n := len(s.tasks.byID); n < MaxLive; n++ {
		s.tasks.byID[fmt.Sprint("of full ", n)] = &TaskRecord{}
	}
	submitted(t, s, Submit{ID: "next", Options: full}, Limit, "queue full")
	submitted(t, s, Submit{ID: "other"}, OK, "")
	submitted(t, s, Submit{ID: "set", Namespace: "n", Kind: Patch, Body: (&Delta{}).Encode()}, OK, "")
	for n := len(s.tasks.byID); n < MaxLiveTotal; n++ {
		s.tasks.byID[fmt.Sprint("of others ", n)] = &TaskRecord{}
	}
	submitted(t, s, Submit{ID: "last"}, Limit, fmt.Sprintf("%d tasks", MaxLiveTotal))
}

// TestNewerRecords checks that Load refuses records of a newer format.
func TestNewerRecords(t *testing.T) {
	for _, key := range []string{"m", "w/x", "n/x", "j/x", "q/x", "l/x"} {
		known := byte(recordVersion)
		switch key {
		case "m":
			known = shiftedVersion
		case "n/x":
			known = partsVersion
		case "w/x":
			known = optionsVersion
		case "q/x":
			known = largeVersion
		case "j/x":
			known = cancelledVersion
		}
		_, err := Load(plainRecords{key: {known + 1}})
		if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", key)) || !strings.Contains(err.Error(), fmt.Sprintf("format %d, this farm knows up to %d", known+1, known)) {
			t.Errorf("record %s: %v", key, err)
		}
		if _, err := Load(plainRecords{key: {recordVersion, 0xff}}); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", key)) {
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
	s.Step(&Submit{ID: "a", Kind: Run, Delay: 500})
	s.Step(&Submit{ID: "b", Kind: Run, Delay: 300})
	if s.NextDeadline() != 1300 {
		t.Errorf("deadline %d", s.NextDeadline())
	}
	s.Advance(1300)
	s.Advance(200) // from a leader whose clock is behind
	if s.NextDeadline() != 1500 || s.Now() != 1300 {
		t.Errorf("deadline %d at %d", s.NextDeadline(), s.Now())
	}
	s.Step(&Cancel{ID: "a"})
	if s.NextDeadline() != 0 {
		t.Errorf("deadline %d", s.NextDeadline())
	}
}
