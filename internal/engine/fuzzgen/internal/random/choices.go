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

// intN returns a number in [0, n).
func (c *choices) intN(n int) int {
	if len(c.data) == 0 {
		return c.rest.IntN(n)
	}
	b := int(c.data[0])
	c.data = c.data[1:]
	if n > 256 { // one byte does not cover the range
		return (b<<8 | c.rest.IntN(256)) % n
	}
	return b % n
}

// oneIn returns true with probability 1/n.
func (c *choices) oneIn(n int) bool { return c.intN(n) == 0 }

// pick returns a random element. Callers repeat an element to make it more likely.
func pick[T any](c *choices, list ...T) T { return list[c.intN(len(list))] }
