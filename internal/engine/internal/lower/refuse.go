package lower

import (
	"go/ast"
	"go/types"
	"slices"
)

const cannotRun = "the engine yaegi does not support it"

// refuseGenericMethods refuses the declaration of a method with type parameters of its own.
func (se *sourceEmitter) refuseGenericMethods() error {
	for _, d := range se.Decls {
		if f, ok := d.Node.(*ast.FuncDecl); ok && f.Recv != nil && f.Type.TypeParams != nil {
			return &RefusedError{What: "the generic method " + d.Key, Why: cannotRun + ": declare a generic function", Pos: f.Name.Pos()}
		}
	}
	return nil
}

// refusePromotedKeys refuses a key of a struct literal that names a field of an embedded struct.
func (l *lowerer) refusePromotedKeys(n *ast.CompositeLit) {
	t := l.typeOf(n)
	if t == nil {
		return
	}
	s, isStruct := withoutPointer(t).Underlying().(*types.Struct)
	for _, element := range n.Elts {
		pair, keyed := element.(*ast.KeyValueExpr)
		if !isStruct || !keyed {
			return
		}
		name := types.ExprString(pair.Key)
		if !slices.ContainsFunc(slices.Collect(s.Fields()), func(f *types.Var) bool { return f.Name() == name }) {
			l.refuse(pair.Pos(), "the promoted field "+name+" as a key", cannotRun+": write a literal for the embedded struct")
		}
	}
}

// refuseTypeSpec refuses type declarations that yaegi cannot handle.
func (l *lowerer) refuseTypeSpec(n *ast.TypeSpec) {
	if n.TypeParams != nil {
		l.refuse(n.Pos(), "a generic type inside a function", cannotRun+": declare it at top level")
	}
	o, ok := l.info.Defs[n.Name].(*types.TypeName)
	if ok && o.Parent() != l.pkg.Scope() {
		if _, other := l.pkg.Scope().Lookup(o.Name()).(*types.TypeName); other {
			l.refuse(n.Pos(), "the type "+o.Name()+", which hides a type of that name", "the engine yaegi confuses the types: choose another name")
		} else if s, ok := o.Type().Underlying().(*types.Struct); ok && s.NumFields() > 0 && s.Field(0).Embedded() && l.sharesTypeName(o) {
			l.refuse(n.Pos(), "the type "+o.Name()+", one of several of that name with embedded fields", "the engine yaegi confuses the types: choose another name")
		}
	}
	if ok && !o.IsAlias() && containsStructPointingBack(o.Type()) {
		l.refuse(n.Pos(), "the type "+o.Name()+", which contains a struct that points back to it", cannotRun+": use a pointer")
	}
	if ok && !o.IsAlias() && isDirectlyRecursive(o.Type()) {
		l.refuse(n.Pos(), "the type "+o.Name()+", which refers to itself without a struct in between", cannotRun+": put it in a field of a struct")
	}
}

// isDirectlyRecursive reports whether a type contains itself with no struct or interface in
// between.
func isDirectlyRecursive(t types.Type) bool {
	seen := map[types.Type]bool{}
	var find func(types.Type) bool
	find = func(x types.Type) bool {
		switch x := types.Unalias(x).(type) {
		case *types.Named:
			if seen[x] {
				return x == t
			}
			seen[x] = true
			return find(x.Underlying())
		case *types.Pointer:
			return find(x.Elem())
		case *types.Slice:
			return find(x.Elem())
		case *types.Array:
			return find(x.Elem())
		case *types.Chan:
			return find(x.Elem())
		case *types.Map:
			return find(x.Key()) || find(x.Elem())
		case *types.Signature:
			for _, list := range []*types.Tuple{x.Params(), x.Results()} {
				for v := range list.Variables() {
					if find(v.Type()) {
						return true
					}
				}
			}
		}
		return false
	}
	return find(t)
}

// containsStructPointingBack reports whether a struct has a field of another struct type that
// contains a pointer to the first.
func containsStructPointingBack(t types.Type) bool {
	s, ok := t.Underlying().(*types.Struct)
	if !ok {
		return false
	}
	for f := range s.Fields() {
		inner, ok := f.Type().Underlying().(*types.Struct)
		if _, named := f.Type().(*types.Named); !ok || !named {
			continue
		}
		for g := range inner.Fields() {
			if p, ok := g.Type().(*types.Pointer); ok && types.Identical(p.Elem(), t) {
				return true
			}
		}
	}
	return false
}

// refuseStructType refuses structs whose fields yaegi mixes up.
func (l *lowerer) refuseStructType(n *ast.StructType) {
	blanks := 0
	for _, f := range n.Fields.List {
		for _, id := range f.Names {
			if id.Name == "_" {
				blanks++
			}
		}
		if id, ok := f.Type.(*ast.Ident); ok && len(f.Names) == 0 {
			if o, ok := l.info.Uses[id].(*types.TypeName); ok && o.IsAlias() && o.Pkg() != nil {
				l.refuse(f.Pos(), "a field embedded under the alias "+id.Name, cannotRun+": give the field a name")
			}
		}
	}
	if blanks > 1 {
		l.refuse(n.Pos(), "a struct with several blank fields", cannotRun+": give them names")
	}
}

// refuseAssertionTarget refuses assertions to types that yaegi cannot distinguish from others.
func (l *lowerer) refuseAssertionTarget(x ast.Expr) {
	t := l.typeOf(x)
	if t == nil {
		return
	}
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	n, ok := t.(*types.Named)
	if !ok || n.Obj().Pkg() != l.pkg || types.IsInterface(n) {
		return
	}
	if n.Obj().Parent() != l.pkg.Scope() && l.sharesTypeName(n.Obj()) {
		l.refuse(x.Pos(), "an assertion to "+n.Obj().Name()+", one of several types of that name", "the engine yaegi confuses the types: choose different names")
	}
}

// sharesTypeName reports whether the program has another type with the name of a local type.
func (l *lowerer) sharesTypeName(n *types.TypeName) bool {
	for _, o := range l.info.Defs {
		if t, ok := o.(*types.TypeName); ok && t.Name() == n.Name() && t != n {
			return true
		}
	}
	return false
}

// refuseTupleArgs refuses calls of built-in functions whose arguments are the results of one call.
func (l *lowerer) refuseTupleArgs(n *ast.CallExpr, name string) {
	if len(n.Args) != 1 {
		return
	}
	if t, ok := l.typeOf(n.Args[0]).(*types.Tuple); ok && t.Len() > 1 {
		l.refuse(n.Pos(), name+" with the results of a call as arguments", cannotRun+": put them in variables")
	}
}

const whyLost = "the engine yaegi loses structs of a cell in error and other standard interfaces: use a pointer"

// isLostStruct reports whether yaegi cannot recover a value of type t from a standard interface.
func (l *lowerer) isLostStruct(t types.Type) bool {
	n, ok := types.Unalias(t).(*types.Named)
	if !ok || n.Obj().Pkg() != l.pkg {
		return false
	}
	_, isStruct := n.Underlying().(*types.Struct)
	return isStruct
}

// isStandardInterface reports whether t is an interface with methods that the namespace does not
// declare.
func (l *lowerer) isStandardInterface(t types.Type) bool {
	n, ok := types.Unalias(t).(*types.Named)
	if !ok || n.Obj().Pkg() == l.pkg {
		return false
	}
	i, ok := n.Underlying().(*types.Interface)
	return ok && i.NumMethods() > 0
}

func (l *lowerer) refuseLostAssertion(n *ast.TypeAssertExpr) {
	if n.Type != nil && l.typeOf(n.X) != nil && l.isStandardInterface(l.typeOf(n.X)) && l.isLostStruct(l.typeOf(n.Type)) {
		l.refuse(n.Type.Pos(), "this type assertion", whyLost)
	}
}

func (l *lowerer) refuseLostCases(n *ast.TypeSwitchStmt) {
	var x *ast.TypeAssertExpr
	switch s := n.Assign.(type) {
	case *ast.ExprStmt:
		x, _ = ast.Unparen(s.X).(*ast.TypeAssertExpr)
	case *ast.AssignStmt:
		x, _ = ast.Unparen(s.Rhs[0]).(*ast.TypeAssertExpr)
	}
	if x == nil || l.typeOf(x.X) == nil || !l.isStandardInterface(l.typeOf(x.X)) {
		return
	}
	for _, c := range n.Body.List {
		for _, e := range c.(*ast.CaseClause).List {
			if t := l.typeOf(e); t != nil && (l.isLostStruct(t) || isErrorType(t)) {
				l.refuse(e.Pos(), "this case of a type switch", whyLost)
			}
		}
	}
}
