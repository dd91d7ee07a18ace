package main

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"farm/chaos"
	"farm/internal/dev/mutate"
)

// TestMutationsApply checks that every mutation fits the source, and that the changed packages have
// no type errors with all of them together.
func TestMutationsApply(t *testing.T) {
	t.Chdir("../..")
	edits := faults()
	for i, m := range mutations {
		if _, ok := chaos.Find(m.scenario); !ok && m.test == "" {
			t.Errorf("%s: there is no scenario %q", m.name, m.scenario)
		}
		if _, err := mutate.Apply(".", edits[i]); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
	mutated, err := mutate.Apply(".", slices.Concat(edits...))
	if err != nil {
		t.Fatal(err)
	}
	checkTypes(t, mutated)
}

// listedPackage is a package in the output of "go list".
type listedPackage struct {
	ImportPath string
	Export     string // file with the compiled types
	GoFiles    []string
}

// listPackages returns the packages in the folders and all that they need. Each comes after its imports.
func listPackages(t *testing.T, folders map[string]bool) (packages []listedPackage) {
	args := []string{"list", "-deps", "-export", "-json=ImportPath,Export,GoFiles"}
	for folder := range folders {
		args = append(args, "./"+folder)
	}
	out, err := exec.CommandContext(t.Context(), "go", args...).Output()
	if err != nil {
		t.Fatal(err)
	}
	for list := json.NewDecoder(bytes.NewReader(out)); list.More(); {
		var p listedPackage
		if err := list.Decode(&p); err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
	return packages
}

// mutatedImporter imports farm's packages from their mutated source, and the others as they are compiled.
type mutatedImporter struct {
	checked  map[string]*types.Package
	compiled types.Importer
}

func (m mutatedImporter) Import(importPath string) (*types.Package, error) {
	if p := m.checked[importPath]; p != nil {
		return p, nil
	}
	return m.compiled.Import(importPath)
}

// checkTypes checks the packages that have mutated files. The compiler would need minutes for that.
func checkTypes(t *testing.T, mutated map[string]string) {
	folders := map[string]bool{}
	for name := range mutated {
		folders[path.Dir(name)] = true
	}
	positions, exports := token.NewFileSet(), map[string]string{}
	openExport := func(importPath string) (io.ReadCloser, error) { return os.Open(exports[importPath]) }
	imports := mutatedImporter{checked: map[string]*types.Package{}, compiled: importer.ForCompiler(positions, "gc", openExport)}
	for _, p := range listPackages(t, folders) {
		folder, own := strings.CutPrefix(p.ImportPath, "farm/")
		if !own {
			exports[p.ImportPath] = p.Export
			continue
		}
		config := types.Config{Importer: imports, IgnoreFuncBodies: !folders[folder]}
		checked, err := config.Check(p.ImportPath, positions, parse(t, positions, folder, p.GoFiles, mutated), nil)
		if err != nil {
			t.Fatal(err)
		}
		imports.checked[p.ImportPath] = checked
		delete(folders, folder)
	}
	if len(folders) > 0 {
		t.Errorf("these folders were not checked: %v", folders)
	}
}

// parse returns the named files of a folder, with their mutations.
func parse(t *testing.T, positions *token.FileSet, folder string, names []string, mutated map[string]string) (files []*ast.File) {
	for _, base := range names {
		name := path.Join(folder, base)
		var source any // the parser reads the file if this is nil
		if text, ok := mutated[name]; ok {
			source = text
		}
		file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}
