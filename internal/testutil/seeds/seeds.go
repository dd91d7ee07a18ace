// Package seeds chooses the generated cases of tests, so that a commit always gets the same
// verdict.
//
// The variable RAPID_SEED chooses other cases, as "make nightly" does. A package whose tests draw
// cases with rapid imports this one, if only for that effect.
package seeds

import (
	"flag"
	"fmt"
	"iter"
	"os"
	"strconv"
	"testing"

	_ "pgregory.net/rapid" // defines the flag rapid.seed

	"farm/internal/testutil/tier"
)

// defaultSeed is the seed without RAPID_SEED. It is not 0, because for rapid 0 means a random seed.
const defaultSeed = 1

var chosen uint64 = defaultSeed

func init() {
	if text := os.Getenv("RAPID_SEED"); text != "" {
		var err error
		if chosen, err = strconv.ParseUint(text, 10, 32); err != nil || chosen == 0 {
			panic(fmt.Sprintf("RAPID_SEED is %q; use a positive number of 32 bits", text))
		}
	}
	if err := flag.Set("rapid.seed", fmt.Sprint(chosen)); err != nil {
		panic(err)
	}
}

// Chosen returns the seed of this run.
func Chosen() uint64 { return chosen }

// Count returns the number of cases that a test runs: all in the nightly tier, and otherwise few.
func Count(few, all int) int {
	if tier.IsNightly {
		return all
	}
	return few
}

// Range returns Count(few, all) consecutive seeds. They begin at 0 unless RAPID_SEED chooses
// others.
func Range(few, all int) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		first := (chosen - defaultSeed) << 32 // each chosen seed has a range of its own
		for i := range uint64(Count(few, all)) {
			if !yield(first + i) {
				return
			}
		}
	}
}

// IsTurnOf reports whether this run includes a case that takes turns with others, because all of
// them would take too long for one night. Each seed runs one in n cases, by their indexes. The
// usual seed runs all.
func IsTurnOf(index, n int) bool {
	return chosen == defaultSeed || (uint64(index)+chosen)%uint64(n) == 0
}

// TakeTurns skips a test unless IsTurnOf reports true.
func TakeTurns(t testing.TB, index, n int) {
	t.Helper()
	if !IsTurnOf(index, n) {
		t.Skipf("it runs with one in %d seeds, and with the seed %d", n, defaultSeed)
	}
}
