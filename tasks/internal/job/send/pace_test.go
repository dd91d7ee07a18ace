package send

import (
	"slices"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
)

const testSlots = 4

// batchSizes returns the sizes of the batches of a map whose inputs each take a given time and have a
// result of a given size. The result of each batch arrives before the next batch begins.
func batchSizes(inputs uint64, each time.Duration, resultBytes uint64) (sizes []int) {
	p := newPacer(record.Farm{}, &check.Plan{Map: &describe.Map{Kind: kinds.Of("", ""), Spec: &api.JobSpec{}}}, &Progress{})
	p.slots.Store(testSlots)
	p.largest = mapjob.BlockBatch
	p.startFlow()
	for first := uint64(0); first < inputs; {
		n := min(uint64(p.batchSize(first, inputs)), inputs-first)
		sizes, first = append(sizes, int(n)), first+n
		p.learnFromResult(&api.Task{State: record.Succeeded, Attempt: 1, InputCount: n,
			Took: int64(n) * int64(each), LargeResult: &api.Manifest{Size: n * resultBytes}}, int(n))
	}
	return sizes
}

func TestQuickInputsMakeFewBatchesForEverySlot(t *testing.T) {
	for _, inputs := range []uint64{100, 10_000, 1_000_000} {
		sizes := batchSizes(inputs, time.Microsecond, 8)
		if first := sizes[:testSlots]; slices.Max(first) != 1 {
			t.Errorf("%d inputs begin with batches of %v", inputs, first)
		}
		if batches := len(sizes) - testSlots; batches < testSlots || batches > 20 {
			t.Errorf("%d inputs make the batches %v", inputs, sizes)
		}
	}
}

func TestSlowInputsSpreadOverAllSlots(t *testing.T) {
	before := 0
	for i, n := range batchSizes(100_000, 2*mapjob.YieldTime, 8) {
		if n > 1 && n > before/(slowShares*testSlots) {
			t.Fatalf("batch %d has %d inputs, after only %d", i, n, before)
		}
		before += n
	}
}

func TestBatchesOfLargeResultsNeedNoYield(t *testing.T) {
	for resultBytes, want := range map[uint64]int{100_000: mapjob.YieldBytes / 2 / 100_000, 5 << 20: 1} {
		if got := slices.Max(batchSizes(10_000, time.Millisecond, resultBytes)); got != want {
			t.Errorf("results of %d bytes make batches of %d, want %d", resultBytes, got, want)
		}
	}
}
