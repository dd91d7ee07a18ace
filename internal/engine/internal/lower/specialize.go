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

// This file removes generic code from a cell (see specialize). Copying a tree replaces each use
// such as List[int] by the name of an instance, and queues that instance. Making an instance copies
// the generic declaration in the same way, which can queue further instances.

// maxInstances limits the number of instances that a cell may need, because instantiation can recur
// endlessly: func F[T any]() { F[[]T]() }.
const maxInstances = 200

// specializer replaces generic declarations by one instance for each list of type arguments, so
// that yaegi never sees type parameters. It copies the source of a declaration and replaces the
// type parameters. The copies are type-checked again, because lowering needs exact types.
type specializer struct {
	emitter      *sourceEmitter
	extraImports map[string]string   // imports that only instances need: local name → path
	names        map[string]string   // instance ("path.F[int]") → name of its declaration
	instanceUses int                 // number of uses of instances so far
	queue        []instance          // instances that have a name, but no declaration yet
	instances    []specializedDecl   // finished instances
	typeArgs     []ast.Decl          // variables whose types record the instances' type arguments
	fields       map[*ast.Field]bool // the fields of all structs, filled on demand
	err          error
}

// instance is a generic declaration together with one list of type arguments.
type instance struct {
	name    string   // name of the new declaration
	pkgPath string   // package of the generic declaration, or "" for the namespace
	generic string   // name of the generic declaration
	args    []string // source of the type arguments
}

// specializedDecl is the code of an instance: a function, or a type followed by its methods.
type specializedDecl struct {
	key   string
	hash  [16]byte
	nodes []ast.Decl
}

// sourceScope describes the package that a copied tree comes from.
type sourceScope struct {
	info    *types.Info
	pkg     *types.Package
	params  map[*types.TypeParam]string // source of the argument for each type parameter
	library bool                        // the tree comes from lib/, not from the namespace
	inlined bool                        // whether the copy stands where the cell uses it, and so can mention local types
}

// specialize replaces the generic code that the cell uses, if there is any.
func (se *sourceEmitter) specialize() error {
	if !se.usesGenerics() {
		return nil
	}
	sp := &specializer{emitter: se, extraImports: map[string]string{}, names: map[string]string{}}
	se.specializer = sp
	scope := &sourceScope{info: se.Info, pkg: se.Pkg}

	// First make the instances for the code that the engine gets.
	decls := sp.replaceInDecls(scope, isLoadedDecl)
	se.Stmts = gosrc.CopyTree(se.Stmts, sp.replacer(scope))
	decls = append(decls, se.Stmts)
	for i, fn := range se.RunOnce {
		se.RunOnce[i] = gosrc.CopyTree(fn, sp.replacer(scope))
		decls = append(decls, se.RunOnce[i])
	}
	// Writing a type puts the instances that it mentions into the queue.
	for _, v := range slices.Concat(se.Vars, se.Out) {
		sp.typeSource(v.Type, scope)
	}
	sp.specializeQueue()
	// The engine gets only the instances so far. Later ones serve the type check, and can mention
	// types that the engine does not load.
	needed := len(sp.instances)
	isOnlyChecked := func(d *Decl) bool { return !isLoadedDecl(d) }
	decls = slices.Concat(decls, sp.replaceInDecls(scope, isOnlyChecked), sp.varDecls(scope))
	sp.specializeQueue()
	if sp.err != nil {
		return sp.err
	}
	for _, inst := range sp.instances {
		decls = append(decls, inst.nodes...)
	}
	sp.instances = sp.instances[:needed]
	decls = append(decls, sp.typeArgs...)

	// Type-check the copies. Lowering then works on them.
	imports := maps.Clone(sp.extraImports)
	maps.Copy(imports, se.Imports)
	file := gosrc.File(imports, decls, se.NoPos)
	pkg, info, typeErrors := se.Check(file)
	for _, typeErr := range typeErrors {
		// The final expression is the result of the cell, so it is used.
		if se.Trailing != nil && typeErr.Pos == se.Trailing.Pos() && strings.Contains(typeErr.Msg, "is not used") {
			continue
		}
		return &RefusedError{What: "this use of generic code", Why: cannotRun + ": " + typeErr.Msg, Pos: typeErr.Pos}
	}
	se.File, se.Pkg, se.Info = file, pkg, info
	return nil
}

// isLoadedDecl reports whether the engine needs a declaration, now or from the cache.
func isLoadedDecl(d *Decl) bool { return d.Reached || d.Rewrite }

// replaceInDecls returns copies of the selected declarations, in which instances replace the
// generic code.
func (sp *specializer) replaceInDecls(scope *sourceScope, selected func(*Decl) bool) (decls []ast.Decl) {
	for _, d := range sp.emitter.Decls {
		if d.isGeneric() || !selected(d) {
			continue
		}
		n := d.Node
		if !d.Rewrite { // the type check needs only the signature
			n = gosrc.WithoutBody(n)
		}
		before := sp.instanceUses
		n = gosrc.CopyTree(n, sp.replacer(scope))
		if d.Rewrite {
			d.Node = n
			sp.emitter.usesInstances[d] = sp.instanceUses > before
		}
		decls = append(decls, n)
	}
	return decls
}

// specializeQueue makes the queued instances, and those that they use.
func (sp *specializer) specializeQueue() {
	for len(sp.queue) > 0 && sp.err == nil {
		inst := sp.queue[0]
		sp.queue = sp.queue[1:]
		sp.specializeInstance(inst)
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
	findInstance := func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			if _, ok := se.Info.Instances[id]; ok {
				found = true
			}
		}
		return !found
	}
	for _, d := range se.Decls {
		if d.Rewrite {
			ast.Inspect(d.Node, findInstance)
		}
	}
	ast.Inspect(se.Stmts, findInstance)
	for _, f := range se.RunOnce {
		ast.Inspect(f, findInstance)
	}
	return found
}

// varDecls declares all variables of the namespace with their specialized types.
func (sp *specializer) varDecls(scope *sourceScope) []ast.Decl {
	var out []ast.Decl
	for _, name := range slices.Sorted(maps.Keys(sp.emitter.VarTypes)) {
		out = append(out, sp.varDecl(name, sp.typeSource(sp.emitter.Pkg.Scope().Lookup(name).Type(), scope)))
	}
	return out
}

func (sp *specializer) varDecl(name, typ string) ast.Decl {
	spec := &ast.ValueSpec{Names: []*ast.Ident{ast.NewIdent(name)}, Type: sp.parseType(typ, sp.emitter.NoPos)}
	return &ast.GenDecl{Tok: token.VAR, TokPos: sp.emitter.NoPos, Specs: []ast.Spec{spec}}
}

// replacer returns the function that gosrc.CopyTree uses to replace generic code in trees of the
// given scope. The function returns nil for a node that is copied as usual.
func (sp *specializer) replacer(scope *sourceScope) func(ast.Node) ast.Node {
	return func(n ast.Node) ast.Node {
		switch n := n.(type) {
		case *ast.IndexExpr:
			return sp.replaceGeneric(n.X, scope)
		case *ast.IndexListExpr:
			return sp.replaceGeneric(n.X, scope)
		case *ast.SelectorExpr:
			if _, ok := n.X.(*ast.Ident); ok {
				return sp.replaceGeneric(n, scope)
			}
		case *ast.Ident:
			return sp.replaceIdent(n, scope)
		case *ast.Field:
			if len(n.Names) == 0 {
				sp.refuseEmbedded(n, scope)
			}
		}
		return nil
	}
}

// refuseEmbedded refuses embedded fields of generic types, because their field names would change.
func (sp *specializer) refuseEmbedded(f *ast.Field, scope *sourceScope) {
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
		return
	}
	if o, ok := scope.info.Uses[id].(*types.TypeName); ok && o.Pkg() == scope.pkg && sp.isField(f) {
		sp.refuse(f.Pos(), "an embedded generic type", cannotRun+": give the field a name")
	}
}

// isField distinguishes an embedded field from an unnamed parameter or result, which may have a
// generic type.
func (sp *specializer) isField(f *ast.Field) bool {
	if sp.fields == nil {
		sp.fields = map[*ast.Field]bool{}
		ast.Inspect(sp.emitter.File, func(n ast.Node) bool {
			if s, ok := n.(*ast.StructType); ok {
				for _, f := range s.Fields.List {
					sp.fields[f] = true
				}
			}
			return true
		})
	}
	return sp.fields[f]
}

func (sp *specializer) refuse(pos token.Pos, what, why string) {
	if sp.err == nil {
		sp.err = &RefusedError{What: what, Why: why, Pos: pos}
	}
}

// replaceIdent returns the replacement for a generic name, a type parameter, or a name in code from
// lib/. It returns nil for other identifiers.
func (sp *specializer) replaceIdent(id *ast.Ident, scope *sourceScope) ast.Node {
	if _, ok := scope.info.Instances[id]; ok {
		return sp.replaceGeneric(id, scope)
	}
	if name := sp.inlinedName(id, scope); name != "" {
		return ident(name, id.Pos())
	}
	switch o := scope.info.Uses[id].(type) {
	case *types.TypeName:
		if p, ok := o.Type().(*types.TypeParam); ok {
			if text, ok := scope.params[p]; ok {
				return sp.parseType(text, id.Pos())
			}
		}
	case *types.PkgName:
		if scope.library {
			return &ast.Ident{Name: sp.packageName(o.Imported()), NamePos: id.Pos()}
		}
	}
	return nil
}

// replaceGeneric returns the expression that replaces a generic function or type with its type
// arguments.
func (sp *specializer) replaceGeneric(x ast.Expr, scope *sourceScope) ast.Node {
	var id *ast.Ident
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		id = x
	case *ast.SelectorExpr:
		id = x.Sel
	default:
		return nil
	}
	inst, ok := scope.info.Instances[id]
	if !ok {
		return nil
	}
	o := scope.info.Uses[id]
	if o == nil || o.Pkg() == nil {
		return nil
	}
	if t, ok := o.(*types.TypeName); ok {
		pointerText := sp.typeSource(types.NewPointer(inst.Type), scope)
		return sp.parseType(strings.TrimPrefix(pointerText, "*"), t.Pos())
	}
	if fn := sp.inline(id, scope); fn != nil {
		return fn
	}
	var args []string
	for t := range inst.TypeArgs.Types() {
		args = append(args, sp.typeSource(t, scope))
	}
	return &ast.Ident{Name: sp.instanceName(sp.declaringPackage(o, scope), o.Name(), args), NamePos: id.Pos()}
}

// declaringPackage returns the path of the package that declares a generic object, or "" for the
// namespace.
func (sp *specializer) declaringPackage(o types.Object, scope *sourceScope) string {
	if o.Pkg() == scope.pkg && !scope.library {
		return ""
	}
	return o.Pkg().Path()
}

// instanceName returns the name of an instance. It puts a new instance into the queue.
func (sp *specializer) instanceName(path, generic string, args []string) string {
	sp.instanceUses++
	key := path + "." + generic + "[" + strings.Join(args, ";") + "]"
	if n, ok := sp.names[key]; ok {
		return n
	}
	h := gosrc.HashOf(key)
	name := gosrc.Reserved + generic + "_" + hex.EncodeToString(h[:5])
	sp.names[key] = name
	if len(sp.names) > maxInstances {
		sp.refuse(sp.emitter.NoPos, "this use of generic code", fmt.Sprintf("it needs more than %d instances", maxInstances))
		return name
	}
	sp.queue = append(sp.queue, instance{name: name, pkgPath: path, generic: generic, args: args})
	return name
}

// specializeInstance makes the declarations of an instance, and adds them to the finished
// instances.
func (sp *specializer) specializeInstance(inst instance) {
	if inst.pkgPath != "" {
		sp.specializeLibraryFunc(inst)
		return
	}
	d := sp.emitter.byName[inst.generic]
	if d == nil {
		sp.refuse(sp.emitter.NoPos, inst.generic, "its declaration is missing")
		return
	}
	if len(d.Names) > 1 {
		sp.refuse(d.Node.Pos(), "a generic type in a group", "declare it on its own")
		return
	}
	scope := &sourceScope{info: sp.emitter.Info, pkg: sp.emitter.Pkg}
	hashParts := []string{"instance", inst.name, d.Source}
	var nodes []ast.Decl
	switch n := d.Node.(type) {
	case *ast.FuncDecl:
		nodes = []ast.Decl{sp.specializeFunc(n, inst, scope)}
	case *ast.GenDecl:
		spec := n.Specs[0].(*ast.TypeSpec)
		scope.params = bindTypeParams(spec.TypeParams, inst.args, scope.info)
		copied := &ast.TypeSpec{Name: ident(inst.name, spec.Name.Pos()), Type: gosrc.CopyTree(spec.Type, sp.replacer(scope))}
		nodes = []ast.Decl{&ast.GenDecl{Tok: token.TYPE, TokPos: n.TokPos, Specs: []ast.Spec{copied}}}
		// Record the type arguments for %T: see typeArgsPrefix.
		sp.typeArgs = append(sp.typeArgs, sp.varDecl(typeArgsPrefix+inst.name, "func("+strings.Join(inst.args, ", ")+")"))
		for _, method := range sp.emitter.methods[inst.generic] {
			hashParts = append(hashParts, method.Source)
			nodes = append(nodes, sp.specializeMethod(method.Node.(*ast.FuncDecl), inst))
		}
	}
	sp.instances = append(sp.instances, specializedDecl{key: inst.name, hash: gosrc.HashOf(hashParts...), nodes: nodes})
}

// specializeFunc returns the copy of a generic function for an instance. It sets the type
// parameters of the scope.
func (sp *specializer) specializeFunc(decl *ast.FuncDecl, inst instance, scope *sourceScope) *ast.FuncDecl {
	scope.params = bindTypeParams(decl.Type.TypeParams, inst.args, scope.info)
	copied := *decl
	funcType := *decl.Type
	funcType.TypeParams = nil
	copied.Type = gosrc.CopyTree(&funcType, sp.replacer(scope))
	copied.Body = gosrc.CopyTree(decl.Body, sp.replacer(scope))
	copied.Name = &ast.Ident{Name: inst.name, NamePos: decl.Name.Pos()}
	return &copied
}

// specializeMethod returns the copy of a method for an instance of its generic type.
func (sp *specializer) specializeMethod(decl *ast.FuncDecl, inst instance) *ast.FuncDecl {
	scope := &sourceScope{info: sp.emitter.Info, pkg: sp.emitter.Pkg, params: map[*types.TypeParam]string{}}
	var newReceiver ast.Expr = ident(inst.name, decl.Pos())
	receiver := ast.Unparen(decl.Recv.List[0].Type)
	if star, ok := receiver.(*ast.StarExpr); ok {
		newReceiver = &ast.StarExpr{Star: star.Star, X: newReceiver}
		receiver = ast.Unparen(star.X)
	}
	// Each method declares type parameters of its own in its receiver, as in Map[K, V].
	var typeParams []ast.Expr
	switch receiver := receiver.(type) {
	case *ast.IndexExpr:
		typeParams = []ast.Expr{receiver.Index}
	case *ast.IndexListExpr:
		typeParams = receiver.Indices
	}
	for i, param := range typeParams {
		id, ok := param.(*ast.Ident)
		if !ok || i >= len(inst.args) || scope.info.Defs[id] == nil {
			continue
		}
		if p, ok := scope.info.Defs[id].Type().(*types.TypeParam); ok {
			scope.params[p] = inst.args[i]
		}
	}
	copied := *decl
	copied.Recv = &ast.FieldList{List: []*ast.Field{{Names: copyIdents(decl.Recv.List[0].Names), Type: newReceiver}}}
	copied.Type = gosrc.CopyTree(decl.Type, sp.replacer(scope))
	copied.Body = gosrc.CopyTree(decl.Body, sp.replacer(scope))
	return &copied
}

func copyIdents(ids []*ast.Ident) (out []*ast.Ident) {
	for _, id := range ids {
		out = append(out, &ast.Ident{Name: id.Name, NamePos: id.Pos()})
	}
	return out
}

// bindTypeParams maps each type parameter in a list to the source of its argument.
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
func (sp *specializer) specializeLibraryFunc(inst instance) {
	libs := library()
	lib := libs[inst.pkgPath]
	var decl *ast.FuncDecl
	if lib != nil {
		decl = lib.funcs[inst.generic]
	}
	if decl == nil {
		sp.refuse(sp.emitter.NoPos, inst.pkgPath+"."+inst.generic, cannotRun)
		return
	}
	scope := &sourceScope{info: lib.info, pkg: lib.pkg, library: true}
	copied := sp.specializeFunc(decl, inst, scope)
	// SetPositions changes the tree, and all compilers share the library's nodes.
	copied = gosrc.CopyTree(copied, func(copied ast.Node) ast.Node { return nil })
	gosrc.SetPositions(copied, sp.emitter.NoPos)
	sp.instances = append(sp.instances, specializedDecl{key: inst.name, hash: gosrc.HashOf("library", inst.name), nodes: []ast.Decl{copied}})
}

// parseType parses the source of a type and sets all its positions to pos.
func (sp *specializer) parseType(text string, pos token.Pos) ast.Expr {
	x, err := parser.ParseExpr(text)
	if err != nil {
		sp.refuse(pos, "the type "+text, "its source cannot be written")
		return &ast.Ident{Name: "int", NamePos: pos}
	}
	gosrc.SetPositions(x, pos)
	return x
}

// packageName returns the local name of a package in specialized code.
func (sp *specializer) packageName(p *types.Package) string {
	for _, name := range slices.Sorted(maps.Keys(sp.emitter.Imports)) {
		if sp.emitter.Imports[name] == p.Path() {
			return name
		}
	}
	name := reservedName(p.Path())
	sp.extraImports[name] = p.Path()
	return name
}

// typeSource returns the source of a type with type arguments instead of type parameters, and with
// the names of instances.
func (sp *specializer) typeSource(t types.Type, scope *sourceScope) string {
	w := &gosrc.TypeWriter{
		Named: func(w *gosrc.TypeWriter, t *types.Named) { sp.writeNamed(w, t, scope) },
		Param: func(w *gosrc.TypeWriter, t *types.TypeParam) {
			text, ok := scope.params[t]
			if !ok {
				sp.refuse(t.Obj().Pos(), "the type parameter "+t.Obj().Name(), "its type argument is unknown")
				text = "int"
			}
			w.WriteString(text)
		},
		Bad: func(t types.Type) {
			sp.refuse(sp.emitter.NoPos, "the type "+t.String(), "its source cannot be written")
		},
	}
	w.WriteType(t)
	return w.String()
}

// writeNamed writes a named type for typeSource. An instantiated generic type gets the name of its
// instance.
func (sp *specializer) writeNamed(w *gosrc.TypeWriter, t *types.Named, scope *sourceScope) {
	o := t.Obj()
	if isLocal(o) && !scope.inlined {
		sp.refuse(o.Pos(), "generic code for the local type "+o.Name(), cannotRun+": declare the type at top level")
	}
	if t.TypeArgs().Len() == 0 {
		if o.Pkg() != nil && o.Pkg().Path() != "main" {
			w.WriteString(sp.packageName(o.Pkg()) + ".")
		}
		w.WriteString(o.Name())
		return
	}
	if o.Pkg().Path() == "iter" { // iter.Seq and iter.Seq2 have no methods, so their underlying types suffice
		w.WriteType(t.Underlying())
		return
	}
	declared := *scope // the instance is a declaration of the package
	declared.inlined = false
	var args []string
	for a := range t.TypeArgs().Types() {
		args = append(args, sp.typeSource(a, &declared))
	}
	w.WriteString(sp.instanceName(sp.declaringPackage(o, scope), o.Name(), args))
}
