package attempts

import (
	"testing"
	"time"

	"farm/internal/api"
)

// The worker's own process has 60 MiB.
func TestLargeOrdinaryRoundsTakeTurns(t *testing.T) {
	for bytes, isParallel := range map[int]bool{13 * mib: true, 18 * mib: false} {
		m := newMemoryTest(t)
		m.runOrdinary("a1", variableOf(bytes))
		m.runOrdinary("a2", variableOf(bytes))
		m.send("a1", &api.StepPlace{})
		m.send("a2", &api.StepPlace{})
		first, second := m.startNext(), m.startNext()
		if got := second != nil; got != isParallel {
			t.Fatalf("two tasks with %d MiB run together: %v", bytes/mib, got)
		}
		m.end(first, Report{}, ItemDelta{})
		if !isParallel && m.startNext() == nil {
			t.Error("the second task does not follow the first")
		}
	}
}

func TestStoreWaitsForNoOrdinaryRound(t *testing.T) {
	m := newMemoryTest(t)
	m.keep("b1", mib)
	m.runOrdinary("a1", variableOf(18*mib))
	m.send("a1", &api.StepPlace{})
	if m.startNext() == nil || m.next("b1", true) == nil {
		t.Error("the round or the store does not start")
	}
}

// A task has got its turn, but no process. An earlier task of its namespace then arrives.
func TestOrdinaryTaskWaitsForNoTaskBehindIt(t *testing.T) {
	m := newMemoryTest(t)
	m.runOrdinary("a1", variableOf(18*mib))
	send := func(task string, order uint64) {
		place := &api.StepPlace{Round: 1, MayRepeat: true}
		m.Handle(assign(&api.Assign{Task: task, Namespace: "a1", Epoch: 1, Order: order, Step: place}), time.Time{})
	}
	send("later", 2)
	m.Requeue(m.Next())
	send("earlier", 1)
	if a := m.startNext(); a == nil || a.Task != "earlier" {
		t.Errorf("the started attempt is %+v", a)
	}
}
