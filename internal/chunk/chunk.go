// Package chunk splits large values into chunks, which are identified by the hash of their
// content, and joins them again. Equal sections of two values give equal chunks, wherever
// they are. So after a small change to a large value, only a few chunks must be sent and
// stored.
//
// A rolling hash over the last few bytes decides where a chunk ends (see rule), so an insertion
// moves only the ends near it. A [Manifest] lists the chunks of a value. [SelectChunked] decides
// which values are stored in chunks at all.
package chunk

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"slices"

	"farm/internal/base/wire"
)

// Sizes of the chunks of Cut, in bytes. The content determines the end of a chunk: on average 128
// KiB after MinBytes. The last chunk of a value can be shorter than MinBytes. Variables can have
// other sizes, see Cutting.
const (
	MinBytes = 128 << 10
	MaxBytes = 512 << 10
)

// After the first FineBytes of a value, chunks are longer: on average 32 KiB more than
// coarseMinBytes. That keeps the manifest of the largest bundle small enough for a log entry and a
// message.
const (
	FineBytes      = 1<<30 + 32<<20
	coarseMinBytes = 384 << 10
)

// MostChunks returns the greatest number of chunks that Cut gives a value of a size.
func MostChunks(size uint64) uint64 {
	fine := min(size, FineBytes)
	return fine/MinBytes + (size-fine)/coarseMinBytes + 1
}

// HashBytes is the size of a hash.
const HashBytes = sha256.Size

// Hash is the SHA-256 hash of a chunk.
type Hash [HashBytes]byte

// HashOf returns the hash of a chunk's bytes.
func HashOf(b []byte) Hash { return sha256.Sum256(b) }

// Chunk is a piece of a value. Bytes refers to the memory of the value.
type Chunk struct {
	Hash  Hash
	Bytes []byte

	Checksum Checksum // zero if the chunk has none

	// On a leader, a chunk can have a staged file in the folder of chunks instead of Bytes.
	Staged      string // name of the file
	StagedBytes int
}

// Size returns the number of bytes in a chunk, wherever they are.
func (c Chunk) Size() int { return len(c.Bytes) + c.StagedBytes }

// Manifest lists the chunks of a value.
type Manifest struct {
	Size   uint64 // of the value, in bytes
	Chunks []Hash // in order; a chunk can occur several times
}

// ErrMismatch is returned if chunks do not match their manifest.
var ErrMismatch = errors.New("chunks do not match")

// Split splits a value. Equal values always give equal chunks.
func Split(value []byte) (Manifest, []Chunk) {
	m := Manifest{Size: uint64(len(value))}
	var chunks []Chunk
	for b := range Cut(value) {
		c := New(b)
		m.Chunks = append(m.Chunks, c.Hash)
		chunks = append(chunks, c)
	}
	return m, chunks
}

// Cut returns the bytes of the chunks of a value.
func Cut(value []byte) iter.Seq[[]byte] { return cutBy(value, ruleAt) }

// cutBy cuts a value. ruleAt returns the rule for the chunk that begins at an offset.
func cutBy(value []byte, ruleAt func(offset uint64) rule) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := value; len(rest) > 0; {
			n := ruleAt(uint64(len(value) - len(rest))).length(rest)
			if !yield(rest[:n:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// Rules for SelectChunked, in bytes.
const (
	// LargeBytes is the size from which a value is always stored in chunks.
	LargeBytes = 256 << 10
	// EntryBytes is the maximum total size of the other values of a delta. If they are
	// larger, the largest ones are stored in chunks too, down to SmallBytes.
	EntryBytes = 512 << 10
	SmallBytes = 2 << 10
	// CrowdedBytes is the maximum total size of the values of a namespace that are not in chunks.
	// Above that total, every value of at least SmallBytes is stored in chunks.
	CrowdedBytes = 16 << 20
)

// SelectChunked reports which values of a delta, the changes that one task makes to a namespace,
// must be stored in chunks. namespaceBytes is the total size of the values in the namespace that
// are not in chunks.
func SelectChunked(sizes []int, namespaceBytes uint64) []bool {
	chunked := make([]bool, len(sizes))
	largestFirst := make([]int, len(sizes))
	inlineBytes := 0 // total size of the values that are not in chunks so far
	for i, size := range sizes {
		largestFirst[i] = i
		inlineBytes += size
	}
	slices.SortFunc(largestFirst, func(a, b int) int {
		return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b))
	})
	// Move the largest values into chunks first, until the others are small enough.
	for _, i := range largestFirst {
		size := sizes[i]
		crowded := namespaceBytes+uint64(inlineBytes) > CrowdedBytes
		mayStayInline := size < LargeBytes && inlineBytes <= EntryBytes && !crowded
		if size < SmallBytes || mayStayInline {
			break
		}
		chunked[i] = true
		inlineBytes -= size
	}
	return chunked
}

// windowBytes is the number of bytes on which the rolling hash depends.
const windowBytes = 64

// A rule determines the length of a chunk, by content-defined chunking with a gear hash. The chunk
// ends at the first byte after the minimum length at which the rolling hash is under the threshold.
// The hash has 64 bits, so the threshold 1<<47 ends a chunk on average 2¹⁷ bytes, or 128 KiB, after
// the minimum.
type rule struct {
	minBytes, maxBytes int    // minimum and maximum length
	threshold          uint64 // a rolling hash below this value ends the chunk
}

// ruleAt returns the rule of Cut for a chunk that begins at an offset in its value.
func ruleAt(offset uint64) rule {
	if offset >= FineBytes {
		return rule{minBytes: coarseMinBytes, maxBytes: MaxBytes, threshold: 1 << 49}
	}
	return rule{minBytes: MinBytes, maxBytes: MaxBytes, threshold: 1 << 47}
}

// length returns the length of the first chunk of b.
func (r rule) length(b []byte) int {
	if len(b) <= r.minBytes {
		return len(b)
	}
	var sum uint64
	for _, c := range b[r.minBytes-windowBytes : r.minBytes] {
		sum = sum<<1 + gear[c]
	}
	return r.minBytes + findEnd(b[r.minBytes:min(len(b), r.maxBytes)], sum, r.threshold)
}

// findEnd adds bytes of b to the rolling hash sum until it is under the threshold. It returns
// how many bytes it has added.
func findEnd(b []byte, sum, threshold uint64) int {
	i := 0
	// Skip four bytes at a time while the chunk ends at none of them. That is faster, because their
	// four hashes do not wait for each other. The variables one, two and three hash only the first
	// one, two and three of these bytes, without sum.
	for ; i+4 <= len(b); i += 4 {
		four := b[i : i+4 : i+4]
		one := gear[four[0]]
		two := one<<1 + gear[four[1]]
		three := two<<1 + gear[four[2]]
		next := sum<<4 + (three<<1 + gear[four[3]])
		if sum<<1+one < threshold || sum<<2+two < threshold || sum<<3+three < threshold || next < threshold {
			break
		}
		sum = next
	}
	// Find the exact end.
	for ; i < len(b); i++ {
		sum = sum<<1 + gear[b[i]]
		if sum < threshold {
			return i + 1
		}
	}
	return len(b)
}

// gear maps each byte to a fixed pseudo-random number for the rolling hash. The numbers come from
// the generator SplitMix64.
var gear = func() (t [256]uint64) {
	for i := range t {
		z := uint64(i+1) * 0x9e3779b97f4a7c15
		z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
		z = (z ^ z>>27) * 0x94d049bb133111eb
		t[i] = z ^ z>>31
	}
	return t
}()

// Join joins the chunks of a value. get returns the bytes of a chunk, or nil if it is
// missing. Join allocates at most limit bytes. It returns ErrMismatch if the value is
// larger than limit, a chunk is missing, or the sizes do not add up.
func Join(m Manifest, limit uint64, get func(Hash) []byte) ([]byte, error) {
	if m.Size > limit {
		return nil, fmt.Errorf("%w: the value has %d bytes, the limit is %d", ErrMismatch, m.Size, limit)
	}
	value := make([]byte, 0, m.Size)
	for _, h := range m.Chunks {
		piece := get(h)
		if piece == nil || uint64(len(piece)) > m.Size-uint64(len(value)) {
			return nil, fmt.Errorf("%w: chunk %x is missing or too long", ErrMismatch, h[:6])
		}
		value = append(value, piece...)
	}
	if uint64(len(value)) != m.Size {
		return nil, fmt.Errorf("%w: the value has %d bytes, but its chunks have %d", ErrMismatch, m.Size, len(value))
	}
	return value, nil
}

// Hashes concatenates hashes for a message.
func Hashes(list []Hash) []byte {
	b := make([]byte, 0, len(list)*HashBytes)
	for i := range list {
		b = append(b, list[i][:]...)
	}
	return b
}

// ParseHashes decodes the output of Hashes. It returns ErrMismatch if the length is wrong.
func ParseHashes(b []byte) ([]Hash, error) {
	if len(b)%HashBytes != 0 {
		return nil, fmt.Errorf("%w: hashes have %d bytes, which is not a multiple of their size", ErrMismatch, len(b))
	}
	list := make([]Hash, len(b)/HashBytes)
	for i := range list {
		list[i] = Hash(b[i*HashBytes:])
	}
	return list, nil
}

// AppendTo appends the manifest in the encoding of package wire: the size, the number of
// chunks and their hashes.
func (m Manifest) AppendTo(b []byte) []byte {
	b = wire.AppendUint(b, m.Size)
	b = wire.AppendUint(b, uint64(len(m.Chunks)))
	for i := range m.Chunks {
		b = append(b, m.Chunks[i][:]...)
	}
	return b
}

// ReadManifest decodes the output of AppendTo. The reader r stores the error.
func ReadManifest(r *wire.Reader) Manifest {
	m := Manifest{Size: r.Uint()}
	n := r.Count()
	if n > len(r.Rest())/HashBytes {
		n = 0
		r.Fixed(len(r.Rest()) + 1) // makes r report an error
	}
	if n > 0 {
		m.Chunks = make([]Hash, n)
	}
	for i := range m.Chunks {
		m.Chunks[i] = Hash(r.Fixed(HashBytes))
	}
	return m
}
