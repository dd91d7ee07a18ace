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

// A client checks inputs and folds against the type of the user's function, before it sends them.
// To get that type quickly, this file type-checks only an outline of each package: the declarations
// that the function's signature mentions, directly or through others.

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
	userOutline := newOutline(p.Source)
	o := &outliner{p: p, outlines: map[string]*outline{p.Path: userOutline}}
	if i := slices.IndexFunc(userOutline.all, func(d *decl) bool { return d.title() == name }); i >= 0 {
		if err := o.keep(ctx, userOutline, userOutline.all[i]); err != nil {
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
	userOutline := newOutline(p.Source)
	o := &outliner{p: p, outlines: map[string]*outline{p.Path: userOutline}}
	if err := o.keep(ctx, userOutline, userOutline.byName[name]); err != nil {
		return nil, err
	}
	pkg, _ := o.Import(p.Path) // never fails
	fn, ok := pkg.Scope().Lookup(name).(*types.Func)
	if !ok || isIncomplete(fn) { // the compiler's errors can be the cause
		if err := p.Check(ctx); err != nil {
			return nil, err
		}
	}
	if !ok {
		return nil, fmt.Errorf("farm cannot read the declaration of %s in %s", name, p.Dir)
	}
	return fn.Signature(), nil
}

// checkSignature returns an error if a parameter or a result of a function cannot be data.
func (p *Package) checkSignature(name string, sig *types.Signature) error {
	for v := range sig.Params().Variables() {
		if types.TypeString(types.Unalias(v.Type()), nil) == "context.Context" {
			return fmt.Errorf("%s: farm gives %s a context.Context only as its first parameter", p.Fset.Position(v.Pos()), name)
		}
		iface, isInterface := v.Type().Underlying().(*types.Interface)
		if (isInterface && iface.NumMethods() > 0) || isNoData(v.Type()) {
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

// typeText returns a type as the user's package would write it.
func typeText(t types.Type) string {
	return types.TypeString(t, func(p *types.Package) string {
		if p.Path() == "main" {
			return ""
		}
		return p.Name()
	})
}

// CheckFoldable returns an error if the results of a function, whose type is from Signature, cannot
// reach a fold exactly, because they contain a function, a channel or one of the user's interfaces.
// A program can only name the types of the standard library in an interface.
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
	isForeign := isNamed && (named.Obj().Pkg() == nil || named.Obj().Pkg().Path() != "main")
	if seen[t] || isForeign {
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

// keep adds a declaration, which may be nil, to the outline of its package. It also keeps the
// declarations that its type mentions, and for a type the methods that change its JSON.
func (o *outliner) keep(ctx context.Context, owner *outline, d *decl) error {
	if d == nil || owner.kept[d] {
		return nil
	}
	owner.kept[d] = true
	var root ast.Node = d.node
	if fn := d.function(); fn != nil { // neither the function's name nor its body counts
		root = &ast.FuncDecl{Recv: fn.Recv, Name: ast.NewIdent("_"), Type: fn.Type}
	}
	for _, m := range mentions(root) {
		candidates := []*outline{owner}
		mayBeDotImported := owner.byName[m.name] == nil && token.IsExported(m.name)
		if m.qualifier != "" || mayBeDotImported {
			var err error
			if candidates, err = o.importsNamed(ctx, d.file, m.qualifier); err != nil {
				return err
			}
		}
		for _, other := range candidates {
			if err := o.keep(ctx, other, other.byName[m.name]); err != nil {
				return err
			}
		}
	}
	for _, method := range owner.methods[d.title()] {
		if method.names[0] == "Error" || slices.Contains(jsonMethods, method.names[0]) {
			if err := o.keep(ctx, owner, method); err != nil {
				return err
			}
		}
	}
	return nil
}

// mention is a name such as time.Duration. The qualifier is empty for a plain name.
type mention struct{ qualifier, name string }

// mentions returns the names in a declaration, without those in the unexported fields of structs.
func mentions(root ast.Node) (list []mention) {
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			list = append(list, mention{name: n.Name})
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok {
				list = append(list, mention{qualifier: x.Name, name: n.Sel.Name})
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
	pkg := o.outlines[path]
	if pkg == nil || len(pkg.Files) == 0 {
		return nil, fmt.Errorf("no outline needs %s", path)
	}
	if pkg.types != nil {
		return pkg.types, nil
	}
	name := pkg.Name
	if path == o.p.Path {
		path, name = "main", "main"
	}
	// The checker gets copies of the files with only the kept declarations and their imports.
	var files []*ast.File
	for _, f := range pkg.Files {
		trimmed := &ast.File{Name: ast.NewIdent(name), Package: f.Syntax.Package, FileStart: f.Syntax.FileStart, FileEnd: f.Syntax.FileEnd}
		for _, spec := range f.Syntax.Imports {
			if o.outlines[importPath(spec)] != nil {
				trimmed.Decls = append(trimmed.Decls, &ast.GenDecl{Tok: token.IMPORT, Specs: []ast.Spec{spec}})
			}
		}
		for _, d := range pkg.all {
			if d.file == f && pkg.kept[d] {
				trimmed.Decls = append(trimmed.Decls, d.node)
			}
		}
		files = append(files, trimmed)
	}
	pkg.types = types.NewPackage(path, name)
	config := &types.Config{IgnoreFuncBodies: true, Importer: o, Error: func(error) {}}
	_ = types.NewChecker(config, o.p.fset, pkg.types, nil).Files(files)
	return pkg.types, nil
}
