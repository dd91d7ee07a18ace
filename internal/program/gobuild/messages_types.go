package gobuild

import (
	"context"
	"fmt"
	"go/ast"
	"go/constant"
	"go/types"
	"strings"
)

// checkBodies returns the types of the package's expressions. It reads only the source of the
// direct imports, so it is quick and works with any version of Go. The types from other packages
// stay unresolved.
func (p *Package) checkBodies(ctx context.Context) (*types.Package, *types.Info, error) {
	paths := append(importPaths(p.Files...), p.runtimePath, "context", "time")
	packages, err := p.imported(ctx, paths)
	if err != nil {
		return nil, nil, err
	}
	importer := newSourceImporter(p)
	for _, path := range paths {
		importer.unread[path] = packages[path]
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}, Selections: map[*ast.SelectorExpr]*types.Selection{}}
	return importer.check("main", p.Source, info), info, nil
}

// sourceImporter is a types.Importer that type-checks packages from their source. It reads only the
// packages that its user has put into unread, and fails for all others.
type sourceImporter struct {
	p       *Package
	unread  map[string]listed         // by import path
	checked map[string]*types.Package // by import path
}

func newSourceImporter(p *Package) *sourceImporter {
	return &sourceImporter{p: p, unread: map[string]listed{}, checked: map[string]*types.Package{"unsafe": types.Unsafe}}
}

func (im *sourceImporter) Import(path string) (*types.Package, error) {
	// If the library's import path differs from that of farm's runtime, the library only forwards
	// to the runtime. The two paths are equal by default.
	if path == libraryPath && path != runtimePath {
		path = im.p.runtimePath
	}
	if known := im.checked[path]; known != nil {
		return known, nil
	}
	l := im.unread[path]
	delete(im.unread, path) // ends a cycle of imports
	if len(l.GoFiles) == 0 {
		return nil, fmt.Errorf("%s is not a direct import", path)
	}
	s, err := im.p.parse(l)
	if err != nil {
		return nil, err
	}
	im.checked[path] = im.check(path, s, nil)
	return im.checked[path], nil
}

// check returns the types of a package. It reads the bodies of the functions unless info is nil.
func (im *sourceImporter) check(path string, s *Source, info *types.Info) *types.Package {
	var files []*ast.File
	for _, f := range s.Files {
		files = append(files, f.Syntax)
	}
	config := &types.Config{IgnoreFuncBodies: info == nil, Importer: im, Error: func(error) {}}
	pkg, _ := config.Check(path, im.p.fset, files, info) // imports are missing, and the compiler reports real errors
	return pkg
}

// isResolved reports whether checkBodies knows a type, which can be nil.
func isResolved(t types.Type) bool {
	if t == nil {
		return false
	}
	switch t := types.Unalias(t).(type) {
	case *types.TypeParam:
		return false
	case *types.Map:
		return isResolved(t.Key()) && isResolved(t.Elem())
	case interface{ Elem() types.Type }:
		return isResolved(t.Elem())
	default:
		invalid := types.Typ[types.Invalid]
		return t.Underlying() != invalid && !strings.Contains(t.String(), invalid.Name())
	}
}

// mayFit reports whether the argument of a message can suit a parameter of its method. A method
// that is given as an expression, such as (*T).M, takes what a call in Go would take. If its name
// is given as a string (isText), it takes all that farm can convert, such as a struct of another
// type. If a type is unresolved or an interface, mayFit returns true.
func mayFit(arg types.TypeAndValue, param types.Type, isText bool) bool {
	if !isResolved(arg.Type) || !isResolved(param) || types.IsInterface(arg.Type) || types.IsInterface(param) {
		return true
	}
	if types.AssignableTo(arg.Type, param) {
		return true
	}
	// A constant argument has got its default type, because the parameter of Send has the type any.
	if basic, isBasic := param.Underlying().(*types.Basic); isBasic && arg.Value != nil {
		hasFraction := basic.Info()&types.IsInteger != 0 && constant.ToInt(arg.Value).Kind() != constant.Int
		return shapeOf(arg.Type.Underlying()) == shapeOf(basic) && !hasFraction
	}
	argShape, paramShape := shapeOf(arg.Type), shapeOf(param)
	mayConvert := argShape == paramShape || argShape == anyShape || paramShape == anyShape
	return isText && mayConvert
}

// shape is a class of types between which farm can convert.
type shape int

const (
	anyShape shape = iota // may convert from and to each other shape
	boolShape
	numberShape
	textShape
	listShape
	recordShape
)

func shapeOf(t types.Type) shape {
	if named, isNamed := types.Unalias(t).(*types.Named); isNamed {
		if pkg := named.Obj().Pkg(); pkg == nil || pkg.Path() != "main" { // such as time.Time, which a text can set
			return anyShape
		}
	}
	switch u := t.Underlying().(type) {
	case *types.Basic:
		switch {
		case u.Info()&types.IsBoolean != 0:
			return boolShape
		case u.Info()&types.IsNumeric != 0:
			return numberShape
		case u.Info()&types.IsString != 0:
			return textShape
		}
	case *types.Slice:
		if !types.Identical(u.Elem().Underlying(), types.Typ[types.Byte]) { // bytes can also be a text
			return listShape
		}
	case *types.Array:
		return listShape
	case *types.Struct, *types.Map:
		return recordShape
	}
	return anyShape
}
