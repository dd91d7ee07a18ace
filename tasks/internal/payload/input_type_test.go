package payload

import (
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"farm/internal/program/gobuild"
	"farm/internal/testutil/tier"
)

func TestProgramKnowsTheTypeOfItsInputs(t *testing.T) {
	tier.Gate(t)
	dir := t.TempDir()
	const source = "package main\ntype Line struct{ UnitPrice int }\nfunc Price(l Line) int { return l.UnitPrice }\n"
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded, err := gobuild.Load(t.Context(), dir, gobuild.Options{})
	if err != nil {
		t.Fatal(err)
	}
	p := &Program{source: loadedSource{Package: loaded, signatures: new(sync.Map)}}
	typ := p.Signature(t.Context(), "Price").Inputs
	if typ == nil || !slices.Equal(typ.Names(), []string{"UnitPrice"}) {
		t.Fatalf("the type is %+v", typ)
	}
	if p.Signature(t.Context(), "Price").Inputs != typ {
		t.Error("the program has read its source again")
	}
}
