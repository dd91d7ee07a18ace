// Package numbers saves the encoding of large slices of numbers that a task sends again and again.
//
// The encoding of a slice of bytes or floats is a header and then its memory. The header depends only on the type
// and the length. So a comparison with the last encoding decides exactly whether a slice is part of a
// broadcast, and otherwise one copy makes the new encoding.
//
// Programs contain this package, so it can only use the standard library.
package numbers

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"unsafe"
)

// minBytes is the size from which a slice is worth this package.
const minBytes = 1 << 10

var isLittleEndian = binary.NativeEndian.Uint16([]byte{1, 0}) == 1

// Memory returns the memory of a large slice whose encoding ends with that memory. It returns nil for any other value.
func Memory(v any) (memory []byte) {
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
	if len(memory) < minBytes || !isLittleEndian {
		return nil
	}
	return memory
}

func memoryOf[T any](list []T) []byte {
	var element T
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(list))), len(list)*int(unsafe.Sizeof(element)))
}

// Encoding is an encoded value. The zero Encoding has none.
type Encoding struct {
	Bytes []byte
	typ   reflect.Type // nil unless the value has Memory
	size  int          // of that memory
}

// EncodingOf combines a value with its encoding.
func EncodingOf(v any, encoded []byte) Encoding {
	if memory := Memory(v); memory != nil {
		return Encoding{Bytes: encoded, typ: reflect.TypeOf(v), size: len(memory)}
	}
	return Encoding{Bytes: encoded}
}

// isLike reports whether a value has Memory and the header of e.
func (e Encoding) isLike(v any) bool {
	return e.typ != nil && reflect.TypeOf(v) == e.typ && len(Memory(v)) == e.size
}

// Is reports whether e is certainly the encoding of a value.
func (e Encoding) Is(v any) bool { return e.isLike(v) && bytes.HasSuffix(e.Bytes, Memory(v)) }

// Overwrite turns e into the encoding of a value, and reports whether that was possible.
func (e Encoding) Overwrite(v any) bool {
	if !e.isLike(v) {
		return false
	}
	copy(e.Bytes[len(e.Bytes)-e.size:], Memory(v))
	return true
}
