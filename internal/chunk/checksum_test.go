package chunk

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestIntactAgreesWithTheHash(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	flip := func(b []byte) { b[r.IntN(len(b))] ^= 1 << r.IntN(8) }
	changes := []func(*Chunk){
		func(*Chunk) {},
		func(c *Chunk) { flip(c.Bytes) },
		func(c *Chunk) { flip(c.Hash[:]) },
		func(c *Chunk) { flip(c.Checksum[:]) },
		func(c *Chunk) { c.Checksum = Checksum{} },
		func(c *Chunk) { c.Bytes = c.Bytes[:1+r.IntN(len(c.Bytes))] },
		func(c *Chunk) { c.Bytes = append(c.Bytes, 0) },
		func(c *Chunk) { clear(c.Bytes) },
	}
	original := New(random(MinBytes, 1))
	for i, first := range changes {
		for k, second := range changes {
			c := original
			c.Bytes = slices.Clone(c.Bytes)
			first(&c)
			second(&c)
			if want := HashOf(c.Bytes) == c.Hash; c.Intact() != want {
				t.Errorf("after the changes %d and %d, Intact is %v", i, k, !want)
			}
		}
	}
}
