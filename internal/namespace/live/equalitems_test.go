package live

import (
	"bytes"
	"runtime"
	"testing"
	"weak"

	"farm/internal/base/wire/changes"
	ns "farm/internal/namespace"
)

// The namespaces of a group often have equal variables. A process that changes between them need
// not decode these again, but it must not keep both items.
func TestEqualItemReplacesThatOfTheLastNamespace(t *testing.T) {
	const key = "v/grid"
	l := newOn(t, ns.EngineVM, LoadOptions{Storing: changes.Storing{InPlace: true}})
	mustRun(t, l, "grid := make([]byte, 1<<20)")
	mustRun(t, l, "grid[0]++")
	wantOnlyEqualItem(t, l, key) // the process has encoded the old item
	if err := l.Rollback(); err != nil {
		t.Fatal(err)
	}
	mustRun(t, l, "int(grid[0])")
	wantOnlyEqualItem(t, l, key) // it has decoded the old item
	if err := l.Rollback(); err != nil {
		t.Fatal(err)
	}
	if res := mustRun(t, l, "int(grid[0])"); string(res.JSON) != "3" {
		t.Errorf("the stored value is %s, want 3", res.JSON)
	}
}

// wantOnlyEqualItem replaces an item by a copy, and then changes the variable in a working copy.
func wantOnlyEqualItem(t *testing.T, l *Loaded, key string) {
	t.Helper()
	old := weak.Make(&l.Items()[key][0])
	items := l.Items().Clone()
	items[key] = bytes.Clone(items[key])
	if err := l.Restore(items); err != nil {
		t.Fatal(err)
	}
	if _, err := l.RunKeeping(t.Context(), ns.Run{Source: "grid[0]++"}); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if old.Value() != nil {
		t.Error("the process keeps the item of the last namespace")
	}
	if _, err := l.EncodeWorkingCopy(); err != nil {
		t.Fatal(err)
	}
	if len(l.Patches()[key]) == 0 {
		t.Error("the store has no patch")
	}
}
