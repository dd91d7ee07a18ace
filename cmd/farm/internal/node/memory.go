package node

import (
	"os"
	"runtime/debug"

	"farm/internal/resources/offer"
)

// leastHeapLimit prevents constant collections in a node that has been granted very little memory.
const leastHeapLimit = 64 << 20

// limitHeap makes the process collect garbage before it has used all its memory. Go would let the heap double regardless.
// A third of the memory remains for gaps in the heap, and for allocations during a collection.
func limitHeap(m offer.Machine) {
	if m.Memory > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(max(m.Memory/3*2, leastHeapLimit))
	}
}
