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
	node     ast.Decl     // a *ast.GenDecl of a single specification has no position
	group    *ast.GenDecl // as it is in the file; nil for a function
	names    []string
	receiver string // type of a method
}

// function returns the declaration of a function or a method, or nil.
func (d *decl) function() *ast.FuncDecl {
	fn, _ := d.node.(*ast.FuncDecl)
	return fn
}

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
	x := &index{byName: map[string]*decl{}, methods: map[string][]*decl{}}
	for _, f := range s.Files {
		for _, node := range f.Syntax.Decls {
			switch node := node.(type) {
			case *ast.FuncDecl:
				d := &decl{file: f, node: node, names: []string{node.Name.Name}}
				if node.Recv != nil && len(node.Recv.List) > 0 {
					d.receiver = typeName(node.Recv.List[0].Type)
				}
				x.add(d)
			case *ast.GenDecl:
				x.addGroup(f, node)
			}
		}
	}
	for _, d := range x.all {
		if d.receiver != "" {
			d.receiver = x.unalias(d.receiver)
			x.methods[d.receiver] = append(x.methods[d.receiver], d)
		}
	}
	return x
}

func (x *index) addGroup(f *File, g *ast.GenDecl) {
	if g.Tok == token.CONST && dependsOnOrder(g) {
		x.add(&decl{file: f, node: g, group: g, names: declaredNames(g.Specs...)})
		return
	}
	for _, spec := range g.Specs {
		x.add(&decl{file: f, node: &ast.GenDecl{Tok: g.Tok, Specs: []ast.Spec{spec}}, group: g, names: declaredNames(spec)})
	}
}

func (x *index) add(d *decl) {
	if len(d.names) == 0 {
		return
	}
	x.all = append(x.all, d)
	for _, name := range d.names {
		if name != "_" && d.receiver == "" && !d.isInit() {
			x.byName[name] = d
		}
	}
}

// unalias returns the name of the type that a name stands for.
func (x *index) unalias(name string) string {
	for range x.all { // an invalid package can have a cycle
		d := x.byName[name]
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

// typeName returns the name in the type of a receiver, or "_".
func typeName(x ast.Expr) string {
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		return x.Name
	case *ast.StarExpr:
		return typeName(x.X)
	case *ast.IndexExpr:
		return typeName(x.X)
	case *ast.IndexListExpr:
		return typeName(x.X)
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

// dependsOnOrder reports whether a group of constants uses iota, or repeats a value.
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

// localName returns the name under which a file knows an import.
func localName(spec *ast.ImportSpec, packages map[string]listed) string {
	if spec.Name != nil {
		return spec.Name.Name
	}
	return packages[importPath(spec)].Name
}
