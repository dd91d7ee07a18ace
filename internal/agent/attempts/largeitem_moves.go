package attempts

import (
	"bytes"
	"slices"

	"farm/internal/base/memory/headroom"
	"farm/internal/base/wire/changes"
)

// A process reports the memory that has changed, but not where its bytes come from. For example,
// slices.Insert overwrites all later elements of a list, with the bytes that the list had one
// element earlier. This file finds such moves, so that the step stores only the chunks at the two
// ends of the moved bytes.

// withoutMoves returns a patch with the same effect, in which long series of edits no longer
// contain bytes that have only moved.
func (x *LargeItem) withoutMoves(edits changes.Patch) (out changes.Patch) {
	for len(edits) > 0 {
		// A series has n edits that lie close together. Its sample is the edits in its first
		// pieceBytes.
		n, sampled := 1, 1
		for ; n < len(edits) && edits[n].From-edits[n-1].To < comparedBytes; n++ {
			if edits[n].From-edits[0].From < pieceBytes {
				sampled++
			}
		}
		series := edits[:n]
		edits = edits[n:]
		// Joining needs a copy, so a sample first shows whether that pays.
		if narrowed, isShorter := x.narrowSeries(series[:sampled]); isShorter && sampled == n {
			series = narrowed
		} else if isShorter {
			series, _ = x.narrowSeries(series)
		}
		out = append(out, series...)
	}
	return out
}

// narrowSeries joins adjacent edits into one, and calls narrow for it. It returns the edits
// unchanged unless that saves half of their bytes.
func (x *LargeItem) narrowSeries(edits changes.Patch) (_ changes.Patch, isShorter bool) {
	from, to := edits[0].From, edits[len(edits)-1].To
	size := to - from + max(edits.Growth(), 0)
	if min(to-from, edits.NewBytes()) < pieceBytes/2 || headroom.Check(int64(size)) != nil {
		return edits, false
	}
	joined := edits[0].Bytes
	if len(edits) > 1 {
		joined = make([]byte, 0, size)
		for _, part := range x.between(from, to) {
			joined = append(joined, part...)
		}
		relative := slices.Clone(edits)
		relative.Shift(-from)
		joined = relative.Overwrite(joined)
	}
	narrowed := x.narrow(changes.Edit{From: from, To: to, Bytes: joined})
	if narrowed.NewBytes() >= edits.NewBytes()/2 {
		return edits, false
	}
	return narrowed, true
}

// between returns the bytes between two offsets, with one part for each chunk.
func (x *LargeItem) between(from, to int) (parts [][]byte) {
	for _, c := range x.Chunks() {
		if from < len(c.Bytes) && to > 0 {
			parts = append(parts, c.Bytes[max(from, 0):min(to, len(c.Bytes))])
		}
		from, to = from-len(c.Bytes), to-len(c.Bytes)
	}
	return parts
}

// narrow divides an edit into smaller edits. It leaves out the blocks of x that appear unchanged in
// the edit's bytes.
func (x *LargeItem) narrow(e changes.Edit) (edits changes.Patch) {
	finder := blockFinder{in: e.Bytes, growth: len(e.Bytes) - (e.To - e.From)}
	doneOld, doneNew := e.From, 0 // the end of the last equal block: in x, and in the bytes of the edit
	skipTo := func(inOld, inNew int) {
		if inOld > doneOld || inNew > doneNew {
			edits = append(edits, changes.Edit{From: doneOld, To: inOld, Bytes: e.Bytes[doneNew:inNew]})
		}
	}
	from := e.From
	for _, part := range x.between(e.From, e.To) {
		for block := range slices.Chunk(part, comparedBytes) {
			if at, found := finder.find(block, from-e.From, doneNew); found {
				skipTo(from, at)
				doneOld, doneNew = from+len(block), at+len(block)
			}
			from += len(block)
		}
	}
	skipTo(e.To, len(e.Bytes))
	return edits
}

const (
	// comparedBytes is the size of the blocks that narrow looks for.
	comparedBytes = 16 << 10
	// searchedBytes is the greatest distance from its expected place at which a search finds a
	// block.
	searchedBytes = 256 << 10
	// maxVainSearches limits the unsuccessful searches in one edit, so that an edit with really new
	// bytes costs little time.
	maxVainSearches = 8
)

// blockFinder finds the successive blocks of some old bytes in the new ones.
type blockFinder struct {
	in     []byte // the new bytes
	growth int    // by how much they are longer than the old ones
	shift  int    // by how much the last found block has moved

	// misses counts the missing blocks since the last found one, and searchedAt is that count at
	// the last search.
	misses, searchedAt int
	vainSearches       int
}

// find returns the new offset of a block, which is at least earliest. It first tries the shift of
// the previous block, and then the shift of the end of the bytes. It searches only for the 2nd,
// 8th, 32nd and so on of the blocks that are missing in a row. The first one usually contains the
// change.
func (f *blockFinder) find(block []byte, oldOffset, earliest int) (at int, found bool) {
	for _, shift := range [...]int{f.shift, f.growth} {
		at = oldOffset + shift
		if at >= earliest && at <= len(f.in) && bytes.HasPrefix(f.in[at:], block) {
			f.shift, f.misses, f.searchedAt = shift, 0, 0
			return at, true
		}
	}
	f.misses++
	if f.misses < max(2, 4*f.searchedAt) || len(block) < comparedBytes || f.vainSearches == maxVainSearches {
		return 0, false
	}
	f.searchedAt = f.misses
	from := max(oldOffset+f.shift-searchedBytes, earliest)
	to := min(oldOffset+f.shift+searchedBytes+len(block), len(f.in))
	i := bytes.Index(f.in[min(from, to):to], block)
	if i < 0 {
		f.vainSearches++
		return 0, false
	}
	f.shift, f.misses, f.searchedAt = from+i-oldOffset, 0, 0
	return from + i, true
}
