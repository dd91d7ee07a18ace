package attempts

import (
	"bytes"
	"slices"

	"farm/internal/base/memory/headroom"
	"farm/internal/base/wire/changes"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// A new variable gets long chunks, because each chunk costs a file. A small change divides the
// chunk that it touches into short pieces, so that the next change there stores only one of them.
// For example, the first change of one element in a list of 100 MB stores 1.3 MB in six pieces, and
// the next change of that element stores one piece of 220 KB.
const (
	// pieceBytes is the size of the longest piece. Half of it is still the least size of a chunk.
	pieceBytes = 2 * chunk.MinBytes
	// Replaced chunks that still share a buffer with live ones may keep 1/wasteShare of the item's
	// size in memory. Beyond that, a patch copies the live chunks.
	wasteShare = 4
)

// PatchBytes estimates the memory for the chunks that a patch touches, without its new bytes.
func (x *LargeItem) PatchBytes(edits changes.Patch) (size int64) {
	end := 0
	for _, c := range x.Chunks() {
		end += len(c.Bytes)
		rest := edits
		for len(rest) > 0 && rest[0].From <= end {
			rest = rest[1:]
		}
		if len(rest) < len(edits) {
			size += int64(len(c.Bytes))
		}
		edits = rest
	}
	return size
}

// Patch returns the patched item. It returns nil if the patch does not fit, or if x is nil or needs
// a Download.
func (x *LargeItem) Patch(edits changes.Patch, cutting chunk.Cutting) *LargeItem {
	if x == nil || x.Chunks() == nil || !edits.Fits(x.Size()) {
		return nil
	}
	return x.apply(x.withoutMoves(edits), cutting)
}

// apply is Patch for edits that fit.
func (x *LargeItem) apply(edits changes.Patch, cutting chunk.Cutting) *LargeItem {
	out := cutter{cutting: cutting, chunks: make([]chunk.Chunk, 0, len(x.manifest.Chunks)+1)}
	from, done := 0, 0 // offsets in x: of the chunk, and of the first byte that is neither written nor replaced
	for _, c := range x.Chunks() {
		to := from + len(c.Bytes)
		touched := done > from
		// Apply the edits that begin in this chunk. The last chunk also takes those at the end of
		// the item.
		for ; len(edits) > 0 && (edits[0].From < to || to == x.Size()); edits = edits[1:] {
			out.write(c.Bytes[done-from : edits[0].From-from])
			out.write(edits[0].Bytes)
			out.edited += len(edits[0].Bytes)
			done, touched = edits[0].To, true
		}
		if !touched {
			out.reuse(c)
		} else if done < to {
			out.write(c.Bytes[done-from:])
		}
		from, done = to, max(done, to)
	}
	out.finish()
	replaced, separate := x.replaced+x.Size()-out.reused, x.separate
	// Without the memory for the copies, a later patch tries again.
	if !separate && replaced > x.Size()/wasteShare && headroom.Check(int64(out.reused)) == nil {
		separate = true
		for i, isOld := range out.old {
			if isOld {
				out.chunks[i].Bytes = bytes.Clone(out.chunks[i].Bytes)
			}
		}
	}
	next := itemOf(out.chunks)
	next.inherited, next.replaced, next.separate = out.old, replaced, separate
	return next
}

// cutter makes the chunks of a patched item. It reuses the untouched old chunks, and cuts each run
// of bytes between them into new chunks.
type cutter struct {
	cutting chunk.Cutting
	chunks  []chunk.Chunk // the new ones get their hashes in finish
	old     []bool        // for each chunk: whether it is reused
	reused  int           // bytes of the old chunks

	run          [][]byte // bytes after the last chunk that are not cut yet
	size, edited int      // bytes of the run: all, and those from edits
}

func (c *cutter) write(b []byte) {
	c.run = append(c.run, b)
	c.size += len(b)
}

// reuse adds an old chunk without reading it, unless it must prolong a run that is too short for a
// chunk.
func (c *cutter) reuse(old chunk.Chunk) {
	isTooShort := c.size > 0 && c.size < chunk.MinBytes
	// The first chunk must hold the beginning of the variable. If an edit has removed that chunk,
	// the run is empty but exists. The second chunk is then cut anew, because it can be a long one.
	if len(c.chunks) == 0 {
		isTooShort = len(c.run) > 0 && c.size < beginningBytes
	}
	if isTooShort {
		c.write(old.Bytes)
		return
	}
	c.cutRun()
	c.chunks, c.old = append(c.chunks, old), append(c.old, true)
	c.reused += len(old.Bytes)
}

// cutRun cuts the run into chunks of equal sizes. They are long if most of the run is new.
func (c *cutter) cutRun() {
	most := pieceBytes
	if c.edited > c.size/2 {
		most = c.cutting.MaxBytes()
	}
	// The first chunk has a smaller limit.
	if len(c.chunks) == 0 && c.size >= chunk.MaxFirstBytes+chunk.MinBytes {
		c.take(chunk.MaxFirstBytes)
	}
	for left := (c.size + most - 1) / most; left > 0; left-- {
		c.take(c.size / left)
	}
	c.run, c.edited = nil, 0
}

// take moves the first bytes of the run to a chunk with its own memory.
func (c *cutter) take(size int) {
	c.size -= size
	n := 0
	for ; len(c.run[n]) < size; n++ {
		size -= len(c.run[n])
	}
	rest := c.run[n][size:]
	c.run[n] = c.run[n][:size]
	c.chunks, c.old = append(c.chunks, chunk.Chunk{Bytes: bytes.Join(c.run[:n+1], nil)}), append(c.old, false)
	c.run = c.run[n:]
	c.run[0] = rest
}

// finish ends the item, and hashes its new chunks.
func (c *cutter) finish() {
	c.cutRun()
	var pieces [][]byte
	for i, isOld := range c.old {
		if !isOld {
			pieces = append(pieces, c.chunks[i].Bytes)
		}
	}
	hashed := transfer.HashAll(pieces)
	for i, isOld := range c.old {
		if !isOld {
			c.chunks[i], hashed = hashed[0], hashed[1:]
		}
	}
}

// Replace returns the item that follows x, which can be nil. A process sends a whole item if it
// cannot tell what has changed. If the item nevertheless resembles x, it keeps the chunks of x like
// a patched one. Otherwise it shares the memory of the given bytes.
func (x *LargeItem) Replace(item []byte, cutting chunk.Cutting) *LargeItem {
	if x == nil || x.Chunks() == nil {
		return SplitItem(item, cutting)
	}
	edits := x.narrow(changes.Edit{To: x.Size(), Bytes: item})
	// SplitItem also finds the chunks that have moved far, so it is better if a long range has no
	// equal blocks.
	isLong := func(e changes.Edit) bool { return min(len(e.Bytes), e.To-e.From) > chunk.MaxLongBytes }
	resembles := edits.NewBytes() < len(item)/2 && !slices.ContainsFunc(edits, isLong)
	if resembles && headroom.Check(x.PatchBytes(edits)+int64(edits.NewBytes())) == nil {
		return x.apply(edits, cutting)
	}
	return SplitItem(item, cutting)
}
