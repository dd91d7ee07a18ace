package gobuild

import (
	"context"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"farm/internal/base/text/jsonfit"
)

// Signature returns the type of a function that tasks can call, or an error if no input can give
// its parameters or no result can hold its values. It omits a first context, which is no part of an
// input. As in a cell, the user's package has the name main.
//
// Signature reads only the declarations that determine the JSON of these types, so it is fast and
// needs no data of the user's compiler. The types lack other methods except Error, and unexported
// fields may have invalid types.
func (p *Package) Signature(ctx context.Context, name string) (*types.Signature, error) {
	sig, err := p.declaredSignature(ctx, name)
	if err != nil {
		return nil, err
	}
	sig = withoutContext(sig)
	return sig, p.checkSignature(name, sig)
}

// MethodSignature is like Signature for a method such as Shard.Assign, but does not check its
// types.
func (p *Package) MethodSignature(ctx context.Context, name string) (*types.Signature, error) {
	receiver, method, _ := strings.Cut(name, ".")
	own := newOutline(p.Source)
	o := &outliner{p: p, outlines: map[string]*outline{p.Path: own}}
	if i := slices.IndexFunc(own.all, func(d *decl) bool { return d.title() == name }); i >= 0 {
		if err := o.keep(ctx, own, own.all[i]); err != nil {
			return nil, err
		}
	}
	pkg, _ := o.Import(p.Path) // never fails
	if t := pkg.Scope().Lookup(receiver); t != nil {
		found, _, _ := types.LookupFieldOrMethod(t.Type(), true, pkg, method)
		if fn, ok := found.(*types.Func); ok {
			return withoutContext(fn.Signature()), nil
		}
	}
	return nil, fmt.Errorf("farm cannot read the declaration of %s in %s", name, p.Dir)
}

func withoutContext(sig *types.Signature) *types.Signature {
	if jsonfit.TakesContext(sig) {
		inputs := slices.Collect(sig.Params().Variables())[1:]
		sig = types.NewSignatureType(nil, nil, nil, types.NewTuple(inputs...), sig.Results(), sig.Variadic())
	}
	return sig
}

// declaredSignature is Signature with all parameters, and without its checks of the types.
func (p *Package) declaredSignature(ctx context.Context, name string) (*types.Signature, error) {
	if err := p.CheckCall(ctx, name); err != nil {
		return nil, err
	}
	if name == "" {
		name = "main"
	}
	own := newOutline(p.Source)
	o := &outliner{p: p, outlines: map[string]*outline{p.Path: own}}
	if err := o.keep(ctx, own, own.byName[name]); err != nil {
		return nil, err
	}
	pkg, _ := o.Import(p.Path) // never fails
	fn, ok := pkg.Scope().Lookup(name).(*types.Func)
	if !ok || isIncomplete(fn) {
		if err := p.Check(ctx); err != nil {
			return nil, err
		}
	}
	if !ok {
		return nil, fmt.Errorf("farm cannot read the declaration of %s in %s", name, p.Dir)
	}
	return fn.Signature(), nil
}

func (p *Package) checkSignature(name string, sig *types.Signature) error {
	for v := range sig.Params().Variables() {
		if types.TypeString(types.Unalias(v.Type()), nil) == "context.Context" {
			return fmt.Errorf("%s: farm gives %s a context.Context only as its first parameter", p.Fset.Position(v.Pos()), name)
		}
		i, isInterface := v.Type().Underlying().(*types.Interface)
		if isInterface && i.NumMethods() > 0 || isNoData(v.Type()) {
			return fmt.Errorf("%s: %s has a parameter of the type %s, which no input can give: add a function whose parameters are data, such as numbers, strings and structs, and let it call %[2]s",
				p.Fset.Position(v.Pos()), name, typeText(v.Type()))
		}
	}
	for _, v := range jsonfit.Values(sig) {
		if isNoData(v.Type()) {
			return fmt.Errorf("%s: %s returns the type %s, which cannot leave its process: return data, such as a slice or a struct", p.Fset.Position(v.Pos()), name, typeText(v.Type()))
		}
	}
	return nil
}

func typeText(t types.Type) string {
	return types.TypeString(t, func(p *types.Package) string {
		if p.Path() == "main" {
			return ""
		}
		return p.Name()
	})
}

// CheckFoldable returns an error if the results of a function, whose type is from Signature, cannot
// reach a fold exactly. A program can only name the types of the standard library in an interface.
func (p *Package) CheckFoldable(name string, sig *types.Signature) error {
	for _, v := range jsonfit.Values(sig) {
		if part := unfoldable(v.Type(), map[types.Type]bool{}); part != nil {
			return fmt.Errorf("%s: the result of %s contains the type %s, whose values cannot travel from a program to a fold: "+
				"use data in place of functions, channels and your own interfaces", p.Fset.Position(v.Pos()), name, typeText(part))
		}
	}
	return nil
}

// unfoldable returns a function, a channel or an interface of the user among the parts of a type,
// or nil.
func unfoldable(t types.Type, seen map[types.Type]bool) types.Type {
	named, isNamed := types.Unalias(t).(*types.Named)
	if seen[t] || isNamed && (named.Obj().Pkg() == nil || named.Obj().Pkg().Path() != "main") {
		return nil // the codec has rules of its own for types of other packages
	}
	seen[t] = true
	switch u := t.Underlying().(type) {
	case *types.Chan, *types.Signature:
		return t
	case *types.Interface:
		if u.NumMethods() > 0 {
			return t
		}
	case interface{ Elem() types.Type }:
		return unfoldable(u.Elem(), seen)
	case *types.Struct:
		for f := range u.Fields() {
			if part := unfoldable(f.Type(), seen); part != nil {
				return part
			}
		}
	}
	return nil
}

// jsonMethods are the methods that change the JSON of a type.
var jsonMethods = []string{"MarshalJSON", "MarshalJSONTo", "MarshalText", "UnmarshalJSON", "UnmarshalJSONFrom", "UnmarshalText"}

// isNoData reports whether a type is a channel or a function without methods for JSON.
func isNoData(t types.Type) bool {
	switch t.Underlying().(type) {
	case *types.Chan, *types.Signature:
		return !slices.ContainsFunc(jsonMethods, func(name string) bool {
			method, _, _ := types.LookupFieldOrMethod(t, true, nil, name)
			return method != nil
		})
	}
	return false
}

// outline is the part of a package that a signature needs.
type outline struct {
	*Source
	*index
	kept  map[*decl]bool
	types *types.Package // nil until it is checked
}

func newOutline(s *Source) *outline {
	return &outline{Source: s, index: newIndex(s), kept: map[*decl]bool{}}
}

// isIncomplete reports whether the type checker could not resolve a parameter or a result.
func isIncomplete(fn *types.Func) bool {
	all := slices.AppendSeq(slices.Collect(fn.Signature().Params().Variables()), fn.Signature().Results().Variables())
	return slices.ContainsFunc(all, func(v *types.Var) bool { return v.Type().Underlying() == types.Typ[types.Invalid] })
}

// outliner collects the outlines of packages, and checks their types.
type outliner struct {
	p        *Package
	outlines map[string]*outline // by import path
}

// keep adds a declaration, which may be nil, and those that its type mentions.
func (o *outliner) keep(ctx context.Context, in *outline, d *decl) error {
	if d == nil || in.kept[d] {
		return nil
	}
	in.kept[d] = true
	var root ast.Node = d.node
	if fn := d.function(); fn != nil {
		root = &ast.FuncDecl{Recv: fn.Recv, Name: ast.NewIdent("_"), Type: fn.Type}
	}
	for _, m := range mentions(root) {
		from := []*outline{in}
		if m.qualifier != "" || in.byName[m.name] == nil && token.IsExported(m.name) {
			var err error
			if from, err = o.importsNamed(ctx, d.file, m.qualifier); err != nil {
				return err
			}
		}
		for _, other := range from {
			if err := o.keep(ctx, other, other.byName[m.name]); err != nil {
				return err
			}
		}
	}
	for _, method := range in.methods[d.title()] {
		if method.names[0] == "Error" || slices.Contains(jsonMethods, method.names[0]) {
			if err := o.keep(ctx, in, method); err != nil {
				return err
			}
		}
	}
	return nil
}

type mention struct{ qualifier, name string }

// mentions returns the names in a declaration, without those in the unexported fields of structs.
func mentions(root ast.Node) (list []mention) {
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			list = append(list, mention{name: n.Name})
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok {
				list = append(list, mention{x.Name, n.Sel.Name})
				return false
			}
		case *ast.Field:
			list = append(list, mentions(n.Type)...)
			return false
		case *ast.StructType:
			for _, f := range n.Fields.List {
				if len(f.Names) == 0 || slices.ContainsFunc(f.Names, (*ast.Ident).IsExported) {
					list = append(list, mentions(f.Type)...)
				}
			}
			return false
		}
		return true
	})
	return list
}

// importsNamed returns the packages that a file imports under a name. The empty name stands for a
// dot.
func (o *outliner) importsNamed(ctx context.Context, f *File, name string) (list []*outline, err error) {
	if name == "" {
		name = "."
		if !slices.ContainsFunc(f.Syntax.Imports, func(s *ast.ImportSpec) bool { return localName(s, nil) == name }) {
			return nil, nil
		}
	}
	packages, err := o.p.imported(ctx, importPaths(f))
	if err != nil {
		return nil, err
	}
	for _, spec := range f.Syntax.Imports {
		if localName(spec, packages) != name {
			continue
		}
		path := importPath(spec)
		if o.outlines[path] == nil {
			s, err := o.p.parse(packages[path])
			if err != nil {
				return nil, err
			}
			o.outlines[path] = newOutline(s)
		}
		list = append(list, o.outlines[path])
	}
	return list, nil
}

// Import returns the types of an outline. It ignores errors, because the outline lacks
// declarations.
func (o *outliner) Import(path string) (*types.Package, error) {
	in := o.outlines[path]
	if in == nil || len(in.Files) == 0 {
		return nil, fmt.Errorf("no outline needs %s", path)
	}
	if in.types != nil {
		return in.types, nil
	}
	name := in.Name
	if path == o.p.Path {
		path, name = "main", "main"
	}
	var files []*ast.File
	for _, f := range in.Files {
		part := &ast.File{Name: ast.NewIdent(name), Package: f.Syntax.Package, FileStart: f.Syntax.FileStart, FileEnd: f.Syntax.FileEnd}
		for _, spec := range f.Syntax.Imports {
			if o.outlines[importPath(spec)] != nil {
				part.Decls = append(part.Decls, &ast.GenDecl{Tok: token.IMPORT, Specs: []ast.Spec{spec}})
			}
		}
		for _, d := range in.all {
			if d.file == f && in.kept[d] {
				part.Decls = append(part.Decls, d.node)
			}
		}
		files = append(files, part)
	}
	in.types = types.NewPackage(path, name)
	config := &types.Config{IgnoreFuncBodies: true, Importer: o, Error: func(error) {}}
	_ = types.NewChecker(config, o.p.fset, in.types, nil).Files(files)
	return in.types, nil
}
