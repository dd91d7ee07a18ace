package fsm

import (
	"iter"
	"testing"

	"farm/internal/testutil/diskreplay"
	"farm/internal/testutil/seeds"
)

// sampleOfCuts returns the moments of a crash that a test tries: all in the nightly tier, and
// otherwise each fifth.
func sampleOfCuts(t *testing.T, r *diskreplay.Recording) iter.Seq[*diskreplay.Cut] {
	return func(yield func(*diskreplay.Cut) bool) {
		n, step := 0, seeds.Count(5, 1)
		for c := range r.Cuts(t) {
			if n%step == 0 && !yield(c) {
				return
			}
			n++
		}
	}
}
