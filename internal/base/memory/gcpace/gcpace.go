// Package gcpace sets the pace of the garbage collector, and measures the memory that a process
// holds (see [Gauge]).
//
// Nodes, and the child processes that run cells, allocate a lot of short-lived memory and
// keep little of it. By default, Go collects garbage each time the heap has doubled, so a
// process with a small heap collects all the time. This package lets a small heap grow by
// more before a collection. AdjustEachCycle does that after each collection, and Adjust once a
// second.
package gcpace

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// Bytes of garbage that a process can accumulate between collections.
const (
	NodeGarbage  = 96 << 20
	ChildGarbage = 48 << 20 // less, because a node has many child processes
)

const (
	maxPercent    = 300 // maximum of GOGC: garbage as a percentage of the live heap
	minPercent    = 100 // minimum of GOGC, for large heaps; it is Go's default
	checkInterval = time.Second
	idleBytes     = 1 << 20  // an idle process allocates less than this between two checks
	idleChecks    = 5        // idle checks in a row before memory is returned to the system
	minFreeable   = 16 << 20 // bytes allocated since memory was last returned, below which returning it again is useless
)

// Setting is the entry for the environment of a process that will call AdjustEachCycle. Without it,
// the process collects garbage while it initializes its packages.
var Setting = fmt.Sprint("GOGC=", maxPercent)

// AdjustEachCycle sets GOGC after each collection, based on the live heap. It costs nothing
// between collections. A memory limit still applies: near it, Go collects earlier.
func AdjustEachCycle(garbageBytes uint64) {
	debug.SetGCPercent(maxPercent)
	pacer := &cyclePacer{sample: newSamples(), garbage: garbageBytes, percent: maxPercent}
	runtime.SetFinalizer(&sentinel{pacer}, (*sentinel).collected)
}

// firstPercent is GOGC until the first collection after DelayFirst, which then comes at a heap of
// 16 MiB.
const firstPercent = 400

// DelayFirst lets a short command end without a collection. Afterwards the pace is the usual one,
// unless the process has set another. It does nothing if the environment sets GOGC.
func DelayFirst() {
	if os.Getenv("GOGC") != "" {
		return
	}
	usual := debug.SetGCPercent(firstPercent)
	runtime.SetFinalizer(&sentinel{}, func(*sentinel) {
		// Restore the usual pace. If the process has set its own meanwhile, put that back instead.
		if current := debug.SetGCPercent(usual); current != firstPercent {
			debug.SetGCPercent(current)
		}
	})
}

// cyclePacer is the state of AdjustEachCycle, which one collection passes to the next.
type cyclePacer struct {
	sample  []metrics.Sample
	garbage uint64
	percent int
}

// sentinel is an unreachable object. Its finalizer runs after the next collection.
type sentinel struct{ pacer *cyclePacer }

// collected adjusts GOGC, and sets itself as the finalizer for the next collection.
func (s *sentinel) collected() {
	metrics.Read(s.pacer.sample)
	live := s.pacer.sample[0].Value.Uint64()
	if percent := newPercent(s.pacer.percent, s.pacer.garbage, live); percent > 0 {
		s.pacer.percent = percent
		debug.SetGCPercent(percent)
	}
	runtime.SetFinalizer(s, (*sentinel).collected)
}

// Adjust sets GOGC once a second, like AdjustEachCycle, until ctx ends. It also returns
// memory to the system when the process has been idle for some seconds. It does nothing if
// the environment sets GOGC or GOMEMLIMIT.
func Adjust(ctx context.Context, garbageBytes uint64) {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	pacer := tickPacer{garbage: garbageBytes}
	sample := newSamples()
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		metrics.Read(sample)
		live, allocated := sample[0].Value.Uint64(), sample[1].Value.Uint64()
		percent, free := pacer.check(live, allocated)
		if percent > 0 {
			debug.SetGCPercent(percent)
		}
		if free {
			debug.FreeOSMemory()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// newSamples returns the metrics for the live heap and for the total of allocated bytes.
func newSamples() []metrics.Sample {
	return []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
}

// newPercent returns the value of GOGC for a live heap of the given size. It returns 0 if the
// current value is within a tenth of the wanted one, except that minPercent is always set exactly.
func newPercent(current int, garbageBytes, live uint64) int {
	want := maxPercent
	if live > 0 {
		want = int(min(max(100*garbageBytes/live, minPercent), maxPercent))
	}
	if want != current && (want < current*9/10 || want > current*11/10 || want == minPercent) {
		return want
	}
	return 0
}

// tickPacer is the state of Adjust, and makes its decisions.
type tickPacer struct {
	garbage         uint64
	percent         int
	allocatedBefore uint64 // total bytes allocated at the last check
	allocatedAtFree uint64 // total bytes allocated when memory was last returned to the system
	idle            int    // number of idle checks in a row
}

// check takes the size of the live heap and the total of allocated bytes. It returns the
// new value of GOGC, or 0 to keep it, and whether to return memory to the system.
func (p *tickPacer) check(live, allocated uint64) (percent int, free bool) {
	percent = newPercent(p.percent, p.garbage, live)
	if percent > 0 {
		p.percent = percent
	}
	if allocated-p.allocatedBefore < idleBytes {
		p.idle++
	} else {
		p.idle = 0
	}
	p.allocatedBefore = allocated
	if p.idle == idleChecks && allocated-p.allocatedAtFree > minFreeable {
		p.allocatedAtFree = allocated
		free = true
	}
	return percent, free
}
