package transfer

import (
	"runtime"

	"golang.org/x/sync/errgroup"

	"farm/internal/chunk"
)

// Split returns the same as chunk.Split, but hashes the chunks on all processors.
func Split(value []byte) (chunk.Manifest, []chunk.Chunk) {
	chunks := make([]chunk.Chunk, 0, len(value)/chunk.MinBytes+1) // never grows
	var hashing errgroup.Group
	hashing.SetLimit(runtime.GOMAXPROCS(0))
	for b := range chunk.Cut(value) {
		chunks = append(chunks, chunk.Chunk{Bytes: b})
		c := &chunks[len(chunks)-1]
		hashing.Go(func() error {
			c.Hash = chunk.HashOf(b)
			return nil
		})
	}
	_ = hashing.Wait() // always nil
	m := chunk.Manifest{Size: uint64(len(value))}
	for _, c := range chunks {
		m.Chunks = append(m.Chunks, c.Hash)
	}
	return m, chunks
}
