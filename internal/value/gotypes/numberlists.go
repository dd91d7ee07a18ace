package gotypes

import (
	"encoding/binary"
	"reflect"
	"unsafe"

	"farm/internal/value/codec"
)

// isPlainList reports whether a type consists of nested slices around numbers or bools, or around
// arrays of these. It has no pointers and no interfaces.
func isPlainList(rt reflect.Type) bool {
	if rt.Kind() != reflect.Slice {
		return false
	}
	for rt.Kind() == reflect.Slice {
		rt = rt.Elem()
	}
	hasMemory := rt.Size() > 0
	for rt.Kind() == reflect.Array {
		rt = rt.Elem()
	}
	isNumberOrBool := rt.Kind() <= reflect.Complex128
	return hasMemory && isNumberOrBool
}

// listFiller is the fast path of the function Numbers for nested slices of numbers. Floats and
// bytes are stored as they lie in memory, so their rows need no copy.
type listFiller struct {
	// remaining is the number of stored bytes that fill may still copy. They run out only if many
	// rows share their memory. Copies of such rows could fill the machine's memory, so Numbers then
	// uses Decode, which keeps them shared.
	remaining int
}

// fill sets a slice to a part of the same structure. It reports false if f.remaining has run out.
func (f *listFiller) fill(p part, to reflect.Value) bool {
	if p.isNil() {
		return true
	}
	first, n := p.span()
	elem := to.Type().Elem()
	isLittleEndian := binary.NativeEndian.Uint16([]byte{1, 0}) == 1
	if n > 0 && first.desc().Fixed && isLittleEndian { // the row can share the memory of the unit
		stored := p.Data[first.start:first.end(n)]
		to.Set(reflect.SliceAt(elem, unsafe.Pointer(&stored[0]), n))
		return true
	}
	f.remaining -= n * first.desc().MinSize
	if f.remaining < 0 {
		return false
	}
	to.Grow(n)
	to.SetLen(n)
	if n > 0 && elem.Kind() != reflect.Slice {
		decodeConsecutive(first, n, codec.PlanOfReflect(elem), to.Index(0))
		return true
	}
	for i, row := range first.consecutive(n) {
		if !f.fill(row, to.Index(i)) {
			return false
		}
	}
	return true
}
