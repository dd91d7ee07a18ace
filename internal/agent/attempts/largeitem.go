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

	// After SplitItem or SetChunks, many chunks share one buffer. The memory of a chunk that a
	// patch has replaced is then wasted, because the other chunks keep the buffer alive.
	hasSeparateChunks bool // each chunk has its own memory
	replacedBytes     int  // bytes of all replaced chunks
}

// beginningBytes is the size of the part of a variable's item that has its header and its types. It
// lies in the first chunk.
const beginningBytes = chunk.MinFirstBytes

// IsLarge reports whether a worker with chunks keeps an item as a LargeItem. Only variables
// qualify.
func IsLarge(key string, size int) bool {
	return size >= chunk.LargeBytes && strings.HasPrefix(key, variablePrefix)
}

// StoredItem returns an item whose chunks are in the farm. first is its first chunk.
func StoredItem(manifest chunk.Manifest, first []byte) *LargeItem {
	return &LargeItem{manifest: manifest, beginning: bytes.Clone(first[:min(len(first), beginningBytes)])}
}

// SplitItem returns an item that shares the memory of its bytes.
func SplitItem(item []byte, c chunk.Cutting) *LargeItem {
	_, chunks := transfer.SplitVariable(item, c)
	return itemOf(chunks)
}

func itemOf(chunks []chunk.Chunk) *LargeItem {
	manifest := chunk.Manifest{Chunks: make([]chunk.Hash, len(chunks))}
	for i, c := range chunks {
		manifest.Chunks[i] = c.Hash
		manifest.Size += uint64(len(c.Bytes))
	}
	large := StoredItem(manifest, chunks[0].Bytes)
	large.chunks.Store(&chunks)
	return large
}

// Size returns the bytes of the whole item.
func (l *LargeItem) Size() int { return int(l.manifest.Size) }

// Equal reports whether two items have the same chunks, or are both nil.
func (l *LargeItem) Equal(other *LargeItem) bool {
	return l == other || (l != nil && other != nil && slices.Equal(l.manifest.Chunks, other.manifest.Chunks))
}

// Chunks returns the chunks of the item, or nil if it needs a Download.
func (l *LargeItem) Chunks() []chunk.Chunk {
	if chunks := l.chunks.Load(); chunks != nil {
		return *chunks
	}
	return nil
}

// SetChunks keeps the result of Download in the item.
func (l *LargeItem) SetChunks(chunks []chunk.Chunk) { l.chunks.Store(&chunks) }

// Download returns the chunks of the item from the farm. get is like ChunkStore.Get of package
// agent.
func (l *LargeItem) Download(get func([]chunk.Hash, func(chunk.Hash, []byte)) error) ([]chunk.Chunk, error) {
	bytesByHash := make(map[chunk.Hash][]byte, len(l.manifest.Chunks))
	for _, h := range l.manifest.Chunks {
		bytesByHash[h] = nil
	}
	if err := get(slices.Collect(maps.Keys(bytesByHash)), func(h chunk.Hash, b []byte) { bytesByHash[h] = b }); err != nil {
		return nil, err
	}
	chunks, size := make([]chunk.Chunk, len(l.manifest.Chunks)), 0
	for i, h := range l.manifest.Chunks {
		if len(bytesByHash[h]) == 0 {
			return nil, fmt.Errorf("%w: chunk %x is missing", chunk.ErrMismatch, h[:6])
		}
		chunks[i] = chunk.Chunk{Hash: h, Bytes: bytesByHash[h]}
		size += len(bytesByHash[h])
	}
	if size != l.Size() {
		return nil, fmt.Errorf("%w: the value has %d bytes, but its chunks have %d", chunk.ErrMismatch, l.Size(), size)
	}
	return chunks, nil
}

// PutLarge adds a large item to the delta.
func (d *ItemDelta) PutLarge(key string, large *LargeItem) {
	if d.Put == nil {
		d.Put = map[string][]byte{}
	}
	if d.Large == nil {
		d.Large = map[string]*LargeItem{}
	}
	d.Put[key], d.Large[key] = large.beginning, large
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
func (r *Report) SetChanges(delta ItemDelta, smallBytes int64) {
	delta.SplitLarge()
	otherChunks := len(r.Chunks)
	r.Changes = delta
	r.Put, r.Delete = delta.items(), delta.Delete
	for _, item := range r.Put {
		if large := delta.Large[item.Key]; large != nil {
			item.Value, item.Parts = nil, transfer.EncodeManifest(&large.manifest)
			r.addChunksOf(large)
		}
	}
	r.Chunks = append(r.Chunks, ChunkItems(r.Put, smallBytes)...)
	r.itemChunks = len(r.Chunks) - otherChunks
}

// items returns the changed items, sorted by key.
func (d *ItemDelta) items() (put []*api.Item) {
	for key, item := range d.Put {
		put = append(put, &api.Item{Key: key, Value: item})
	}
	slices.SortFunc(put, func(a, b *api.Item) int { return strings.Compare(a.Key, b.Key) })
	return put
}

// addChunksOf adds the chunks of a large item to the upload of the report.
func (r *Report) addChunksOf(large *LargeItem) {
	for i, c := range large.Chunks() {
		// An earlier version has the chunk, so the farm probably has it.
		if large.inherited != nil && large.inherited[i] {
			r.inherited = append(r.inherited, c)
		} else {
			r.Chunks = append(r.Chunks, c)
		}
	}
}

// ChunkItems replaces the values that are too large for a report with manifests (api.Item.Parts),
// and returns their chunks. The argument smallBytes is the namespace's CachedNamespace.SmallBytes.
func ChunkItems(items []*api.Item, smallBytes int64) (chunks []chunk.Chunk) {
	sizes := make([]int, len(items))
	for i, item := range items {
		sizes[i] = len(item.Value)
	}
	for i, large := range chunk.SelectChunked(sizes, uint64(max(smallBytes, 0))) {
		if large {
			manifest, parts := transfer.Split(items[i].Value)
			items[i].Value, items[i].Parts = nil, transfer.EncodeManifest(&manifest)
			chunks = append(chunks, parts...)
		}
	}
	return chunks
}
