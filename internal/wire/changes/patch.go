package changes

import "bytes"

// Edit replaces the bytes from the offset From up to the offset To.
type Edit struct {
	From, To int
	Bytes    []byte
}

// Patch turns a value, its base, into another value. Its edits are in ascending order and do not overlap.
// All offsets refer to the base.
type Patch []Edit

// Replace adds an edit that replaces old, which the base has at an offset, unless the new bytes are equal.
// It copies the bytes that it needs.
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
	*p = append(*p, Edit{offset, offset + len(old), bytes.Clone(now)})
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
