package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ast/astutil"

	"farm/internal/engine/internal/gosrc"
)

// This file handles calls with several results that are passed on, as in f(g()) or "return g()".
// Yaegi forwards the results as a whole, which is right only if they need no conversion. Otherwise
// a return statement loses results, and a call converts either all arguments or none, depending on
// its first parameter. The remedy is to put each result into a variable first.

// passesWrongly reports whether yaegi would convert the results of a call wrongly for the
// parameters of a function, even after convertResults.
func (l *lowerer) passesWrongly(results *types.Tuple, sig *types.Signature) bool {
	hasFloat := slices.ContainsFunc(slices.Collect(results.Variables()), func(v *types.Var) bool { return holdsFloat(v.Type()) })
	// In these two cases, convertResults leaves the call as it is.
	staysUnconverted := hasFloat || l.isCellInterface(results.At(0).Type())
	for i := range results.Len() {
		from := results.At(i).Type()
		to, _ := paramType(sig, i, false)
		switch {
		case l.isCellInterface(to):
			return true
		case staysUnconverted && types.IsInterface(to) && !isEmptyInterface(to) && l.hasCellMethods(from):
			return true
		}
	}
	return false
}

// separateArguments replaces f(g()) by func() R { a, b := g(); return f(a, b) }() where yaegi would
// pass wrong values.
func (l *lowerer) separateArguments(n *ast.CallExpr) {
	sig, ok := l.underlying(n.Fun).(*types.Signature)
	if !ok || len(n.Args) != 1 || !l.hasSeveralResults(n.Args[0]) || !l.info.Types[n.Fun].IsValue() {
		return
	}
	results := l.typeOf(n.Args[0]).(*types.Tuple)
	// The results leave the variadic parameter without arguments, so it must become nil.
	missesNil := sig.Variadic() && results.Len() == sig.Params().Len()-1
	if f := l.namedFunc(n.Fun); f != nil && f.Pkg() != l.pkg {
		return
	}
	if !missesNil && !l.passesWrongly(results, sig) {
		return
	}
	pos, call := n.Pos(), *n
	l.info.Types[&call] = l.info.Types[n]
	list := l.evaluateResults(&call)
	var last ast.Stmt = &ast.ExprStmt{X: &call}
	if sig.Results().Len() > 0 {
		last = &ast.ReturnStmt{Return: pos, Results: []ast.Expr{&call}}
	}
	lit := gosrc.MustParseExpr("func() "+l.resultList(sig)+" {}", pos).(*ast.FuncLit)
	lit.Body.List = append(list, last)
	l.setType(lit, types.NewSignatureType(nil, nil, nil, nil, sig.Results(), false))
	l.immediate[lit] = true // called at once, so it captures nothing
	n.Fun, n.Args = lit, nil
}

// evaluateResults turns f(g()) into f(a, b). It returns the statements that make the calls in f,
// and define a and b.
func (l *lowerer) evaluateResults(call *ast.CallExpr) (list []ast.Stmt) {
	pos, results := call.Pos(), l.typeOf(call.Args[0]).(*types.Tuple)
	call.Fun = l.replaceCalls(call.Fun, func(x ast.Expr) ast.Expr {
		name, use := l.checkedTemp(pos, l.typeOf(x))
		list = append(list, define(name, x))
		return use
	})
	all := &ast.AssignStmt{TokPos: pos, Tok: token.DEFINE, Rhs: call.Args}
	call.Args = nil
	for v := range results.Variables() {
		name, use := l.checkedTemp(pos, v.Type())
		all.Lhs, call.Args = append(all.Lhs, name), append(call.Args, use)
	}
	return append(list, all)
}

// separateDelayedArguments replaces defer f(g()) by { a, b := g(); defer f(a, b) }, and does the
// same for go statements.
func (l *lowerer) separateDelayedArguments(root ast.Node) {
	astutil.Apply(root, nil, func(cur *astutil.Cursor) bool {
		var call *ast.CallExpr
		switch n := cur.Node().(type) {
		case *ast.DeferStmt:
			call = n.Call
		case *ast.GoStmt:
			call = n.Call
		}
		if call != nil && len(call.Args) == 1 && l.hasSeveralResults(call.Args[0]) {
			stmt := cur.Node().(ast.Stmt)
			cur.Replace(&ast.BlockStmt{Lbrace: stmt.Pos(), List: append(l.evaluateResults(call), stmt), Rbrace: stmt.End()})
		}
		return true
	})
}

// checkedTemp returns the definition and a use of a new variable, as the type checker would have
// recorded them.
func (l *lowerer) checkedTemp(pos token.Pos, t types.Type) (name, use *ast.Ident) {
	name = l.newTemp(pos)
	use = copyIdent(name)
	l.info.Defs[name] = types.NewVar(pos, l.pkg, name.Name, t)
	l.info.Uses[use] = l.info.Defs[name]
	return name, use
}

// encloseResults puts parentheses around the arguments that are calls with a result in an interface
// of the cell. Otherwise yaegi puts that interface into a second one, which is never nil.
func (l *lowerer) encloseResults(root ast.Node) {
	for n := range ast.Preorder(root) {
		call, ok := n.(*ast.CallExpr)
		if !ok || l.callsCompiled(call) || isHostCall(call) {
			continue
		}
		for i, a := range call.Args {
			if _, isCall := a.(*ast.CallExpr); isCall && l.isCellInterface(l.typeOf(a)) {
				call.Args[i] = &ast.ParenExpr{Lparen: a.Pos(), X: a, Rparen: a.Pos()}
			}
		}
	}
}

// convertsResults reports whether a return statement forwards several results to targets of other
// types.
func (s *stmtLowerer) convertsResults(x *ast.ReturnStmt, targets []types.Type) bool {
	if len(x.Results) != 1 || len(targets) < 2 {
		return false
	}
	results, ok := s.l.typeOf(x.Results[0]).(*types.Tuple)
	return ok && !slices.EqualFunc(slices.Collect(results.Variables()), targets, func(v *types.Var, t types.Type) bool {
		return types.Identical(v.Type(), t)
	})
}

// separateResults replaces return g() by a, b := g(); return a, b.
func (s *stmtLowerer) separateResults(x *ast.ReturnStmt) []ast.Stmt {
	all := &ast.AssignStmt{TokPos: x.Pos(), Tok: token.DEFINE, Rhs: x.Results}
	x.Results = nil
	for range s.sig.Results().Len() {
		t := s.l.newTemp(x.Pos())
		all.Lhs, x.Results = append(all.Lhs, t), append(x.Results, copyIdent(t))
	}
	return []ast.Stmt{all, x}
}

// separateValues replaces var a, b T = g() by c, d := g(); var a, b T = c, d, because yaegi would
// ignore T. It returns the definitions.
func (s *stmtLowerer) separateValues(vs *ast.ValueSpec) []ast.Stmt {
	all := &ast.AssignStmt{TokPos: vs.Pos(), Tok: token.DEFINE, Rhs: vs.Values}
	list := []ast.Stmt{all}
	vs.Values = nil
	for range vs.Names {
		t, own := s.l.newTemp(vs.Pos()), s.l.newTemp(vs.Pos()) // only a simple definition makes new memory in a loop
		all.Lhs, vs.Values = append(all.Lhs, t), append(vs.Values, copyIdent(own))
		list = append(list, define(own, copyIdent(t)))
	}
	return list
}
