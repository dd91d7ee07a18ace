package random

import (
	"crypto/sha256"
	"math/rand/v2"
)

// choices provides the decisions of a generator. The first ones come from the input bytes, the
// others from a random source whose seed is the input.
type choices struct {
	data []byte
	rest *rand.Rand
}

func newChoices(data []byte) *choices {
	return &choices{data: data, rest: rand.New(rand.NewChaCha8(sha256.Sum256(data)))}
}

// intN returns a number in [0, k).
func (c *choices) intN(k int) int {
	if len(c.data) == 0 {
		return c.rest.IntN(k)
	}
	b := int(c.data[0])
	c.data = c.data[1:]
	if k > 256 {
		return (b<<8 | c.rest.IntN(256)) % k
	}
	return b % k
}

// oneIn returns true with probability 1/k.
func (c *choices) oneIn(k int) bool { return c.intN(k) == 0 }

func pick[T any](c *choices, list ...T) T { return list[c.intN(len(list))] }
