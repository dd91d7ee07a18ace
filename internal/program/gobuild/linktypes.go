package gobuild

import (
	"context"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
)

// The linker drops a type and its methods if no code puts the type into an interface. But stored
// interfaces still hold the values of earlier versions. So each package of the user gets a file
// that puts its types into an interface, as in []interface{}{[]*Circle{}, []*Square{}}.

// addLinkedTypes adds such a file to each of the given packages.
func (p *Package) addLinkedTypes(ctx context.Context, sources []*Source, files map[string][]byte) error {
	twins := twinTypes(sources)
	for _, s := range sources {
		lister := typeLister{index: newIndex(s), prefix: s.runtimeName(), twins: twins}
		// A twin is linked only if Package.instances finds it.
		typeTexts := slices.DeleteFunc(lister.declaredTypes(), func(name string) bool { return slices.Contains(twins[name], s.Name) })
		instances, err := p.instances(ctx, &lister)
		if err != nil {
			return err
		}
		typeTexts = append(typeTexts, instances...)
		name := unusedName(s.listed.Dir, "zz", "farm_types.go")
		wouldBeEmbedded := s.embedPatternFor(name) != "" // the file would change the embedded data
		if len(typeTexts) == 0 || wouldBeEmbedded {
			continue
		}
		code := fmt.Appendf(nil, "package %s\n\n", s.Name)
		for i, path := range lister.imports {
			code = fmt.Appendf(code, "import %s%d %q\n", lister.prefix, i, path)
		}
		const format = "\nvar %[1]stypes []interface{}\n\nfunc init() {\n\t%[1]stypes = []interface{}{[]*%[2]s{}}\n}\n"
		files[filepath.Join(s.listed.Dir, name)] = fmt.Appendf(code, format, lister.prefix, strings.Join(typeTexts, "{}, []*"))
	}
	return nil
}

// twinTypes finds the types that share both their name and the name of their package. The result
// maps each type name to its package names. Linking an unused twin would make the stored name of
// the other one ambiguous, so a twin is linked only where the code expects it in an interface, like
// an instance of a generic type.
func twinTypes(sources []*Source) map[string][]string {
	seen, twins := map[string]bool{}, map[string][]string{}
	for _, s := range sources {
		lister := typeLister{index: newIndex(s)}
		for _, name := range lister.declaredTypes() {
			if seen[s.Name+"."+name] {
				twins[name] = append(twins[name], s.Name)
			}
			seen[s.Name+"."+name] = true
		}
	}
	return twins
}

// typeLister writes types of a package so that a new file of that package can name them.
type typeLister struct {
	index   *index
	prefix  string   // begins all names in the new file; the package does not use it
	imports []string // import paths of the new file, which names each by the prefix and its index

	twins map[string][]string // from twinTypes
}

// declaredTypes returns the top-level types that are certainly no constraints, which only a type
// parameter could have. It omits generic types and aliases.
func (l *typeLister) declaredTypes() (list []string) {
	for _, d := range l.index.all {
		if !d.is(token.TYPE) {
			continue
		}
		spec := d.node.(*ast.GenDecl).Specs[0].(*ast.TypeSpec)
		name := spec.Name.Name
		// Linking the builder of a protobuf message would make edits of that message look harmful.
		isBuilder := strings.HasSuffix(name, "_builder")
		if spec.TypeParams != nil || spec.Assign.IsValid() || name == "_" || isBuilder {
			continue
		}
		if len(l.index.methods[name]) > 0 || l.isData(spec.Type) {
			list = append(list, name)
		}
	}
	return list
}

// isData reports whether the syntax of a type shows that it is no interface.
func (l *typeLister) isData(x ast.Expr) bool {
	switch x := x.(type) {
	case *ast.StructType, *ast.ArrayType, *ast.MapType:
		return true
	case *ast.Ident:
		predeclared, ok := types.Universe.Lookup(x.Name).(*types.TypeName)
		return ok && l.index.byName[x.Name] == nil && !types.IsInterface(predeclared.Type())
	}
	return false
}

// instances returns the source of the types that instancesIn finds in a whole package, except for
// those that a new file cannot name.
func (p *Package) instances(ctx context.Context, lister *typeLister) (list []string, err error) {
	for _, d := range lister.index.all {
		for _, x := range lister.instancesIn(d) {
			paths, err := p.importsByName(ctx, d.file)
			if err != nil {
				return nil, err
			}
			importCount := len(lister.imports)
			if text := lister.text(x, paths); strings.Contains(text, unnameable) {
				lister.imports = lister.imports[:importCount] // drops the imports that only this type has needed
			} else {
				list = append(list, text)
			}
		}
	}
	return list, nil
}

// instancesIn returns the twins and the instances of generic types that a declaration expects in an
// interface, and those in a declaration such as "var _ Event = Changed[int]{}". It returns none if
// the declaration has type parameters or declares a type, because another file could not name
// these.
func (l *typeLister) instancesIn(d *decl) (list []ast.Expr) {
	if fn := d.function(); fn != nil && hasTypeParameters(d, fn) {
		return nil
	}
	add := func(x ast.Expr) {
		if x := withoutStar(x); isInstance(x) || l.hasNameOfTwin(x) {
			list = append(list, x)
		}
	}
	for n := range ast.Preorder(d.node) {
		switch n := n.(type) {
		case *ast.TypeSpec:
			return nil
		case *ast.TypeAssertExpr:
			add(n.Type)
		case *ast.TypeSwitchStmt:
			for _, clause := range n.Body.List {
				for _, x := range clause.(*ast.CaseClause).List {
					add(x)
				}
			}
		case *ast.CompositeLit:
			if d.is(token.VAR) && d.names[0] == "_" {
				add(n.Type)
			}
		}
	}
	return list
}

func (l *typeLister) hasNameOfTwin(x ast.Expr) bool {
	if selector, ok := x.(*ast.SelectorExpr); ok {
		x = selector.Sel
	}
	name, ok := x.(*ast.Ident)
	return ok && l.twins[name.Name] != nil
}

func hasTypeParameters(d *decl, fn *ast.FuncDecl) bool {
	inReceiver := d.receiver != "" && isInstance(withoutStar(fn.Recv.List[0].Type))
	return inReceiver || d.isGenericMethod()
}

func withoutStar(x ast.Expr) ast.Expr {
	if star, ok := x.(*ast.StarExpr); ok {
		return star.X
	}
	return x
}

func isInstance(x ast.Expr) bool {
	switch x.(type) {
	case *ast.IndexExpr, *ast.IndexListExpr:
		return true
	}
	return false
}

// importsByName returns the import paths of a file by their names in it.
func (p *Package) importsByName(ctx context.Context, f *File) (map[string]string, error) {
	packages, err := p.imported(ctx, importPaths(f))
	byName := map[string]string{}
	for _, spec := range f.Syntax.Imports {
		byName[localName(spec, packages)] = importPath(spec)
	}
	return byName, err
}

// unnameable stands for a part of a type that typeLister cannot write.
const unnameable = "?"

// text returns the source of a type for the new file, and records the imports that it needs. paths
// has the imports of the original file, as from importsByName.
func (l *typeLister) text(x ast.Expr, paths map[string]string) string {
	texts := func(list ...ast.Expr) string {
		var parts []string
		for _, x := range list {
			parts = append(parts, l.text(x, paths))
		}
		return strings.Join(parts, ", ")
	}
	switch x := x.(type) {
	case *ast.Ident:
		if l.index.byName[x.Name] != nil || types.Universe.Lookup(x.Name) != nil {
			return x.Name
		}
	case *ast.SelectorExpr:
		if path := paths[types.ExprString(x.X)]; path != "" {
			if !slices.Contains(l.imports, path) {
				l.imports = append(l.imports, path)
			}
			return fmt.Sprintf("%s%d.%s", l.prefix, slices.Index(l.imports, path), x.Sel.Name)
		}
	case *ast.StarExpr:
		return "*" + texts(x.X)
	case *ast.ArrayType:
		if x.Len == nil {
			return "[]" + texts(x.Elt)
		}
	case *ast.MapType:
		return "map[" + texts(x.Key) + "]" + texts(x.Value)
	case *ast.IndexExpr:
		return texts(x.X) + "[" + texts(x.Index) + "]"
	case *ast.IndexListExpr:
		return texts(x.X) + "[" + texts(x.Indices...) + "]"
	}
	return unnameable
}
