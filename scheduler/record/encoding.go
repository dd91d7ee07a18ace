package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
)

func AddToCount[K comparable](counts map[K]int, key K, by int) {
	counts[key] += by
	if counts[key] == 0 {
		delete(counts, key)
	}
}

func readHash(r *wire.Reader) (h chunk.Hash) {
	copy(h[:], r.Bytes())
	return h
}

// The constants of the hash FNV-1a.
const (
	hashBasis = 14695981039346656037
	hashPrime = 1099511628211
)

// hashText continues a hash with a text and its end.
func hashText(h uint64, text string) uint64 {
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * hashPrime
	}
	return h * hashPrime
}
