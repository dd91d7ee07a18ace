package gcpace

import (
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// minTrimBytes is the garbage in bytes that is worth a collection.
const minTrimBytes = 8 << 20

// Trimmer keeps the garbage of a process within a limit that changes from moment to moment. The
// zero value is ready, and is safe for concurrent use.
type Trimmer struct {
	mu              sync.Mutex
	allocatedAtTrim int64 // at the last collection
	peakLive        int64 // since then
}

// Trim returns the garbage to the system if the process has more than limit bytes. live is the
// memory that the caller knows to be in use. Trim collects only if there can be enough garbage:
// from new allocations, or because live has fallen.
func (t *Trimmer) Trim(limit, live int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	samples := [...]metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(samples[:])
	total, released := samples[0].Value.Uint64(), samples[1].Value.Uint64()
	retained := int64(total - released)
	allocated := int64(samples[2].Value.Uint64())
	t.peakLive = max(t.peakLive, live)
	possibleGarbage := (allocated - t.allocatedAtTrim) + (t.peakLive - live)
	if retained > limit && possibleGarbage >= minTrimBytes {
		debug.FreeOSMemory()
		t.allocatedAtTrim, t.peakLive = allocated, live
	}
}
