package send

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
)

// batchSizes returns the batch sizes that a map on four slots chooses for its first tasks, if each
// input takes a given time. A slot waits for the farm between two tasks.
func batchSizes(t *testing.T, tasks int, each, between time.Duration, trials bool) []int {
	return batchSizesWithResults(t, tasks, each, between, trials, 0)
}

// batchSizesWithResults is batchSizes for inputs whose results have a given size.
func batchSizesWithResults(t *testing.T, tasks int, each, between time.Duration, trials bool, bytes uint64) (sizes []int) {
	synctest.Test(t, func(*testing.T) {
		const slots = 4
		m := newPacer(record.Farm{}, &check.Plan{Map: &describe.Map{Kind: kinds.Of("", ""), Spec: &api.JobSpec{}}}, &Progress{})
		m.slots.Store(slots)
		m.flow, m.growth.round.begun, m.growth.allowsTrials = newFlow(minWindow), time.Now(), trials
		for range tasks {
			n := m.batchSize.Load()
			sizes = append(sizes, int(n))
			time.Sleep((time.Duration(n)*each + between) / slots) // on the clock of synctest
			m.progress.completed.Add(n)
			m.learnFromResult(&api.Task{State: record.Succeeded, Took: n * int64(each), LargeResult: &api.Manifest{Size: uint64(n) * bytes}}, int(n))
		}
	})
	return sizes
}

// Batches of short inputs reach their full size after a number of tasks instead of a time, and each
// of them is a small part of the inputs before it. Batches of longer inputs keep to the intended
// time.
func TestBatchesGrow(t *testing.T) {
	sizes, before := batchSizes(t, 600, time.Microsecond, 0, false), 0
	for i, n := range sizes {
		if n > 1 && n > before/32 {
			t.Fatalf("task %d has %d inputs, after only %d", i, n, before)
		}
		before += n
	}
	if last := sizes[len(sizes)-1]; last != describe.MaxChunk {
		t.Errorf("short inputs end with batches of %d", last)
	}
	if sizes := batchSizes(t, 900, time.Microsecond, 0, true); sizes[len(sizes)-1] != mapjob.LargeBatch {
		t.Errorf("with trials, short inputs end with batches of %d", sizes[len(sizes)-1])
	}
	for i, n := range batchSizes(t, 600, targetTaskTime/10, 0, true) {
		if n > 10 {
			t.Fatalf("task %d has %d slow inputs", i, n)
		}
	}
}

// A busy farm finishes few tasks, however short they are. That is a reason for larger batches.
func TestBatchesGrowOnABusyFarm(t *testing.T) {
	for each, want := range map[time.Duration]int{targetTaskTime / 50: 50, targetTaskTime: 1} {
		sizes := batchSizes(t, 100, each, 2*targetTaskTime, false)
		if last := sizes[len(sizes)-1]; last != want {
			t.Errorf("inputs of %v end with batches of %d, want %d", each, last, want)
		}
	}
}

// Each task costs two commands in the log, and one more with a fold.
func TestTasksForAMillionInputs(t *testing.T) {
	const budget = 400
	inputs := 0
	for _, n := range batchSizes(t, budget, time.Microsecond, 0, true) {
		inputs += n
	}
	if inputs < 1_000_000 {
		t.Errorf("%d tasks have only %d inputs", budget, inputs)
	}
}

// The results of a batch soon become large enough for files. Slow inputs still keep to the intended
// time.
func TestBatchesOfLargeResults(t *testing.T) {
	for _, c := range []struct {
		each  time.Duration
		bytes uint64
		want  int
	}{{time.Millisecond, 100_000, 20}, {targetTaskTime / 4, 100_000, 4}, {targetTaskTime, 100_000, 1}, {time.Millisecond, 5 << 20, 1}} {
		sizes := batchSizesWithResults(t, 50, c.each, 0, true, c.bytes)
		if sizes[minWindow] != c.want || slices.Max(sizes) != c.want {
			t.Errorf("%+v: the batches have %v inputs", c, sizes)
		}
	}
}
