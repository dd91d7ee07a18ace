package codec

import (
	"slices"
	"unsafe"

	"farm/internal/base/memory/headroom"
)

// Nodes convert values, and must survive a value that is too large for them. So the lists and
// buffers whose size depends on the value grow through these functions. In a node they can panic
// with a *headroom.Error.

// spareBytes is the capacity that a large buffer keeps for the short, unchecked appends between two
// calls of GrowBuffer.
const spareBytes = 64 << 10

// Grow is like slices.Grow, but first checks that the node has the memory.
func Grow[T any](list []T, n int) []T {
	if n <= cap(list)-len(list) {
		return list
	}
	count := max(len(list)+n, cap(list)+cap(list)/4) // as append does
	size := int64(count) * int64(unsafe.Sizeof(list[0]))
	if err := headroom.Use(size, func() { list = slices.Grow(list, n) }); err != nil {
		panic(err)
	}
	return list
}

// GrowTwice doubles the capacity of a full list. Unlike growIfFull, it first checks that the node
// has the memory.
func GrowTwice[T any](list []T) []T {
	if len(list) < cap(list) {
		return list
	}
	return Grow(list, max(len(list), 4))
}

// growIfFull doubles the capacity of a full list. append adds only a quarter to a long list, and so
// leaves four times its size as garbage.
func growIfFull[T any](list []T) []T {
	if len(list) < cap(list) {
		return list
	}
	return slices.Grow(list, max(len(list), 1))
}

// GrowBuffer prepares a buffer for n more bytes. It returns a small buffer unchanged, because
// append can safely grow that.
func GrowBuffer(b []byte, n int) []byte {
	if len(b)+n < headroom.LargeBytes {
		return b
	}
	return Grow(b, n+spareBytes)
}

// AppendBytes appends bytes of any length.
func AppendBytes(b, more []byte) []byte { return append(GrowBuffer(b, len(more)), more...) }

// NeedMemory panics with a *headroom.Error unless the node can afford the given number of bytes.
// Call it before a large allocation that does not use Grow.
func NeedMemory(size int) {
	if err := headroom.Check(int64(size)); err != nil {
		panic(err)
	}
}
