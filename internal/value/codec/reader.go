package codec

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Reader reads encoded bytes. Its methods panic with a *CorruptError, which RecoverError turns into
// an error.
type Reader struct {
	Data   []byte
	Offset int
}

// Fail panics with a *CorruptError for the current offset.
func (r *Reader) Fail(format string, args ...any) {
	panic(&CorruptError{Offset: r.Offset, Reason: fmt.Sprintf(format, args...)})
}

// Remaining returns the number of unread bytes.
func (r *Reader) Remaining() int { return len(r.Data) - r.Offset }

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if r.Offset >= len(r.Data) {
		r.Fail("it ends too early")
	}
	r.Offset++
	return r.Data[r.Offset-1]
}

// Bool reads a byte that must be 0 or 1.
func (r *Reader) Bool() bool {
	b := r.Byte()
	if b > 1 {
		r.Fail("a bool is neither 0 nor 1")
	}
	return b == 1
}

// Uint reads an unsigned varint.
func (r *Reader) Uint() uint64 {
	n, size := binary.Uvarint(r.Data[r.Offset:])
	if size <= 0 {
		r.Fail("bad integer")
	}
	r.Offset += size
	return n
}

// Varint reads a signed varint.
func (r *Reader) Varint() int64 {
	n, size := binary.Varint(r.Data[r.Offset:])
	if size <= 0 {
		r.Fail("bad integer")
	}
	r.Offset += size
	return n
}

// Int reads a number that is not negative and fits an int.
func (r *Reader) Int() int {
	n := r.Uint()
	if n > math.MaxInt {
		r.Fail("integer out of range")
	}
	return int(n)
}

// Count reads the number of elements that follow, each of which takes at least size bytes.
func (r *Reader) Count(size int) int {
	n := r.Int()
	if size > 0 && n > r.Remaining()/size {
		r.Fail("%d elements do not fit in %d bytes", n, r.Remaining())
	}
	return n
}

// Float reads a number of the kind Float32 or Float64.
func (r *Reader) Float(k Kind) float64 {
	if k == Float32 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(r.Bytes(4))))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(r.Bytes(8)))
}

// Bytes reads n bytes. The result shares the memory of Data.
func (r *Reader) Bytes(n int) []byte {
	if n > r.Remaining() {
		r.Fail("it ends too early")
	}
	r.Offset += n
	return r.Data[r.Offset-n : r.Offset : r.Offset]
}

// Text reads a length, and a string of that length.
func (r *Reader) Text() string { return string(r.Bytes(r.Count(1))) }
