package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
)

// A farm with full disks refuses commands that add data, and accepts those that free space.
func TestFullDisks(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: record.FirstLevel + 1})
	set := func(id, value string) *record.Submit {
		c := record.Delta{Put: []record.Item{{Key: "v/x", Value: []byte(value)}}}
		return &record.Submit{ID: id, Namespace: "n", Kind: record.Patch, Body: c.Encode()}
	}
	s.do(set("set", "12345678"))
	s.state.workers.Measure(s.state.Worker("w"), hour) // so that no task is assigned in advance
	s.submit("runs", "", record.Timing{})
	s.submit("waits", "", record.Timing{})
	s.wantState("runs", record.Running)
	const reason = "/data of node n1 has 3 MiB left"
	s.do(&record.SetFull{Reason: reason})
	s.reload()

	for _, c := range []record.Command{
		&record.Submit{ID: "new", Kind: record.Run}, set("larger", strings.Repeat("1", 100)), &record.Submit{ID: "fork", Namespace: "m", Kind: record.Fork, Body: record.ForkBody("n")},
		&record.OpenJob{ID: "job"}, &record.Upload{Bytes: []byte("part")},
	} {
		if r := s.state.Step(c); r.Code != record.Limit || !strings.Contains(r.Detail, reason) {
			t.Errorf("%T: %v %s", c, r.Code, r.Detail)
		}
	}
	if r := s.state.Step(&record.Submit{ID: "runs", Kind: record.Run}); r.Code != record.Duplicate {
		t.Errorf("a repeated request: %v", r)
	}
	s.end("runs", record.Success)
	s.wantState("runs", record.Succeeded)
	s.wantState("waits", record.Queued)
	if w := s.state.WaitsFor(s.state.Task("waits")); !strings.Contains(w, reason) {
		t.Errorf("it waits for %q", w)
	}
	s.do(set("smaller", "1"))
	s.wantState("smaller", record.Succeeded)
	s.do(&record.Submit{ID: "drop", Namespace: "n", Kind: record.Drop})
	s.wantState("drop", record.Succeeded)
	if s.state.Namespace("n") != nil {
		t.Error("the namespace is there")
	}

	s.do(&record.SetFull{})
	s.reload()
	s.wantState("waits", record.Running)
	s.do(&record.Submit{ID: "new", Kind: record.Run})
	s.wantState("new", record.Queued)
}
