package attempts

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/api"
)

// outbox records the messages to the leader as text.
type outbox []string

func (o *outbox) add(kind string, r *api.AttemptRef) {
	*o = append(*o, fmt.Sprintf("%s %s.%d", kind, r.Task, r.Attempt))
}

func (o *outbox) Started(r *api.AttemptRef) { o.add("started", r) }
func (o *outbox) Return(r *api.AttemptRef)  { o.add("return", r) }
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
