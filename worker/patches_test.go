package worker

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/dev/seeds"
	"farm/internal/wire/changes"
	"farm/namespace"
	"farm/namespace/live"
)

// randomPatch returns up to three edits, of which many lie at the ends of chunks.
func randomPatch(random *rand.Rand, known []knownChunk) (patch changes.Patch) {
	size := known[len(known)-1].to
	var starts []int
	for range 1 + random.IntN(3) {
		end := known[random.IntN(len(known))].to
		starts = append(starts, []int{0, size, end, end - 1, random.IntN(size)}[random.IntN(5)])
	}
	slices.Sort(starts)
	lengths := []int{0, 0, 1, 8, 150_000}
	for i, next := range append(slices.Clone(starts[1:]), size) {
		to := min(starts[i]+lengths[random.IntN(len(lengths))], next)
		patch = append(patch, changes.Edit{From: starts[i], To: to, Bytes: pseudoRandomBytes(lengths[random.IntN(len(lengths))])})
	}
	return patch
}

func TestPatchedItemsHaveTheUsualChunks(t *testing.T) {
	for seed := range seeds.Range(4, 40) {
		random := rand.New(rand.NewPCG(seed, 0))
		item, memo := append(pseudoRandomBytes(2<<20), make([]byte, seed%2<<20)...), chunkMemo{}
		memo.split("x", item)
		for step := range 8 {
			base, before := item, memo.get("x", item)
			patch := randomPatch(random, before)
			item = patch.Apply(base)
			memo.inherit("x", item, base, patch)
			if kept := len(memo.get("x", item)); kept < len(before)-3*len(patch) {
				t.Errorf("seed %d, step %d: %d edits leave %d of %d chunks", seed, step, len(patch), kept, len(before))
			}
			manifest, chunks := memo.split("x", item)
			if want, wantChunks := chunk.Split(item); !reflect.DeepEqual(manifest, want) || !reflect.DeepEqual(chunks, wantChunks) {
				t.Fatalf("seed %d, step %d: the chunks differ from those of Split", seed, step)
			}
		}
		if memo.get("x", make([]byte, len(item))) != nil {
			t.Error("the memo confuses two items of one size")
		}
	}
}

func TestInvalidPatches(t *testing.T) {
	for name, p := range map[string]itemPatch{
		"another base":   {9, changes.Patch{{From: 1, To: 2}}},
		"negative":       {10, changes.Patch{{From: -1, To: 2}}},
		"backwards":      {10, changes.Patch{{From: 3, To: 2}}},
		"overlapping":    {10, changes.Patch{{From: 1, To: 5}, {From: 4, To: 6}}},
		"beyond the end": {10, changes.Patch{{From: 1, To: 11}}},
	} {
		if p.fits(make([]byte, 10)) {
			t.Errorf("%s: the patch is accepted", name)
		}
	}
}

func TestChildSendsPatches(t *testing.T) {
	e := newLiveEngine(host{})
	e.run(t.Context(), &request{namespace: "s", source: "x := make([]float64, 100_000)"})
	resp := e.run(t.Context(), &request{namespace: "s", source: "x[7]++", mayPatch: true})
	if n := len(resp.append(nil)); len(resp.patches) != 1 || n > 1000 {
		t.Errorf("the response has %d patches and %d bytes", len(resp.patches), n)
	}
}

// A new list is copied into a buffer, a unit, an item and a frame. Further garbage would exhaust the child's memory.
func TestNewListsLeaveLittleGarbage(t *testing.T) {
	const size = 3 * 9e6
	e := newLiveEngine(host{})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	body := e.run(t.Context(), &request{namespace: "s", source: "a, b, c := make([]byte, 9e6), make([]byte, 9e6), make([]byte, 9e6)"}).append(nil)
	runtime.ReadMemStats(&after)
	limit := 5.5 * size
	if raceDetector {
		limit += 2 * size // there, slices.Grow allocates twice
	}
	if n := after.TotalAlloc - before.TotalAlloc; len(body) < size || float64(n) > limit {
		t.Errorf("a response of %d bytes allocates %d bytes", len(body), n)
	}
}

// TestPatchesReachTheFarm compares the uploaded values with those of a namespace that is restored for each cell.
func TestPatchesReachTheFarm(t *testing.T) {
	s := newMemoryParts()
	l := startLarge(t, s, withRealChildren)
	items, load := namespace.Items{}, loadOf(0, 0)
	for i, step := range []struct {
		source string
		void   bool
	}{
		{source: "x, m := make([]int, 300_000, 400_000), map[int]float64{}; for i := range x { x[i] = i * i; m[i/10]++ }"},
		{source: "x[7]++; m[7]++"},
		{source: "x = append(x, 1<<50); delete(m, 9); m[-5] = 1"},
		{source: "x[8]++; m[8]++; panic(1)"},
		{source: "x[9]++; m[10]++"},
		{source: "x[200_000]++; m[20_000]++", void: true},
		{source: "x[10]++; m[11]++"},
		{source: "x[100_000] = 0; m[12]++"},
	} {
		task := fmt.Sprint("t", i)
		l.send(l.inNamespace("s", 1, task, step.source, load))
		report := l.report(task, 1)
		load = nil
		if step.void {
			l.send(voided(task, 1))
			continue
		}
		l.send(settled(task, 1))
		cold := live.New(live.LoadOptions{})
		if err := cold.Restore(items); err != nil {
			t.Fatal(err)
		}
		res, err := cold.Run(t.Context(), namespace.Run{Source: step.source})
		cold.Close()
		if (err == nil) != (report.Ending == api.Ending_SUCCESS) {
			t.Fatalf("%s: %v, want the error %v", step.source, report.Outcome, err)
		}
		res.Delta.Apply(items)
		for key, want := range largeItems(res.Delta.Put) {
			if !bytes.Equal(s.value(t, report, key), want) {
				t.Fatalf("%s: the farm gets a wrong %s", step.source, key)
			}
		}
	}
}
