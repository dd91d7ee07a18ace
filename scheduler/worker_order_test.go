package scheduler

import (
	"fmt"
	"testing"
)

func TestOrdersAreBounded(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Level: ReturningWorkers})
	for i := range maxOrders + 1 {
		name := fmt.Sprint("w", i)
		s.Advance(int64(i))
		s.Step(&WorkerUp{Worker: name, Incarnation: 1, Slots: 1})
		s.Step(&OrderWorker{Worker: name, Order: OrderDrain})
		if i > 0 {
			s.Step(&WorkerLost{Worker: name, Incarnation: 1})
		}
	}
	orders := mustLoad(s.settled()).workers.orders
	if len(orders) != maxOrders || !orders["w0"].drained || orders["w1"].drained {
		t.Errorf("there are %d orders; the present worker has %+v, and the oldest absent one %+v", len(orders), orders["w0"], orders["w1"])
	}
}

func TestWorkerOfNodeCannotBeStopped(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Level: ReturningWorkers})
	s.Step(&WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 1})
	if r := s.Step(&OrderWorker{Worker: "n1", Order: OrderStop}); r.Code != Conflict || s.Worker("n1") == nil {
		t.Errorf("%+v", r)
	}
}

// The drain of a node outlasts the loss of its worker, but not a restart. That of another worker outlasts both.
func TestRestartOfANodeEndsItsDrain(t *testing.T) {
	for node, want := range map[string]bool{"n1": false, "": true} {
		s := mustLoad(plainRecords{})
		s.Step(&RaiseLevel{Level: NewestLevel})
		up := &WorkerUp{Worker: "w", Incarnation: 1, Node: node, Slots: 1}
		s.Step(up)
		s.Step(&OrderWorker{Worker: "w", Order: OrderDrain})
		s.Step(&WorkerLost{Worker: "w", Incarnation: 1})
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

// A stop moves even a task that no loss may repeat, unless its worker is silent and may go on with it.
func TestStopUnderTheStrictestLossLimit(t *testing.T) {
	for silent, want := range map[bool]TaskState{false: Queued, true: Failed} {
		s := mustLoad(plainRecords{})
		s.Step(&RaiseLevel{Level: NewestLevel})
		s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		s.Step(&Submit{ID: "a", Kind: Run, Options: &TaskOptions{FailAfterLosses: 1}})
		if silent {
			s.Step(&WorkerSilent{WorkerLost{Worker: "w", Incarnation: 1}, []AwaitedAttempt{{AttemptRef{"a", 1}, second}}})
		}
		s.Step(&OrderWorker{Worker: "w", Order: OrderStop})
		if got := s.Task("a").State; got != want {
			t.Errorf("silent %v: the task is %v", silent, got)
		}
	}
}

func TestTaskNamesItsLostWorker(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Level: NewestLevel})
	s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	s.Step(&Submit{ID: "a", Kind: Run})
	s.Step(&WorkerLost{Worker: "w", Incarnation: 1, Guess: true})
	if got, want := s.WaitsFor(s.Task("a")), "a worker, there is none; its attempt continues if the lost worker w returns first"; got != want {
		t.Errorf("the task waits for %q", got)
	}
}
