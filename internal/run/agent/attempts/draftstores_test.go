package attempts

import (
	"testing"

	"farm/api"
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
