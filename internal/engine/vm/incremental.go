package vm

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"strings"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file loads a program file by file, as a namespace does with its cells. It also translates
// between the type checker's objects and the running program's variables and types.

// MainPath is the import path of all packages that Incremental.Load creates.
const MainPath = "main"

// Incremental is a machine for a program that grows: each call of Load adds a file. For package ssa
// each file is a package of its own, but for the program all of them are package main. The type
// checker sees the objects of earlier files in the scope of a new one, so types, variables and
// functions are identical everywhere. The methods are not safe for concurrent use.
type Incremental struct {
	*Machine
	importer    *Importer
	fset        *token.FileSet
	linked      map[*types.Package]bool // packages that have been added to the program
	typeContext *types.Context

	snippets map[snippetKey]*types.Scope // results of loadSnippet
}

// NewIncremental returns a machine without any code. opt.Fset must contain the positions of all
// files that will be loaded.
func NewIncremental(im *Importer, opt MachineOptions) (*Incremental, error) {
	prog := ssa.NewProgram(opt.Fset, ssa.InstantiateGenerics|ssa.BuildSerially)
	m, err := New(prog, opt)
	if err != nil {
		return nil, err
	}
	return &Incremental{Machine: m, importer: im, fset: opt.Fset, linked: map[*types.Package]bool{}, typeContext: types.NewContext()}, nil
}

// Load adds a file to the program and returns the objects that the file declares. scope holds the
// objects of earlier files that the new file can use. Load does not execute initial values: package
// variables begin as zero. If the code is invalid, or the VM cannot run it, Load returns an error
// and changes nothing.
func (p *Incremental) Load(file *ast.File, scope []types.Object) (*types.Scope, error) {
	return p.LoadWithViews(file, scope, nil)
}

// LoadWithViews is Load for a file that imports views. A view is a list of objects from earlier
// files under an import path. The file can use all of them, also the unexported ones.
func (p *Incremental) LoadWithViews(file *ast.File, scope []types.Object, views map[string][]types.Object) (declared *types.Scope, err error) {
	defer func() {
		if r := recover(); r != nil {
			declared, err = nil, &LoadError{Msg: fmt.Sprint(r)}
		}
	}()
	file = copyGenericDecls(file) // the caller can load the same declarations again
	pkg, info, err := p.check(file, scope, views)
	if err != nil && strings.Contains(err.Error(), unexportedLiteral) {
		addFieldNames(file, info) // avoids the error; see unexportedLiteral
		pkg, info, err = p.check(file, scope, views)
	}
	if err != nil {
		return nil, &LoadError{Msg: err.Error()}
	}
	addStandIns(p.fset, file, info)
	p.importer.linkImports(p.prog, pkg, p.linked)
	p.prog.CreatePackage(pkg, []*ast.File{file}, info, false /* importable */).Build()
	isEarlier := map[types.Object]bool{}
	for _, obj := range scope {
		isEarlier[obj] = true
	}
	declared = types.NewScope(nil, token.NoPos, token.NoPos, "")
	for _, name := range pkg.Scope().Names() {
		if obj := pkg.Scope().Lookup(name); !isEarlier[obj] {
			declared.Insert(obj)
		}
	}
	return declared, nil
}

// check type-checks a file as a package of its own, whose scope also has the given objects.
func (p *Incremental) check(file *ast.File, scope []types.Object, views map[string][]types.Object) (*types.Package, *types.Info, error) {
	pkg := types.NewPackage(MainPath, MainPath)
	for _, obj := range scope {
		pkg.Scope().Insert(obj)
	}
	info := NewInfo()
	var firstErr error
	recordError := func(err error) {
		if strings.HasSuffix(err.Error(), "not exported by package "+viewName) { // a view allows this
			return
		}
		// LoadWithViews can repair an unexportedLiteral, so that error takes precedence.
		if firstErr == nil || strings.Contains(err.Error(), unexportedLiteral) {
			firstErr = err
		}
	}
	conf := types.Config{
		Importer: p.importerWith(views), DisableUnusedImportCheck: true, GoVersion: GoVersion, Sizes: sizes,
		Context: p.typeContext, Error: recordError,
	}
	_ = types.NewChecker(&conf, p.fset, pkg, info).Files([]*ast.File{file}) // recordError has seen the error
	// A view is no package of the program, so package ssa must not see it as an import.
	pkg.SetImports(slices.DeleteFunc(pkg.Imports(), func(imported *types.Package) bool { return imported.Name() == viewName }))
	return pkg, info, firstErr
}

// viewName is the package name of all views.
const viewName = ReservedPrefix + "view"

func (p *Incremental) importerWith(views map[string][]types.Object) importerFunc {
	return func(path string) (*types.Package, error) {
		objects, ok := views[path]
		if !ok {
			return p.importer.Import(path)
		}
		view := types.NewPackage(path, viewName)
		for _, o := range objects {
			view.Scope().Insert(o)
		}
		view.MarkComplete()
		return view, nil
	}
}

// unexportedLiteral is part of the type checker's error for a literal T{1} if T has an unexported
// field and belongs to another package. The checker compares packages by identity, and each loaded
// file has its own package. It accepts T{n: 1}.
const unexportedLiteral = "implicit assignment to unexported field"

// addFieldNames adds the names of the fields to all struct literals that omit them.
func addFieldNames(file *ast.File, info *types.Info) {
	ast.Inspect(file, func(n ast.Node) bool {
		literal, ok := n.(*ast.CompositeLit)
		if !ok || len(literal.Elts) == 0 || info.TypeOf(literal) == nil {
			return true
		}
		t := info.TypeOf(literal)
		if pointer, ok := t.Underlying().(*types.Pointer); ok { // an element of type *T can omit &T
			t = pointer.Elem()
		}
		structType, ok := t.Underlying().(*types.Struct)
		if _, hasKeys := literal.Elts[0].(*ast.KeyValueExpr); !ok || hasKeys || structType.NumFields() != len(literal.Elts) {
			return true
		}
		for i := range structType.NumFields() {
			if structType.Field(i).Name() == "_" {
				return true // a blank field cannot be named
			}
		}
		for i, element := range literal.Elts {
			literal.Elts[i] = &ast.KeyValueExpr{Key: &ast.Ident{Name: structType.Field(i).Name(), NamePos: element.Pos()}, Colon: element.Pos(), Value: element}
		}
		return true
	})
}

// linkImports adds the packages that pkg imports to the program, and to the set linked, unless that
// set has them already.
func (im *Importer) linkImports(prog *ssa.Program, pkg *types.Package, linked map[*types.Package]bool) {
	im.mu.Lock()
	defer im.mu.Unlock()
	var add func(dep *types.Package)
	add = func(dep *types.Package) {
		if linked[dep] {
			return
		}
		linked[dep] = true
		if source := im.sourceOf(dep); source != nil {
			for _, imported := range dep.Imports() {
				add(imported)
			}
			prog.CreatePackage(dep, source.files, source.info, true /* importable */).Build()
			return
		}
		prog.CreatePackage(dep, nil, nil, true /* importable */)
	}
	for _, imported := range pkg.Imports() {
		add(imported)
	}
}

// Func returns the code of a declared function.
func (p *Incremental) Func(o *types.Func) *ssa.Function { return p.prog.FuncValue(o) }

// Var returns a package variable as an addressable value. Its address never changes.
func (p *Incremental) Var(variable *types.Var) (v reflect.Value, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = p.loadError(r)
		}
	}()
	pkg := p.prog.Package(variable.Pkg())
	global, ok := pkg.Members[variable.Name()].(*ssa.Global)
	if !ok {
		return reflect.Value{}, &LoadError{Msg: "the program has no variable " + variable.Name()}
	}
	return rtype.Value(p.typeOf(variable.Type()).runtimeType, p.globalAddr(global)), nil
}

// ReflectType returns the run-time type of t.
func (p *Incremental) ReflectType(t types.Type) (rt reflect.Type, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = p.loadError(r)
		}
	}()
	return p.reflectOf(t), nil
}

// LookupType returns a type of a native package. The type may be unexported.
func (p *Incremental) LookupType(path, name string) (types.Type, reflect.Type, error) {
	pkg, err := p.importer.Import(path)
	if err != nil {
		return nil, nil, err
	}
	o, ok := pkg.Scope().Lookup(name).(*types.TypeName)
	if !ok {
		return nil, nil, &LoadError{Msg: "package " + path + " has no type " + name}
	}
	rt, err := p.ReflectType(o.Type())
	return o.Type(), rt, err
}

func (p *Incremental) loadError(panicValue any) error {
	if e, ok := panicValue.(*compileError); ok {
		return &LoadError{Msg: e.msg, Refused: e.refused}
	}
	return &LoadError{Msg: fmt.Sprint(panicValue)}
}

// StaticType returns the type-checker type of a run-time type, or nil if a program cannot write the
// type.
func (p *Incremental) StaticType(rt reflect.Type) types.Type {
	if t, ok := p.types.staticTypes.Load(rtype.TypeOf(rt)); ok {
		return t.(types.Type)
	}
	t := p.buildStaticType(rt)
	if t != nil {
		p.types.staticTypes.Store(rtype.TypeOf(rt), t)
	}
	return t
}

func (p *Incremental) buildStaticType(rt reflect.Type) types.Type {
	if rt.Name() != "" {
		return p.declaredType(rt)
	}
	switch rt.Kind() {
	case reflect.Pointer:
		if elem := p.StaticType(rt.Elem()); elem != nil {
			return types.NewPointer(elem)
		}
	case reflect.Slice:
		if elem := p.StaticType(rt.Elem()); elem != nil {
			return types.NewSlice(elem)
		}
	case reflect.Array:
		if elem := p.StaticType(rt.Elem()); elem != nil {
			return types.NewArray(elem, int64(rt.Len()))
		}
	case reflect.Map:
		key := p.StaticType(rt.Key())
		if key == nil {
			return nil
		}
		if elem := p.StaticType(rt.Elem()); elem != nil {
			return types.NewMap(key, elem)
		}
	}
	return nil
}

// declaredType returns a named type if it is predeclared or exported by a native package, else nil.
func (p *Incremental) declaredType(rt reflect.Type) types.Type {
	scope := types.Universe
	if rt.PkgPath() != "" {
		pkg, err := p.importer.Import(rt.PkgPath())
		if err != nil || p.symbols.Type(rt.PkgPath(), rt.Name()) != rt {
			return nil
		}
		scope = pkg.Scope()
	}
	if o, ok := scope.Lookup(rt.Name()).(*types.TypeName); ok {
		return o.Type()
	}
	return nil
}
