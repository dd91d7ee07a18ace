package scheduler

import (
	"strings"
	"testing"
)

// A farm with full disks refuses commands that add data, and accepts those that free space.
func TestFullDisks(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{Level: FirstLevel + 1})
	set := func(id, value string) *Submit {
		c := Delta{Put: []Item{{Key: "v/x", Value: []byte(value)}}}
		return &Submit{ID: id, Namespace: "n", Kind: Patch, Body: c.Encode()}
	}
	s.do(set("set", "12345678"))
	s.state.workers.measure(s.state.Worker("w"), hour) // so that no task is assigned in advance
	s.submit("runs", "", Timing{})
	s.submit("waits", "", Timing{})
	s.wantState("runs", Running)
	const reason = "/data of node n1 has 3 MiB left"
	s.do(&SetFull{Reason: reason})
	s.reload()

	for _, c := range []Command{
		&Submit{ID: "new", Kind: Run}, set("larger", strings.Repeat("1", 100)), &Submit{ID: "fork", Namespace: "m", Kind: Fork, Body: ForkBody("n")},
		&OpenJob{ID: "job"}, &Upload{Bytes: []byte("part")},
	} {
		if r := s.state.Step(c); r.Code != Limit || !strings.Contains(r.Detail, reason) {
			t.Errorf("%T: %v %s", c, r.Code, r.Detail)
		}
	}
	if r := s.state.Step(&Submit{ID: "runs", Kind: Run}); r.Code != Duplicate {
		t.Errorf("a repeated request: %v", r)
	}
	s.end("runs", Success)
	s.wantState("runs", Succeeded)
	s.wantState("waits", Queued)
	if w := s.state.WaitsFor(s.state.Task("waits")); !strings.Contains(w, reason) {
		t.Errorf("it waits for %q", w)
	}
	s.do(set("smaller", "1"))
	s.wantState("smaller", Succeeded)
	s.do(&Submit{ID: "drop", Namespace: "n", Kind: Drop})
	s.wantState("drop", Succeeded)
	if s.state.Namespace("n") != nil {
		t.Error("the namespace is there")
	}

	s.do(&SetFull{})
	s.reload()
	s.wantState("waits", Running)
	s.do(&Submit{ID: "new", Kind: Run})
	s.wantState("new", Queued)
}
