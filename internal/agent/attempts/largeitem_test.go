package attempts

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"farm/internal/base/wire/changes"
	"farm/internal/chunk"
	"farm/internal/testutil/seeds"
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

// checkItem fails unless x has the bytes of an item in chunks of permitted sizes.
func checkItem(t *testing.T, x *LargeItem, item []byte, cutting chunk.Cutting) {
	t.Helper()
	rest := item
	for i, c := range x.Chunks() {
		least, most := chunk.MinBytes, cutting.MaxBytes()
		if i == 0 {
			least, most = beginningBytes, chunk.MaxBytes
		}
		isTooShort := len(c.Bytes) < min(least, len(rest)) || len(c.Bytes) == 0
		if isTooShort || len(c.Bytes) > most {
			t.Fatalf("chunk %d of %d has %d bytes", i, len(x.Chunks()), len(c.Bytes))
		}
		if !bytes.HasPrefix(rest, c.Bytes) || x.manifest.Chunks[i] != sha256.Sum256(c.Bytes) {
			t.Fatalf("chunk %d has wrong bytes or a wrong hash", i)
		}
		rest = rest[len(c.Bytes):]
	}
	if len(rest) > 0 || x.Size() != len(item) || !bytes.Equal(x.beginning, item[:min(len(item), beginningBytes)]) {
		t.Fatalf("the item has %d instead of %d bytes, or a wrong beginning", x.Size(), len(item))
	}
}

func TestPatchedItemsHaveTheirBytes(t *testing.T) {
	for seed := range seeds.Range(4, 40) {
		random := rand.New(rand.NewPCG(seed, 0))
		cutting := []chunk.Cutting{chunk.Short, chunk.Long}[seed/2%2]
		item := append(randomBytes(4<<20), make([]byte, seed%2<<20)...)
		first, original := SplitItem(bytes.Clone(item), cutting), item
		for x, step := first, 0; step < 12 && len(item) > chunk.MaxBytes; step++ {
			patch := randomPatch(random, x)
			if e := &patch[0]; random.IntN(3) == 0 { // the bytes of the edit come from nearby
				from := max(e.From+random.IntN(100_000)-50_000, 0)
				e.Bytes = item[min(from, len(item)):min(from+600_000, len(item))]
			}
			if e := patch[0]; random.IntN(2) == 0 && min(len(e.Bytes), e.To-e.From) > 200 { // a series with a gap
				patch = slices.Replace(patch, 0, 1, changes.Edit{From: e.From, To: e.From + 50, Bytes: e.Bytes[:90]}, changes.Edit{From: e.From + 60, To: e.To, Bytes: e.Bytes[100:]})
			}
			item = patch.Apply(item)
			if len(item) == 0 {
				break
			}
			if random.IntN(3) == 0 {
				x = x.Replace(bytes.Clone(item), cutting)
			} else {
				x = x.Patch(patch, cutting)
			}
			checkItem(t, x, item, cutting)
		}
		checkItem(t, first, original, cutting)
	}
}

// newChunks returns the number and the bytes of the chunks that an item has, and its base lacks.
func newChunks(x, base *LargeItem) (count, size int) {
	for _, c := range x.Chunks() {
		if !slices.Contains(base.manifest.Chunks, c.Hash) {
			count, size = count+1, size+len(c.Bytes)
		}
	}
	return count, size
}

func TestAChangeStoresLittleAfterTheFirstTouch(t *testing.T) {
	const size = 12 << 20
	for name, edit := range map[string]func(size int) changes.Edit{
		"overwrite": func(int) changes.Edit { return changes.Edit{From: 5 << 20, To: 5<<20 + 8} },
		"insert":    func(int) changes.Edit { return changes.Edit{From: 5 << 20, To: 5 << 20} },
		"append":    func(size int) changes.Edit { return changes.Edit{From: size, To: size} },
		"header":    func(int) changes.Edit { return changes.Edit{From: 10, To: 20} },
	} {
		for _, isWhole := range []bool{false, true} {
			item := randomBytes(size)
			x := SplitItem(item, chunk.Long)
			if len(x.Chunks()) > size>>20+2 {
				t.Fatalf("a new item has %d chunks", len(x.Chunks()))
			}
			for step, limit := range []int{chunk.MaxLongBytes + 8, pieceBytes + 8, pieceBytes + 8} {
				base, patch := x, changes.Patch{edit(len(item))}
				patch[0].Bytes = bytes.Repeat([]byte{byte(step)}, 8)
				item = patch.Apply(item)
				x = base.Patch(patch, chunk.Long)
				if isWhole {
					x = base.Replace(item, chunk.Long)
				}
				if _, stored := newChunks(x, base); stored > limit || (int(base.PatchBytes(patch))+8 < stored && !isWhole) {
					t.Errorf("%s, whole %t, step %d: %d bytes are new, and the estimate is %d", name, isWhole, step, stored, base.PatchBytes(patch))
				}
			}
			if same := x.Replace(bytes.Clone(item), chunk.Long); !same.Equal(x) {
				t.Errorf("%s: equal bytes give other chunks", name)
			}
		}
	}
}

// A list keeps its capacity when elements move, so the process reports that all bytes between two
// places are new.
func TestMovedBytesKeepTheirChunks(t *testing.T) {
	const from, middle, to = 2 << 20, 6 << 20, 10 << 20
	for name, move := range map[string]func(b []byte){
		"insert": func(b []byte) { copy(b[from+8:to], b[from:]) },
		"delete": func(b []byte) { copy(b[from:to], b[from+5000:]) },
		"both": func(b []byte) {
			copy(b[from+8:middle], b[from:])
			copy(b[middle:to], b[middle+24:])
		},
	} {
		for _, isWhole := range []bool{false, true} {
			item := randomBytes(12 << 20)
			x := SplitItem(bytes.Clone(item), chunk.Long)
			for step, limit := range []int{3 * chunk.MaxLongBytes, 4 * pieceBytes, 4 * pieceBytes} {
				base := x
				const page = 4 << 10
				var patch changes.Patch
				old := bytes.Clone(item)
				move(item)
				for at := 0; at < len(item); at += page {
					patch.Replace(at, old[at:at+page], item[at:at+page])
				}
				x = base.Patch(patch, chunk.Long)
				if isWhole {
					x = base.Replace(bytes.Clone(item), chunk.Long)
				}
				checkItem(t, x, item, chunk.Long)
				if _, stored := newChunks(x, base); stored > limit {
					t.Errorf("%s, whole %t, step %d: %d bytes are new", name, isWhole, step, stored)
				}
			}
		}
	}
}

func TestALargeEditGetsLongChunks(t *testing.T) {
	base := SplitItem(randomBytes(1<<20), chunk.Long)
	x := base.Patch(changes.Patch{{From: base.Size(), To: base.Size(), Bytes: randomBytes(10 << 20)}}, chunk.Long)
	if count, _ := newChunks(x, base); count > 6 {
		t.Errorf("10 MiB give %d new chunks", count)
	}
}

func TestSmallPatchCopiesLittle(t *testing.T) {
	x := SplitItem(randomBytes(16<<20), chunk.Long)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	x.Patch(changes.Patch{{From: 1 << 20, To: 1 << 20, Bytes: []byte("new")}}, chunk.Long)
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > chunk.MaxLongBytes+chunk.MinBytes {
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
		if SplitItem(make([]byte, 10), chunk.Long).Patch(patch, chunk.Long) != nil {
			t.Errorf("%s: the patch is accepted", name)
		}
	}
}
