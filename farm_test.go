package farm

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"

	"farm/internal/engine/cell"
)

// timeImporter has a package time with the two types that package farm mentions.
type timeImporter struct{ time *types.Package }

func newTimeImporter() timeImporter {
	p := types.NewPackage("time", "time")
	for _, name := range []string{"Time", "Duration"} {
		p.Scope().Insert(types.NewNamed(types.NewTypeName(token.NoPos, p, name, nil), types.Typ[types.Int64], nil).Obj())
	}
	p.MarkComplete()
	return timeImporter{p}
}

func (i timeImporter) Import(string) (*types.Package, error) { return i.time, nil }

// TestSameMembersAsInCells compares the declarations of this package with those that cells have.
func TestSameMembersAsInCells(t *testing.T) {
	fset := token.NewFileSet()
	imports := newTimeImporter()
	var files []*ast.File
	for _, name := range []string{"farm.go", "round.go", "submit.go"} {
		f, err := parser.ParseFile(fset, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		f.Decls = slices.DeleteFunc(f.Decls, func(d ast.Decl) bool {
			function, ok := d.(*ast.FuncDecl)
			return ok && !function.Name.IsExported()
		})
		// Only time is in the signatures of the other functions.
		for _, d := range f.Decls {
			if g, ok := d.(*ast.GenDecl); ok && g.Tok == token.IMPORT {
				g.Specs = slices.DeleteFunc(g.Specs, func(s ast.Spec) bool { return s.(*ast.ImportSpec).Path.Value != `"time"` })
			}
		}
		files = append(files, f)
	}
	own, err := (&types.Config{IgnoreFuncBodies: true, Importer: imports}).Check("farm", fset, files, nil)
	if err != nil {
		t.Fatal(err)
	}
	members := func(p *types.Package, except ...string) (list []string) {
		for _, name := range p.Scope().Names() {
			if token.IsExported(name) && !slices.Contains(except, name) {
				list = append(list, p.Scope().Lookup(name).String())
			}
		}
		return list
	}
	cells := members(cell.FarmPackage(imports), "Wait", "InternalDecodePart", "InternalEncodePart")
	programs := members(own, "RemoveNamespace", "ExactResult", "InternalRegister", "InternalRegisterMethod", "InternalRegisterType", "InternalRegisterVariable", "InternalOnlyComputes", "InternalServe")
	if !slices.Equal(cells, programs) {
		t.Errorf("cells have\n%q\nbut programs\n%q", cells, programs)
	}
}

// Users test their functions in a process that no worker has started.
func TestWithoutWorker(t *testing.T) {
	Progress(1, 2)
	n := 1
	found, err := LoadCheckpoint(&n)
	if TaskID() != "" || Arg("a") != "" || Attempt() != 1 || found || err != nil || SaveCheckpoint(n) != nil || Result("a", &n) == nil {
		t.Error("the task is not empty")
	}
	if _, err := ReadFile("farm.go"); err != nil || !slices.Contains(Files(), "farm.go") {
		t.Errorf("%v, %v", err, Files())
	}
}
