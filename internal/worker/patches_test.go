package worker

import (
	"bytes"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"testing"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/namespace"
	"farm/internal/namespace/live"
	"farm/internal/testutil/tier"
)

func TestChildSendsPatches(t *testing.T) {
	e := newLiveEngine(host{})
	e.run(t.Context(), &request{namespace: "s", source: "x := make([]float64, 100_000)"})
	resp := e.run(t.Context(), &request{namespace: "s", source: "x[7]++", mayPatch: true})
	if n := len(resp.append(nil)); len(resp.patches) != 1 || n > 1000 {
		t.Errorf("the response has %d patches and %d bytes", len(resp.patches), n)
	}
}

// A new list is copied into a unit, an item and, in this test, a frame. Further garbage would
// exhaust the child's memory.
func TestNewListsLeaveLittleGarbage(t *testing.T) {
	const size = 3 * 9e6
	e := newLiveEngine(host{})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	body := e.run(t.Context(), &request{namespace: "s", source: "a, b, c := make([]byte, 9e6), make([]byte, 9e6), make([]byte, 9e6)"}).append(nil)
	runtime.ReadMemStats(&after)
	limit := 4.5 * size
	if tier.IsRace {
		limit += 2 * size // there, slices.Grow allocates twice
	}
	if n := after.TotalAlloc - before.TotalAlloc; len(body) < size || float64(n) > limit {
		t.Errorf("a response of %d bytes allocates %d bytes", len(body), n)
	}
}

// TestPatchesReachTheFarm compares the uploaded values with those of a namespace that is restored
// for each cell.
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

func TestPatchUploadsOldChunksOnlyOnRequest(t *testing.T) {
	s := newMemoryParts()
	l := startLarge(t, s, withRealChildren)
	l.send(l.inNamespace("s", 1, "a", "x := make([]byte, 3<<20)", loadOf(0, 0)))
	l.report("a", 1)
	s.mu.Lock()
	clear(s.chunks)
	s.mu.Unlock()
	l.send(settled("a", 1), l.inNamespace("s", 1, "b", "x[7]++", nil))
	report := l.report("b", 1)
	s.mu.Lock()
	if size := len(slices.Concat(slices.Collect(maps.Values(s.chunks))...)); size == 0 || size > chunk.MaxBytes {
		t.Errorf("the worker has uploaded %d bytes, which are not the pieces of one chunk", size)
	}
	s.mu.Unlock()
	l.send(&api.Instruction{Do: &api.Instruction_Missing{Missing: &api.AttemptRef{Task: "b", Attempt: 1}}})
	l.await("the report again", func() bool { return len(l.completes) == 3 })
	s.value(t, report, "v/x") // fails without all chunks
}
