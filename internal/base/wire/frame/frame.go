// Package frame has the messages between a worker and the processes of cells and programs. A frame
// consists of its length without this field (4 bytes, little endian), a type byte, and a body in
// the encoding of package wire.
//
// Programs contain this package, and run on later workers. So the encoding never changes.
package frame

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Sizes in bytes.
const (
	MaxBytes      = 1<<31 - 1 // the largest frame; a namespace has at most half of it
	ReadAhead     = 4 << 10   // what one read should request, enough for most frames
	MaxKeptBuffer = 64 << 10  // the largest buffer that is reused for the next frame

	HeaderBytes = 5       // the length and the type
	firstRead   = 1 << 20 // allocated before more than the header has arrived
)

// ErrInvalid is the error for a frame that breaks the protocol.
var ErrInvalid = errors.New("invalid frame")

// Start appends the header of a frame to b. End sets its length.
func Start(b []byte, frameType byte) []byte { return append(b, 0, 0, 0, 0, frameType) }

// End sets the length of the frame that b contains.
func End(b []byte) ([]byte, error) {
	// The length counts the type byte and the body.
	n := len(b) - HeaderBytes + 1
	if n > MaxBytes {
		return nil, fmt.Errorf("%w: %d bytes", ErrInvalid, n)
	}
	binary.LittleEndian.PutUint32(b, uint32(n))
	return b, nil
}

// Read reads a frame of at most limit bytes. The caller owns the body. An invalid
// length gives an error that wraps ErrInvalid.
func Read(r io.Reader, limit uint32) (frameType byte, body []byte, err error) {
	return ReadWith(r, limit, func(int) ([]byte, error) { return nil, nil })
}

// ReadWith is like Read, but calls reserve with the length of the body before it reads the body.
// reserve returns a buffer of that length, or nil for one that grows as the bytes arrive.
func ReadWith(r io.Reader, limit uint32, reserve func(n int) ([]byte, error)) (frameType byte, body []byte, err error) {
	var head [HeaderBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	n := binary.LittleEndian.Uint32(head[:])
	if n == 0 || n > limit {
		return 0, nil, fmt.Errorf("%w: %d bytes", ErrInvalid, n)
	}
	length := int(n - 1) // without the type byte
	if body, err = reserve(length); err != nil {
		return 0, nil, err
	}
	if body == nil {
		body = make([]byte, min(length, firstRead))
	}
	if _, err := io.ReadFull(r, body); err != nil {
		return 0, nil, err
	}
	// Double the buffer only as bytes arrive, so that a false length cannot take much memory.
	for len(body) < length {
		received := len(body)
		body = slices.Grow(body, min(length-received, received))
		body = body[:min(length, cap(body))]
		if _, err := io.ReadFull(r, body[received:]); err != nil {
			return 0, nil, err
		}
	}
	return head[HeaderBytes-1], body, nil
}

// ReadTrusted is like Read for a process that trusts its worker. The body uses buf if that has a
// similar size. Otherwise it gets some spare capacity, so that it can serve as buf for a slightly
// larger frame.
func ReadTrusted(r io.Reader, buf []byte) (frameType byte, body []byte, err error) {
	return ReadWith(r, MaxBytes, func(n int) ([]byte, error) {
		if n <= cap(buf) && n >= cap(buf)/4 {
			return buf[:n], nil
		}
		return make([]byte, n, n+min(n/16, ReadAhead)), nil
	})
}
