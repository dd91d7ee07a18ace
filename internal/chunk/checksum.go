package chunk

import (
	"encoding/binary"
	"hash/crc32"
)

// Checksum is a cheap digest of a chunk's hash and bytes. The process that hashes a chunk computes
// the checksum at the same time, and later steps on that machine compare the checksum, which is
// many times cheaper than the hash.
//
// A checksum reveals damage and mistakes, but no forgery. So it never travels in a message: it is
// only in the memory of a process and in the data folder of a node.
type Checksum [8]byte

// New hashes some bytes and returns their chunk. A chunk that is large enough for a file gets a
// checksum.
func New(b []byte) Chunk {
	c := Chunk{Hash: HashOf(b), Bytes: b}
	if len(b) >= MinBytes {
		c.Checksum = checksumOf(c.Hash, b)
	}
	return c
}

// Intact reports whether the bytes of a chunk belong to its hash. It hashes them only if the
// checksum is missing or wrong.
func (c Chunk) Intact() bool {
	checksumMatches := c.Checksum != Checksum{} && c.Checksum == checksumOf(c.Hash, c.Bytes)
	return checksumMatches || HashOf(c.Bytes) == c.Hash
}

// checksumOf joins the two CRCs that processors compute quickly. Their polynomials have no common
// factor, so they act as one CRC of 64 bits.
func checksumOf(h Hash, b []byte) (s Checksum) {
	for i, polynomial := range []uint32{crc32.Castagnoli, crc32.IEEE} {
		table := crc32.MakeTable(polynomial) // cached
		sum := crc32.Update(crc32.Checksum(h[:], table), table, b)
		binary.BigEndian.PutUint32(s[i*crc32.Size:], sum)
	}
	return s
}
