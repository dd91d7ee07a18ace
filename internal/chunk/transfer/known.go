package transfer

import (
	"bytes"
	"hash/maphash"

	"farm/internal/chunk"
)

// Known is a set of chunks that can be found by their bytes, which is many times cheaper than SHA-256.
// A set puts a head before an uploaded value, so nearly all chunks of the variable are known from the upload.
// A nil Known is empty.
type Known map[uint64]chunk.Chunk

var knownSeed = maphash.MakeSeed()

// Add adds a chunk, whose bytes must not change.
func (k Known) Add(c chunk.Chunk) { k[maphash.Bytes(knownSeed, c.Bytes)] = c }

// Split returns the same as chunk.Split, but hashes only the chunks that are not known. The others have no seal.
func (k Known) Split(value []byte) (chunk.Manifest, []chunk.Chunk) {
	return describe(chunk.Cut(value), k)
}

// chunkOf is like chunk.New.
func (k Known) chunkOf(b []byte) chunk.Chunk {
	if len(k) == 0 {
		return chunk.New(b)
	}
	if c, ok := k[maphash.Bytes(knownSeed, b)]; ok && bytes.Equal(c.Bytes, b) {
		return chunk.Chunk{Hash: c.Hash, Bytes: b}
	}
	return chunk.New(b)
}
