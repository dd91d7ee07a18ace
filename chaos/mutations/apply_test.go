package mutations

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
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/chaos"
	"farm/chaos/internal/mutate"
	"farm/internal/testutil/tier"
)

// root is the folder of the checkout.
const root = "../.."

const (
	promiseCount = 15
	minMutations = 2 // of each promise
)

func TestEachPromiseHasMutations(t *testing.T) {
	if len(promises) != promiseCount {
		t.Errorf("the table has %d promises, want %d", len(promises), promiseCount)
	}
	for _, p := range promises {
		if len(p.mutations) < minMutations {
			t.Errorf("the promise %q has %d mutations, want at least %d", p.name, len(p.mutations), minMutations)
		}
		for _, m := range p.mutations {
			if !m.hasCatcher() {
				t.Errorf("%s: %+v does not exist", m.name, m.caughtBy)
			}
		}
	}
}

// hasCatcher reports whether the histories, the test or the scenario of a mutation exist.
func (m mutation) hasCatcher() bool {
	switch c := m.caughtBy.(type) {
	case simulation:
		_, err := os.Stat(path.Join(root, c.transcript()))
		return c.isGenerated() || err == nil
	case test:
		files, _ := filepath.Glob(path.Join(root, c.folder, "*_test.go")) // the pattern is valid
		return slices.ContainsFunc(files, func(name string) bool {
			text, err := os.ReadFile(name)
			return err == nil && bytes.Contains(text, []byte("\nfunc "+c.name+"("))
		})
	case scenario:
		_, exists := chaos.Find(c.name)
		return exists
	}
	return false
}

func (s simulation) isGenerated() bool {
	return slices.Contains([]string{tasks, objects, steps, pipelines}, s.histories)
}

// transcript returns the path of the transcript in the checkout.
func (s simulation) transcript() string {
	return path.Join("replica/internal/sim/testdata", s.histories)
}

// TestMutationsApply checks that each mutation fits the source, and causes no type error.
func TestMutationsApply(t *testing.T) {
	tier.Gate(t)
	_, faults := combine(t)
	t.Chdir(root)
	checkTypes(t, faults.Files())
}

// combine returns all mutations, and the source that has them in the same order.
func combine(t *testing.T) (all []mutation, faults *mutate.Combination) {
	faults = mutate.New(root)
	for _, p := range promises {
		all = append(all, p.mutations...)
	}
	for _, m := range all {
		var edits []mutate.Edit
		for _, e := range m.edits {
			edits = append(edits, mutate.Edit(e))
		}
		if err := faults.Add(edits); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
	return all, faults
}

// listedPackage is a package in the output of "go list".
type listedPackage struct {
	ImportPath string
	Export     string // file with the compiled types
	GoFiles    []string
}

// listPackages returns the packages in the folders and all that they need. Each comes after its
// imports.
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

// mutatedImporter imports farm's packages from their mutated source, and the others as they are
// compiled.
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
