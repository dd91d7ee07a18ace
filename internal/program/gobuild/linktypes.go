package gobuild

import (
	"context"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// The linker drops a type and its methods if no code puts the type into an interface. But stored
// interfaces still hold the values of earlier versions. So each package of the user gets a file
// that puts its types into an interface.

// addLinkedTypes adds such a file to each of the given packages.
func (p *Package) addLinkedTypes(ctx context.Context, sources []*Source, files map[string][]byte) error {
	twins := twinTypes(sources)
	for _, s := range sources {
		w := typeLister{index: newIndex(s), prefix: s.runtimeName(), twins: twins}
		list := slices.DeleteFunc(w.declaredTypes(), func(name string) bool { return slices.Contains(twins[name], s.Name) })
		instances, err := p.instances(ctx, &w)
		if err != nil {
			return err
		}
		list = append(list, instances...)
		name := unusedName(s.listed.Dir, "zz", "farm_types.go")
		if len(list) == 0 || s.patternFor(name) != "" { // the file would change the embedded data
			continue
		}
		code := fmt.Appendf(nil, "package %s\n\n", s.Name)
		for i, path := range w.imports {
			code = fmt.Appendf(code, "import %s%d %q\n", w.prefix, i, path)
		}
		const format = "\nvar %[1]stypes []interface{}\n\nfunc init() {\n\t%[1]stypes = []interface{}{[]*%[2]s{}}\n}\n"
		files[filepath.Join(s.listed.Dir, name)] = fmt.Appendf(code, format, w.prefix, strings.Join(list, "{}, []*"))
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
		w := typeLister{index: newIndex(s)}
		for _, name := range w.declaredTypes() {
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
	prefix  string   // of names that the package does not use
	imports []string // each one has the prefix and its index as its name

	twins map[string][]string // the types that share their name and the name of their package
}

// declaredTypes returns the top-level types that are certainly no constraints.
func (w *typeLister) declaredTypes() (list []string) {
	for _, d := range w.index.all {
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
		if len(w.index.methods[name]) > 0 || w.isData(spec.Type) {
			list = append(list, name)
		}
	}
	return list
}

// isData reports whether the syntax of a type shows that it is no interface.
func (w *typeLister) isData(x ast.Expr) bool {
	switch x := x.(type) {
	case *ast.StructType, *ast.ArrayType, *ast.MapType:
		return true
	case *ast.Ident:
		predeclared, ok := types.Universe.Lookup(x.Name).(*types.TypeName)
		return ok && w.index.byName[x.Name] == nil && !types.IsInterface(predeclared.Type())
	}
	return false
}

// instances returns the results of instancesIn for a whole package, without those that need a local
// name.
func (p *Package) instances(ctx context.Context, w *typeLister) (list []string, err error) {
	for _, d := range w.index.all {
		for _, x := range w.instancesIn(d) {
			paths, err := p.importsByName(ctx, d.file)
			if err != nil {
				return nil, err
			}
			used := len(w.imports)
			if text := w.text(x, paths); strings.Contains(text, unnameable) {
				w.imports = w.imports[:used] // drops the imports that only this type has needed
			} else {
				list = append(list, text)
			}
		}
	}
	return list, nil
}

// instancesIn returns the twins and the instances of generic types that a declaration expects in an
// interface, and those in a declaration such as "var _ Event = Changed[int]{}". It returns none if
// the declaration has types of its own.
func (w *typeLister) instancesIn(d *decl) (list []ast.Expr) {
	if fn := d.function(); fn != nil && hasTypeParameters(d, fn) {
		return nil
	}
	add := func(x ast.Expr) {
		if x := withoutStar(x); isInstance(x) || w.hasNameOfTwin(x) {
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

func (w *typeLister) hasNameOfTwin(x ast.Expr) bool {
	if selector, ok := x.(*ast.SelectorExpr); ok {
		x = selector.Sel
	}
	name, ok := x.(*ast.Ident)
	return ok && w.twins[name.Name] != nil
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
	var paths []string
	for _, spec := range f.Syntax.Imports {
		path, _ := strconv.Unquote(spec.Path.Value) // the compiler reports a bad path
		paths = append(paths, path)
	}
	packages, err := p.imported(ctx, paths)
	byName := map[string]string{}
	for i, spec := range f.Syntax.Imports {
		if spec.Name != nil {
			byName[spec.Name.Name] = paths[i]
		} else {
			byName[packages[paths[i]].Name] = paths[i]
		}
	}
	return byName, err
}

// unnameable stands for a part of a type that typeLister cannot write.
const unnameable = "?"

// text returns the source of a type from a file with the given imports.
func (w *typeLister) text(x ast.Expr, paths map[string]string) string {
	texts := func(list ...ast.Expr) string {
		var parts []string
		for _, x := range list {
			parts = append(parts, w.text(x, paths))
		}
		return strings.Join(parts, ", ")
	}
	switch x := x.(type) {
	case *ast.Ident:
		if w.index.byName[x.Name] != nil || types.Universe.Lookup(x.Name) != nil {
			return x.Name
		}
	case *ast.SelectorExpr:
		if path := paths[types.ExprString(x.X)]; path != "" {
			if !slices.Contains(w.imports, path) {
				w.imports = append(w.imports, path)
			}
			return fmt.Sprintf("%s%d.%s", w.prefix, slices.Index(w.imports, path), x.Sel.Name)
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
