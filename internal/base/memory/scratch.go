package memory

import "sync"

// This file lends memory for short-lived copies of large values. A node would otherwise allocate
// and clear new memory at each step of a file's way to the disk. The garbage collector frees unused
// blocks.

// Sizes, in bytes.
const (
	// MinScratchBytes is the size from which borrowing is worthwhile.
	MinScratchBytes = 32 << 10
	// blockBytes has space for the largest log entry.
	blockBytes = 4 << 20
)

type block [blockBytes]byte

var blockPool = sync.Pool{New: func() any { return new(block) }}

// Scratch is borrowed memory. The zero value has none. It is not safe for concurrent use.
type Scratch struct {
	blocks []*block
	free   []byte // the rest of the last block
}

// Take returns an empty slice with capacity n, which is valid until Release.
func (s *Scratch) Take(n int) []byte {
	if n < MinScratchBytes || n > blockBytes {
		return make([]byte, 0, n)
	}
	if n > len(s.free) {
		b := blockPool.Get().(*block)
		s.blocks = append(s.blocks, b)
		s.free = b[:]
	}
	taken := s.free[:0:n]
	s.free = s.free[n:]
	return taken
}

// Release gives all memory back. The Scratch can be used again.
func (s *Scratch) Release() {
	for _, b := range s.blocks {
		blockPool.Put(b)
	}
	*s = Scratch{}
}
