package lower

import (
	"go/ast"
	"go/types"
	"slices"
)

// This file refuses constructs that yaegi executes wrongly and that have no replacement. Most of
// them are types that yaegi confuses or cannot build, and structs that it loses inside a standard
// interface.

// cannotRun is the usual reason of a refusal.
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
func (l *lowerer) refuseTypeSpec(spec *ast.TypeSpec) {
	pos := spec.Pos()
	if spec.TypeParams != nil { // the specializer has replaced those at top level
		l.refuse(pos, "a generic type inside a function", cannotRun+": declare it at top level")
	}
	obj, ok := l.info.Defs[spec.Name].(*types.TypeName)
	if !ok {
		return
	}
	what := "the type " + obj.Name()
	if obj.Parent() != l.pkg.Scope() { // a local type
		const why = "the engine yaegi confuses the types: choose another name"
		_, hidesType := l.pkg.Scope().Lookup(obj.Name()).(*types.TypeName)
		s, isStruct := obj.Type().Underlying().(*types.Struct)
		embedsFirst := isStruct && s.NumFields() > 0 && s.Field(0).Embedded()
		if hidesType {
			l.refuse(pos, what+", which hides a type of that name", why)
		} else if embedsFirst && l.sharesTypeName(obj) {
			l.refuse(pos, what+", one of several of that name with embedded fields", why)
		}
	}
	if obj.IsAlias() {
		return
	}
	if containsStructPointingBack(obj.Type()) {
		l.refuse(pos, what+", which contains a struct that points back to it", cannotRun+": use a pointer")
	}
	if isDirectlyRecursive(obj.Type()) {
		l.refuse(pos, what+", which refers to itself without a struct in between", cannotRun+": put it in a field of a struct")
	}
}

// isDirectlyRecursive reports whether a type contains itself with no struct or interface in
// between.
func isDirectlyRecursive(t types.Type) bool {
	seen := seenTypes{}
	var leadsBack func(types.Type) bool
	leadsBack = func(part types.Type) bool {
		switch part := types.Unalias(part).(type) {
		case *types.Named:
			if seen[part] {
				return part == t
			}
			seen[part] = true
			return leadsBack(part.Underlying())
		case *types.Pointer:
			return leadsBack(part.Elem())
		case *types.Slice:
			return leadsBack(part.Elem())
		case *types.Array:
			return leadsBack(part.Elem())
		case *types.Chan:
			return leadsBack(part.Elem())
		case *types.Map:
			return leadsBack(part.Key()) || leadsBack(part.Elem())
		case *types.Signature:
			for _, list := range []*types.Tuple{part.Params(), part.Results()} {
				for v := range list.Variables() {
					if leadsBack(v.Type()) {
						return true
					}
				}
			}
		}
		return false
	}
	return leadsBack(t)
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
func (l *lowerer) refuseTupleArgs(call *ast.CallExpr, name string) {
	if len(call.Args) != 1 {
		return
	}
	if t, ok := l.typeOf(call.Args[0]).(*types.Tuple); ok && t.Len() > 1 {
		l.refuse(call.Pos(), name+" with the results of a call as arguments", cannotRun+": put them in variables")
	}
}

// whyLost is the reason for refusing code that needs a type for which isLostStruct is true.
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

// refuseLostAssertion refuses an assertion from a standard interface to a struct of the cell.
func (l *lowerer) refuseLostAssertion(n *ast.TypeAssertExpr) {
	if n.Type != nil && l.typeOf(n.X) != nil && l.isStandardInterface(l.typeOf(n.X)) && l.isLostStruct(l.typeOf(n.Type)) {
		l.refuse(n.Type.Pos(), "this type assertion", whyLost)
	}
}

// refuseLostCases refuses a type switch on a standard interface that has a case for a struct of the
// cell, or for error.
func (l *lowerer) refuseLostCases(s *ast.TypeSwitchStmt) {
	_, assertion := splitTypeSwitch(s)
	if from := l.typeOf(assertion.X); from == nil || !l.isStandardInterface(from) {
		return
	}
	for _, x := range caseTypes(s) {
		if t := l.typeOf(x); t != nil && (l.isLostStruct(t) || isErrorType(t)) {
			l.refuse(x.Pos(), "this case of a type switch", whyLost)
		}
	}
}
