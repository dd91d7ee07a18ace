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

// A program can import two kinds of packages. A native package is compiled into the farm binary,
// and the type checker learns its declarations from export data. Other packages, such as those with
// generic code, come as source, which the VM compiles like the program itself.

// GoVersion is the version of the Go language in which programs are written.
const GoVersion = "go1.27"

// Importer is a types.Importer for native packages and for packages that the VM compiles from
// source. It is safe for concurrent use. All packages of one program must be checked with the same
// importer.
type Importer struct {
	mu         sync.Mutex
	fset       *token.FileSet
	export     func(path string) ([]byte, error) // returns the export data of a native package
	sources    map[string]map[string]string      // import path → file name → text
	provided   map[string]*types.Package         // supplied by the user of the importer
	pkgs       map[string]*types.Package         // read from export data, or checked from source
	fromSource map[string]*sourcePackage         // the syntax of those that were checked from source
	symbols    Symbols                           // run-time types whose layouts the imported structs get, or nil
	adjusted   map[*types.Package]int            // number of members when the layouts were last adjusted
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
	im := &Importer{
		fset: fset, export: export, sources: sources, provided: map[string]*types.Package{}, pkgs: map[string]*types.Package{},
		fromSource: map[string]*sourcePackage{},
	}
	for _, pkg := range given {
		im.provided[pkg.Path()] = pkg
	}
	// Check the source packages first, so that the export data of others refers to their types.
	// Packages without exported types can wait until somebody imports them: checking everything
	// that they import would take longer than the rest of the start.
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
			rest, ok := strings.CutPrefix(line, "type ")
			if !ok || rest == "" {
				continue
			}
			isGroup, isExported := rest[0] == '(', rest[0] >= 'A' && rest[0] <= 'Z'
			if isGroup || isExported {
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
	im.sources = maps.Clone(im.sources) // the caller of NewImporter may share its map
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
	if pkg := im.provided[path]; pkg != nil {
		return pkg, nil
	}
	if pkg := im.pkgs[path]; pkg != nil && pkg.Complete() {
		return pkg, nil
	}
	if files, ok := im.sources[path]; ok {
		return im.checkSource(path, files)
	}
	exportData, err := im.export(path)
	if err != nil {
		return nil, err
	}
	defer im.adjustLayouts()
	return gcexportdata.Read(bytes.NewReader(exportData), im.fset, im.pkgs, path)
}

func (im *Importer) checkSource(path string, files map[string]string) (*types.Package, error) {
	source := &sourcePackage{info: NewInfo()}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		file, err := parser.ParseFile(im.fset, path+"/"+name, files[name], parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		source.files = append(source.files, file)
	}
	conf := types.Config{Importer: importerFunc(im.importLocked), GoVersion: GoVersion}
	pkg, err := conf.Check(path, im.fset, source.files, source.info)
	if err != nil {
		return nil, fmt.Errorf("package %s: %w", path, err)
	}
	im.pkgs[path], im.fromSource[path] = pkg, source
	return pkg, nil
}

// NewInfo returns a types.Info with all maps that package ssa needs.
func NewInfo() *types.Info {
	return &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{},
		Selections: map[*ast.SelectorExpr]*types.Selection{}, Implicits: map[ast.Node]types.Object{}, Instances: map[*ast.Ident]types.Instance{},
		Scopes: map[ast.Node]*types.Scope{}, FileVersions: map[*ast.File]string{},
	}
}

// Build returns the program for a package that was checked with im. It can change the files.
func (im *Importer) Build(pkg *types.Package, files []*ast.File, info *types.Info) (*ssa.Program, *ssa.Package) {
	im.mu.Lock()
	defer im.mu.Unlock()
	prog := ssa.NewProgram(im.fset, ssa.InstantiateGenerics|ssa.BuildSerially)
	seen := map[*types.Package]bool{}
	var add func(dep *types.Package)
	add = func(dep *types.Package) {
		if seen[dep] {
			return
		}
		seen[dep] = true
		for _, imported := range dep.Imports() {
			add(imported)
		}
		if source := im.sourceOf(dep); source != nil {
			prog.CreatePackage(dep, source.files, source.info, true /* importable */).Build()
			return
		}
		prog.CreatePackage(dep, nil, nil, true /* importable */)
	}
	for _, imported := range pkg.Imports() {
		add(imported)
	}
	for _, path := range slices.Sorted(maps.Keys(im.pkgs)) { // types can come from packages that pkg does not import itself
		add(im.pkgs[path])
	}
	for _, file := range files {
		addStandIns(im.fset, file, info)
	}
	ssaPkg := prog.CreatePackage(pkg, files, info, false /* importable */)
	ssaPkg.Build()
	return prog, ssaPkg
}

// sourceOf returns the syntax of a package, or nil if the importer has not checked it from source.
// The caller must hold im.mu.
func (im *Importer) sourceOf(pkg *types.Package) *sourcePackage {
	if im.pkgs[pkg.Path()] != pkg { // a provided package can have the path of a source package
		return nil
	}
	return im.fromSource[pkg.Path()]
}
