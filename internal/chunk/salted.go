package chunk

import "slices"

// A Salt is a prefix for each chunk of a value, which keeps the value from sharing chunks with
// other values. It is for values that live only briefly. The farm removes a chunk with its last
// reference, so the end of such a value could otherwise remove an equal chunk that a client has
// just uploaded and not yet used.
type Salt [16]byte

// saltedBytes is the size of all salted chunks but the last. Such a chunk is small enough to travel
// in the Raft log.
const saltedBytes = MinBytes - 1

// Split returns the salted chunks of a value, and their manifest.
func (s Salt) Split(value []byte) (m Manifest, chunks []Chunk) {
	for piece := range slices.Chunk(value, saltedBytes-len(s)) {
		c := New(slices.Concat(s[:], piece))
		m.Size += uint64(len(s) + len(piece))
		m.Chunks = append(m.Chunks, c.Hash)
		chunks = append(chunks, c)
	}
	return m, chunks
}

// Unsalt returns the original value, given the concatenated chunks from Salt.Split.
func Unsalt(joined []byte) (value []byte) {
	for piece := range slices.Chunk(joined, saltedBytes) {
		value = append(value, piece[min(len(Salt{}), len(piece)):]...)
	}
	return value
}
