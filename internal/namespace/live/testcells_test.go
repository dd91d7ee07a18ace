package live

import (
	"maps"
	"testing"

	"farm/internal/testutil/testcells"
	"farm/internal/testutil/tier"
)

// TestZoo runs cells that use many kinds of variables. It runs them in one live namespace,
// and in a new one that is restored before every cell. Items, values and errors must always
// be equal.
func TestZoo(t *testing.T) {
	tier.Nightly(t)
	onEngines(t, generatedCells)
}

func generatedCells(t *testing.T, engine string) {
	warm := newOn(t, engine, LoadOptions{})
	var cold *Loaded
	items := warm.Items().Clone()
	for i, src := range append(append(testcells.Declarations(), testcells.Cells(1, 60)...), testcells.Check) {
		cold = newOn(t, engine, LoadOptions{})
		if err := cold.Restore(maps.Clone(items)); err != nil {
			t.Fatal(err)
		}
		w, c := mustRun(t, warm, src), mustRun(t, cold, src)
		if string(w.JSON) != string(c.JSON) {
			t.Errorf("cell %d:\n%s\nwarm: %s\ncold: %s", i, src, w.JSON, c.JSON)
		}
		sameValues(t, warm.Items(), cold.Items())
		w.Delta.Apply(items)
		if t.Failed() {
			t.Fatalf("cell %d:\n%s", i, src)
		}
	}
	if got := mustRun(t, cold, "bad"); string(got.JSON) != `""` {
		t.Errorf("not as it was: %s", got.JSON)
	}
	for _, n := range testcells.VariableNames() {
		if _, ok := items["v/"+n]; !ok {
			t.Errorf("no variable %s", n)
		}
	}
}

// TestZooCellsSucceed checks that the generated cells never fail. Other tests rely on this.
func TestZooCellsSucceed(t *testing.T) {
	tier.Nightly(t)
	onEngines(t, generatedCellsSucceed)
}

func generatedCellsSucceed(t *testing.T, engine string) {
	for seed := range uint64(3) {
		l := newOn(t, engine, LoadOptions{})
		for _, src := range append(append(testcells.Declarations(), testcells.Cells(seed, 100)...), testcells.Check) {
			mustRun(t, l, src)
		}
		if got := mustRun(t, l, "bad"); string(got.JSON) != `""` {
			t.Errorf("seed %d: %s", seed, got.JSON)
		}
	}
}
