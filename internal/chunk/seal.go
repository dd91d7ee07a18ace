package chunk

import (
	"encoding/binary"
	"hash/crc32"
)

// Seal is a checksum of a chunk's hash and bytes. The process that hashes a chunk computes the seal at the same time, and
// later steps on that machine compare the seal, which is many times cheaper than the hash.
//
// A seal reveals damage and mistakes, but no forgery. So it never travels in a message: it is only in the memory of a process
// and in the data folder of a node.
type Seal [8]byte

// New hashes some bytes and returns their chunk. A chunk that is large enough for a file gets a seal.
func New(b []byte) Chunk {
	c := Chunk{Hash: HashOf(b), Bytes: b}
	if len(b) >= MinBytes {
		c.Seal = sealOf(c.Hash, b)
	}
	return c
}

// Intact reports whether the bytes of a chunk belong to its hash. It hashes them only if the seal is missing or wrong.
func (c Chunk) Intact() bool {
	sealed := c.Seal != Seal{} && c.Seal == sealOf(c.Hash, c.Bytes)
	return sealed || HashOf(c.Bytes) == c.Hash
}

// sealOf joins the two CRCs that processors compute quickly. Their polynomials have no common factor, so they act as one
// CRC of 64 bits.
func sealOf(h Hash, b []byte) (s Seal) {
	for i, polynomial := range []uint32{crc32.Castagnoli, crc32.IEEE} {
		table := crc32.MakeTable(polynomial) // cached
		sum := crc32.Update(crc32.Checksum(h[:], table), table, b)
		binary.BigEndian.PutUint32(s[i*crc32.Size:], sum)
	}
	return s
}
