package value

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"unsafe"
)

// This file avoids encoding a large slice of numbers again when a task sends it many times.
//
// The encoding of a slice of bytes or floats is a header and then its memory. The header depends
// only on the type and the length. So a comparison with the last encoding decides exactly whether a
// slice is part of a broadcast, and otherwise one copy makes the new encoding.

// minNumbersBytes is the size from which a slice is worth the comparison.
const minNumbersBytes = 1 << 10

var isLittleEndian = binary.NativeEndian.Uint16([]byte{1, 0}) == 1

// NumbersMemory returns the memory of a large slice whose encoding ends with that memory. It
// returns nil for any other value.
func NumbersMemory(v any) (memory []byte) {
	switch list := v.(type) {
	case []byte:
		memory = list
	case []float32:
		memory = memoryOf(list)
	case []float64:
		memory = memoryOf(list)
	case []complex64:
		memory = memoryOf(list)
	case []complex128:
		memory = memoryOf(list)
	}
	if len(memory) < minNumbersBytes || !isLittleEndian {
		return nil
	}
	return memory
}

func memoryOf[T any](list []T) []byte {
	var element T
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(list))), len(list)*int(unsafe.Sizeof(element)))
}

// NumbersEncoding is the encoding of the value that was sent last. Only if that value is a large
// slice of numbers can Is and Overwrite succeed. The zero NumbersEncoding matches no value.
type NumbersEncoding struct {
	Bytes []byte
	typ   reflect.Type // nil unless the value has NumbersMemory
	size  int          // of that memory
}

// NumbersEncodingOf combines a value with its encoding.
func NumbersEncodingOf(v any, encoded []byte) NumbersEncoding {
	if memory := NumbersMemory(v); memory != nil {
		return NumbersEncoding{Bytes: encoded, typ: reflect.TypeOf(v), size: len(memory)}
	}
	return NumbersEncoding{Bytes: encoded}
}

// hasHeaderOf reports whether v is a large slice of numbers with the type and length of e's value,
// so that both encodings have the same header.
func (e NumbersEncoding) hasHeaderOf(v any) bool {
	return e.typ != nil && reflect.TypeOf(v) == e.typ && len(NumbersMemory(v)) == e.size
}

// Is reports whether e is certainly the encoding of a value.
func (e NumbersEncoding) Is(v any) bool {
	return e.hasHeaderOf(v) && bytes.HasSuffix(e.Bytes, NumbersMemory(v))
}

// Overwrite turns e into the encoding of a value, and reports whether that was possible.
func (e NumbersEncoding) Overwrite(v any) bool {
	if !e.hasHeaderOf(v) {
		return false
	}
	copy(e.Bytes[len(e.Bytes)-e.size:], NumbersMemory(v))
	return true
}
