package chunk

import "slices"

// Salt begins each chunk of a value that no other value may share. The farm removes a chunk with
// its last reference, so a short use of equal chunks would take them from a client that has just
// uploaded them.
type Salt [16]byte

// saltedBytes is the size of all salted chunks but the last. It is small enough for the log.
const saltedBytes = MinBytes - 1

// Split returns the salted chunks of a value, and their manifest.
func (s Salt) Split(value []byte) (m Manifest, chunks []Chunk) {
	for piece := range slices.Chunk(value, saltedBytes-len(s)) {
		c := New(slices.Concat(s[:], piece))
		m.Size += uint64(len(s) + len(piece))
		m.Chunks, chunks = append(m.Chunks, c.Hash), append(chunks, c)
	}
	return m, chunks
}

// Unsalt returns the value in the joined chunks of Salt.Split.
func Unsalt(joined []byte) (value []byte) {
	for piece := range slices.Chunk(joined, saltedBytes) {
		value = append(value, piece[min(len(Salt{}), len(piece)):]...)
	}
	return value
}
