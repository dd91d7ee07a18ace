package worker

import (
	"fmt"
	"weak"

	"farm/internal/chunk"
	"farm/internal/wire"
	"farm/internal/wire/changes"
	"farm/internal/wire/frame"
	"farm/worker/internal/outcome"
	"farm/worker/internal/subprocess"
)

// A child sends a patch in place of a large item that it has changed in part. The worker applies the patch to its
// own copy, and hashes only the chunks that differ. Package changes explains where patches come from.

// itemPatch is the change of a large item.
type itemPatch struct {
	baseBytes int
	edits     changes.Patch
}

func appendItemPatch(b []byte, p itemPatch) []byte {
	b = wire.AppendUint(b, uint64(p.baseBytes))
	b = wire.AppendUint(b, uint64(len(p.edits)))
	for _, e := range p.edits {
		b = wire.AppendUint(b, uint64(e.From))
		b = wire.AppendUint(b, uint64(e.To))
		b = wire.AppendBytes(b, e.Bytes)
	}
	return b
}

func readItemPatches(r *wire.Reader) map[string]itemPatch {
	return frame.ReadMap(r, func() itemPatch {
		p := itemPatch{baseBytes: int(r.Uint())}
		for range r.Count() {
			p.edits = append(p.edits, changes.Edit{From: int(r.Uint()), To: int(r.Uint()), Bytes: r.Bytes()})
		}
		return p
	})
}

// fits reports whether the patch can be applied to base. The worker does not trust the child.
func (p itemPatch) fits(base []byte) bool {
	done := 0
	for _, e := range p.edits {
		if e.From < done || e.To < e.From {
			return false
		}
		done = e.To
	}
	return len(base) > 0 && len(base) == p.baseBytes && done <= len(base)
}

// usePatches replaces items of the delta by their patches, if their bases are large and the patches are small.
func (resp *response) usePatches(patches map[string]changes.Patch) {
	for key, edits := range patches {
		item, changed := resp.delta.Put[key]
		if baseBytes := len(item) - edits.Growth(); changed && baseBytes >= chunk.LargeBytes && edits.NewBytes() < len(item)/2 {
			delete(resp.delta.Put, key)
			resp.patches = putItem(resp.patches, key, itemPatch{baseBytes, edits})
		}
	}
}

// largeItems returns the items that a child can patch, and that travel to it in frames of their own.
func largeItems(items map[string][]byte) (large map[string][]byte) {
	for key, item := range items {
		if len(item) >= chunk.LargeBytes {
			large = putItem(large, key, item)
		}
	}
	return large
}

// applyPatches adds the patched items to the delta of a response. They need the same memory as if the child had
// sent them. If a patch is invalid, the response gets a failure.
func (e *cellExecutor) applyPatches(p *process, resp *response, bases map[string][]byte) {
	var size int64
	for key, patch := range resp.patches {
		size += int64(patch.baseBytes + patch.edits.Growth())
		if !patch.fits(bases[key]) || size > e.cfg.Limits.DeltaBytes {
			resp.failure = &outcome.Failure{Kind: outcome.Internal, Message: fmt.Sprintf("the cell's process has sent an invalid change of %.64q", key)}
			resp.retireChild = true
			return
		}
	}
	if size >= outcome.LargeResponse {
		e.Budget.Release(resp.reservedBytes) // two responses that keep their bytes could wait for each other
		resp.reservedBytes = e.Budget.Reserve(resp.reservedBytes+size, func() bool { return p.link.End() != subprocess.NotInterrupted })
	}
	for key, patch := range resp.patches {
		item := patch.edits.Apply(bases[key])
		resp.delta.Put = putItem(resp.delta.Put, key, item)
		p.chunks.inherit(key, item, bases[key], patch.edits)
	}
}

// chunkMemo remembers the chunks of the latest large items of a child, by their keys. A nil memo remembers nothing.
type chunkMemo map[string]knownItem

// knownItem has some or all chunks of an item. Items never change, so their memory identifies them.
type knownItem struct {
	start  weak.Pointer[byte]
	size   int
	chunks []knownChunk
}

// maxKnownItems is the number of items at which a memo is emptied.
const maxKnownItems = 1024

func (m chunkMemo) get(key string, item []byte) []knownChunk {
	if known := m[key]; known.size == len(item) && known.start == weak.Make(&item[0]) {
		return known.chunks
	}
	return nil
}

func (m chunkMemo) put(key string, item []byte, chunks []knownChunk) {
	if len(m) >= maxKnownItems {
		clear(m)
	}
	if len(chunks) > 0 {
		m[key] = knownItem{weak.Make(&item[0]), len(item), chunks}
	}
}

// knownChunk states that a chunk of an item which begins at the offset from has this end and hash. The end of a
// chunk depends only on its own bytes, because items are smaller than chunk.FineBytes.
type knownChunk struct {
	from, to int
	hash     chunk.Hash
}

// inherit passes the chunks of base that no edit touches on to the patched item.
func (m chunkMemo) inherit(key string, item, base []byte, edits changes.Patch) {
	var kept []knownChunk
	shift := 0
	for _, c := range m.get(key, base) {
		for len(edits) > 0 && edits[0].To <= c.from {
			shift += edits[:1].Growth()
			edits = edits[1:]
		}
		if len(edits) == 0 || edits[0].From > c.to { // an edit at the very end can prolong the last chunk
			kept = append(kept, knownChunk{c.from + shift, c.to + shift, c.hash})
		}
	}
	m.put(key, item, kept)
}

// split is like chunk.Split, but does not read the chunks that it knows.
func (m chunkMemo) split(key string, item []byte) (chunk.Manifest, []chunk.Chunk) {
	if m == nil || len(item) < chunk.LargeBytes {
		return chunk.Split(item)
	}
	known := m.get(key, item)
	manifest := chunk.Manifest{Size: uint64(len(item))}
	var all []knownChunk
	var chunks []chunk.Chunk
	for c := (knownChunk{}); c.to < len(item); {
		for len(known) > 0 && known[0].from < c.to {
			known = known[1:]
		}
		if len(known) > 0 && known[0].from == c.to {
			c = known[0]
		} else {
			c = chunkAt(item, c.to)
		}
		all = append(all, c)
		chunks = append(chunks, chunk.Chunk{Hash: c.hash, Bytes: item[c.from:c.to:c.to]})
		manifest.Chunks = append(manifest.Chunks, c.hash)
	}
	m.put(key, item, all)
	return manifest, chunks
}

// chunkAt returns the chunk that begins at an offset of an item.
func chunkAt(item []byte, from int) knownChunk {
	for b := range chunk.Cut(item[from:]) {
		return knownChunk{from, from + len(b), chunk.HashOf(b)}
	}
	return knownChunk{}
}
