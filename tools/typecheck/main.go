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
	ImportMap       map[string]string // the real paths of vendored imports
	Module          struct{ Main bool }
}

func main() {
	if err := checkAll(os.Stdin); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// checkAll checks a list in which each package follows those that it imports.
func checkAll(list io.Reader) error {
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	files := token.NewFileSet()
	var errs []error
	for in := json.NewDecoder(list); in.More(); {
		var p listedPackage
		if err := in.Decode(&p); err != nil {
			return err
		}
		if checked[p.ImportPath] == nil {
			errs = append(errs, p.check(files, checked))
		}
	}
	if len(errs) == 0 {
		return errors.New(`the list has no packages: pass the output of "go list -deps -json"`)
	}
	return errors.Join(errs...)
}

// check adds the package to checked, and returns its errors.
func (p listedPackage) check(files *token.FileSet, checked map[string]*types.Package) error {
	var syntax []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		syntax = append(syntax, f)
	}
	var errs []error
	config := types.Config{
		IgnoreFuncBodies: !p.Module.Main,
		Importer:         importer{p.ImportMap, checked},
		Error:            func(err error) { errs = append(errs, err) },
	}
	checked[p.ImportPath], _ = config.Check(p.ImportPath, files, syntax, nil) // errs has its error
	return errors.Join(errs...)
}

// importer finds the imports of one package.
type importer struct {
	vendored map[string]string
	checked  map[string]*types.Package
}

// Import implements types.Importer.
func (i importer) Import(path string) (*types.Package, error) {
	if p := i.checked[cmp.Or(i.vendored[path], path)]; p != nil {
		return p, nil
	}
	return nil, errors.New("the list lacks it")
}
