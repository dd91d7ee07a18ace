package codec

import (
	"encoding/binary"
	"reflect"
	"testing"
	"unsafe"
)

// The tracker decodes each key of a changed piece with a call of its own.
func TestDecodeFlatAllocatesNothing(t *testing.T) {
	pl, data, got := PlanOfReflect(reflect.TypeFor[int]()), binary.AppendVarint(nil, -300), 0
	allocations := testing.AllocsPerRun(10, func() {
		r := Reader{Data: data}
		r.DecodeFlat(pl, unsafe.Pointer(&got), 1, Limits{})
	})
	if got != -300 || allocations != 0 {
		t.Errorf("got %d with %v allocations, want -300 with none", got, allocations)
	}
}
