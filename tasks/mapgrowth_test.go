package tasks

import (
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/batches"
)

// batchSizes returns the batch sizes that a map on four slots chooses for its first tasks, if each input takes a given time.
func batchSizes(t *testing.T, tasks int, each time.Duration, trials bool) (sizes []int) {
	synctest.Test(t, func(*testing.T) {
		const slots = 4
		m := newMapper(&MapRun{spec: Map{Source: "func F(int) {}", Call: "F"}})
		m.slots.Store(slots)
		m.flow, m.adaptedAt, m.trials = newFlow(minWindow), time.Now(), trials
		for range tasks {
			n := m.batchSize.Load()
			sizes = append(sizes, int(n))
			time.Sleep(time.Duration(n) * each / slots) // on the clock of synctest
			m.completed.Add(n)
			m.adaptBatchSize()
		}
	})
	return sizes
}

// Batches of short inputs reach their full size after a number of tasks instead of a time, and each of them is a small
// part of the inputs before it. Batches of longer inputs keep to the intended time.
func TestBatchesGrow(t *testing.T) {
	sizes, before := batchSizes(t, 600, time.Microsecond, false), 0
	for i, n := range sizes {
		if n > 1 && n > before/32 {
			t.Fatalf("task %d has %d inputs, after only %d", i, n, before)
		}
		before += n
	}
	if last := sizes[len(sizes)-1]; last != MaxChunk {
		t.Errorf("short inputs end with batches of %d", last)
	}
	if sizes := batchSizes(t, 900, time.Microsecond, true); sizes[len(sizes)-1] != batches.Large {
		t.Errorf("with trials, short inputs end with batches of %d", sizes[len(sizes)-1])
	}
	for i, n := range batchSizes(t, 600, taskTimeAim/10, true) {
		if n > 10 {
			t.Fatalf("task %d has %d slow inputs", i, n)
		}
	}
}
