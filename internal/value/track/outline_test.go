package track

import (
	"testing"
	"unsafe"
)

func TestEachBitChangesTheHash(t *testing.T) {
	memory := make([]byte, 6500)
	var h memoryHash
	hash := func() uint64 {
		rest := memory
		for _, n := range []int{5, longMemoryBytes, 130, 1000} {
			h.add(unsafe.Pointer(&rest[0]), uintptr(n))
			rest = rest[n:]
		}
		for i := range rest { // more than collectedBytes
			h.add(unsafe.Pointer(&rest[i]), 1)
		}
		return h.takeSum()
	}
	seen := map[uint64]bool{hash(): true}
	for i := range memory {
		memory[i] ^= 1 << (i % 8)
		seen[hash()] = true
		memory[i] = 0
	}
	if want := len(memory) + 1; len(seen) != want {
		t.Errorf("%d contents have %d hashes", want, len(seen))
	}
}

// A new version of Go fails here until somebody has compared its maps with maplayout.go.
func TestMapLayoutIsKnown(t *testing.T) {
	if !readsMaps() {
		t.Fatalf("the memory of maps is read only for %v, so each step encodes all maps", mapVersions)
	}
	if !hasLayout(func(i int) (int8, struct{}) { return int8(i), struct{}{} }, 200) {
		t.Error("the layout of a set is wrong")
	}
	if !hasLayout(func(i int) (any, [16]int) { return i, [16]int{15: i} }, 9000) {
		t.Error("the layout of a map with several tables and the largest inline elements is wrong")
	}
}
