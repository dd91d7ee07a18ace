package gcpace

import (
	"runtime"
	"runtime/debug"
)

// A loop can store its variables only every few rounds. Between two such stores, a process keeps
// its changes for many tasks without encoding them. If memory is short, the worker asks it to
// collect after a task. The process then returns two kinds of garbage:
//
//   - Unreachable objects, which Go would keep until the heap has doubled.
//   - Objects that the variables had at the last encoding. The records with which the process finds
//     changes still refer to them: after "u = next", they keep the old u alive. Dropping the
//     records frees these objects, but the next store must then encode everything.

// keptChanges is the part of a Gauge for such a process.
type keptChanges struct {
	forget              func() // drops the records; nil unless the present task has kept its changes
	hasForgotten        bool   // forget has been called since the last encoding
	allocatedAtEncoding int64  // allocated bytes at the end of the last phase Loading or Storing

	// These phases have begun since the last Collect or Tidy. A measurement during a load can
	// include the last namespace of the process, and one after a store the buffers of the encoder.
	hasLoaded, hasStored bool
}

// leavePhase records that the variables equal their encoding, if the process has just loaded or
// stored them.
func (g *Gauge) leavePhase(allocated int64) {
	if g.phase != Running {
		g.unencoded.allocatedAtEncoding = allocated
		g.unencoded.hasForgotten = false
	}
}

// Keep records that a task has left its changes unencoded. forget drops the records that find
// changes. Keep accepts a nil Gauge.
func (g *Gauge) Keep(forget func()) {
	if g != nil {
		g.unencoded.forget = forget
	}
}

// Collect measures the process exactly and returns its garbage, unless it has hardly more memory
// than at its last measurement, and that includes no leftovers of a load or a store. It does
// nothing unless the task has called Keep.
func (g *Gauge) Collect() {
	const toleratedPart, toleratedBytes = 16, 1 << 20 // growth by a sixteenth plus 1 MiB is ignored
	if g == nil || g.unencoded.forget == nil {
		return
	}
	usage := g.read()
	hasGrown := usage.retained > g.measured+g.Held()/toleratedPart+toleratedBytes
	if !hasGrown && !g.unencoded.hasLoaded && !g.unencoded.hasStored {
		return
	}
	if g.unencoded.hasStored {
		runtime.GC() // the buffers are in a sync.Pool, so they survive one collection
	}
	g.unencoded.hasLoaded, g.unencoded.hasStored = false, false
	g.measureExactly()
	tolerated := g.storedBytes/toleratedPart + toleratedBytes
	// The stored form and the values together need about twice the stored size.
	mayHaveOldObjects := g.Held() > 2*(g.storedBytes+tolerated) && usage.allocated-g.unencoded.allocatedAtEncoding > tolerated
	if mayHaveOldObjects && !g.unencoded.hasForgotten {
		g.unencoded.forget()
		g.unencoded.hasForgotten = true
		g.measureExactly()
	}
}

// measureExactly returns all garbage to the system, and measures what remains.
func (g *Gauge) measureExactly() {
	debug.FreeOSMemory()
	g.measured = g.read().inUse
}
