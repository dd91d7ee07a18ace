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
	hasFloat := anyVarType(results.Variables(), holdsFloat)
	// In these two cases, convertResults leaves the call as it is.
	staysUnconverted := hasFloat || l.isCellInterface(results.At(0).Type())
	for i := range results.Len() {
		from := results.At(i).Type()
		to := targetOfArg(sig, i)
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
// pass wrong values. If f names a function of another package, it does so only if the lowering
// must see each argument (see needsEachArgument).
func (l *lowerer) separateArguments(call *ast.CallExpr) {
	sig, ok := l.underlying(call.Fun).(*types.Signature)
	if !ok || len(call.Args) != 1 || !l.hasSeveralResults(call.Args[0]) || !l.info.Types[call.Fun].IsValue() {
		return
	}
	results := l.typeOf(call.Args[0]).(*types.Tuple)
	// The results leave the variadic parameter without arguments, so it must become nil.
	missesNil := sig.Variadic() && results.Len() == sig.Params().Len()-1
	mustSeparate := missesNil || l.passesWrongly(results, sig)
	if f := l.namedFunc(call.Fun); f != nil && f.Pkg() != l.pkg {
		mustSeparate = needsEachArgument(f)
	}
	if !mustSeparate {
		return
	}
	// A copy of the call moves into the literal, and the original node calls the literal.
	pos := call.Pos()
	inner := *call
	l.info.Types[&inner] = l.info.Types[call]
	list := l.evaluateResults(&inner)
	var last ast.Stmt = &ast.ExprStmt{X: &inner}
	if sig.Results().Len() > 0 {
		last = &ast.ReturnStmt{Return: pos, Results: []ast.Expr{&inner}}
	}
	lit := gosrc.MustParseExpr("func() "+l.resultList(sig)+" {}", pos).(*ast.FuncLit)
	lit.Body.List = append(list, last)
	l.setType(lit, types.NewSignatureType(nil, nil, nil, nil, sig.Results(), false))
	l.calledAtOnce[lit] = true // called at once, so it captures nothing
	call.Fun, call.Args = lit, nil
}

// evaluateResults turns f(g()) into f(a, b), and returns the statements that must precede it. These
// first make the calls inside the expression f, to keep their order, and then define a and b.
func (l *lowerer) evaluateResults(call *ast.CallExpr) (list []ast.Stmt) {
	pos, results := call.Pos(), l.typeOf(call.Args[0]).(*types.Tuple)
	call.Fun = l.replaceCalls(call.Fun, func(x ast.Expr) ast.Expr {
		name, use := l.newTypedTemp(pos, l.typeOf(x))
		list = append(list, define(name, x))
		return use
	})
	definition := &ast.AssignStmt{TokPos: pos, Tok: token.DEFINE, Rhs: call.Args}
	call.Args = nil
	for v := range results.Variables() {
		name, use := l.newTypedTemp(pos, v.Type())
		definition.Lhs = append(definition.Lhs, name)
		call.Args = append(call.Args, use)
	}
	return append(list, definition)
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

// newTypedTemp returns two identifiers for a new variable, one to define it and one to use it. It
// records both as the type checker would, so that later passes see an ordinary variable.
func (l *lowerer) newTypedTemp(pos token.Pos, t types.Type) (name, use *ast.Ident) {
	name = l.newTemp(pos)
	use = copyIdent(name)
	l.info.Defs[name] = types.NewVar(pos, l.pkg, name.Name, t)
	l.info.Uses[use] = l.info.Defs[name]
	return name, use
}

// parenthesizeCallArgs turns f(g()) into f((g())) if g returns an interface of the cell. Otherwise
// yaegi puts that interface into a second one, which is never nil.
func (l *lowerer) parenthesizeCallArgs(root ast.Node) {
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
func (s *stmtLowerer) convertsResults(ret *ast.ReturnStmt, targets []types.Type) bool {
	if len(ret.Results) != 1 || len(targets) < 2 {
		return false
	}
	results, ok := s.l.typeOf(ret.Results[0]).(*types.Tuple)
	return ok && !slices.EqualFunc(slices.Collect(results.Variables()), targets, func(v *types.Var, t types.Type) bool {
		return types.Identical(v.Type(), t)
	})
}

// separateResults replaces return g() by a, b := g(); return a, b.
func (s *stmtLowerer) separateResults(ret *ast.ReturnStmt) []ast.Stmt {
	definition := &ast.AssignStmt{TokPos: ret.Pos(), Tok: token.DEFINE, Rhs: ret.Results}
	ret.Results = nil
	for range s.sig.Results().Len() {
		temp := s.l.newTemp(ret.Pos())
		definition.Lhs = append(definition.Lhs, temp)
		ret.Results = append(ret.Results, copyIdent(temp))
	}
	return []ast.Stmt{definition, ret}
}

// separateValues replaces var a, b T = g() by c, d := g(); var a, b T = c, d, because yaegi would
// ignore T. It also copies each of c and d into a variable of its own, as in e := c, which the
// declaration then uses. It returns the definitions.
func (s *stmtLowerer) separateValues(spec *ast.ValueSpec) []ast.Stmt {
	definition := &ast.AssignStmt{TokPos: spec.Pos(), Tok: token.DEFINE, Rhs: spec.Values}
	list := []ast.Stmt{definition}
	spec.Values = nil
	for range spec.Names {
		temp, fresh := s.l.newTemp(spec.Pos()), s.l.newTemp(spec.Pos()) // only a simple definition makes new memory in a loop
		definition.Lhs = append(definition.Lhs, temp)
		spec.Values = append(spec.Values, copyIdent(fresh))
		list = append(list, define(fresh, copyIdent(temp)))
	}
	return list
}
