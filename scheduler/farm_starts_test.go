package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/record"
)

func TestNodeStarted(t *testing.T) {
	s := mustLoad(plainRecords{})
	start := func(n uint64, mark string) record.Start { return record.Start{Number: n, Mark: mark} }
	for i, c := range []struct {
		instance  string
		last, new record.Start
		want      record.Code
	}{
		{"i", record.Start{}, start(1, "a"), record.OK},
		{"i", record.Start{}, start(1, "a"), record.Duplicate}, // the node crashed before it received the answer
		{"i", start(1, "a"), start(2, "b"), record.OK},
		{"i", start(1, "a"), start(2, "c"), record.Stale}, // a copy of the folder
		{"i", start(2, "b"), start(3, "d"), record.OK},
		{"i", start(1, "a"), start(2, "b"), record.Stale},
		{"j", record.Start{}, start(1, "e"), record.OK}, // an empty folder replaced the old one
		{"i", start(3, "d"), start(4, "f"), record.OK},
		{"i", start(4, "f"), record.Start{}, record.Invalid},
	} {
		r := s.Step(&record.NodeStarted{Node: "n1", Instance: c.instance, Last: c.last, New: c.new})
		if r.Code != c.want {
			t.Errorf("start %d: %v %s, want %v", i, r.Code, r.Detail, c.want)
		}
		s = mustLoad(s.settled())
	}
}

// The state keeps a limited number of nodes, and removes the node that started longest ago.
func TestStartsAreBounded(t *testing.T) {
	s := mustLoad(plainRecords{})
	for i := range MaxNodes + 1 {
		s.Advance(int64(1 + i))
		s.Step(&record.NodeStarted{Node: fmt.Sprint("n", i), New: record.Start{Number: 1, Mark: "a"}})
	}
	if s.StartOf("n0", "") != (record.Start{}) || s.StartOf("n1", "") == (record.Start{}) || s.StartOf(fmt.Sprint("n", MaxNodes), "") == (record.Start{}) {
		t.Error("it forgot another node than the first")
	}
}
