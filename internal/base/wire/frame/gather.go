package frame

import (
	"encoding/binary"
	"fmt"
	"slices"

	"farm/internal/base/wire"
)

// gatheredBytes is the size from which a Gather does not copy a byte slice.
const gatheredBytes = 4 << 10

// Gather builds a frame whose large byte slices stay where they are, until one system call writes
// all parts. A nil Gather copies them instead.
type Gather struct {
	gaps  []gap
	parts [][]byte
}

// gap is a place in the buffer of a frame, with the bytes that belong there.
type gap struct {
	at   int
	data []byte
}

// AppendBytes is like wire.AppendBytes. p must not change before the frame is written.
func (g *Gather) AppendBytes(b, p []byte) []byte {
	if g == nil || len(p) < gatheredBytes {
		return wire.AppendBytes(b, p)
	}
	b = wire.AppendUint(b, uint64(len(p)))
	g.gaps = append(g.gaps, gap{len(b), p})
	return b
}

// AppendBlobs is like the function AppendBlobs.
func (g *Gather) AppendBlobs(b []byte, list [][]byte) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	if g == nil { // growing step by step would copy the bytes several times
		size := 0
		for _, p := range list {
			size += binary.MaxVarintLen32 + len(p)
		}
		b = slices.Grow(b, size)
	}
	for _, p := range list {
		b = g.AppendBytes(b, p)
	}
	return b
}

// CopiedBytes returns an upper bound of the space that some byte slices take in the buffer of a
// Gather, which copies only the small ones.
func CopiedBytes(list [][]byte) (n int) {
	for _, p := range list {
		n += binary.MaxVarintLen32
		if len(p) < gatheredBytes {
			n += len(p)
		}
	}
	return n
}

// End is like the function End for the frame that begins at b[start]. It returns the parts of all
// of b, which are valid until Reset.
func (g *Gather) End(b []byte, start int) (parts [][]byte, err error) {
	n := len(b) - start - HeaderBytes + 1 // the length counts the type byte and the body
	from := 0
	for _, gap := range g.gaps {
		g.parts = append(g.parts, b[from:gap.at], gap.data)
		n += len(gap.data)
		from = gap.at
	}
	if n > MaxBytes {
		return nil, fmt.Errorf("%w: %d bytes", ErrInvalid, n)
	}
	binary.LittleEndian.PutUint32(b[start:], uint32(n))
	g.parts = append(g.parts, b[from:])
	return g.parts, nil
}

// Reset prepares the next frame, and lets go of the byte slices.
func (g *Gather) Reset() {
	clear(g.gaps)
	clear(g.parts)
	g.gaps, g.parts = g.gaps[:0], g.parts[:0]
}
