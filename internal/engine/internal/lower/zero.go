package lower

import (
	"fmt"
	"go/ast"
	"go/types"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// When yaegi calls a declared function, it skips each argument that equals zero, and so a negative
// zero loses its sign. It does not do that for an interface, a variadic parameter, a method or a
// function value. So the body of a function with floating-point parameters moves to its exact
// function, which has interfaces in their place. A forwarder keeps the original name:
//
//	func f(x float64) { __exact_f(x) }
//	func __exact_f(__p0 interface{}) { x := __p0.(float64); … }

// exactPrefix begins the name of an exact function.
const exactPrefix = gosrc.Reserved + "exact_"

// losesSign reports whether parameter i of a declared function would lose the sign of a zero.
func losesSign(sig *types.Signature, i int) bool {
	return i < sig.Params().Len() && holdsFloat(sig.Params().At(i).Type())
}

// losesSigns reports whether losesSign is true for any parameter.
func losesSigns(sig *types.Signature) bool {
	return anyVarType(sig.Params().Variables(), holdsFloat)
}

// moveToExactFunc turns a lowered function into its exact function, and returns the source of the
// forwarder. It returns "" for other declarations.
func (l *lowerer) moveToExactFunc(decl ast.Decl) string {
	fn, ok := decl.(*ast.FuncDecl)
	if !ok {
		return ""
	}
	f, ok := l.info.Defs[fn.Name].(*types.Func)
	if !ok || f.Signature().Recv() != nil || !losesSigns(f.Signature()) {
		return ""
	}
	sig := f.Signature()
	name := fn.Name.Name
	pos := fn.Body.Lbrace
	var fields []*ast.Field // the new parameters, one in each field
	var start []ast.Stmt    // assertions that define the old parameters
	for _, field := range fn.Type.Params.List {
		for _, id := range field.Names {
			typ := gosrc.CopyTree(field.Type, nil)
			if losesSign(sig, len(fields)) {
				param := l.newTemp(id.Pos())
				if id.Name != "_" {
					start = append(start, define(ident(id.Name, pos), &ast.TypeAssertExpr{X: ident(param.Name, pos), Type: gosrc.CopyTree(typ, nil)}))
				}
				id, typ = param, gosrc.MustParseExpr("interface{}", id.Pos())
			}
			fields = append(fields, &ast.Field{Names: []*ast.Ident{id}, Type: typ})
		}
	}
	fn.Name = ident(exactPrefix+name, fn.Name.Pos())
	fn.Type.Params.List = fields
	fn.Body.List = append(start, fn.Body.List...)
	params, args := l.paramList(sig)
	return fmt.Sprintf("\nfunc %s(%s) %s { %s }", name, params, l.resultList(sig), returnResultsSource(sig, fn.Name.Name+"("+args+")"))
}

// keepNegativeZero rewrites the call of a declared function so that its arguments keep their signs.
func (l *lowerer) keepNegativeZero(call *ast.CallExpr, id *ast.Ident, sig *types.Signature, deferred bool) {
	if !losesSigns(sig) {
		return
	}
	if slices.ContainsFunc(call.Args, l.hasSeveralResults) {
		// In f(g()), call f as a function value, which keeps the signs. A deferred call does that
		// anyway.
		if !deferred {
			call.Fun = l.convert(call.Fun, sig)
		}
		return
	}
	// Call the exact function directly, because a call of the forwarder would lose the sign.
	id.Name = exactPrefix + id.Name
	for i, a := range call.Args {
		// In an interface, a constant would get its default type. A generated expression may be a
		// folded constant.
		if losesSign(sig, i) && (l.isConstant(a) || l.generatedTypes[a] != nil) {
			call.Args[i] = l.convert(a, sig.Params().At(i).Type())
		}
	}
}

func (l *lowerer) isConstant(x ast.Expr) bool {
	_, literal := x.(*ast.BasicLit)
	return literal || l.info.Types[x].Value != nil
}

// exactParam returns the parameter and the first statement of a generated function that receives
// its argument in the variable v. The argument has the type t, whose source is text. A value with
// floating-point numbers travels in a variadic parameter, which keeps the sign of a zero.
func exactParam(t types.Type, text string) (param, start string) {
	if holdsFloat(t) {
		return "list ..." + text, "v := list[0]; "
	}
	return "v " + text, ""
}

// holdsFloat reports whether the memory of a value contains a floating-point or complex number.
func holdsFloat(t types.Type) bool {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return u.Info()&(types.IsFloat|types.IsComplex) != 0
	case *types.Array:
		return holdsFloat(u.Elem())
	case *types.Struct:
		return anyVarType(u.Fields(), holdsFloat)
	}
	return false
}
