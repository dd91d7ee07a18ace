package overlay

import (
	"strings"

	"farm/internal/chunk"
)

// The beginnings of the keys of the scheduler's records for chunks.
const (
	ChunkPrefix     = "p/"  // the record has the bytes
	ChunkFilePrefix = "pf/" // the bytes are in a file beside the state
)

// Files has the chunks that are stored in files.
type Files interface {
	// Changed reports that the state has gained or lost such a chunk.
	Changed(chunk.Hash)
	// Read returns nil for a missing or damaged file.
	Read(chunk.Hash) []byte
}

// ChunkFileKey returns the key of a chunk in a file.
func ChunkFileKey(h chunk.Hash) string { return ChunkFilePrefix + string(h[:]) }

// HashInKey returns the hash in the key of a chunk in a file. ok is false for other keys.
func HashInKey(key string) (h chunk.Hash, ok bool) {
	rest, ok := strings.CutPrefix(key, ChunkFilePrefix)
	if !ok || len(rest) != chunk.HashBytes {
		return h, false
	}
	return chunk.Hash([]byte(rest)), true
}

// reportChunkFile tells o.Files that a record has changed, if it is the record of a chunk in a
// file.
func (o *Overlay) reportChunkFile(key string) {
	if h, ok := HashInKey(key); ok && o.Files != nil {
		o.Files.Changed(h)
	}
}

// ReadChunkFile lets the scheduler's queries join values whose chunks are in files. It returns nil
// for a missing or damaged file.
func (o *Overlay) ReadChunkFile(h chunk.Hash) []byte { return o.Files.Read(h) }

// InChunkFile reports whether a chunk that the state has, or that a pin keeps, is stored in a file.
func (o *Overlay) InChunkFile(h chunk.Hash) bool {
	key := ChunkFileKey(h)
	if o.Get(key) != nil {
		return true
	}
	// past has the earlier values that readers of pinned log indexes still need.
	return o.past != nil && keptRecords{o}.Get(key) != nil
}
