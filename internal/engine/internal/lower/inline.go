package lower

import (
	"go/ast"
	"go/types"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// An instance, the copy of a generic declaration for one list of type arguments, is declared at
// package level, so it cannot mention a type that is declared in a function. For such a type, a
// generic function of slices, maps or cmp (their source is in lib/) becomes a function literal at
// the place of its use.

// inline returns the function literal that replaces the use of a generic function. It returns nil
// if an ordinary instance will do, or if the function is not in lib/.
func (m *specializer) inline(id *ast.Ident, sc *sourceScope) ast.Expr {
	o := sc.info.Uses[id]
	typeArgs := slices.Collect(sc.info.Instances[id].TypeArgs.Types())
	lib := library()[m.declaringPackage(o, sc)]
	needsLiteral := sc.inlined || slices.ContainsFunc(typeArgs, mentionsLocalType)
	if lib == nil || lib.funcs[o.Name()] == nil || !needsLiteral {
		return nil
	}
	if o.Name() == libraryMin { // lib/'s stand-in for the built-in function
		m.refuseHiddenName("min")
		return ident("min", id.Pos())
	}
	here := *sc
	here.inlined = true
	var args []string
	for _, t := range typeArgs {
		args = append(args, m.typeSource(t, &here))
	}
	inner := &sourceScope{info: lib.info, pkg: lib.pkg, library: true, inlined: true}
	fd := m.specializeFunc(lib.funcs[o.Name()], instance{args: args}, inner)
	lit := &ast.FuncLit{Type: fd.Type, Body: fd.Body}
	gosrc.SetPositions(lit, id.Pos())
	m.uses++ // the surrounding declaration counts as using an instance
	return lit
}

// inlinedName returns a reserved name for a variable or a package in such a literal, so that it
// neither hides a type of the cell nor is hidden. It returns "" for other identifiers.
func (m *specializer) inlinedName(id *ast.Ident, sc *sourceScope) string {
	if !sc.inlined || id.Name == "_" {
		return ""
	}
	switch o := sc.info.ObjectOf(id).(type) {
	case *types.Var:
		return gosrc.Reserved + "lib_" + id.Name
	case *types.PkgName:
		name := reservedName(o.Imported().Path())
		m.extraImports[name] = o.Imported().Path()
		return name
	case *types.Builtin, *types.TypeName, *types.Const, *types.Nil:
		if o.Parent() == types.Universe {
			m.refuseHiddenName(id.Name)
		}
	}
	return ""
}

// refuseHiddenName refuses a cell that declares a predeclared name which a literal needs.
func (m *specializer) refuseHiddenName(name string) {
	var hiding []types.Object
	for _, o := range m.cell.Info.Defs {
		if o != nil && o.Name() == name && o.Parent() != nil { // fields and methods hide nothing
			hiding = append(hiding, o)
		}
	}
	if len(hiding) > 0 {
		first := slices.MinFunc(hiding, func(a, b types.Object) int { return int(a.Pos() - b.Pos()) })
		m.fail(first.Pos(), "the name "+name+" together with generic code for a local type", "the engine yaegi needs that name: choose another one")
	}
}

// isLocal reports whether an object is declared in a function.
func isLocal(o types.Object) bool { return o.Pkg() != nil && o.Parent() != o.Pkg().Scope() }

// mentionsLocalType reports whether the source of a type has the name of a local type.
func mentionsLocalType(t types.Type) (found bool) {
	w := &gosrc.TypeWriter{Param: func(*gosrc.TypeWriter, *types.TypeParam) {}, Bad: func(types.Type) {}}
	w.Named = func(w *gosrc.TypeWriter, n *types.Named) {
		found = found || isLocal(n.Obj())
		for arg := range n.TypeArgs().Types() {
			w.WriteType(arg)
		}
	}
	w.WriteType(t)
	return found
}
