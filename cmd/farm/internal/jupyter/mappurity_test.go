package jupyter

import (
	"testing"

	"farm/internal/testutil/tier"
)

func TestMapRefusesChangesOfVariables(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run(`import "math/rand/v2"
rng, memo, numbers := rand.New(rand.NewPCG(7, 1)), map[int]int{}, []int{1, 2, 3}
func draw(n int) int { return rng.Int() }
func square(n int) int { memo[n] = n * n; return memo[n] }`)
	c.fails("%map draws = draw numbers", "draw changes the package variable rng")
	c.fails("%map squares = square numbers", "//farm:cache")
	c.run("//farm:cache\nvar memo = map[int]int{}")
	c.run("%map squares = square numbers")
	c.shows("squares[2]", "9")
}
