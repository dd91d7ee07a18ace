package gobuild

import (
	"context"
	"go/ast"
	"go/token"
	"go/types"
	"go/version"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/purity"
)

// statefulPackages have types with changing state. A variable can have such a type although its
// package does not import it: sha256.New returns a hash.Hash, for example.
var statefulPackages = []string{"hash", "io", "iter", "math/rand", "math/rand/v2"}

// CheckVariables returns a refusal if the function of a map job changes package-level variables,
// and otherwise nil. It reads the packages of the user's module, and only the declarations of their
// imports. Package purity does the analysis.
func (p *Package) CheckVariables(ctx context.Context, call string) (*api.Finding, error) {
	sources, err := p.withOwnImports(ctx, nil, p.Source, map[string]bool{p.Path: true})
	if err != nil {
		return nil, err
	}
	importsRand := func(s *Source) bool { return slices.Contains(importPaths(s.Files...), "math/rand") }
	// Before Go 1.24, rand.Seed changes the state of package math/rand.
	isOldGo := p.listed.Module != nil && version.Compare(p.moduleVersion(), noSeedSince) < 0
	canSeed := isOldGo && slices.ContainsFunc(sources, importsRand)
	if !canSeed && !slices.ContainsFunc(sources, (*Source).hasVariables) {
		return nil, nil
	}
	paths := append([]string{p.runtimePath}, statefulPackages...)
	for _, s := range sources {
		paths = append(paths, importPaths(s.Files...)...)
	}
	packages, err := p.imported(ctx, paths)
	if err != nil {
		return nil, err
	}
	importer := newSourceImporter(p)
	for _, path := range paths {
		importer.unread[path] = packages[path]
	}
	info := &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{},
		Selections: map[*ast.SelectorExpr]*types.Selection{}, Implicits: map[ast.Node]types.Object{},
	}
	program := purity.Program{Info: info, CanSeed: canSeed}
	for _, s := range sources {
		info.InitOrder = nil // the checker would overwrite that of the previous package
		importer.checked[s.Path] = importer.check(s.Path, s, info)
		pkg := purity.Package{Types: importer.checked[s.Path], InitOrder: info.InitOrder}
		for _, f := range s.Files {
			pkg.Files = append(pkg.Files, f.Syntax)
			pkg.Caches = append(pkg.Caches, purity.Marked(string(f.Text))...)
		}
		program.Packages = append(program.Packages, pkg)
	}
	return program.Check(call), nil
}

// withOwnImports appends a package to a list, after the packages of the user's module that it
// needs.
func (p *Package) withOwnImports(ctx context.Context, list []*Source, s *Source, seen map[string]bool) ([]*Source, error) {
	paths := slices.DeleteFunc(importPaths(s.Files...), p.isStandard) // most programs then need no go command
	packages, err := p.imported(ctx, paths)
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		l := packages[path]
		// Leave out farm's own packages, which are in the user's module for farm's examples.
		isFarm := strings.HasPrefix(path+"/", libraryPath+"/") && !strings.HasPrefix(path, p.Path+"/")
		if seen[path] || l.Module == nil || !l.Module.Main || isFarm {
			continue
		}
		seen[path] = true
		imported, err := p.parse(l)
		if err != nil {
			return nil, err
		}
		if list, err = p.withOwnImports(ctx, list, imported, seen); err != nil {
			return nil, err
		}
	}
	return append(list, s), nil
}

// isStandard reports whether the standard library has Go files for an import path.
func (p *Package) isStandard(path string) bool {
	entries, _ := os.ReadDir(filepath.Join(p.root, "src", path)) // an error means that the package is not there
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasSuffix(e.Name(), ".go") })
}

func (s *Source) hasVariables() bool {
	return slices.ContainsFunc(newIndex(s).all, func(d *decl) bool { return d.is(token.VAR) })
}
