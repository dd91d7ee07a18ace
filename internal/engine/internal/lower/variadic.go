package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ast/astutil"
)

// lowerVariadic corrects the call of a variadic function. Without variadic arguments, yaegi gives a
// method or a function value an empty list instead of nil. With "...", it does not convert the
// other arguments to their parameters' types.
func (l *lowerer) lowerVariadic(cur *astutil.Cursor, n *ast.CallExpr) {
	sig, ok := l.underlying(n.Fun).(*types.Signature)
	if !ok || !sig.Variadic() || l.info.Types[n.Fun].IsType() {
		return
	}
	last := sig.Params().Len() - 1
	list := sig.Params().At(last).Type()
	if n.Ellipsis.IsValid() {
		l.typeNil(&n.Args[last], list)
	}
	callee := l.namedFunc(n.Fun)
	if callee != nil && callee.Pkg() != l.pkg {
		return
	}
	if n.Ellipsis.IsValid() {
		l.convertArguments(n.Args[:last], sig)
		return
	}
	_, deferred := cur.Parent().(*ast.DeferStmt)
	// separateArguments handles f(g()), where g has several results.
	omitsList := len(n.Args) == last && !slices.ContainsFunc(n.Args, l.hasSeveralResults)
	if omitsList && (deferred || !l.getsNilList(n.Fun)) {
		l.convertArguments(n.Args, sig)
		n.Args, n.Ellipsis = append(n.Args, l.nilOf(list, n.Rparen)), n.Rparen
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

// convertArguments converts the first arguments of a call explicitly to interfaces and function
// values.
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
	return l.generate("as", fmt.Sprintf("(v %[1]s) %[1]s { return v }", l.typeSource(t)), t)
}

// deferWithList rewrites a deferred call with "...", because yaegi would pass the list as one
// argument. It returns the statements that must precede the defer statement.
func (s *stmtLowerer) deferWithList(x *ast.DeferStmt) (pre []ast.Stmt) {
	c := x.Call
	if lit, ok := ast.Unparen(c.Fun).(*ast.FuncLit); ok {
		last := lit.Type.Params.List[len(lit.Type.Params.List)-1]
		last.Type = &ast.ArrayType{Lbrack: last.Type.Pos(), Elt: last.Type.(*ast.Ellipsis).Elt}
		c.Ellipsis = token.NoPos
		return nil
	}
	// In yaegi, recover acts for the function that has made the function value. So make the value
	// here, outside the literal.
	if f := s.l.namedFunc(c.Fun); f != nil && f.Pkg() == s.l.pkg {
		t := s.l.newTemp(x.Pos())
		pre, c.Fun = []ast.Stmt{define(t, c.Fun)}, copyIdent(t)
	}
	x.Call = &ast.CallExpr{Fun: newFuncLit(x.Pos(), nil, &ast.ExprStmt{X: c}), Lparen: x.Pos(), Rparen: x.Pos()}
	return pre
}
