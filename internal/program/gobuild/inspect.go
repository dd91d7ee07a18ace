package gobuild

import (
	"context"
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// A running program can describe its types, but not its constants, nor what its functions do. This
// file gives the checks of a deployment the source that they need for that.

// ownSources returns the user's packages as the first build has read them, or reads them now. Each
// package comes after those that it imports.
func (p *Package) ownSources(ctx context.Context) []*Source {
	var imports []*Source
	if built := p.builtImports.Load(); built != nil {
		imports = slices.Clone(*built)
	} else {
		imports, _ = p.ownImports(ctx, hostArch, p.Source) // the build reports their errors
	}
	return append(slices.DeleteFunc(imports, func(s *Source) bool { return p.isOfFarm(s.Path) }), p.Source)
}

// isOfFarm reports whether an import is a part of farm, whose module can be in the user's
// workspace.
func (p *Package) isOfFarm(path string) bool {
	return strings.HasPrefix(path+"/", libraryPath+"/") && !strings.HasPrefix(path+"/", p.Path+"/")
}

// anyMatches reports whether the text of some file has a pattern.
func anyMatches(sources []*Source, pattern *regexp.Regexp) bool {
	return slices.ContainsFunc(sources, func(s *Source) bool {
		return slices.ContainsFunc(s.Files, func(f *File) bool { return pattern.Match(f.Text) })
	})
}

// inspection has the syntax and the types of some packages. The types of their indirect imports
// stay unresolved.
type inspection struct {
	*types.Info
	packages []*types.Package // the user's package is the last one
	files    []*ast.File
	fields   map[*types.Var]structField
}

func newInspection() *inspection {
	return &inspection{fields: map[*types.Var]structField{}, Info: &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{},
		Selections: map[*ast.SelectorExpr]*types.Selection{},
	}}
}

// structField identifies a field in the source and in a description.
type structField struct {
	owner   string // such as shop.Order; empty for a struct without a name
	name    string
	isCache bool // it has the tag `farm:"-"`
}

// inspect type-checks the user's packages, and the dependencies whose paths are in otherPaths.
func (p *Package) inspect(ctx context.Context, arch string, otherPaths map[string]bool) (*inspection, error) {
	list, err := p.list(ctx, arch, nil, "-deps", ".")
	if err != nil {
		return nil, p.compileError(err)
	}
	userSources := p.ownSources(ctx)
	byPath := map[string]listed{}
	var otherSources []*Source
	for _, pkg := range list { // each package follows its imports
		byPath[pkg.ImportPath] = pkg
		isOwn := slices.ContainsFunc(userSources, func(s *Source) bool { return s.Path == pkg.ImportPath })
		if isOwn || !otherPaths[pkg.ImportPath] {
			continue
		}
		s, err := p.parse(pkg)
		if err != nil {
			return nil, err
		}
		otherSources = append(otherSources, s)
	}
	inspected := newInspection()
	importer := newSourceImporter(p)
	for _, s := range append(otherSources, userSources...) {
		for _, imported := range importPaths(s.Files...) { // a constant can be 5 * time.Second
			importer.unread[imported] = byPath[imported]
		}
		path := s.Path
		if s.Name == "main" { // reflect calls its path main
			path = "main"
		}
		importer.checked[path] = importer.check(path, s, inspected.Info)
		inspected.packages = append(inspected.packages, importer.checked[path])
		for _, f := range s.Files {
			inspected.add(f.Syntax)
		}
	}
	return inspected, nil
}

// add adds a checked file and the fields of its structs.
func (x *inspection) add(file *ast.File) {
	x.files = append(x.files, file)
	ast.PreorderStack(file, nil, func(n ast.Node, stack []ast.Node) bool {
		literal, isLiteral := n.(*ast.StructType)
		if !isLiteral {
			return true
		}
		owner := ""
		if spec, isNamed := stack[len(stack)-1].(*ast.TypeSpec); isNamed {
			owner = file.Name.Name + "." + spec.Name.Name
		}
		s, isResolved := x.Types[literal].Type.(*types.Struct)
		for i := 0; isResolved && i < s.NumFields(); i++ {
			x.fields[s.Field(i)] = structField{owner: owner, name: s.Field(i).Name(), isCache: strings.Contains(s.Tag(i), `farm:"-"`)}
		}
		return true
	})
}

// fieldIn returns the field that contains the place which an expression names, as in
// int(o.States[0]).
func (x *inspection) fieldIn(e ast.Expr) (field structField, found bool) {
	switch e := x.withoutConversions(e).(type) {
	case *ast.StarExpr:
		return x.fieldIn(e.X)
	case *ast.IndexExpr:
		return x.fieldIn(e.X)
	case *ast.SelectorExpr:
		return x.fieldIn(e.Sel)
	case *ast.Ident:
		if v, isVariable := x.Uses[e].(*types.Var); isVariable {
			field, found = x.fields[v.Origin()]
		}
	}
	return field, found
}

// withoutConversions returns the expression inside parentheses and conversions.
func (x *inspection) withoutConversions(e ast.Expr) ast.Expr {
	e = ast.Unparen(e)
	if call, isCall := e.(*ast.CallExpr); isCall && len(call.Args) == 1 && x.Types[call.Fun].IsType() {
		return x.withoutConversions(call.Args[0])
	}
	return e
}

// describedIn returns the field's entries in a description. A generic struct has one for each of
// its instances.
func (f structField) describedIn(d *schema.Description) (found []*schema.Field) {
	for _, t := range d.Types {
		owner, _, _ := strings.Cut(t.Text, "[") // drops the type arguments
		if t.ID == "" {                         // a struct without a name
			owner = ""
		}
		for i := range t.Fields {
			if owner == f.owner && t.Fields[i].Name == f.name {
				found = append(found, &t.Fields[i])
			}
		}
	}
	return found
}
