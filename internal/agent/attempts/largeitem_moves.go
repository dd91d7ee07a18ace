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
func (l *LargeItem) withoutMoves(edits changes.Patch) (out changes.Patch) {
	for len(edits) > 0 {
		series, sample := firstSeries(edits)
		edits = edits[len(series):]
		// Narrowing needs a copy of the bytes, so the sample first shows whether that pays.
		if narrowed, isShorter := l.narrowSeries(sample); isShorter && len(sample) == len(series) {
			series = narrowed
		} else if isShorter {
			series, _ = l.narrowSeries(series)
		}
		out = append(out, series...)
	}
	return out
}

// firstSeries returns the edits at the start of a patch that lie close together. The sample has
// those of them that begin in the first pieceBytes. The patch must not be empty.
func firstSeries(edits changes.Patch) (series, sample changes.Patch) {
	n, sampled := 1, 1
	for ; n < len(edits) && edits[n].From-edits[n-1].To < blockBytes; n++ {
		if edits[n].From-edits[0].From < pieceBytes {
			sampled++
		}
	}
	return edits[:n], edits[:sampled]
}

// narrowSeries joins adjacent edits into one, and calls narrow for it. It returns the edits
// unchanged unless that saves half of their bytes.
func (l *LargeItem) narrowSeries(edits changes.Patch) (_ changes.Patch, isShorter bool) {
	from, to := edits[0].From, edits[len(edits)-1].To
	size := to - from + max(edits.Growth(), 0)
	isTooSmall := min(to-from, edits.NewBytes()) < pieceBytes/2
	if isTooSmall || headroom.Check(int64(size)) != nil {
		return edits, false
	}
	joined := edits[0].Bytes
	if len(edits) > 1 {
		joined = make([]byte, 0, size)
		for _, part := range l.between(from, to) {
			joined = append(joined, part...)
		}
		relative := slices.Clone(edits)
		relative.Shift(-from)
		joined = relative.Overwrite(joined)
	}
	narrowed := l.narrow(changes.Edit{From: from, To: to, Bytes: joined})
	if narrowed.NewBytes() >= edits.NewBytes()/2 {
		return edits, false
	}
	return narrowed, true
}

// between returns the bytes between two offsets, with one part for each chunk.
func (l *LargeItem) between(from, to int) (parts [][]byte) {
	for _, c := range l.Chunks() {
		if from < len(c.Bytes) && to > 0 {
			parts = append(parts, c.Bytes[max(from, 0):min(to, len(c.Bytes))])
		}
		from, to = from-len(c.Bytes), to-len(c.Bytes)
	}
	return parts
}

// narrow divides an edit into smaller edits. It leaves out the blocks of the item that appear
// unchanged in the edit's bytes.
func (l *LargeItem) narrow(edit changes.Edit) (edits changes.Patch) {
	finder := blockFinder{newBytes: edit.Bytes, growth: len(edit.Bytes) - (edit.To - edit.From)}
	// doneOld and doneNew are the end of the last equal block, in the item and in the edit's bytes.
	doneOld, doneNew := edit.From, 0
	addEditUpTo := func(inOld, inNew int) {
		if inOld > doneOld || inNew > doneNew {
			edits = append(edits, changes.Edit{From: doneOld, To: inOld, Bytes: edit.Bytes[doneNew:inNew]})
		}
	}
	from := edit.From
	for _, part := range l.between(edit.From, edit.To) {
		for block := range slices.Chunk(part, blockBytes) {
			if at, found := finder.find(block, from-edit.From, doneNew); found {
				addEditUpTo(from, at)
				doneOld, doneNew = from+len(block), at+len(block)
			}
			from += len(block)
		}
	}
	addEditUpTo(edit.To, len(edit.Bytes))
	return edits
}

const (
	// blockBytes is the size of the blocks that narrow looks for.
	blockBytes = 16 << 10
	// searchedBytes is the greatest distance from its expected place at which a search finds a
	// block.
	searchedBytes = 256 << 10
	// maxFailedSearches limits the unsuccessful searches in one edit, so that an edit with really
	// new bytes costs little time.
	maxFailedSearches = 8
)

// blockFinder finds the successive blocks of some old bytes in the new ones.
type blockFinder struct {
	newBytes []byte // the new bytes
	growth   int    // by how much they are longer than the old ones
	shift    int    // by how much the last found block has moved

	// misses counts the missing blocks since the last found one, and searchedAt is that count at
	// the last search.
	misses, searchedAt int
	failedSearches     int
}

// find returns the new offset of a block, which is at least earliest. It first tries the shift of
// the previous block, and then the shift of the end of the bytes. It searches only for the 2nd,
// 8th, 32nd and so on of the blocks that are missing in a row. The first one usually contains the
// change.
func (f *blockFinder) find(block []byte, oldOffset, earliest int) (at int, found bool) {
	for _, shift := range [...]int{f.shift, f.growth} {
		at = oldOffset + shift
		if at >= earliest && at <= len(f.newBytes) && bytes.HasPrefix(f.newBytes[at:], block) {
			f.recordFound(shift)
			return at, true
		}
	}
	f.misses++
	isSearchDue := f.misses >= max(2, 4*f.searchedAt)
	if !isSearchDue || len(block) < blockBytes || f.failedSearches == maxFailedSearches {
		return 0, false
	}
	f.searchedAt = f.misses
	from := max(oldOffset+f.shift-searchedBytes, earliest)
	to := min(oldOffset+f.shift+searchedBytes+len(block), len(f.newBytes))
	i := bytes.Index(f.newBytes[min(from, to):to], block)
	if i < 0 {
		f.failedSearches++
		return 0, false
	}
	f.recordFound(from + i - oldOffset)
	return from + i, true
}

func (f *blockFinder) recordFound(shift int) {
	f.shift = shift
	f.misses, f.searchedAt = 0, 0
}
