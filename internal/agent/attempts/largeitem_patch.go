package attempts

import (
	"bytes"
	"slices"

	"farm/internal/base/memory/headroom"
	"farm/internal/base/wire/changes"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// A patch is a list of edits, each of which replaces a range of an item's bytes. This file applies
// a patch to a LargeItem, so that the result shares all untouched chunks with the old item.
//
// A new variable gets long chunks, because each chunk costs a file. A small change divides the
// chunk that it touches into short pieces, so that the next change there stores only one of them.
// For example, the first change of one element in a list of 100 MB stores 1.3 MB in six pieces, and
// the next change of that element stores one piece of 220 KB.
const (
	// pieceBytes is the size of the longest piece. Half of it is still the least size of a chunk.
	pieceBytes = 2 * chunk.MinBytes
	// Replaced chunks that still share a buffer with live ones may keep 1/wasteDivisor of the
	// item's size in memory. Beyond that, a patch copies the live chunks.
	wasteDivisor = 4
)

// PatchBytes estimates the memory for the chunks that a patch touches, without its new bytes.
func (l *LargeItem) PatchBytes(edits changes.Patch) (size int64) {
	end := 0
	for _, c := range l.Chunks() {
		end += len(c.Bytes)
		isTouched := false
		for len(edits) > 0 && edits[0].From <= end {
			isTouched = true
			edits = edits[1:]
		}
		if isTouched {
			size += int64(len(c.Bytes))
		}
	}
	return size
}

// Patch returns the patched item. It returns nil if the patch does not fit, or if the item is nil
// or needs a Download.
func (l *LargeItem) Patch(edits changes.Patch, cutting chunk.Cutting) *LargeItem {
	if l == nil || l.Chunks() == nil || !edits.Fits(l.Size()) {
		return nil
	}
	return l.apply(l.withoutMoves(edits), cutting)
}

// apply is Patch for edits that fit.
func (l *LargeItem) apply(edits changes.Patch, cutting chunk.Cutting) *LargeItem {
	out := cutter{cutting: cutting, chunks: make([]chunk.Chunk, 0, len(l.manifest.Chunks)+1)}
	from := 0 // offset of the chunk in the old item
	done := 0 // offset of the first old byte that is neither written nor replaced
	for _, c := range l.Chunks() {
		to := from + len(c.Bytes)
		touched := done > from // an earlier edit reaches into this chunk
		// Apply the edits that begin in this chunk. The last chunk also takes those at the end of
		// the item.
		for ; len(edits) > 0 && (edits[0].From < to || to == l.Size()); edits = edits[1:] {
			out.write(c.Bytes[done-from : edits[0].From-from])
			out.write(edits[0].Bytes)
			out.editedBytes += len(edits[0].Bytes)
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
	replaced, separate := l.replacedBytes+l.Size()-out.reusedBytes, l.hasSeparateChunks
	// Copying the reused chunks frees their shared buffer. Without the memory for that, a later
	// patch tries again.
	if !separate && replaced > l.Size()/wasteDivisor && headroom.Check(int64(out.reusedBytes)) == nil {
		separate = true
		for i, isOld := range out.isReused {
			if isOld {
				out.chunks[i].Bytes = bytes.Clone(out.chunks[i].Bytes)
			}
		}
	}
	next := itemOf(out.chunks)
	next.inherited, next.replacedBytes, next.hasSeparateChunks = out.isReused, replaced, separate
	return next
}

// cutter makes the chunks of a patched item. It reuses the untouched old chunks, collects the bytes
// between them as pending, and cuts these into new chunks.
type cutter struct {
	cutting     chunk.Cutting
	chunks      []chunk.Chunk // the new ones get their hashes in finish
	isReused    []bool        // for each chunk: whether it is reused
	reusedBytes int           // bytes of the old chunks

	pending                   [][]byte // bytes after the last chunk that are not cut yet
	pendingBytes, editedBytes int      // the size of pending: all bytes, and those from edits
}

func (c *cutter) write(b []byte) {
	c.pending = append(c.pending, b)
	c.pendingBytes += len(b)
}

// reuse adds an old chunk without reading it, unless it must join pending bytes that are too few
// for a chunk.
func (c *cutter) reuse(old chunk.Chunk) {
	isTooShort := c.pendingBytes > 0 && c.pendingBytes < chunk.MinBytes
	// The first chunk must hold the beginning of the variable. If an edit has removed that chunk,
	// pending has elements, but perhaps no bytes. The second chunk is then cut anew, because it can
	// be a long one.
	if len(c.chunks) == 0 {
		isTooShort = len(c.pending) > 0 && c.pendingBytes < beginningBytes
	}
	if isTooShort {
		c.write(old.Bytes)
		return
	}
	c.cutPending()
	c.chunks = append(c.chunks, old)
	c.isReused = append(c.isReused, true)
	c.reusedBytes += len(old.Bytes)
}

// cutPending cuts the pending bytes into chunks of equal sizes. They are long if most of the bytes
// are new.
func (c *cutter) cutPending() {
	maxBytes := pieceBytes
	if c.editedBytes > c.pendingBytes/2 {
		maxBytes = c.cutting.MaxBytes()
	}
	// The first chunk has a smaller limit.
	if len(c.chunks) == 0 && c.pendingBytes >= chunk.MaxFirstBytes+chunk.MinBytes {
		c.cutChunk(chunk.MaxFirstBytes)
	}
	for chunksLeft := (c.pendingBytes + maxBytes - 1) / maxBytes; chunksLeft > 0; chunksLeft-- {
		c.cutChunk(c.pendingBytes / chunksLeft)
	}
	c.pending, c.editedBytes = nil, 0
}

// cutChunk moves the first pending bytes to a chunk with its own memory.
func (c *cutter) cutChunk(size int) {
	c.pendingBytes -= size
	n := 0 // index of the pending slice in which the chunk ends
	for ; len(c.pending[n]) < size; n++ {
		size -= len(c.pending[n])
	}
	rest := c.pending[n][size:]
	c.pending[n] = c.pending[n][:size]
	c.chunks = append(c.chunks, chunk.Chunk{Bytes: bytes.Join(c.pending[:n+1], nil)})
	c.isReused = append(c.isReused, false)
	c.pending = c.pending[n:]
	c.pending[0] = rest
}

// finish ends the item, and hashes its new chunks.
func (c *cutter) finish() {
	c.cutPending()
	var pieces [][]byte
	for i, isOld := range c.isReused {
		if !isOld {
			pieces = append(pieces, c.chunks[i].Bytes)
		}
	}
	hashed := transfer.HashAll(pieces)
	for i, isOld := range c.isReused {
		if !isOld {
			c.chunks[i], hashed = hashed[0], hashed[1:]
		}
	}
}

// Replace returns the next version of an item. The old item can be nil. A process sends a whole
// item if it cannot tell what has changed. If the new bytes nevertheless resemble the old ones, the
// result keeps the old chunks like a patched item. Otherwise it shares the memory of the given
// bytes.
func (l *LargeItem) Replace(item []byte, cutting chunk.Cutting) *LargeItem {
	if l == nil || l.Chunks() == nil {
		return SplitItem(item, cutting)
	}
	edits := l.narrow(changes.Edit{To: l.Size(), Bytes: item})
	// SplitItem also finds the chunks that have moved far, so it is better if a long range has no
	// equal blocks.
	isLong := func(e changes.Edit) bool { return min(len(e.Bytes), e.To-e.From) > chunk.MaxLongBytes }
	resembles := edits.NewBytes() < len(item)/2 && !slices.ContainsFunc(edits, isLong)
	if resembles && headroom.Check(l.PatchBytes(edits)+int64(edits.NewBytes())) == nil {
		return l.apply(edits, cutting)
	}
	return SplitItem(item, cutting)
}
