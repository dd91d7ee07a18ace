// Package damage makes damaged copies of a file for tests: each has one inverted bit, or has lost
// its end.
package damage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

// A bbolt page has a header and then elements of a fixed size. Package boltfile describes them.
const (
	headerBytes  = 16
	elementBytes = 16
	metaBytes    = 64
	numberBytes  = 8  // a page number in a free list
	bucketBytes  = 16 // the header of a bucket

	branchKind   = 0x01
	leafKind     = 0x02
	metaKind     = 0x04
	freeListKind = 0x10
)

// The number of random bytes that Copies changes besides the structure, and the number of its cuts.
// The nightly tests use the larger numbers.
const (
	fewBytes, allBytes = 50, 400
	fewCuts, allCuts   = 5, 40
)

// Outside the nightly tests, Copies changes only a sample of the structure: about one in zeroShare
// of its zero bytes, and one in otherShare of its other bytes.
const zeroShare, otherShare = 32, 4

// Copies returns damaged copies of a file, each with a description. A copy is valid until the next
// one.
//
// structure has the offsets of the bytes that describe the file's layout, as ReadBolt returns them.
// Copies inverts each bit of these bytes, but only one bit of a byte that is zero. Outside the
// nightly tier it inverts one bit in a sample of them. It also inverts bits in a sample of other
// bytes, and cuts the file at a sample of places.
func Copies(file []byte, structure []int) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		r := rand.New(rand.NewPCG(seeds.Chosen(), 0))
		used := len(bytes.TrimRight(file, "\x00"))
		bits := structureBits(r, file, structure)
		for left := seeds.Count(fewBytes, allBytes); left > 0; {
			if at := r.IntN(used); file[at] != 0 { // most zero bytes are unused
				bits = append(bits, 8*at+r.IntN(8))
				left--
			}
		}
		damaged := bytes.Clone(file)
		for _, bit := range bits {
			damaged[bit/8] ^= 1 << (bit % 8)
			if !yield(fmt.Sprintf("bit %d of byte %d is inverted", bit%8, bit/8), damaged) {
				return
			}
			damaged[bit/8] = file[bit/8]
		}
		for range seeds.Count(fewCuts, allCuts) {
			at := 1 + r.IntN(used-1)
			if !yield(fmt.Sprintf("the file is cut to %d bytes", at), damaged[:at]) {
				return
			}
		}
	}
}

// structureBits returns the positions of the bits that Copies inverts in the structure of a file.
func structureBits(r *rand.Rand, file []byte, structure []int) (bits []int) {
	for _, at := range structure {
		isZero := file[at] == 0
		switch {
		case tier.IsNightly && !isZero:
			for bit := range 8 {
				bits = append(bits, 8*at+bit)
			}
		case tier.IsNightly, r.IntN(zeroShare) == 0, !isZero && r.IntN(otherShare) == 0:
			bits = append(bits, 8*at+r.IntN(8))
		}
	}
	return bits
}

// ReadBolt returns an intact bbolt file without its unused end, and the offsets of its structure:
// meta pages, free lists, the headers of pages and elements, the keys of branches, the last byte of
// other keys, and buckets. These include free pages.
func ReadBolt(t *testing.T, path string) (file []byte, structure []int) {
	t.Helper()
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	pageBytes := os.Getpagesize()
	const pagesAt = 56 // in a meta page: the offset of the number of used pages
	// The first two pages are meta pages, and either can be the newer one.
	pages := max(binary.NativeEndian.Uint64(file[pagesAt:]), binary.NativeEndian.Uint64(file[pageBytes+pagesAt:]))
	file = file[:int(pages)*pageBytes]
	for at := 0; at < len(file); at += pageBytes {
		// A page begins with its number, unless it continues the previous page.
		if binary.NativeEndian.Uint64(file[at:]) == uint64(at/pageBytes) {
			structure = appendPage(structure, file, at)
		}
	}
	return file, structure
}

// appendPage appends the offsets of the structure of the page that begins at the offset at.
//
// The header of a page has its kind at byte 8, and the number of its elements at byte 10. An
// element of a branch begins with the distance to its key and the size of that key. An element of a
// leaf has flags, the distance to its key, and the sizes of key and value. All these have four
// bytes.
func appendPage(offsets []int, file []byte, at int) []int {
	add := func(from, n int) {
		for i := from; i < min(from+n, len(file)); i++ {
			offsets = append(offsets, i)
		}
	}
	uint32At := func(at int) int { return int(binary.NativeEndian.Uint32(file[at:])) }
	kind := binary.NativeEndian.Uint16(file[at+8:])
	count := int(binary.NativeEndian.Uint16(file[at+10:]))
	add(at, headerBytes)
	at += headerBytes
	switch kind {
	case metaKind:
		add(at, metaBytes)
	case freeListKind:
		add(at, count*numberBytes)
	case branchKind:
		add(at, count*elementBytes)
		for element := at; element < at+count*elementBytes; element += elementBytes {
			key, keyBytes := element+uint32At(element), uint32At(element+4)
			add(key, keyBytes)
		}
	case leafKind:
		add(at, count*elementBytes)
		for element := at; element < at+count*elementBytes; element += elementBytes {
			key, keyBytes := element+uint32At(element+4), uint32At(element+8)
			if flags := uint32At(element); flags == 0 { // without flags, the value is not a bucket
				add(key+keyBytes-1, 1)
				continue
			}
			add(key, keyBytes+bucketBytes)
			if valueBytes := uint32At(element + 12); valueBytes > bucketBytes { // a small bucket has its page inside its value
				offsets = appendPage(offsets, file, key+keyBytes+bucketBytes)
			}
		}
	}
	return offsets
}
