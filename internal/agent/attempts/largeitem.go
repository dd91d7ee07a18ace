package attempts

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// LargeItem is the encoded form of a large variable, as a list of chunks. Its content never
// changes, so its versions share the chunks that a patch does not touch. An item from the farm has
// only its beginning until an attempt needs more.
type LargeItem struct {
	manifest  chunk.Manifest
	beginning []byte
	chunks    atomic.Pointer[[]chunk.Chunk] // nil before SetChunks, or freed to save memory
	inherited []bool                        // for each chunk: whether the base of the patch had it; nil without a patch

	// After SplitItem or SetChunks, chunks share buffers. A chunk that a patch has replaced keeps
	// using its part of such a buffer.
	separate bool // each chunk has its own memory
	replaced int  // bytes of all replaced chunks
}

// beginningBytes is the size of the part of a variable's item that has its header and its types. It
// lies in the first chunk.
const beginningBytes = chunk.MinFirstBytes

// Cutting returns the way of cutting values into chunks that the farm accepts from an attempt that
// has not ended.
func (a *Attempt) Cutting() chunk.Cutting {
	if a.Assign.GetMayCutLong() {
		return chunk.Long
	}
	return chunk.Short
}

// IsLarge reports whether a worker with chunks keeps an item as a LargeItem. Only variables
// qualify, whose keys begin with "v/".
func IsLarge(key string, size int) bool {
	return size >= chunk.LargeBytes && strings.HasPrefix(key, "v/")
}

// StoredItem returns an item whose chunks are in the farm. first is its first chunk.
func StoredItem(m chunk.Manifest, first []byte) *LargeItem {
	return &LargeItem{manifest: m, beginning: bytes.Clone(first[:min(len(first), beginningBytes)])}
}

// SplitItem returns an item that shares the memory of its bytes.
func SplitItem(item []byte, c chunk.Cutting) *LargeItem {
	_, chunks := transfer.SplitVariable(item, c)
	return itemOf(chunks)
}

func itemOf(chunks []chunk.Chunk) *LargeItem {
	m := chunk.Manifest{Chunks: make([]chunk.Hash, len(chunks))}
	for i, c := range chunks {
		m.Chunks[i] = c.Hash
		m.Size += uint64(len(c.Bytes))
	}
	x := StoredItem(m, chunks[0].Bytes)
	x.chunks.Store(&chunks)
	return x
}

// Size returns the bytes of the whole item.
func (x *LargeItem) Size() int { return int(x.manifest.Size) }

// Equal reports whether two items have the same chunks, or are both nil.
func (x *LargeItem) Equal(other *LargeItem) bool {
	return x == other || (x != nil && other != nil && slices.Equal(x.manifest.Chunks, other.manifest.Chunks))
}

// Chunks returns the chunks of the item, or nil if it needs a Download.
func (x *LargeItem) Chunks() []chunk.Chunk {
	if chunks := x.chunks.Load(); chunks != nil {
		return *chunks
	}
	return nil
}

// SetChunks keeps the result of Download in the item.
func (x *LargeItem) SetChunks(chunks []chunk.Chunk) { x.chunks.Store(&chunks) }

// Download returns the chunks of the item from the farm. get is like ChunkStore.Get of package
// agent.
func (x *LargeItem) Download(get func([]chunk.Hash, func(chunk.Hash, []byte)) error) ([]chunk.Chunk, error) {
	found := make(map[chunk.Hash][]byte, len(x.manifest.Chunks))
	for _, h := range x.manifest.Chunks {
		found[h] = nil
	}
	if err := get(slices.Collect(maps.Keys(found)), func(h chunk.Hash, b []byte) { found[h] = b }); err != nil {
		return nil, err
	}
	chunks, size := make([]chunk.Chunk, len(x.manifest.Chunks)), 0
	for i, h := range x.manifest.Chunks {
		if len(found[h]) == 0 {
			return nil, fmt.Errorf("%w: chunk %x is missing", chunk.ErrMismatch, h[:6])
		}
		chunks[i] = chunk.Chunk{Hash: h, Bytes: found[h]}
		size += len(found[h])
	}
	if size != x.Size() {
		return nil, fmt.Errorf("%w: the value has %d bytes, but its chunks have %d", chunk.ErrMismatch, x.Size(), size)
	}
	return chunks, nil
}

// PutLarge adds a large item to the delta.
func (d *ItemDelta) PutLarge(key string, x *LargeItem) {
	if d.Put == nil {
		d.Put = map[string][]byte{}
	}
	if d.Large == nil {
		d.Large = map[string]*LargeItem{}
	}
	d.Put[key], d.Large[key] = x.beginning, x
}

// SplitLarge turns the large variables of the delta into lists of chunks. Hashing them takes time,
// so an executor calls it without a lock, before Tracker.Encoded.
func (d *ItemDelta) SplitLarge() {
	for key, item := range d.Put {
		if IsLarge(key, len(item)) {
			d.PutLarge(key, d.Bases[key].Replace(item, d.Cutting))
		}
	}
	d.Bases = nil // a report must not keep them in memory
}

// SetChanges puts the changes of a namespace into a report, with the chunks of their large items.
// It modifies the maps of the delta. The argument smallBytes is the namespace's
// CachedNamespace.SmallBytes.
func (r *Report) SetChanges(d ItemDelta, smallBytes int64) {
	d.SplitLarge()
	others := len(r.Chunks)
	r.Changes, r.Put, r.Delete = d, d.items(), d.Delete
	for _, it := range r.Put {
		if x := d.Large[it.Key]; x != nil {
			it.Value, it.Parts = nil, transfer.EncodeManifest(&x.manifest)
			r.addChunksOf(x)
		}
	}
	r.Chunks = append(r.Chunks, ChunkItems(r.Put, smallBytes)...)
	r.itemChunks = len(r.Chunks) - others
}

// items returns the changed items, sorted by key.
func (d *ItemDelta) items() (put []*api.Item) {
	for key, item := range d.Put {
		put = append(put, &api.Item{Key: key, Value: item})
	}
	slices.SortFunc(put, func(a, b *api.Item) int { return strings.Compare(a.Key, b.Key) })
	return put
}

func (r *Report) addChunksOf(x *LargeItem) {
	for i, c := range x.Chunks() {
		// An earlier version has the chunk, so the farm probably has it.
		if x.inherited != nil && x.inherited[i] {
			r.inherited = append(r.inherited, c)
		} else {
			r.Chunks = append(r.Chunks, c)
		}
	}
}

// ChunkItems replaces the values that are too large for a report with manifests, and returns their
// chunks. The argument smallBytes is the namespace's CachedNamespace.SmallBytes.
func ChunkItems(items []*api.Item, smallBytes int64) (chunks []chunk.Chunk) {
	sizes := make([]int, len(items))
	for i, it := range items {
		sizes[i] = len(it.Value)
	}
	for i, large := range chunk.SelectChunked(sizes, uint64(max(smallBytes, 0))) {
		if large {
			m, parts := transfer.Split(items[i].Value)
			items[i].Value, items[i].Parts = nil, transfer.EncodeManifest(&m)
			chunks = append(chunks, parts...)
		}
	}
	return chunks
}
