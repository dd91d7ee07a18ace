package attempts

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/base/wire/changes"
	"farm/internal/chunk"
	"farm/internal/work/superstep"
	"farm/internal/work/warning"
)

// outbox records the messages to the leader as text.
type outbox []string

func (o *outbox) add(kind string, r *api.AttemptRef) {
	*o = append(*o, fmt.Sprintf("%s %s.%d", kind, r.Task, r.Attempt))
}

func (o *outbox) Started(r *api.AttemptRef) { o.add("started", r) }
func (o *outbox) Return(r *api.AttemptRef)  { o.add("return", r) }
func (o *outbox) Answer(superstep.Encoding) { *o = append(*o, "answer") }
func (o *outbox) Forgot(ns string)          { *o = append(*o, "forgot "+ns) }
func (o *outbox) Checkpoint(q *api.CheckpointRequest) {
	*o = append(*o, fmt.Sprintf("checkpoint %d %s", q.Number, q.Data))
}
func (o *outbox) ReportSoon(c *api.Complete) {
	o.Report(c)
}
func (o *outbox) Report(c *api.Complete) {
	o.add("report", &api.AttemptRef{Task: c.Task, Attempt: c.Attempt})
}

func (o *outbox) expect(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(*o, want) {
		t.Errorf("the messages are %q, want %q", *o, want)
	}
	*o = nil
}

func assign(a *api.Assign) *api.Instruction {
	a.Attempt = 1
	return &api.Instruction{Do: &api.Instruction_Assign{Assign: a}}
}

// TestMissingProgram checks that the worker returns an attempt if it lacks the program of
// the job, and that the attempt does not start.
func TestMissingProgram(t *testing.T) {
	out := &outbox{}
	tr := New(out, 1)
	if tr.Handle(assign(&api.Assign{Task: "a", Job: "j", Namespace: "n", Load: &api.Load{Version: 1}}), time.Time{}) {
		t.Error("the worker does not ask for a new stream")
	}
	tr.Handle(assign(&api.Assign{Task: "b", Namespace: "n"}), time.Time{})
	if a := tr.Next(); a == nil || a.Task != "b" {
		t.Errorf("%+v starts, want b", a)
	}
	out.expect(t, "return a.1")
}

// TestHashIgnoresEngine checks that a namespace has the same hash before and after its
// first cell, which stores the name of the engine. Otherwise namespaces could not share
// children, and the worker would start more of them.
func TestHashIgnoresEngine(t *testing.T) {
	var hashes []uint64
	for _, keys := range [][]string{{"v/n"}, {"v/n", "h/engine"}, {"v/n", "d/f"}} {
		l := &api.Load{Version: 1}
		for _, k := range keys {
			l.Items = append(l.Items, &api.Item{Key: k, Value: []byte("1")})
		}
		tr := New(&outbox{}, 1)
		tr.Handle(assign(&api.Assign{Task: "a", Namespace: "n", Load: l}), time.Time{})
		hashes = append(hashes, tr.Next().Namespace.DeclarationsHash)
	}
	if hashes[0] != hashes[1] || hashes[0] == hashes[2] {
		t.Errorf("the hashes are %v", hashes)
	}
}

// A new leader voids a report that its predecessor has committed, which undoes the next attempt of
// the namespace too. If the leader lacks the report of that attempt, it must get the attempt back,
// or the namespace would wait for ever.
func TestUndoneAttemptIsReturned(t *testing.T) {
	ref := func(task string) *api.AttemptRef { return &api.AttemptRef{Task: task, Attempt: 1} }
	for name, c := range map[string]struct {
		uploaded bool
		then     func(*Tracker)
	}{
		"its upload is not finished": {false, func(*Tracker) {}},
		"its stream has broken":      {true, (*Tracker).Resume},
		"its chunks are lost": {true, func(tr *Tracker) {
			tr.Handle(&api.Instruction{Do: &api.Instruction_Missing{Missing: ref("b")}}, time.Time{})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			out := &outbox{}
			tr := New(out, 1)
			tr.Handle(assign(&api.Assign{Task: "a", Namespace: "n", Load: &api.Load{Version: 1}}), time.Time{})
			tr.Handle(assign(&api.Assign{Task: "b", Namespace: "n"}), time.Time{})
			for _, chunks := range [][]chunk.Chunk{nil, {{Bytes: []byte("large")}}} {
				a := tr.Next()
				tr.Start(a, nil, time.Time{})
				tr.Finish(a, Report{Complete: &api.Complete{Task: a.Task, Attempt: 1, Ending: api.Ending_SUCCESS}, Chunks: chunks}, time.Time{})
			}
			if b := tr.TakeUploads(Small)[0]; c.uploaded {
				tr.Uploaded(b, nil)
			}
			*out = nil
			tr.Handle(&api.Instruction{Do: &api.Instruction_Voided{Voided: ref("a")}}, time.Time{})
			c.then(tr)
			out.expect(t, "return b.1", "forgot n")
		})
	}
}

// The leader revokes the later attempts of the namespace after these endings.
func TestFollowersWaitAfterAFault(t *testing.T) {
	for _, ending := range []api.Ending{api.Ending_FAILURE, api.Ending_UNFIT, api.Ending_DISTURBED} {
		tr := New(&outbox{}, 1)
		tr.Handle(assign(&api.Assign{Task: "a", Namespace: "n", Load: &api.Load{Version: 1}}), time.Time{})
		tr.Handle(assign(&api.Assign{Task: "b", Namespace: "n"}), time.Time{})
		a := tr.Next()
		tr.Start(a, nil, time.Time{})
		tr.Finish(a, Report{Complete: &api.Complete{Task: a.Task, Attempt: 1, Ending: ending}}, time.Time{})
		if b := tr.Next(); b != nil {
			t.Errorf("%s starts after %v", b.Task, ending)
		}
	}
}

func TestNamespaceWaitsForItsMeasuredLoad(t *testing.T) {
	out, now := &outbox{}, time.Unix(1, 0)
	tr := New(out, 1)
	items := []*api.Item{{Key: "v/x", Value: make([]byte, 1e6)}, {Key: "v/y", Value: make([]byte, 1e6)}}
	tr.Handle(assign(&api.Assign{Task: "t", Namespace: "n", Load: &api.Load{Version: 1, Items: items}}), now)
	ns := tr.namespaces["n"]
	ns.Loaded("v/x", 9*time.Second)
	ns.Loaded("v/x", 700*time.Millisecond) // only the last load counts
	ns.Loaded("v/y", 300*time.Millisecond)
	ns.Loaded("v/missing", time.Hour)
	tr.ReturnWaiting(now.Add(1019 * time.Millisecond)) // the size adds 20 ms
	out.expect(t)
	tr.ReturnWaiting(now.Add(1021 * time.Millisecond))
	out.expect(t, "return t.1")
}

func TestLoadHasTheCauseOfItsVariable(t *testing.T) {
	tr, now := New(&outbox{}, 1), time.Unix(1, 0)
	arrive := func(task string, epoch uint64, load *api.Load, keys ...string) {
		for _, key := range keys {
			load.Items = append(load.Items, &api.Item{Key: key, Value: make([]byte, 1e6)})
		}
		tr.Handle(assign(&api.Assign{Task: task, Namespace: "n", Epoch: epoch, Load: load}), now)
		tr.ReturnWaiting(time.Time{})
	}
	expect := func(key string, want changes.Cause) {
		t.Helper()
		if got := tr.namespaces["n"].Loaded(key, 0); got != want {
			t.Errorf("%s is loaded with the cause %q, want %q", key, got, want)
		}
	}
	arrive("a", 1, &api.Load{Version: 1}, "v/x", "v/y")
	expect("v/x", warning.SlowArrived)
	expect("v/x", changes.Decoded)
	arrive("b", 1, &api.Load{Since: 1, Version: 2}, "v/x", "v/y")
	expect("v/x", warning.SlowChanged)
	expect("v/y", warning.SlowArrived)
	arrive("c", 2, &api.Load{Since: 2, Version: 3}, "v/x")
	expect("v/x", warning.SlowMoved)
}

// TestLargeNamespaceWaitsLonger checks that an attempt waits for the time of a move, unless the
// worker drains.
func TestLargeNamespaceWaitsLonger(t *testing.T) {
	out, now := &outbox{}, time.Unix(1, 0)
	tr := New(out, 1)
	for name, size := range map[string]int{"small": 1000, "large": 2e6, "huge": 8e6} {
		load := &api.Load{Version: 1, Items: []*api.Item{{Key: "v/x", Value: make([]byte, size)}}}
		tr.Handle(assign(&api.Assign{Task: name, Namespace: name, Load: load}), now)
	}
	tr.ReturnWaiting(now.Add(19 * time.Millisecond))
	out.expect(t, "return small.1")
	tr.ReturnWaiting(now.Add(21 * time.Millisecond))
	out.expect(t, "return large.1")
	tr.Draining = true
	tr.ReturnWaiting(now.Add(21 * time.Millisecond))
	out.expect(t, "return huge.1")
}
