package changes

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestOverwrite(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	randomBytes := func(limit int) (b []byte) {
		for range random.IntN(limit) {
			b = append(b, byte(random.Uint32()))
		}
		return b
	}
	for range 5000 {
		var patch Patch
		base := randomBytes(4)
		want := slices.Clone(base)
		for range random.IntN(6) {
			old, now, kept := randomBytes(9), randomBytes(9), randomBytes(6)
			patch = append(patch, Edit{len(base), len(base) + len(old), now})
			base, want = slices.Concat(base, old, kept), slices.Concat(want, now, kept)
		}
		if got := patch.Overwrite(slices.Grow(base, len(want))); !bytes.Equal(got, want) {
			t.Fatalf("%v gives %v, want %v", patch, got, want)
		}
	}
}
