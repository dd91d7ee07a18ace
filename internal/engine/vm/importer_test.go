package vm

import (
	"go/token"
	"testing"

	"farm/internal/engine/typeinfo"
	"farm/internal/engine/vm/stdlib"
)

// TestSourcesWithoutTypesWait proves that the importer does not check package slices before
// somebody imports it. That check takes longer than all other work of a new process before its
// first cell.
func TestSourcesWithoutTypesWait(t *testing.T) {
	sources, err := stdlib.Sources()
	if err != nil {
		t.Fatal(err)
	}
	im, err := NewImporter(token.NewFileSet(), typeinfo.Export, sources)
	if err != nil {
		t.Fatal(err)
	}
	if im.fromSource["iter"] == nil || im.fromSource["cmp"] == nil || im.fromSource["slices"] != nil {
		t.Error("what other packages refer to must be there first, and nothing else")
	}
	other, err := im.Import("strings")
	if err != nil {
		t.Fatal(err)
	}
	p, err := im.Import("slices")
	if err != nil || im.fromSource["slices"] == nil || p.Scope().Lookup("SortFunc") == nil {
		t.Fatal("slices is not made from source:", err)
	}
	for _, q := range append(other.Imports(), p.Imports()...) {
		if q.Path() == "iter" && q != im.pkgs["iter"] {
			t.Error("there are two packages iter")
		}
	}
}
