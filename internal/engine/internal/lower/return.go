package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// This file rewrites results and return statements. In yaegi, the results of a function are not
// variables of its own: they are the memory of the caller's destination. So they can start with old
// values, and other code can see them too early.

// zeroResults sets named results to zero. Yaegi stores them directly in the caller's destination,
// which may contain an old value.
func (l *lowerer) zeroResults(funcType *ast.FuncType) (list []ast.Stmt) {
	if funcType.Results == nil {
		return nil
	}
	for _, f := range funcType.Results.List {
		for _, id := range f.Names {
			if id.Name == "_" {
				continue
			}
			if lit := zeroLiteral(l.typeOf(id), id.Pos()); lit != nil {
				list = append(list, assign(copyIdent(id), lit))
				continue
			}
			list = append(list, gosrc.VarToAssignments(&ast.ValueSpec{Names: []*ast.Ident{copyIdent(id)}, Type: gosrc.CopyTree(f.Type, nil)})...)
		}
	}
	return list
}

// nameResults names the results that a function can return without setting them, so that they are
// zero: blank ones, and all of them if a deferred call can recover from a panic.
func (l *lowerer) nameResults(funcType *ast.FuncType, body *ast.BlockStmt) {
	if funcType.Results == nil || body == nil {
		return
	}
	for _, f := range funcType.Results.List {
		if len(f.Names) == 0 && hasDefer(body) {
			f.Names = []*ast.Ident{ident("_", f.Type.Pos())}
		}
		for i, id := range f.Names {
			if id.Name == "_" {
				f.Names[i], _ = l.newTypedTemp(id.Pos(), l.typeOf(f.Type))
			}
		}
	}
}

// isolateResults moves the body of a declared function into a literal if a closure or a pointer can
// outlive the call with a named result. In yaegi, that result is a variable of the caller, which
// the next call uses again. A literal has results of its own:
//
//	func f() R { return func() (r R) { body }() }
func (l *lowerer) isolateResults(n ast.Decl) {
	decl, ok := n.(*ast.FuncDecl)
	if !ok || decl.Recv != nil || decl.Body == nil {
		return
	}
	f, ok := l.info.Defs[decl.Name].(*types.Func)
	if !ok || !l.resultEscapes(decl.Body, f.Signature()) {
		return
	}
	if l.callsRecover(decl.Body) {
		l.refuseAtStart(decl, "RefuseResult", "a pointer or closure that keeps a result of "+decl.Name.Name, "shares that result between the calls of a function that calls recover")
		return
	}
	pos, results := decl.Body.Pos(), f.Signature().Results()
	lit := &ast.FuncLit{Type: &ast.FuncType{Func: pos, Params: &ast.FieldList{Opening: pos, Closing: pos}, Results: decl.Type.Results}, Body: decl.Body}
	l.setType(lit, types.NewSignatureType(nil, nil, nil, nil, results, false))
	l.calledAtOnce[lit] = true // called at once, so it captures nothing
	call := &ast.CallExpr{Fun: lit, Lparen: decl.Body.Rbrace, Rparen: decl.Body.Rbrace}
	l.setType(call, results)
	if results.Len() == 1 {
		l.setType(call, results.At(0).Type())
	}
	// The names of the results now belong to the literal.
	decl.Type.Results = gosrc.MustParseExpr("func() "+l.resultList(f.Signature()), decl.Type.Results.Pos()).(*ast.FuncType).Results
	decl.Body = &ast.BlockStmt{Lbrace: pos, List: []ast.Stmt{&ast.ReturnStmt{Return: pos, Results: []ast.Expr{call}}}, Rbrace: decl.Body.Rbrace}
}

// resultEscapes reports whether a function takes the address of a named result, or uses one in a
// literal that is not deferred.
func (l *lowerer) resultEscapes(body *ast.BlockStmt, sig *types.Signature) bool {
	if sig.Results().Len() == 0 || sig.Results().At(0).Name() == "" {
		return false
	}
	deferred := map[*ast.FuncLit]bool{}
	for n := range ast.Preorder(body) {
		if x, ok := n.(*ast.DeferStmt); ok {
			lit, _ := x.Call.Fun.(*ast.FuncLit)
			deferred[lit] = true
		}
	}
	captured := l.capturedVars(body, deferred)
	return slices.ContainsFunc(slices.Collect(sig.Results().Variables()), func(v *types.Var) bool { return captured[v] })
}

// callsRecover reports whether a function itself calls recover, which would have no effect in a
// literal.
func (l *lowerer) callsRecover(body *ast.BlockStmt) (found bool) {
	ast.Inspect(body, func(n ast.Node) bool {
		id, isName := n.(*ast.Ident)
		_, isFuncLit := n.(*ast.FuncLit)
		found = found || (isName && l.info.Uses[id] == types.Universe.Lookup("recover"))
		return !isFuncLit
	})
	return found
}

// hasDefer reports whether the body of a function has a defer statement.
func hasDefer(body *ast.BlockStmt) (found bool) {
	ast.Inspect(body, func(n ast.Node) bool {
		_, isDefer := n.(*ast.DeferStmt)
		_, isFuncLit := n.(*ast.FuncLit)
		found = found || isDefer
		return !isFuncLit
	})
	return found
}

// zeroLiteral returns the zero value of a type if a short literal exists, otherwise nil.
func zeroLiteral(t types.Type, pos token.Pos) ast.Expr {
	switch u := t.Underlying().(type) {
	case *types.Pointer, *types.Slice, *types.Map, *types.Chan, *types.Signature, *types.Interface:
		return ident("nil", pos)
	case *types.Basic:
		switch {
		case t != types.Type(u): // a named type
			return nil
		case u.Info()&types.IsInteger != 0:
			return &ast.BasicLit{Kind: token.INT, ValuePos: pos, Value: "0"}
		case u.Info()&types.IsString != 0:
			return &ast.BasicLit{Kind: token.STRING, ValuePos: pos, Value: `""`}
		case u.Info()&types.IsBoolean != 0:
			return ident("false", pos)
		}
	}
	return nil
}

// returnStmt evaluates some results in separate statements, because yaegi would return wrong
// values.
func (s *stmtLowerer) returnStmt(ret *ast.ReturnStmt) []ast.Stmt {
	targets := resultTypes(s.sig)
	if pre, temps := s.l.spreadResults(ret.Results, targets); pre != nil {
		ret.Results = temps
		return append(pre, ret)
	}
	sharesResults := s.exposesResults() && len(ret.Results) == 1 && s.isFuncCall(ret.Results[0])
	if sharesResults || s.convertsResults(ret, targets) {
		return s.separateResults(ret)
	}
	var pre []ast.Stmt
	if s.reordersCalls(ret, targets) {
		pre = s.evaluateCalls(ret.Results)
	}
	moveToTemp := func(i int, value ast.Expr) {
		temp := s.l.newTemp(ret.Results[i].Pos())
		pre = append(pre, define(temp, value))
		ret.Results[i] = copyIdent(temp)
	}
	for i, result := range ret.Results {
		if s.resultNeedsTemp(ret, targets, i) {
			moveToTemp(i, result)
			continue
		}
		switch x := ast.Unparen(result).(type) {
		case *ast.Ident: // yaegi cannot call a declared function that a call has returned
			if f, ok := s.l.info.Uses[x].(*types.Func); ok {
				ret.Results[i] = s.l.funcLiteralFor(x, f.Signature())
			}
		case *ast.UnaryExpr:
			if x.Op == token.ARROW {
				moveToTemp(i, x)
			}
		}
	}
	return append(pre, ret)
}

// resultNeedsTemp reports whether result i of a return statement must be computed in a temporary.
// The targets are the result types of the function.
func (s *stmtLowerer) resultNeedsTemp(ret *ast.ReturnStmt, targets []types.Type, i int) bool {
	if len(ret.Results) != len(targets) { // one call gives all results
		return false
	}
	result := ret.Results[i]
	if isOperationToInterface(result, targets[i]) {
		return true
	}
	return len(targets) > 1 && (s.needsEarlyEvaluation(result) || s.isStoredWrongly(result))
}

// reordersCalls reports whether a result after the first is computed early, or by a built-in
// function. All calls must then be evaluated before the statement, so that they keep their order.
func (s *stmtLowerer) reordersCalls(ret *ast.ReturnStmt, targets []types.Type) bool {
	if len(ret.Results) != len(targets) {
		return false
	}
	for i := 1; i < len(ret.Results); i++ {
		result := ret.Results[i]
		callsEarly := s.resultNeedsTemp(ret, targets, i) && containsCall(result)
		if callsEarly || receivesFromChan([]ast.Expr{result}) || s.isBuiltinCall(result) {
			return true
		}
	}
	return false
}

// exposesResults reports whether other code can see the results before the function has returned:
// through a closure or a pointer, or after a recovered panic. In yaegi, the call in a return
// statement uses them for its own results.
func (s *stmtLowerer) exposesResults() bool {
	isCaptured := func(v *types.Var) bool { return s.captured[v] }
	return s.mayHaveDeferred() || (s.sig != nil && slices.ContainsFunc(slices.Collect(s.sig.Results().Variables()), isCaptured))
}

// isStoredWrongly reports whether one of several results must be computed in a temporary. Yaegi
// computes a call or an operation directly in the memory of the result. A deferred call could see
// the value there after a panic in a later result. And if the first result is an interface of the
// cell, yaegi treats the memory of the others as such an interface too.
func (s *stmtLowerer) isStoredWrongly(x ast.Expr) bool {
	switch ast.Unparen(x).(type) {
	case *ast.BinaryExpr, *ast.UnaryExpr, *ast.CallExpr:
		return s.exposesResults() || s.l.isCellInterface(s.sig.Results().At(0).Type())
	}
	return false
}

// isBuiltinCall reports whether an expression calls a built-in function. In a return statement,
// yaegi stores its value as the first result.
func (s *stmtLowerer) isBuiltinCall(x ast.Expr) bool {
	c, ok := ast.Unparen(x).(*ast.CallExpr)
	return ok && s.l.info.Types[c.Fun].IsBuiltin()
}

// evaluateCalls evaluates the values that contain a call or are received in separate statements.
func (s *stmtLowerer) evaluateCalls(values []ast.Expr) (pre []ast.Stmt) {
	for i, v := range values {
		if containsCall(v) || receivesFromChan(values[i:i+1]) {
			values[i] = s.evaluateToTemp(&pre, v)
		}
	}
	return pre
}

// needsEarlyEvaluation reports whether an expression must be evaluated before any result is set,
// because it uses a named result or is an indirection, which may panic.
func (s *stmtLowerer) needsEarlyEvaluation(x ast.Expr) bool {
	if _, ok := ast.Unparen(x).(*ast.StarExpr); ok {
		return true
	}
	found := false
	ast.Inspect(x, func(n ast.Node) bool {
		if _, lit := n.(*ast.FuncLit); lit {
			return false
		}
		if id, ok := n.(*ast.Ident); ok {
			for r := range s.sig.Results().Variables() {
				found = found || (r.Name() != "" && s.l.info.Uses[id] == r)
			}
		}
		return !found
	})
	return found && !s.l.info.Types[x].IsNil()
}

// isOperationToInterface reports whether the result of an operator is converted to an interface.
// Yaegi computes it in the type of its destination, and ends the function silently if that type
// lacks the operator.
func isOperationToInterface(x ast.Expr, t types.Type) bool {
	return t != nil && types.IsInterface(t) && isOperation(x)
}

// isOperation reports whether an operator computes the value of an expression.
func isOperation(x ast.Expr) bool {
	switch x := ast.Unparen(x).(type) {
	case *ast.BinaryExpr:
		return true
	case *ast.UnaryExpr:
		return x.Op != token.AND && x.Op != token.ARROW
	}
	return false
}
