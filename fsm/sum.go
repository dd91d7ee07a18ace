package fsm

import (
	"crypto/sha256"
	"encoding/binary"

	"farm/internal/base/wire"
)

// sum is a hash of a set of records that does not depend on their order. It is the sum of the
// SHA-256 hashes of the records, each taken as four numbers and added modulo 2^64. To change a
// record, the machine subtracts the hash of the old value and adds the hash of the new one. The
// sum detects accidental differences. It does not protect against an attacker who constructs
// records with equal sums.
type sum [4]uint64

// sumBuffer is the size in bytes up to which recordSum copies a record to the stack.
const sumBuffer = 512

// recordSum returns the SHA-256 of one record: of the length of its key, the key and the value.
func recordSum(key string, value []byte) (s sum) {
	b := append(wire.AppendUint(make([]byte, 0, sumBuffer), uint64(len(key))), key...)
	var h [sha256.Size]byte
	if len(b)+len(value) <= sumBuffer {
		h = sha256.Sum256(append(b, value...))
	} else {
		large := sha256.New()
		large.Write(b)
		large.Write(value)
		large.Sum(h[:0])
	}
	for i := range s {
		s[i] = binary.LittleEndian.Uint64(h[8*i:])
	}
	return s
}

func (s *sum) add(other sum) {
	for i := range s {
		s[i] += other[i]
	}
}

func (s *sum) sub(other sum) {
	for i := range s {
		s[i] -= other[i]
	}
}

func (s sum) bytes() []byte {
	b := make([]byte, 0, 32)
	for _, v := range s {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

// totals describes a set of records. Replicas with the same records have the same totals.
type totals struct {
	Count uint64
	Bytes uint64 // size of the records in a snapshot
	Sum   sum
}

func (t *totals) add(key string, value []byte) {
	t.Count++
	t.Bytes += recordBytes(key, value)
	t.Sum.add(recordSum(key, value))
}

func (t *totals) remove(key string, value []byte) {
	t.Count--
	t.Bytes -= recordBytes(key, value)
	t.Sum.sub(recordSum(key, value))
}

// recordBytes returns the size of a record in a snapshot.
func recordBytes(key string, value []byte) uint64 {
	return uint64(uintBytes(len(key)) + len(key) + uintBytes(len(value)) + len(value))
}

// uintBytes returns the length of a number as a uvarint.
func uintBytes(n int) int {
	k := 1
	for ; n >= 0x80; n >>= 7 {
		k++
	}
	return k
}
