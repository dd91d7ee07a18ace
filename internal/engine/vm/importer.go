package vm

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/ssa"
)

// GoVersion is the version of the Go language in which programs are written.
const GoVersion = "go1.27"

// Importer is a types.Importer for native packages and for packages that the VM compiles from
// source. It is safe for concurrent use. All packages of one program must be checked with the same
// importer.
type Importer struct {
	mu         sync.Mutex
	fset       *token.FileSet
	export     func(path string) ([]byte, error)
	sources    map[string]map[string]string
	pkgs       map[string]*types.Package
	provided   map[string]*types.Package // packages that the user of the importer supplied
	fromSource map[string]*sourcePackage
	symbols    Symbols                // run-time types whose layouts the imported structs get, or nil
	adjusted   map[*types.Package]int // number of members when the layouts were last adjusted
}

// sourcePackage is a package that the VM compiles from source.
type sourcePackage struct {
	files []*ast.File
	info  *types.Info
}

// NewImporter returns an importer. The callback export returns the export data of a native package.
// The map sources has the packages that the VM compiles from source: import path → file name →
// text. Any further arguments are finished packages, which take precedence over all others with the
// same path.
func NewImporter(fset *token.FileSet, export func(path string) ([]byte, error), sources map[string]map[string]string, given ...*types.Package) (*Importer, error) {
	im := &Importer{provided: map[string]*types.Package{}, fset: fset, export: export, sources: sources, pkgs: map[string]*types.Package{}, fromSource: map[string]*sourcePackage{}}
	for _, p := range given {
		im.provided[p.Path()] = p
	}
	// Check these packages first, so that the export data of others refers to their types. Packages
	// without exported types can wait until somebody imports them: checking everything that they
	// import would take longer than the rest of the start.
	for _, path := range slices.Sorted(maps.Keys(sources)) {
		if !exportsTypes(sources[path]) {
			continue
		}
		if _, err := im.importLocked(path); err != nil {
			return nil, err
		}
	}
	return im, nil
}

// exportsTypes reports whether the files may declare exported types.
func exportsTypes(files map[string]string) bool {
	for _, text := range files {
		for line := range strings.Lines(text) {
			if rest, ok := strings.CutPrefix(line, "type "); ok && rest != "" && (rest[0] == '(' || rest[0] >= 'A' && rest[0] <= 'Z') {
				return true
			}
		}
	}
	return false
}

// Provide adds a finished package that was checked with this importer.
func (im *Importer) Provide(p *types.Package) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.provided[p.Path()] = p
}

// AddSource adds a package that the VM compiles from source when a program imports it.
func (im *Importer) AddSource(path string, files map[string]string) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.sources = maps.Clone(im.sources)
	im.sources[path] = files
}

// Import returns the package with the given path.
func (im *Importer) Import(path string) (*types.Package, error) {
	im.mu.Lock()
	defer im.mu.Unlock()
	return im.importLocked(path)
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

func (im *Importer) importLocked(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	if p := im.provided[path]; p != nil {
		return p, nil
	}
	if p := im.pkgs[path]; p != nil && p.Complete() {
		return p, nil
	}
	if files, ok := im.sources[path]; ok {
		return im.checkSource(path, files)
	}
	b, err := im.export(path)
	if err != nil {
		return nil, err
	}
	defer im.adjustLayouts()
	return gcexportdata.Read(bytes.NewReader(b), im.fset, im.pkgs, path)
}

func (im *Importer) checkSource(path string, files map[string]string) (*types.Package, error) {
	s := &sourcePackage{info: NewInfo()}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		f, err := parser.ParseFile(im.fset, path+"/"+name, files[name], parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		s.files = append(s.files, f)
	}
	conf := types.Config{Importer: importerFunc(im.importLocked), GoVersion: GoVersion}
	p, err := conf.Check(path, im.fset, s.files, s.info)
	if err != nil {
		return nil, fmt.Errorf("package %s: %w", path, err)
	}
	im.pkgs[path], im.fromSource[path] = p, s
	return p, nil
}

// NewInfo returns a types.Info with all maps that package ssa needs.
func NewInfo() *types.Info {
	return &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{},
		Selections: map[*ast.SelectorExpr]*types.Selection{}, Implicits: map[ast.Node]types.Object{}, Instances: map[*ast.Ident]types.Instance{},
		Scopes: map[ast.Node]*types.Scope{}, FileVersions: map[*ast.File]string{},
	}
}

// Build returns the program for a package that was checked with im.
func (im *Importer) Build(pkg *types.Package, files []*ast.File, info *types.Info) (*ssa.Program, *ssa.Package) {
	im.mu.Lock()
	defer im.mu.Unlock()
	prog := ssa.NewProgram(im.fset, ssa.InstantiateGenerics|ssa.BuildSerially)
	seen := map[*types.Package]bool{}
	var add func(p *types.Package)
	add = func(p *types.Package) {
		if seen[p] {
			return
		}
		seen[p] = true
		for _, q := range p.Imports() {
			add(q)
		}
		// The second test fails if p is a provided package with the same path.
		if s := im.fromSource[p.Path()]; s != nil && im.pkgs[p.Path()] == p {
			prog.CreatePackage(p, s.files, s.info, true).Build()
			return
		}
		prog.CreatePackage(p, nil, nil, true)
	}
	for _, q := range pkg.Imports() {
		add(q)
	}
	for _, path := range slices.Sorted(maps.Keys(im.pkgs)) { // types can come from packages that pkg does not import itself
		add(im.pkgs[path])
	}
	sp := prog.CreatePackage(pkg, files, info, false)
	sp.Build()
	return prog, sp
}
