package track

import (
	"runtime"
	"slices"
	"testing"
	"unsafe"
)

func TestEachPartIsHashedOnce(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(maxHashers))
	for _, n := range []int{0, 1, partsPerTurn + 1, 2*partsPerHasher - 1, 2 * partsPerHasher, 100*partsPerHasher + 3} {
		got, want := make([]uint64, n), make([]uint64, n)
		hash := func(h *memoryHash, i int) uint64 {
			h.add(unsafe.Pointer(&i), unsafe.Sizeof(i))
			return h.takeSum()
		}
		for i := range n {
			want[i] = hash(new(memoryHash), i)
		}
		new(memoryHash).hashInParallel(n, func(h *memoryHash, i int) { got[i] += hash(h, i) })
		if !slices.Equal(got, want) {
			t.Errorf("%d parts have other hashes than in a loop", n)
		}
	}
}
