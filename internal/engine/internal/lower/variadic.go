package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ast/astutil"
)

// This file corrects calls of variadic functions. The list is the slice that the variadic parameter
// receives.

// lowerVariadic corrects the call of a variadic function. Without variadic arguments, yaegi gives a
// method or a function value an empty list instead of nil. With "...", it does not convert the
// other arguments to their parameters' types. If the call names a function or method of another
// package, the only correction is that nil... gets a type.
func (l *lowerer) lowerVariadic(cur *astutil.Cursor, call *ast.CallExpr) {
	sig, ok := l.underlying(call.Fun).(*types.Signature)
	if !ok || !sig.Variadic() || l.info.Types[call.Fun].IsType() {
		return
	}
	last := sig.Params().Len() - 1
	listType := sig.Params().At(last).Type()
	if call.Ellipsis.IsValid() {
		l.giveNilType(&call.Args[last], listType)
	}
	callee := l.namedFunc(call.Fun)
	if callee != nil && callee.Pkg() != l.pkg {
		return
	}
	if call.Ellipsis.IsValid() {
		l.convertArguments(call.Args[:last], sig)
		return
	}
	_, deferred := cur.Parent().(*ast.DeferStmt)
	// separateArguments handles f(g()), where g has several results.
	omitsList := len(call.Args) == last && !slices.ContainsFunc(call.Args, l.hasSeveralResults)
	// Pass the nil explicitly: f(a) becomes f(a, nil...).
	if omitsList && (deferred || !l.getsNilList(call.Fun)) {
		l.convertArguments(call.Args, sig)
		call.Args = append(call.Args, l.nilOf(listType, call.Rparen))
		call.Ellipsis = call.Rparen
	}
}

// getsNilList reports whether yaegi gives a function nil if a call has no variadic arguments.
func (l *lowerer) getsNilList(fun ast.Expr) bool {
	f := l.namedFunc(fun)
	return f != nil && f.Signature().Recv() == nil
}

// namedFunc returns the function or method that an expression names, or nil.
func (l *lowerer) namedFunc(x ast.Expr) (f *types.Func) {
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		f, _ = l.info.Uses[x].(*types.Func)
	case *ast.SelectorExpr:
		f = l.namedFunc(x.Sel)
	}
	return f
}

func (l *lowerer) hasSeveralResults(x ast.Expr) bool {
	_, ok := l.typeOf(x).(*types.Tuple)
	return ok
}

// convertArguments converts arguments explicitly to their parameters' types, if they enter an
// interface or name a function. args has the arguments before the list.
func (l *lowerer) convertArguments(args []ast.Expr, sig *types.Signature) {
	for i, a := range args {
		to, from := sig.Params().At(i).Type(), l.typeOf(a)
		entersInterface := types.IsInterface(to) && from != nil && !types.Identical(from, to) && !l.info.Types[a].IsNil()
		if entersInterface || l.namedFunc(a) != nil {
			args[i] = callFunc(l.identityFunc(to), a, a.Pos())
			l.setType(args[i], to)
		}
	}
}

// identityFunc returns a generated function that returns its argument as a value of a type.
func (l *lowerer) identityFunc(t types.Type) string {
	return l.generateFunc("as", fmt.Sprintf("(v %[1]s) %[1]s { return v }", l.typeSource(t)), t)
}

// deferWithList rewrites a deferred call with "...", because yaegi would pass the list as one
// argument. It returns the statements that must precede the defer statement.
func (s *stmtLowerer) deferWithList(stmt *ast.DeferStmt) (pre []ast.Stmt) {
	call := stmt.Call
	if lit, ok := ast.Unparen(call.Fun).(*ast.FuncLit); ok {
		// The literal takes a slice instead: func(xs ...T) becomes func(xs []T).
		last := lit.Type.Params.List[len(lit.Type.Params.List)-1]
		last.Type = &ast.ArrayType{Lbrack: last.Type.Pos(), Elt: last.Type.(*ast.Ellipsis).Elt}
		call.Ellipsis = token.NoPos
		return nil
	}
	// Any other call moves into a new literal: defer func() { f(list...) }(). In yaegi, recover
	// acts for the function that has made the function value. So make that value here, outside the
	// literal.
	if f := s.l.namedFunc(call.Fun); f != nil && f.Pkg() == s.l.pkg {
		temp := s.l.newTemp(stmt.Pos())
		pre = []ast.Stmt{define(temp, call.Fun)}
		call.Fun = copyIdent(temp)
	}
	stmt.Call = &ast.CallExpr{Fun: newFuncLit(stmt.Pos(), nil, &ast.ExprStmt{X: call}), Lparen: stmt.Pos(), Rparen: stmt.Pos()}
	return pre
}
