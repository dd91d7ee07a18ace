package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"farm/internal/dev/released"
)

// harmless lists the changes of the API that apidiff calls incompatible, each with the reason why no
// caller can break. A new release empties the list.
var harmless = map[string]string{
	"farm/scheduler: NewestLevel: value changed from 10 to 11": "it is defined as the highest level of the build",
}

// Programs that compile with the last release also compile with this version, and new names have a reason.
func TestReleasedAPI(t *testing.T) {
	dir := t.TempDir()
	needHistory(t, released.Last.Export(t.Context(), dir))
	old, current := loadAPI(t, dir), loadAPI(t, "..")
	checkNewNames(t, old, current)
	checkPackageDocs(t, current)
	found := breaks(old, current)
	for _, change := range found {
		if harmless[change] == "" {
			t.Errorf("programs of release %s can break: %s", released.Last.Version, change)
		}
	}
	for change := range harmless {
		if !slices.Contains(found, change) {
			t.Errorf("remove this exception, which matches no change: %s", change)
		}
	}
}

// breaks returns the incompatible changes between two versions, as "PACKAGE: CHANGE".
func breaks(old, current map[string]*types.Package) (list []string) {
	for path, p := range old {
		if current[path] == nil {
			list = append(list, path+": removed")
			continue
		}
		for _, c := range apidiff.Changes(p, current[path]).Changes {
			if !c.Compatible {
				list = append(list, path+": "+c.Message)
			}
		}
	}
	slices.Sort(list)
	return list
}

// loadAPI returns the packages of the module in dir that other modules can import. It reads their
// source, which is faster than compiling them.
func loadAPI(t *testing.T, dir string) map[string]*types.Package {
	t.Helper()
	load := func(mode packages.LoadMode, patterns ...string) []*packages.Package {
		config := &packages.Config{Context: t.Context(), Dir: dir, Env: append(os.Environ(), "CGO_ENABLED=0"), Mode: mode, ParseFile: parseDeclarations}
		loaded, err := packages.Load(config, patterns...)
		if err != nil {
			t.Fatal(err)
		}
		return loaded
	}
	var public []string // the others have many further dependencies
	for _, p := range load(packages.NeedName, "./...") {
		if p.Name != "main" && !slices.Contains(strings.Split(p.PkgPath, "/"), "internal") {
			public = append(public, p.PkgPath)
		}
	}
	loaded := load(packages.NeedName|packages.NeedTypes|packages.NeedSyntax|packages.NeedImports|packages.NeedDeps, public...)
	api := map[string]*types.Package{}
	for _, p := range loaded {
		for _, err := range p.Errors {
			// Imports are unused without the bodies of functions.
			if !strings.HasSuffix(err.Msg, "and not used") && !strings.Contains(err.Msg, "body") {
				t.Fatalf("%s: %v", p.PkgPath, err)
			}
		}
		adoptAliased(p.Types)
		api[p.PkgPath] = p.Types
	}
	return api
}

// adoptAliased makes a package the owner of the types that it exports from its own internal packages through aliases.
// Callers cannot see the difference. But apidiff compares only the name of another package's type, so it would report
// each move, and miss each change of the fields and methods.
func adoptAliased(p *types.Package) {
	for _, name := range p.Scope().Names() {
		alias, isType := p.Scope().Lookup(name).(*types.TypeName)
		if !isType || !alias.Exported() {
			continue
		}
		named, isNamed := types.Unalias(alias.Type()).(*types.Named)
		if !isNamed || named.Obj().Pkg() == nil {
			continue
		}
		if declared := named.Obj(); strings.HasPrefix(declared.Pkg().Path(), p.Path()+"/internal/") {
			*declared = *types.NewTypeName(declared.Pos(), p, name, named)
		}
	}
}

// parseDeclarations parses a file without the bodies of its functions.
func parseDeclarations(files *token.FileSet, name string, source []byte) (*ast.File, error) {
	f, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, d := range f.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok {
			fn.Body = nil
		}
	}
	return f, nil
}
