package gobuild

import (
	"context"
	"go/ast"
	"go/token"
	"slices"
)

// tempPathRelease is the release whose generated code says whether a program keeps the path of its temporary folder. BuildAs
// must give the same bytes, so the answers of this file must never change.
const tempPathRelease = "0556f48"

// ownFiles returns the files of a package, and of the packages of the user's modules that it imports, also indirectly.
func (p *Package) ownFiles(ctx context.Context, arch string, s *Source) ([]*File, error) {
	if s.onlyComputes() {
		return s.Files, nil
	}
	imports, err := p.ownImports(ctx, arch, s)
	files := slices.Clone(s.Files)
	for _, imported := range imports {
		files = append(files, imported.Files...)
	}
	return files, err
}

// ownImports returns the packages of the user's modules that a package imports, also indirectly.
func (p *Package) ownImports(ctx context.Context, arch string, s *Source) (imports []*Source, err error) {
	list, err := p.list(ctx, arch, nil, "-deps", ".")
	if err != nil {
		return nil, p.compileError(err)
	}
	for _, l := range list {
		if l.Module == nil || !l.Module.Main || l.ImportPath == s.Path {
			continue
		}
		imported, err := p.parse(l)
		if err != nil {
			return nil, err
		}
		imports = append(imports, imported)
	}
	return imports, nil
}

// keepsTempPath reports whether the initialization of the files may ask for the temporary folder, directly or through
// their functions. It compares only names, because a wrong yes costs only time.
func keepsTempPath(files []*File) bool {
	search := tempSearch{bodies: map[string][]ast.Node{}}
	var values []ast.Node
	for _, f := range files {
		for _, decl := range f.Syntax.Decls {
			switch d := decl.(type) {
			case *ast.FuncDecl:
				if d.Body != nil {
					search.bodies[d.Name.Name] = append(search.bodies[d.Name.Name], d.Body)
				}
			case *ast.GenDecl:
				if d.Tok == token.VAR {
					values = append(values, d)
				}
			}
		}
	}
	search.enter("init")
	for _, v := range values {
		ast.Inspect(v, search.visit)
	}
	return search.found
}

// tempSearch follows calls, and looks for the value of TMPDIR.
type tempSearch struct {
	bodies map[string][]ast.Node // of the functions and methods that it has not entered, by name
	found  bool
}

func (s *tempSearch) enter(function string) {
	bodies := s.bodies[function]
	delete(s.bodies, function)
	for _, body := range bodies {
		ast.Inspect(body, s.visit)
	}
}

func (s *tempSearch) visit(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.FuncLit: // unless it is called in place, it runs later, as with sync.OnceValue
		return false
	case *ast.BasicLit:
		s.found = s.found || n.Value == `"TMPDIR"`
	case *ast.Ident:
		s.found = s.found || n.Name == "TempDir"
	case *ast.CallExpr:
		switch called := ast.Unparen(n.Fun).(type) {
		case *ast.FuncLit:
			ast.Inspect(called.Body, s.visit)
		case *ast.Ident:
			s.enter(called.Name)
		case *ast.SelectorExpr:
			s.enter(called.Sel.Name)
		}
	}
	return !s.found
}
