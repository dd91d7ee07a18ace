package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestOrdersAreBounded(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: since.ReturningWorkers})
	for i := range workers.MaxOrders + 1 {
		name := fmt.Sprint("w", i)
		s.Advance(int64(i))
		s.Step(&record.WorkerUp{Worker: name, Incarnation: 1, Slots: 1})
		s.Step(&record.OrderWorker{Worker: name, Order: record.OrderDrain})
		if i > 0 {
			s.Step(&record.WorkerLost{Worker: name, Incarnation: 1})
		}
	}
	s = mustLoad(s.settled())
	orders := 0
	s.rec.Scan("O/", "", func(string, []byte) bool {
		orders++
		return true
	})
	s.Step(&record.WorkerUp{Worker: "w1", Incarnation: 2, Slots: 1})
	present, oldest := s.Worker("w0").Order, s.Worker("w1").Order
	if orders != workers.MaxOrders || !present.Drained || oldest.Drained {
		t.Errorf("there are %d orders; the present worker has %+v, and the oldest absent one %+v", orders, present, oldest)
	}
}

func TestWorkerOfNodeCannotBeStopped(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: since.ReturningWorkers})
	s.Step(&record.WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 1})
	if r := s.Step(&record.OrderWorker{Worker: "n1", Order: record.OrderStop}); r.Code != record.Conflict || s.Worker("n1") == nil {
		t.Errorf("%+v", r)
	}
}

// The drain of a node outlasts the loss of its worker, but not a restart. That of another worker
// outlasts both.
func TestRestartOfANodeEndsItsDrain(t *testing.T) {
	for node, want := range map[string]bool{"n1": false, "": true} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: record.NewestLevel})
		up := &record.WorkerUp{Worker: "w", Incarnation: 1, Node: node, Slots: 1}
		s.Step(up)
		s.Step(&record.OrderWorker{Worker: "w", Order: record.OrderDrain})
		s.Step(&record.WorkerLost{Worker: "w", Incarnation: 1})
		s = mustLoad(s.settled())
		s.Step(up)
		if !s.Worker("w").Drain {
			t.Errorf("node %q: the drain has ended with the loss", node)
		}
		up.Incarnation++
		s.Step(up)
		if got := s.Worker("w").Drain; got != want {
			t.Errorf("node %q: after a restart, the drain is %v", node, got)
		}
	}
}

// A stop moves even a task that no loss may repeat, unless its worker is silent and may go on with
// it.
func TestStopUnderTheStrictestLossLimit(t *testing.T) {
	for silent, want := range map[bool]record.TaskState{false: record.Queued, true: record.Failed} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: record.NewestLevel})
		s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		s.Step(&record.Submit{ID: "a", Kind: record.Run, Options: &record.TaskOptions{FailAfterLosses: 1}})
		if silent {
			s.Step(&record.WorkerSilent{WorkerLost: record.WorkerLost{Worker: "w", Incarnation: 1}, Awaited: []record.AwaitedAttempt{{AttemptRef: record.AttemptRef{Task: "a", Number: 1}, Left: record.Second}}})
		}
		s.Step(&record.OrderWorker{Worker: "w", Order: record.OrderStop})
		if got := s.Task("a").State; got != want {
			t.Errorf("silent %v: the task is %v", silent, got)
		}
	}
}

func TestTaskNamesItsLostWorker(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	s.Step(&record.Submit{ID: "a", Kind: record.Run})
	s.Step(&record.WorkerLost{Worker: "w", Incarnation: 1, Guess: true})
	if got, want := s.WaitsFor(s.Task("a")), "a worker, there is none; its attempt continues if the lost worker w returns first"; got != want {
		t.Errorf("the task waits for %q", got)
	}
}
