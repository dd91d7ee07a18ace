package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/record"
)

// A worker runs the tasks of a namespace without waiting for the answers to its reports.
func TestPostponedReportRepeatsNoTask(t *testing.T) {
	f := newSmallFarm(t, crowdMemory, 4)
	for _, name := range []string{"a", "b"} {
		f.must(setLayer(name, name, 100_000))
		f.state.Advance(0)
	}
	var reports []*record.Complete
	for i, name := range []string{"a", "b", "b", "b"} {
		id := fmt.Sprint("t", i)
		f.must(&record.Submit{ID: id, Kind: record.Run, Namespace: name})
		c := success(f.state.Task(id), 0)
		c.Epoch, c.BaseVersion = f.state.Task(id).Epoch, uint64(max(i, 1))
		c.Delta.Put = []record.Item{{Key: "layer", Value: []byte(id)}}
		reports = append(reports, c)
	}
	send := func(i int, want record.Code) {
		t.Helper()
		if r := f.state.Step(reports[i]); r.Code != want {
			t.Fatalf("report %d gets %s, want %s: %s", i, r.Code, want, r.Detail)
		}
	}
	send(0, record.OK)
	send(1, record.Missing)
	f.state = mustLoad(f.state.settled())
	f.state.Advance(0)
	send(2, record.Missing)
	send(1, record.OK)
	send(3, record.Missing)
	send(2, record.OK)
	send(3, record.OK)
	if version := f.state.ContentVersion("b").Version; version != 4 {
		t.Errorf("the namespace has version %d, want 4", version)
	}
}
