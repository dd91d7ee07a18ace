package value

import (
	"reflect"
	"testing"
	"unsafe"
)

func TestEachBitChangesTheHash(t *testing.T) {
	memory := make([]byte, 1500)
	var spans []span
	rest := memory
	for _, n := range []int{5, longSpanBytes, 130, 1000, 109} {
		spans = append(spans, span{addr: unsafe.Pointer(&rest[0]), plan: planOfReflect(reflect.TypeFor[byte]()), count: n})
		rest = rest[n:]
	}
	seen := map[uint64]bool{hashSpans(spans): true}
	for bit := range 8 * len(memory) {
		memory[bit/8] ^= 1 << (bit % 8)
		seen[hashSpans(spans)] = true
		memory[bit/8] = 0
	}
	if want := 8*len(memory) + 1; len(seen) != want {
		t.Errorf("%d contents have %d hashes", want, len(seen))
	}
}
