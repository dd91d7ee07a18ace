package changes

import (
	"bytes"
	"slices"
)

// Edit replaces the bytes from the offset From up to the offset To.
type Edit struct {
	From, To int
	Bytes    []byte
}

// Patch turns a value, its base, into another value. Its edits are in ascending order and do not
// overlap. All offsets refer to the base.
type Patch []Edit

// Replace adds an edit that replaces the bytes old, which the base has at an offset, by the bytes
// now. It leaves out equal blocks at both ends, and adds nothing if all bytes are equal. The edit
// refers to the memory of now.
func (p *Patch) Replace(offset int, old, now []byte) {
	if bytes.Equal(old, now) {
		return
	}
	const step = 64
	for min(len(old), len(now)) >= step && bytes.Equal(old[:step], now[:step]) {
		offset, old, now = offset+step, old[step:], now[step:]
	}
	for min(len(old), len(now)) >= step && bytes.Equal(old[len(old)-step:], now[len(now)-step:]) {
		old, now = old[:len(old)-step], now[:len(now)-step]
	}
	*p = append(*p, Edit{offset, offset + len(old), now})
}

// Shift adapts the patch to a base that has n further bytes at its start.
func (p Patch) Shift(n int) {
	for i := range p {
		p[i].From += n
		p[i].To += n
	}
}

// Growth returns by how many bytes the result is longer than the base. It can be negative.
func (p Patch) Growth() (n int) {
	for _, e := range p {
		n += len(e.Bytes) - (e.To - e.From)
	}
	return n
}

// Apply returns the patched value in new memory.
func (p Patch) Apply(base []byte) []byte {
	parts := make([][]byte, 0, 2*len(p)+1)
	done := 0
	for _, e := range p {
		parts = append(parts, base[done:e.From], e.Bytes)
		done = e.To
	}
	return bytes.Join(append(parts, base[done:]), nil)
}

// NewBytes returns the number of bytes that the edits contain.
func (p Patch) NewBytes() (n int) {
	for _, e := range p {
		n += len(e.Bytes)
	}
	return n
}

// Overwrite is like Apply, but uses the memory of base, which must have the capacity for the
// result.
func (p Patch) Overwrite(base []byte) []byte {
	out := base[:len(base)+p.Growth()]
	// The bytes between the edits move first, in an order in which no move overwrites the source of
	// a later move.
	moveAfter := func(i, shift int) {
		end := len(base)
		if i+1 < len(p) {
			end = p[i+1].From
		}
		copy(out[p[i].To+shift:], base[p[i].To:end])
	}
	shift := 0
	for i := range p {
		shift += p[i : i+1].Growth()
		if shift < 0 {
			moveAfter(i, shift)
		}
	}
	for i := range slices.Backward(p) {
		if shift > 0 {
			moveAfter(i, shift)
		}
		shift -= p[i : i+1].Growth()
	}
	for i, e := range p {
		copy(out[e.From+shift:], e.Bytes)
		shift += p[i : i+1].Growth()
	}
	return out
}

// Fits reports whether a patch from an untrusted process is valid for a base of the given size, and
// leaves some bytes.
func (p Patch) Fits(size int) bool {
	done := 0
	for _, e := range p {
		if e.From < done || e.To < e.From {
			return false
		}
		done = e.To
	}
	return done <= size && size+p.Growth() > 0
}
