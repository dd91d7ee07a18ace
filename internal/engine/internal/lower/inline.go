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
func (sp *specializer) inline(id *ast.Ident, scope *sourceScope) ast.Expr {
	generic := scope.info.Uses[id]
	typeArgs := slices.Collect(scope.info.Instances[id].TypeArgs.Types())
	lib := library()[sp.declaringPackage(generic, scope)]
	needsLiteral := scope.inlined || slices.ContainsFunc(typeArgs, mentionsLocalType)
	if lib == nil || lib.funcs[generic.Name()] == nil || !needsLiteral {
		return nil
	}
	if generic.Name() == libraryMin { // lib/'s stand-in for the built-in function
		sp.refuseHiddenName("min")
		return ident("min", id.Pos())
	}
	// The type arguments stand at the place of the use, and the body comes from lib/.
	atUse := *scope
	atUse.inlined = true
	var args []string
	for _, t := range typeArgs {
		args = append(args, sp.typeSource(t, &atUse))
	}
	inner := &sourceScope{info: lib.info, pkg: lib.pkg, library: true, inlined: true}
	decl := sp.specializeFunc(lib.funcs[generic.Name()], instance{args: args}, inner)
	lit := &ast.FuncLit{Type: decl.Type, Body: decl.Body}
	gosrc.SetPositions(lit, id.Pos())
	sp.instanceUses++ // the surrounding declaration must stay out of the cache, as with an instance
	return lit
}

// inlinedName returns a reserved name for a variable or a package in an inlined function, so that
// it neither hides a type of the cell nor is hidden. It returns "" for other identifiers.
func (sp *specializer) inlinedName(id *ast.Ident, scope *sourceScope) string {
	if !scope.inlined || id.Name == "_" {
		return ""
	}
	switch o := scope.info.ObjectOf(id).(type) {
	case *types.Var:
		return gosrc.Reserved + "lib_" + id.Name
	case *types.PkgName:
		name := reservedName(o.Imported().Path())
		sp.extraImports[name] = o.Imported().Path()
		return name
	case *types.Builtin, *types.TypeName, *types.Const, *types.Nil:
		if o.Parent() == types.Universe {
			sp.refuseHiddenName(id.Name)
		}
	}
	return ""
}

// refuseHiddenName refuses a cell that declares a predeclared name which an inlined function needs.
func (sp *specializer) refuseHiddenName(name string) {
	var hiding []types.Object
	for _, o := range sp.emitter.Info.Defs {
		if o != nil && o.Name() == name && o.Parent() != nil { // fields and methods hide nothing
			hiding = append(hiding, o)
		}
	}
	if len(hiding) > 0 {
		first := slices.MinFunc(hiding, func(a, b types.Object) int { return int(a.Pos() - b.Pos()) })
		sp.refuse(first.Pos(), "the name "+name+" together with generic code for a local type", "the engine yaegi needs that name: choose another one")
	}
}

// isLocal reports whether an object is declared in a function.
func isLocal(o types.Object) bool { return o.Pkg() != nil && o.Parent() != o.Pkg().Scope() }

// mentionsLocalType reports whether the source of a type has the name of a local type.
func mentionsLocalType(t types.Type) (found bool) {
	// The writer serves only to visit the named types. Its text is dropped.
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
