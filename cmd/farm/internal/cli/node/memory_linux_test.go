package node

import (
	"math"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/base/memory"
	"farm/internal/base/memory/headroom"
	"farm/internal/work/resources/offer"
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

// Under ulimit, a block that is larger than all gaps must fit behind the mapped memory, however
// small the heap is.
func TestBlocksFitBelowTheUlimit(t *testing.T) {
	mapped := mappedBytes()
	for factor, fits := range map[int64]bool{0: true, 2: false, 8: true} {
		limits := memoryLimits{heap: math.MaxInt64, mapped: factor * mapped}
		if err := limits.check(mapped); (err == nil) != fits {
			t.Errorf("with a limit of %d times the mapped memory: %v", factor, err)
		}
	}
}

// The stacks of new threads count for ulimit -d, so the heap must make space for them.
func TestHeapLimitFollowsOtherMappings(t *testing.T) {
	const memory, stacks = 4 << 30, 2 << 30
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	t.Setenv("GOMEMLIMIT", "")
	synctest.Test(t, func(t *testing.T) {
		limitHeap(t.Context(), offer.Machine{Memory: memory, MemorySource: "ulimit -d"})
		block, err := syscall.Mmap(-1, 0, stacks, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON|syscall.MAP_NORESERVE)
		if err != nil {
			t.Fatal(err)
		}
		defer syscall.Munmap(block)
		time.Sleep(2 * time.Second)
		if limit := debug.SetMemoryLimit(-1); limit > (memory-stacks)/4*3 {
			t.Errorf("the heap may have %d of the remaining %d MiB", limit>>20, (memory-stacks)>>20)
		}
	})
}

func TestRefusalNamesSizeLimitAndSetting(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 40))
	limits := memoryLimits{heap: 1 << 30, source: offer.OwnSource}
	err := limits.check(1 << 30)
	if err == nil || !strings.Contains(err.Reason, "for 1024 MiB of values") || !strings.Contains(err.Reason, "(--own-memory) leaves it 1024 MiB") {
		t.Errorf("the refusal is %v", err)
	}
	memory.Borrow(8 << 30)
	defer memory.Borrow(-8 << 30)
	if err := limits.check(1 << 30); err != nil {
		t.Errorf("with borrowed memory: %v", err)
	}
}
