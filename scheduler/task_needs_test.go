package scheduler

import (
	"fmt"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
)

// runTasks submits and completes n private tasks, one after the other, and returns the time that
// this takes.
func runTasks(s *State, n int) time.Duration {
	began := time.Now()
	for i := range n {
		_, next := listBounds(s)
		id := fmt.Sprintf("lap%d-%d", next, i)
		s.Step(&record.Submit{ID: id, Kind: record.Run})
		s.Step(&record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Duration: 1e6})
		s.Effects()
	}
	return time.Since(began)
}

// TestBlockedCostNothing checks that tasks which no worker can run do not slow down the others.
func TestBlockedCostNothing(t *testing.T) {
	tier.Gate(t)
	const blocked, tasks = 100_000, 2_000
	free, full := mustLoad(plainRecords{}), mustLoad(plainRecords{})
	for _, s := range []*State{free, full} {
		s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 4})
		runTasks(s, tasks)
	}
	for i := range blocked {
		s := full
		o := &record.TaskOptions{Needs: []string{fmt.Sprintf("label:gpu=%d", i%500)}}
		if r := s.Step(&record.Submit{ID: fmt.Sprint("t", i), Kind: record.Run, Priority: 9, Options: o}); r.Code != record.OK {
			t.Fatal(r)
		}
	}
	a, b := runTasks(free, tasks), runTasks(full, tasks)
	if full.Counts().Succeeded != 2*tasks || full.Counts().Queued != blocked {
		t.Fatalf("%+v", full.Counts())
	}
	// If each step looked at all blocked tasks, it would take a thousand times as long.
	if b > 20*a+time.Second {
		t.Errorf("%d tasks took %v, beside %d that wait for a label %v", tasks, a, blocked, b)
	}
	full.Step(&record.WorkerUp{Worker: "gpu", Incarnation: 1, Slots: 1, Has: []string{"label:gpu=7"}})
	if x := full.Assigned("gpu"); len(x) == 0 || x[0].ID != "t7" {
		t.Errorf("a worker with the label was given %v", x)
	}
}

// TestNeedsSets checks the limit of different sets of needs, and that unused sets are removed.
func TestNeedsSets(t *testing.T) {
	s := mustLoad(plainRecords{})
	submit := func(i int) record.Result {
		return s.Step(&record.Submit{ID: fmt.Sprint("t", s.Order), Kind: record.Run, Options: &record.TaskOptions{Needs: []string{fmt.Sprint("label:n=", i)}}})
	}
	for i := range active.MaxNeedsSets - 1 { // the empty set counts too
		if r := submit(i); r.Code != record.OK {
			t.Fatal(r)
		}
	}
	if r := submit(active.MaxNeedsSets); r.Code != record.Limit {
		t.Errorf("one more: %+v", r)
	}
	if r := submit(0); r.Code != record.OK {
		t.Errorf("one of those there are: %+v", r)
	}
	s.Step(&record.Cancel{ID: "t5"})
	if r := submit(active.MaxNeedsSets); r.Code != record.OK {
		t.Errorf("after one ended: %+v", r)
	}
	s = mustLoad(s.settled())
	if err := checkNeeds(s); err != nil || s.placement.NeedsSets() != active.MaxNeedsSets {
		t.Errorf("%d sets of needs after loading, %v", s.placement.NeedsSets(), err)
	}
}
