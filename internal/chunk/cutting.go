package chunk

import "iter"

// Cutting is a way to cut an item, the stored bytes of a variable, into chunks. Readers take chunks
// of any size, so they need not know the cutting.
//
// Each chunk costs a file, a sync and some links, so a new variable should have few chunks. Each
// change stores the chunks that it touches, so a variable that changes in small steps should have
// short chunks. Long gives a new variable long chunks, and a worker divides a chunk when a small
// change first touches it.
//
// Values other than variables always get the chunks of Cut, because their manifests identify them,
// for example when a job reuses results.
type Cutting uint8

const (
	// Short gives the chunks of Cut.
	Short Cutting = iota
	// Long gives chunks of up to MaxLongBytes after a short first one.
	Long
)

// Sizes of the chunks of Long, in bytes. The content determines their ends.
const (
	// The first chunk of a variable passes through the Raft log, and is rewritten whenever a length
	// at the start of the item changes. It ends on average 4 KiB after MinFirstBytes.
	MinFirstBytes = 64 << 10
	MaxFirstBytes = 96 << 10

	// The other chunks end on average 256 KiB after minLongBytes.
	minLongBytes = 1 << 20
	MaxLongBytes = 2 << 20
)

// The thresholds give the averages above: 2⁶⁴ divided by the threshold is 4 KiB and 256 KiB.
var (
	firstRule = rule{minBytes: MinFirstBytes, maxBytes: MaxFirstBytes, threshold: 1 << 52}
	longRule  = rule{minBytes: minLongBytes, maxBytes: MaxLongBytes, threshold: 1 << 46}
)

// MaxBytes returns the size of the longest chunk.
func (c Cutting) MaxBytes() int {
	if c == Short {
		return MaxBytes
	}
	return MaxLongBytes
}

// Cut returns the bytes of the chunks of a variable's item.
func (c Cutting) Cut(item []byte) iter.Seq[[]byte] {
	if c == Short {
		return Cut(item)
	}
	return cutBy(item, func(offset uint64) rule {
		if offset == 0 {
			return firstRule
		}
		return longRule
	})
}
