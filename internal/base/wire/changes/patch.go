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

func (e Edit) growth() int { return len(e.Bytes) - (e.To - e.From) }

// Patch turns a value, its base, into another value. Its edits are in ascending order and do not
// overlap. All offsets refer to the base.
type Patch []Edit

// Replace adds an edit that replaces old, which the base has at an offset, by updated. It leaves
// out equal blocks at both ends, and adds nothing if all bytes are equal. The edit refers to the
// memory of updated.
func (p *Patch) Replace(offset int, old, updated []byte) {
	if bytes.Equal(old, updated) {
		return
	}
	const blockBytes = 64
	for min(len(old), len(updated)) >= blockBytes && bytes.Equal(old[:blockBytes], updated[:blockBytes]) {
		offset, old, updated = offset+blockBytes, old[blockBytes:], updated[blockBytes:]
	}
	for min(len(old), len(updated)) >= blockBytes && bytes.Equal(old[len(old)-blockBytes:], updated[len(updated)-blockBytes:]) {
		old, updated = old[:len(old)-blockBytes], updated[:len(updated)-blockBytes]
	}
	*p = append(*p, Edit{From: offset, To: offset + len(old), Bytes: updated})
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
		n += e.growth()
	}
	return n
}

// Apply returns the patched value in new memory.
func (p Patch) Apply(base []byte) []byte {
	parts := make([][]byte, 0, 2*len(p)+1)
	baseOffset := 0
	for _, e := range p {
		parts = append(parts, base[baseOffset:e.From], e.Bytes)
		baseOffset = e.To
	}
	return bytes.Join(append(parts, base[baseOffset:]), nil)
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
	// moveAfter shifts the unchanged bytes between edit i and the next edit.
	moveAfter := func(i, shift int) {
		end := len(base)
		if i+1 < len(p) {
			end = p[i+1].From
		}
		copy(out[p[i].To+shift:], base[p[i].To:end])
	}
	// The unchanged bytes move first, so that no move overwrites the source of a later move: those
	// that go left from the front, and then those that go right from the back.
	shift := 0
	for i := range p {
		shift += p[i].growth()
		if shift < 0 {
			moveAfter(i, shift)
		}
	}
	for i := range slices.Backward(p) {
		if shift > 0 {
			moveAfter(i, shift)
		}
		shift -= p[i].growth()
	}
	// shift is 0 again. Fill the gaps with the new bytes.
	for i, e := range p {
		copy(out[e.From+shift:], e.Bytes)
		shift += p[i].growth()
	}
	return out
}

// Fits reports whether a patch from an untrusted process is valid for a base of the given size, and
// gives a result that is not empty.
func (p Patch) Fits(size int) bool {
	baseOffset := 0
	for _, e := range p {
		if e.From < baseOffset || e.To < e.From {
			return false
		}
		baseOffset = e.To
	}
	return baseOffset <= size && size+p.Growth() > 0
}
