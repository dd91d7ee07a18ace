// Typecheck checks that farm's packages compile for another 64-bit system. It reads the output of
// "go list -deps -json" for that system. It skips the function bodies of other modules and
// generates no code, so it takes seconds where a build with an empty cache takes minutes.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
)

// listedPackage is a package as "go list" shows it.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string   // the real paths of vendored imports
	Module          struct{ Main bool } // Main is true for the packages of farm
}

func main() {
	if err := checkAll(os.Stdin); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// checkAll type-checks the packages in the output of "go list -deps -json". In that list, each
// package follows those that it imports.
func checkAll(list io.Reader) error {
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	fset := token.NewFileSet()
	var errs []error
	for decoder := json.NewDecoder(list); decoder.More(); {
		var pkg listedPackage
		if err := decoder.Decode(&pkg); err != nil {
			return err
		}
		if checked[pkg.ImportPath] == nil {
			errs = append(errs, pkg.check(fset, checked))
		}
	}
	if len(errs) == 0 { // errs has an element for each checked package, also if that is nil
		return errors.New(`the list has no packages: pass the output of "go list -deps -json"`)
	}
	return errors.Join(errs...)
}

// check type-checks the package, adds it to the map checked, and returns its errors.
func (p listedPackage) check(fset *token.FileSet, checked map[string]*types.Package) error {
	var syntax []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		syntax = append(syntax, f)
	}
	var errs []error
	config := types.Config{
		IgnoreFuncBodies: !p.Module.Main,
		Importer:         importer{vendored: p.ImportMap, checked: checked},
		Error:            func(err error) { errs = append(errs, err) },
	}
	checked[p.ImportPath], _ = config.Check(p.ImportPath, fset, syntax, nil) // errs has its error
	return errors.Join(errs...)
}

// importer finds the imports of one package.
type importer struct {
	vendored map[string]string
	checked  map[string]*types.Package
}

// Import implements types.Importer.
func (i importer) Import(path string) (*types.Package, error) {
	if pkg := i.checked[cmp.Or(i.vendored[path], path)]; pkg != nil {
		return pkg, nil
	}
	return nil, errors.New("the list lacks it")
}
