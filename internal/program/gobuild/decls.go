package gobuild

import (
	"go/ast"
	"go/token"
	"slices"
	"strconv"
)

// decl is the smallest top-level declaration that can stand alone: a function, one specification of
// a group, or a group of constants whose values depend on their order.
type decl struct {
	file     *File
	node     ast.Decl     // the function, the whole group, or a made-up group with the one specification
	group    *ast.GenDecl // as it is in the file; nil for a function
	names    []string
	receiver string // type of a method
}

// function returns the declaration of a function or a method, or nil.
func (d *decl) function() *ast.FuncDecl {
	fn, _ := d.node.(*ast.FuncDecl)
	return fn
}

// is reports whether the declaration has the keyword const, type or var that kind names.
func (d *decl) is(kind token.Token) bool { return d.group != nil && d.group.Tok == kind }

func (d *decl) isInit() bool { return d.group == nil && d.receiver == "" && d.names[0] == "init" }

// title is the name of the declaration in messages.
func (d *decl) title() string {
	if d.receiver != "" {
		return d.receiver + "." + d.names[0]
	}
	return d.names[0]
}

// index has the top-level declarations of a package.
type index struct {
	all     []*decl // in the order of the source
	byName  map[string]*decl
	methods map[string][]*decl // by the name of their type
}

func newIndex(s *Source) *index {
	idx := &index{byName: map[string]*decl{}, methods: map[string][]*decl{}}
	for _, f := range s.Files {
		for _, node := range f.Syntax.Decls {
			switch node := node.(type) {
			case *ast.FuncDecl:
				d := &decl{file: f, node: node, names: []string{node.Name.Name}}
				if node.Recv != nil && len(node.Recv.List) > 0 {
					d.receiver = typeName(node.Recv.List[0].Type)
				}
				idx.add(d)
			case *ast.GenDecl:
				idx.addGroup(f, node)
			}
		}
	}
	for _, d := range idx.all {
		if d.receiver != "" {
			d.receiver = idx.unalias(d.receiver)
			idx.methods[d.receiver] = append(idx.methods[d.receiver], d)
		}
	}
	return idx
}

func (idx *index) addGroup(f *File, g *ast.GenDecl) {
	if g.Tok == token.CONST && dependsOnOrder(g) {
		idx.add(&decl{file: f, node: g, group: g, names: declaredNames(g.Specs...)})
		return
	}
	for _, spec := range g.Specs {
		idx.add(&decl{file: f, node: &ast.GenDecl{Tok: g.Tok, Specs: []ast.Spec{spec}}, group: g, names: declaredNames(spec)})
	}
}

func (idx *index) add(d *decl) {
	if len(d.names) == 0 {
		return
	}
	idx.all = append(idx.all, d)
	for _, name := range d.names {
		if name != "_" && d.receiver == "" && !d.isInit() {
			idx.byName[name] = d
		}
	}
}

// unalias follows aliases, and returns the name of the type at their end.
func (idx *index) unalias(name string) string {
	for range idx.all { // bounds the steps, because an invalid package can have a cycle
		d := idx.byName[name]
		if d == nil || !d.is(token.TYPE) {
			break
		}
		spec := d.node.(*ast.GenDecl).Specs[0].(*ast.TypeSpec)
		if !spec.Assign.IsValid() {
			break
		}
		name = typeName(spec.Type)
	}
	return name
}

// typeName returns T for a type such as T, *T or T[K], and "_" for other types.
func typeName(expr ast.Expr) string {
	switch expr := ast.Unparen(expr).(type) {
	case *ast.Ident:
		return expr.Name
	case *ast.StarExpr:
		return typeName(expr.X)
	case *ast.IndexExpr:
		return typeName(expr.X)
	case *ast.IndexListExpr:
		return typeName(expr.X)
	}
	return "_"
}

func declaredNames(specs ...ast.Spec) (names []string) {
	for _, spec := range specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			names = append(names, spec.Name.Name)
		case *ast.ValueSpec:
			for _, id := range spec.Names {
				names = append(names, id.Name)
			}
		}
	}
	return names
}

// dependsOnOrder reports whether a group of constants uses iota, or has a line without values,
// which repeats those of the line before.
func dependsOnOrder(g *ast.GenDecl) bool {
	for n := range ast.Preorder(g) {
		if id, ok := n.(*ast.Ident); ok && id.Name == "iota" {
			return true
		}
	}
	return slices.ContainsFunc(g.Specs, func(s ast.Spec) bool { return len(s.(*ast.ValueSpec).Values) == 0 })
}

func importPath(spec *ast.ImportSpec) string {
	path, _ := strconv.Unquote(spec.Path.Value) // the compiler reports a bad path
	return path
}

func importPaths(files ...*File) (paths []string) {
	for _, f := range files {
		for _, spec := range f.Syntax.Imports {
			paths = append(paths, importPath(spec))
		}
	}
	return paths
}

// localName returns the name under which a file knows an import. packages is keyed by import path.
func localName(spec *ast.ImportSpec, packages map[string]listed) string {
	if spec.Name != nil {
		return spec.Name.Name
	}
	return packages[importPath(spec)].Name
}
