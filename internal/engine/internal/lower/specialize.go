package lower

import (
	"encoding/hex"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// maxInstances limits the number of instances that a cell may need, because instantiation can recur
// endlessly: func F[T any]() { F[[]T]() }.
const maxInstances = 200

// specializer replaces generic declarations by one instance for each list of type arguments, so
// that yaegi never sees type parameters. It copies the source of a declaration and replaces the
// type parameters. The copies are type-checked again, because lowering needs exact types.
type specializer struct {
	cell         *sourceEmitter
	extraImports map[string]string // imports that only instances need: local name → path
	names        map[string]string // instance ("path.F[int]") → name of its declaration
	uses         int               // number of calls of instanceName
	queue        []instance
	instances    []specializedDecl
	typeArgs     []ast.Decl          // variables whose types record the instances' type arguments
	fields       map[*ast.Field]bool // the fields of all structs, filled on demand
	err          error
}

type instance struct {
	name    string
	pkgPath string // package of the generic declaration, or "" for the namespace
	generic string // name of the generic declaration
	args    []string
}

type specializedDecl struct {
	key   string
	hash  [16]byte
	nodes []ast.Decl
}

// sourceScope describes the package that a copied tree comes from.
type sourceScope struct {
	info    *types.Info
	pkg     *types.Package
	params  map[*types.TypeParam]string
	library bool // the tree comes from lib/, not from the namespace
	inlined bool // whether the copy stands where the cell uses it, and so can mention local types
}

// specialize replaces the generic code that the cell uses, if there is any.
func (se *sourceEmitter) specialize() error {
	if !se.usesGenerics() {
		return nil
	}
	m := &specializer{cell: se, extraImports: map[string]string{}, names: map[string]string{}}
	se.specializer = m
	sc := &sourceScope{info: se.Info, pkg: se.Pkg}
	decls := m.replaceInDecls(sc, true)
	se.Stmts = gosrc.CopyTree(se.Stmts, m.replacer(sc))
	decls = append(decls, se.Stmts)
	for i, x := range se.RunOnce {
		se.RunOnce[i] = gosrc.CopyTree(x, m.replacer(sc))
		decls = append(decls, se.RunOnce[i])
	}
	// Writing a type puts the instances that it mentions into the queue.
	for _, v := range slices.Concat(se.Vars, se.Out) {
		m.typeSource(v.Type, sc)
	}
	m.specializeQueue()
	// The engine gets only the instances so far. Later ones serve the type check, and can mention
	// types that the engine does not load.
	needed := len(m.instances)
	decls = slices.Concat(decls, m.replaceInDecls(sc, false), m.varDecls(sc))
	m.specializeQueue()
	if m.err != nil {
		return m.err
	}
	for _, in := range m.instances {
		decls = append(decls, in.nodes...)
	}
	m.instances = m.instances[:needed]
	decls = append(decls, m.typeArgs...)
	imports := maps.Clone(m.extraImports)
	maps.Copy(imports, se.Imports)
	file := gosrc.File(imports, decls, se.NoPos)
	pkg, info, list := se.Check(file)
	for _, e := range list {
		// The final expression is the result of the cell, so it is used.
		if se.Trailing != nil && e.Pos == se.Trailing.Pos() && strings.Contains(e.Msg, "is not used") {
			continue
		}
		return &RefusedError{What: "this use of generic code", Why: cannotRun + ": " + e.Msg, Pos: e.Pos}
	}
	se.File, se.Pkg, se.Info = file, pkg, info
	return nil
}

// replaceInDecls returns copies of declarations in which instances replace the generic code. If the
// parameter needed is true, it copies the declarations that the engine needs, and otherwise all
// others.
func (m *specializer) replaceInDecls(sc *sourceScope, needed bool) (decls []ast.Decl) {
	for _, d := range m.cell.Decls {
		if d.isGeneric() || needed != (d.Reached || d.Rewrite) {
			continue
		}
		n := d.Node
		if !d.Rewrite {
			n = gosrc.WithoutBody(n)
		}
		before := m.uses
		n = gosrc.CopyTree(n, m.replacer(sc))
		if d.Rewrite {
			d.Node = n
			m.cell.usesInstances[d] = m.uses > before
		}
		decls = append(decls, n)
	}
	return decls
}

func (m *specializer) specializeQueue() {
	for len(m.queue) > 0 && m.err == nil {
		in := m.queue[0]
		m.queue = m.queue[1:]
		m.specializeNext(in)
	}
}

// usesGenerics reports whether the code for the engine uses generic declarations.
func (se *sourceEmitter) usesGenerics() bool {
	if len(se.Info.Instances) == 0 {
		return false
	}
	for _, d := range se.Decls {
		if d.Reached && d.isGeneric() {
			return true
		}
	}
	found := false
	see := func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			if _, ok := se.Info.Instances[id]; ok {
				found = true
			}
		}
		return !found
	}
	for _, d := range se.Decls {
		if d.Rewrite {
			ast.Inspect(d.Node, see)
		}
	}
	ast.Inspect(se.Stmts, see)
	for _, f := range se.RunOnce {
		ast.Inspect(f, see)
	}
	return found
}

// varDecls declares all variables of the namespace with their specialized types.
func (m *specializer) varDecls(sc *sourceScope) []ast.Decl {
	var out []ast.Decl
	for _, n := range slices.Sorted(maps.Keys(m.cell.VarTypes)) {
		out = append(out, m.varDecl(n, m.typeSource(m.cell.Pkg.Scope().Lookup(n).Type(), sc)))
	}
	return out
}

func (m *specializer) varDecl(name, typ string) ast.Decl {
	spec := &ast.ValueSpec{Names: []*ast.Ident{ast.NewIdent(name)}, Type: m.parseType(typ, m.cell.NoPos)}
	return &ast.GenDecl{Tok: token.VAR, TokPos: m.cell.NoPos, Specs: []ast.Spec{spec}}
}

// replacer returns the function that gosrc.CopyTree uses to replace generic code in trees of the
// given scope.
func (m *specializer) replacer(sc *sourceScope) func(ast.Node) ast.Node {
	return func(n ast.Node) ast.Node {
		switch n := n.(type) {
		case *ast.IndexExpr:
			return m.replaceGeneric(n.X, sc)
		case *ast.IndexListExpr:
			return m.replaceGeneric(n.X, sc)
		case *ast.SelectorExpr:
			if _, ok := n.X.(*ast.Ident); ok {
				return m.replaceGeneric(n, sc)
			}
		case *ast.Ident:
			return m.replaceIdent(n, sc)
		case *ast.Field:
			if len(n.Names) == 0 {
				return m.refuseEmbedded(n, sc)
			}
		}
		return nil
	}
}

// refuseEmbedded refuses embedded fields of generic types, because their field names would change.
func (m *specializer) refuseEmbedded(f *ast.Field, sc *sourceScope) ast.Node {
	t := f.Type
	if s, ok := t.(*ast.StarExpr); ok {
		t = s.X
	}
	var id *ast.Ident
	switch x := t.(type) {
	case *ast.IndexExpr:
		id, _ = x.X.(*ast.Ident)
	case *ast.IndexListExpr:
		id, _ = x.X.(*ast.Ident)
	}
	if id == nil {
		return nil
	}
	if o, ok := sc.info.Uses[id].(*types.TypeName); ok && o.Pkg() == sc.pkg && m.isField(f) {
		m.fail(f.Pos(), "an embedded generic type", cannotRun+": give the field a name")
	}
	return nil
}

// isField distinguishes an embedded field from an unnamed parameter or result, which may have a
// generic type.
func (m *specializer) isField(f *ast.Field) bool {
	if m.fields == nil {
		m.fields = map[*ast.Field]bool{}
		ast.Inspect(m.cell.File, func(n ast.Node) bool {
			if s, ok := n.(*ast.StructType); ok {
				for _, f := range s.Fields.List {
					m.fields[f] = true
				}
			}
			return true
		})
	}
	return m.fields[f]
}

func (m *specializer) fail(pos token.Pos, what, why string) {
	if m.err == nil {
		m.err = &RefusedError{What: what, Why: why, Pos: pos}
	}
}

func (m *specializer) replaceIdent(id *ast.Ident, sc *sourceScope) ast.Node {
	if _, ok := sc.info.Instances[id]; ok {
		return m.replaceGeneric(id, sc)
	}
	if name := m.inlinedName(id, sc); name != "" {
		return ident(name, id.Pos())
	}
	switch o := sc.info.Uses[id].(type) {
	case *types.TypeName:
		if p, ok := o.Type().(*types.TypeParam); ok {
			if text, ok := sc.params[p]; ok {
				return m.parseType(text, id.Pos())
			}
		}
	case *types.PkgName:
		if sc.library {
			return &ast.Ident{Name: m.packageName(o.Imported()), NamePos: id.Pos()}
		}
	}
	return nil
}

// replaceGeneric returns the expression that replaces a generic function or type with its type
// arguments.
func (m *specializer) replaceGeneric(x ast.Expr, sc *sourceScope) ast.Node {
	var id *ast.Ident
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		id = x
	case *ast.SelectorExpr:
		id = x.Sel
	default:
		return nil
	}
	inst, ok := sc.info.Instances[id]
	if !ok {
		return nil
	}
	o := sc.info.Uses[id]
	if o == nil || o.Pkg() == nil {
		return nil
	}
	if t, ok := o.(*types.TypeName); ok {
		// The [1:] removes the star of the pointer type again.
		return m.parseType(m.typeSource(types.NewPointer(inst.Type), sc)[1:], t.Pos())
	}
	if fn := m.inline(id, sc); fn != nil {
		return fn
	}
	var args []string
	for t := range inst.TypeArgs.Types() {
		args = append(args, m.typeSource(t, sc))
	}
	return &ast.Ident{Name: m.instanceName(m.declaringPackage(o, sc), o.Name(), args), NamePos: id.Pos()}
}

// declaringPackage returns the path of the package that declares a generic object, or "" for the
// namespace.
func (m *specializer) declaringPackage(o types.Object, sc *sourceScope) string {
	if o.Pkg() == sc.pkg && !sc.library {
		return ""
	}
	return o.Pkg().Path()
}

// instanceName returns the name of an instance. It puts a new instance into the queue.
func (m *specializer) instanceName(path, generic string, args []string) string {
	m.uses++
	key := path + "." + generic + "[" + strings.Join(args, ";") + "]"
	if n, ok := m.names[key]; ok {
		return n
	}
	h := gosrc.HashOf(key)
	name := gosrc.Reserved + generic + "_" + hex.EncodeToString(h[:5])
	m.names[key] = name
	if len(m.names) > maxInstances {
		m.fail(m.cell.NoPos, "this use of generic code", fmt.Sprintf("it needs more than %d instances", maxInstances))
		return name
	}
	m.queue = append(m.queue, instance{name: name, pkgPath: path, generic: generic, args: args})
	return name
}

func (m *specializer) specializeNext(in instance) {
	if in.pkgPath != "" {
		m.specializeLibraryFunc(in)
		return
	}
	d := m.cell.byName[in.generic]
	if d == nil {
		m.fail(m.cell.NoPos, in.generic, "its declaration is missing")
		return
	}
	if len(d.Names) > 1 {
		m.fail(d.Node.Pos(), "a generic type in a group", "declare it on its own")
		return
	}
	sc := &sourceScope{info: m.cell.Info, pkg: m.cell.Pkg}
	hash := []string{"instance", in.name, d.Source}
	var nodes []ast.Decl
	switch n := d.Node.(type) {
	case *ast.FuncDecl:
		nodes = []ast.Decl{m.specializeFunc(n, in, sc)}
	case *ast.GenDecl:
		spec := n.Specs[0].(*ast.TypeSpec)
		sc.params = bindTypeParams(spec.TypeParams, in.args, sc.info)
		nodes = []ast.Decl{&ast.GenDecl{Tok: token.TYPE, TokPos: n.TokPos, Specs: []ast.Spec{&ast.TypeSpec{
			Name: &ast.Ident{Name: in.name, NamePos: spec.Name.Pos()}, Type: gosrc.CopyTree(spec.Type, m.replacer(sc))}}}}
		m.typeArgs = append(m.typeArgs, m.varDecl(typeArgsPrefix+in.name, "func("+strings.Join(in.args, ", ")+")"))
		for _, md := range m.cell.methods[in.generic] {
			hash = append(hash, md.Source)
			nodes = append(nodes, m.specializeMethod(md.Node.(*ast.FuncDecl), in))
		}
	}
	m.instances = append(m.instances, specializedDecl{key: in.name, hash: gosrc.HashOf(hash...), nodes: nodes})
}

func (m *specializer) specializeFunc(fd *ast.FuncDecl, in instance, sc *sourceScope) *ast.FuncDecl {
	sc.params = bindTypeParams(fd.Type.TypeParams, in.args, sc.info)
	x := *fd
	ft := *fd.Type
	ft.TypeParams = nil
	x.Type = gosrc.CopyTree(&ft, m.replacer(sc))
	x.Body = gosrc.CopyTree(fd.Body, m.replacer(sc))
	x.Name = &ast.Ident{Name: in.name, NamePos: fd.Name.Pos()}
	return &x
}

func (m *specializer) specializeMethod(fd *ast.FuncDecl, in instance) *ast.FuncDecl {
	sc := &sourceScope{info: m.cell.Info, pkg: m.cell.Pkg, params: map[*types.TypeParam]string{}}
	var recv ast.Expr = &ast.Ident{Name: in.name, NamePos: fd.Pos()}
	t := ast.Unparen(fd.Recv.List[0].Type)
	if s, ok := t.(*ast.StarExpr); ok {
		recv = &ast.StarExpr{Star: s.Star, X: recv}
		t = ast.Unparen(s.X)
	}
	var ids []ast.Expr
	switch x := t.(type) {
	case *ast.IndexExpr:
		ids = []ast.Expr{x.Index}
	case *ast.IndexListExpr:
		ids = x.Indices
	}
	for i, x := range ids {
		if id, ok := x.(*ast.Ident); ok && i < len(in.args) {
			if o := sc.info.Defs[id]; o != nil {
				if p, ok := o.Type().(*types.TypeParam); ok {
					sc.params[p] = in.args[i]
				}
			}
		}
	}
	x := *fd
	x.Recv = &ast.FieldList{List: []*ast.Field{{Names: copyIdents(fd.Recv.List[0].Names), Type: recv}}}
	x.Type = gosrc.CopyTree(fd.Type, m.replacer(sc))
	x.Body = gosrc.CopyTree(fd.Body, m.replacer(sc))
	return &x
}

func copyIdents(ids []*ast.Ident) (out []*ast.Ident) {
	for _, id := range ids {
		out = append(out, &ast.Ident{Name: id.Name, NamePos: id.Pos()})
	}
	return out
}

func bindTypeParams(list *ast.FieldList, args []string, info *types.Info) map[*types.TypeParam]string {
	out := map[*types.TypeParam]string{}
	i := 0
	if list == nil {
		return out
	}
	for _, f := range list.List {
		for _, id := range f.Names {
			if o := info.Defs[id]; o != nil && i < len(args) {
				if p, ok := o.Type().(*types.TypeParam); ok {
					out[p] = args[i]
				}
			}
			i++
		}
	}
	return out
}

// specializeLibraryFunc adds an instance of a function in lib/.
func (m *specializer) specializeLibraryFunc(in instance) {
	lib := library()
	p := lib[in.pkgPath]
	var fd *ast.FuncDecl
	if p != nil {
		fd = p.funcs[in.generic]
	}
	if fd == nil {
		m.fail(m.cell.NoPos, in.pkgPath+"."+in.generic, cannotRun)
		return
	}
	sc := &sourceScope{info: p.info, pkg: p.pkg, library: true}
	n := m.specializeFunc(fd, in, sc)
	// SetPositions changes the tree, and all compilers share the library's nodes.
	n = gosrc.CopyTree(n, func(n ast.Node) ast.Node { return nil })
	gosrc.SetPositions(n, m.cell.NoPos)
	m.instances = append(m.instances, specializedDecl{key: in.name, hash: gosrc.HashOf("library", in.name), nodes: []ast.Decl{n}})
}

// parseType parses the source of a type and sets all its positions to pos.
func (m *specializer) parseType(text string, pos token.Pos) ast.Expr {
	x, err := parser.ParseExpr(text)
	if err != nil {
		m.fail(pos, "the type "+text, "its source cannot be written")
		return &ast.Ident{Name: "int", NamePos: pos}
	}
	gosrc.SetPositions(x, pos)
	return x
}

// packageName returns the local name of a package in specialized code.
func (m *specializer) packageName(p *types.Package) string {
	for _, n := range slices.Sorted(maps.Keys(m.cell.Imports)) {
		if m.cell.Imports[n] == p.Path() {
			return n
		}
	}
	n := reservedName(p.Path())
	m.extraImports[n] = p.Path()
	return n
}

// typeSource returns the source of a type with type arguments instead of type parameters, and with
// the names of instances.
func (m *specializer) typeSource(t types.Type, sc *sourceScope) string {
	w := &gosrc.TypeWriter{
		Named: func(w *gosrc.TypeWriter, t *types.Named) { m.writeNamed(w, t, sc) },
		Param: func(w *gosrc.TypeWriter, t *types.TypeParam) {
			text, ok := sc.params[t]
			if !ok {
				m.fail(t.Obj().Pos(), "the type parameter "+t.Obj().Name(), "its type argument is unknown")
				text = "int"
			}
			w.WriteString(text)
		},
		Bad: func(t types.Type) { m.fail(m.cell.NoPos, "the type "+t.String(), "its source cannot be written") },
	}
	w.WriteType(t)
	return w.String()
}

func (m *specializer) writeNamed(b *gosrc.TypeWriter, t *types.Named, sc *sourceScope) {
	o := t.Obj()
	if isLocal(o) && !sc.inlined {
		m.fail(o.Pos(), "generic code for the local type "+o.Name(), cannotRun+": declare the type at top level")
	}
	if t.TypeArgs().Len() == 0 {
		if o.Pkg() != nil && o.Pkg().Path() != "main" {
			b.WriteString(m.packageName(o.Pkg()) + ".")
		}
		b.WriteString(o.Name())
		return
	}
	if o.Pkg().Path() == "iter" { // iter.Seq and iter.Seq2 have no methods, so their underlying types suffice
		b.WriteType(t.Underlying())
		return
	}
	declared := *sc // the instance is a declaration of the package
	declared.inlined = false
	var args []string
	for a := range t.TypeArgs().Types() {
		args = append(args, m.typeSource(a, &declared))
	}
	b.WriteString(m.instanceName(m.declaringPackage(o, sc), o.Name(), args))
}
