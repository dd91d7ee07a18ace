package attempts

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"farm/internal/chunk"
	"farm/internal/dev/seeds"
	"farm/internal/wire/changes"
)

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(b) // it never fails
	return b
}

// randomPatch returns up to four edits, of which many begin or end at the ends of chunks.
func randomPatch(random *rand.Rand, x *LargeItem) (patch changes.Patch) {
	ends := []int{0}
	for i, c := range x.Chunks() {
		ends = append(ends, ends[i]+len(c.Bytes))
	}
	var starts []int
	for range 1 + random.IntN(4) {
		end := ends[1+random.IntN(len(ends)-1)]
		starts = append(starts, []int{0, x.Size(), end, end - 1, random.IntN(x.Size())}[random.IntN(5)])
	}
	slices.Sort(starts)
	length := func() int { return []int{0, 0, 0, 1, 1, 8, 150_000, 600_000}[random.IntN(8)] }
	for i, next := range append(slices.Clone(starts[1:]), x.Size()) {
		patch = append(patch, changes.Edit{From: starts[i], To: min(starts[i]+length(), next), Bytes: randomBytes(length())})
	}
	return patch
}

func TestPatchedItemsHaveTheUsualChunks(t *testing.T) {
	matches := func(x *LargeItem, item []byte) bool {
		want := SplitItem(item)
		sameBytes := slices.EqualFunc(x.Chunks(), want.Chunks(), func(a, b chunk.Chunk) bool { return bytes.Equal(a.Bytes, b.Bytes) })
		return sameBytes && x.Equal(want) && x.Size() == len(item) && bytes.HasPrefix(item, x.beginning)
	}
	for seed := range seeds.Range(4, 40) {
		random := rand.New(rand.NewPCG(seed, 0))
		item := append(randomBytes(3<<20), make([]byte, seed%2<<20)...)
		first, original := SplitItem(bytes.Clone(item)), item
		for x, step := first, 0; step < 8 && len(item) > chunk.MaxBytes; step++ {
			patch := randomPatch(random, x)
			x, item = x.Patch(patch), patch.Apply(item)
			if len(item) > 0 && !matches(x, item) {
				t.Fatalf("seed %d, step %d: the chunks differ from the result of Split", seed, step)
			}
		}
		if !matches(first, original) {
			t.Fatalf("seed %d: the patches have changed their base", seed)
		}
	}
}

func TestSmallPatchCopiesLittle(t *testing.T) {
	x := SplitItem(randomBytes(16 << 20))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	x.Patch(changes.Patch{{From: 1 << 20, To: 1 << 20, Bytes: []byte("new")}})
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 2<<20 {
		t.Errorf("the patch allocates %d bytes", n)
	}
}

func TestInvalidPatches(t *testing.T) {
	for name, patch := range map[string]changes.Patch{
		"negative":       {{From: -1, To: 2}},
		"backwards":      {{From: 3, To: 2}},
		"overlapping":    {{From: 1, To: 5}, {From: 4, To: 6}},
		"beyond the end": {{From: 1, To: 11}},
		"nothing left":   {{From: 0, To: 10}},
	} {
		if SplitItem(make([]byte, 10)).Patch(patch) != nil {
			t.Errorf("%s: the patch is accepted", name)
		}
	}
}
