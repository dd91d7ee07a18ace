package fsm

import (
	"flag"
	"iter"
	"os"
	"testing"

	"farm/internal/dev/diskreplay"
)

// init fixes the seed of generated cases, unless RAPID_SEED or -rapid.seed chooses another one.
func init() {
	if os.Getenv("RAPID_SEED") != "" {
		return
	}
	if err := flag.Set("rapid.seed", "1"); err != nil {
		panic(err)
	}
}

// sample returns the number of cases that a test runs: few under -short, and otherwise all.
func sample(few, all int) int {
	if testing.Short() {
		return few
	}
	return all
}

// sampleOfCuts returns the moments of a crash that a test tries: each fifth under -short, and otherwise all.
func sampleOfCuts(t *testing.T, r *diskreplay.Recording) iter.Seq[*diskreplay.Cut] {
	return func(yield func(*diskreplay.Cut) bool) {
		n, step := 0, sample(5, 1)
		for c := range r.Cuts(t) {
			if n%step == 0 && !yield(c) {
				return
			}
			n++
		}
	}
}
