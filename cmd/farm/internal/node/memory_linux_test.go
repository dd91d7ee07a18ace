package node

import (
	"math"
	"runtime/debug"
	"testing"

	"farm/internal/base/sys/headroom"
)

func TestSoftLimitsRefuseNothing(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(leastHeapLimit))
	defer headroom.SetCheck(nil)
	t.Setenv("SLURM_MEM_PER_NODE", "64")
	refuseLargeValues()
	if err := headroom.Check(leastHeapLimit); err != nil {
		t.Error(err)
	}
	if headroom.Check(1<<50) == nil {
		t.Error("a petabyte fits")
	}
}

// Under ulimit, a block that is larger than all gaps must fit behind the mapped memory, however small the heap is.
func TestBlocksFitBelowTheUlimit(t *testing.T) {
	mapped := mappedBytes()
	for factor, fits := range map[int64]bool{0: true, 2: false, 8: true} {
		limits := memoryLimits{heap: math.MaxInt64, mapped: factor * mapped}
		if err := limits.check(mapped); (err == nil) != fits {
			t.Errorf("with a limit of %d times the mapped memory: %v", factor, err)
		}
	}
}
