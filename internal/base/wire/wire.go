// Package wire implements the binary encoding of farm's log entries and state records. It
// consists of varints and length-prefixed bytes. Each value has exactly one encoding. A
// Reader accepts untrusted input: it never panics, never allocates more than the size of
// its input, and keeps the first error.
package wire

import (
	"encoding/binary"
	"errors"
)

// ErrCorrupt is returned for input that the functions of this package cannot have written:
// it is truncated, too long, or contains a number that is not canonical.
var ErrCorrupt = errors.New("wire: corrupt encoding")

// AppendUint appends v as an unsigned varint.
func AppendUint(b []byte, v uint64) []byte { return binary.AppendUvarint(b, v) }

// AppendInt appends v as a zig-zag varint.
func AppendInt(b []byte, v int64) []byte { return binary.AppendVarint(b, v) }

// AppendBool appends one byte, 0 or 1.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// AppendString appends the length of s and s.
func AppendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// AppendBytes appends the length of p and p. Nil and empty slices have the same encoding.
func AppendBytes(b, p []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(p))), p...)
}

// Reader decodes the output of the Append functions. After the first error, each method
// returns a zero value. So a decoder can check Err or Done once at the end. A Reader is not
// safe for concurrent use. The zero Reader is empty.
type Reader struct {
	b   []byte
	err error
}

// NewReader returns a Reader of b. The results of Bytes refer to b, so b must not change
// while they are in use.
func NewReader(b []byte) *Reader { return &Reader{b: b} }

func (r *Reader) fail() {
	r.err, r.b = ErrCorrupt, nil
}

// Uint reads an unsigned varint.
func (r *Reader) Uint() uint64 {
	v, n := binary.Uvarint(r.b)
	// A last byte of 0 means that a shorter encoding exists, so this one is not canonical.
	if n <= 0 || (n > 1 && r.b[n-1] == 0) {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

// Int reads a zig-zag varint.
func (r *Reader) Int() int64 {
	u := r.Uint()
	v := int64(u >> 1)
	if u&1 != 0 {
		v = ^v
	}
	return v
}

// Bool reads one byte that must be 0 or 1.
func (r *Reader) Bool() bool {
	c := r.Byte()
	if c > 1 {
		r.fail()
	}
	return c == 1
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if len(r.b) == 0 {
		r.fail()
		return 0
	}
	c := r.b[0]
	r.b = r.b[1:]
	return c
}

// Bytes reads a length and that many bytes. The result refers to the input. It is nil if
// the length is 0.
func (r *Reader) Bytes() []byte {
	n := r.Uint()
	if n > uint64(len(r.b)) {
		r.fail()
		return nil
	}
	if n == 0 {
		return nil
	}
	p := r.b[:n:n]
	r.b = r.b[n:]
	return p
}

// Fixed reads n bytes. The result refers to the input. After an error, it returns n zero
// bytes if n is at most maxFixed, and nil otherwise.
func (r *Reader) Fixed(n int) []byte {
	if n > len(r.b) {
		r.fail()
		if n > maxFixed {
			return nil
		}
		return make([]byte, n)
	}
	p := r.b[:n:n]
	r.b = r.b[n:]
	return p
}

// maxFixed is the largest n for which Fixed returns bytes after an error.
const maxFixed = 64

// String reads a length and that many bytes as a string.
func (r *Reader) String() string { return string(r.Bytes()) }

// Count reads the number of elements that follow. Each element has at least one byte, so a
// number larger than the rest of the input is an error. So callers can allocate that many
// elements.
func (r *Reader) Count() int {
	n := r.Uint()
	if n > uint64(len(r.b)) {
		r.fail()
		return 0
	}
	return int(n)
}

// Rest returns the unread input.
func (r *Reader) Rest() []byte { return r.b }

// Err returns the first error.
func (r *Reader) Err() error { return r.err }

// Done returns the first error, or ErrCorrupt if there is unread input.
func (r *Reader) Done() error {
	if r.err == nil && len(r.b) != 0 {
		r.fail()
	}
	return r.err
}
