package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/internal/base/memory"
	"farm/internal/base/memory/headroom"
	"farm/internal/work/resources"
	"farm/internal/work/resources/offer"
)

// This file keeps a node or worker below the memory that its process may use. It sets the limit of
// Go's garbage collector, and refuses large values that would not fit. "ulimit -d" needs extra
// care, because it counts all mapped memory, including the gaps: the free parts of Go's heap.

// leastNodeMemory is the memory in bytes with which a node survives a full memory budget of waiting
// tasks. A node with less can serve small farms, so it still starts.
const leastNodeMemory = 512 << 20

func ownMemoryFlag(bytes *int64) cli.Flag {
	return &cli.GenericFlag{
		Name:  "own-memory",
		Usage: "fit waiting tasks, namespaces and buffers into `SIZE` of memory, apart from --memory (default: what this process may use)",
		Value: cmdline.Setter(func(text string) (err error) {
			if *bytes, err = resources.ParseSize(text); err != nil {
				return fmt.Errorf("is not valid: %w", err)
			}
			if *bytes < leastNodeMemory {
				return fmt.Errorf("must be at least %s", resources.FormatSize(leastNodeMemory))
			}
			return nil
		}),
	}
}

func warnOfLittleMemory(log *slog.Logger) {
	if machine := offer.Enforced(); machine.Memory > 0 && machine.Memory < leastNodeMemory {
		log.Warn("a large backlog can end this node: give it more memory", "found", machine.String(), "minimum", resources.FormatSize(leastNodeMemory))
	}
}

// leastHeapLimit prevents constant collections in a node that has been granted very little memory.
const leastHeapLimit = 64 << 20

// limitHeap makes the process collect garbage before it has used all its memory. Go would let the
// heap double regardless. Under ulimit -d the limit depends on the number of threads, so a
// goroutine updates it until ctx ends.
func limitHeap(ctx context.Context, machine offer.Machine) {
	if machine.Memory == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if machine.MemorySource != "ulimit -d" {
		debug.SetMemoryLimit(heapLimit(machine))
		return
	}
	debug.SetMemoryLimit(mappedHeapLimit(machine))
	go func() {
		for tick := time.Tick(time.Second); ; {
			select {
			case <-tick:
				debug.SetMemoryLimit(mappedHeapLimit(machine))
			case <-ctx.Done():
				return
			}
		}
	}()
}

// mappedHeapLimit is heapLimit under ulimit -d, which also counts memory that Go does not manage:
// the variables of the program, and with cgo a stack of usually 8 MiB for each thread. On a small
// node that memory would use up the reserve of heapLimit, so a quarter of the rest stays free too.
func mappedHeapLimit(machine offer.Machine) int64 {
	unmanaged := mappedBytes() - runtimeBytes("total")
	available := machine.Memory - unmanaged
	return max(min(heapLimit(machine), available/4*3), leastHeapLimit)
}

// heapLimit leaves a third of the memory for gaps in the heap, and for allocations during a
// collection.
func heapLimit(machine offer.Machine) int64 { return max(machine.Memory/3*2, leastHeapLimit) }

// refuseLargeValues makes the node refuse values for which the system could end it. A soft limit
// such as GOMEMLIMIT refuses nothing.
func refuseLargeValues() {
	machine := offer.Enforced()
	if machine.Memory == 0 {
		return
	}
	limits := memoryLimits{heap: heapLimit(machine), source: machine.MemorySource}
	if strings.HasPrefix(machine.MemorySource, "ulimit") {
		limits.mapped = machine.Memory
	}
	headroom.SetCheck(limits.check)
}

// memoryLimits decide about the large allocations of a node. They are in bytes.
type memoryLimits struct {
	heap   int64  // of all objects
	mapped int64  // of the mapped memory, which ulimit counts even if it is free; 0 without such a limit
	source string // names the setting from which they follow
}

// check refuses an allocation unless it fits into the heap twice, because unchecked small
// allocations accompany a large one.
func (l memoryLimits) check(size int64) *headroom.Error {
	// A block above 1/widePart of the mapped memory is wide. A collection comes first, so that the
	// block can reuse the place of garbage.
	const widePart = 64
	l.heap += memory.Borrowed() // a temporary rise of the limit; l is a copy
	isWide := l.mapped > 0 && size > l.mapped/widePart
	overfillsHeap := heapBytes("objects")+2*size > l.heap
	if isWide || overfillsHeap || !l.canPlace(size) {
		runtime.GC()
	}
	if needed := heapBytes("objects") + 2*size; needed > l.heap {
		reason := fmt.Sprintf("for %d MiB of values and its other work it would need more than %d MiB, but its limit (%s) leaves it %d MiB",
			size>>20, needed>>20, l.source, l.heap>>20)
		return &headroom.Error{Reason: reason, Missing: needed - l.heap}
	}
	if !l.canPlace(size) {
		reason := fmt.Sprintf("its ulimit of %d MiB leaves no room for %d MiB in one piece", l.mapped>>20, size>>20)
		// Missing is the amount by which the gaps must grow until the block fits into one of them.
		return &headroom.Error{Reason: reason, Missing: gapDivisor*size - gapBytes()}
	}
	return nil
}

// canPlace reports whether a block fits below the limit of mapped memory. Go never unmaps its heap,
// and does not show the sizes of the gaps in it. So the block must fit behind the heap, or be a
// small part of all gaps. 1/reservePart of the limit stays free, for a block that was expected to
// find a gap but does not.
func (l memoryLimits) canPlace(size int64) bool {
	const reservePart = 8
	if l.mapped == 0 || size <= gapBytes()/gapDivisor {
		return true
	}
	return mappedBytes()+size <= l.mapped-l.mapped/reservePart
}

// gapDivisor estimates the largest gap in the heap: a block probably finds a gap if it is at most
// the total size of all gaps divided by gapDivisor.
const gapDivisor = 5

// gapBytes returns the total size of the gaps in the heap.
func gapBytes() int64 { return heapBytes("free") + heapBytes("released") }

// heapBytes returns the size of a class of the heap. The class "objects" includes garbage.
func heapBytes(class string) int64 { return runtimeBytes("heap/" + class) }

// runtimeBytes returns the size of a class of the memory that Go manages.
func runtimeBytes(class string) int64 {
	sample := []metrics.Sample{{Name: "/memory/classes/" + class + ":bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// mappedBytes returns the memory that counts for ulimit -d.
func mappedBytes() int64 {
	status, _ := os.ReadFile("/proc/self/status") // /proc exists, because the limit was read there
	_, rest, _ := strings.Cut(string(status), "VmData:")
	var kib int64
	_, _ = fmt.Sscan(rest, &kib)
	return kib << 10
}
