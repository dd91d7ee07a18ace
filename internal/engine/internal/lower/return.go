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
func (l *lowerer) zeroResults(ft *ast.FuncType) (list []ast.Stmt) {
	if ft.Results == nil {
		return nil
	}
	for _, f := range ft.Results.List {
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
func (l *lowerer) nameResults(ft *ast.FuncType, body *ast.BlockStmt) {
	if ft.Results == nil || body == nil {
		return
	}
	for _, f := range ft.Results.List {
		if len(f.Names) == 0 && hasDefer(body) {
			f.Names = []*ast.Ident{ident("_", f.Type.Pos())}
		}
		for i, id := range f.Names {
			if id.Name == "_" {
				f.Names[i], _ = l.checkedTemp(id.Pos(), l.typeOf(f.Type))
			}
		}
	}
}

// isolateResults moves the body of a declared function into a literal if a closure or a pointer can
// outlive the call with a named result. In yaegi, that result is a variable of the caller, which
// the next call uses again. A literal has its own.
func (l *lowerer) isolateResults(n ast.Decl) {
	d, ok := n.(*ast.FuncDecl)
	if !ok || d.Recv != nil || d.Body == nil {
		return
	}
	f, ok := l.info.Defs[d.Name].(*types.Func)
	if !ok || !l.resultEscapes(d.Body, f.Signature()) {
		return
	}
	if l.callsRecover(d.Body) {
		l.refuseAtStart(d, "RefuseResult", "a pointer or closure that keeps a result of "+d.Name.Name, "shares that result between the calls of a function that calls recover")
		return
	}
	pos, results := d.Body.Pos(), f.Signature().Results()
	lit := &ast.FuncLit{Type: &ast.FuncType{Func: pos, Params: &ast.FieldList{Opening: pos, Closing: pos}, Results: d.Type.Results}, Body: d.Body}
	l.setType(lit, types.NewSignatureType(nil, nil, nil, nil, results, false))
	l.immediate[lit] = true // called at once, so it captures nothing
	call := &ast.CallExpr{Fun: lit, Lparen: d.Body.Rbrace, Rparen: d.Body.Rbrace}
	l.setType(call, results)
	if results.Len() == 1 {
		l.setType(call, results.At(0).Type())
	}
	d.Type.Results = gosrc.MustParseExpr("func() "+l.resultList(f.Signature()), d.Type.Results.Pos()).(*ast.FuncType).Results
	d.Body = &ast.BlockStmt{Lbrace: pos, List: []ast.Stmt{&ast.ReturnStmt{Return: pos, Results: []ast.Expr{call}}}, Rbrace: d.Body.Rbrace}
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
		_, isOther := n.(*ast.FuncLit)
		found = found || (isName && l.info.Uses[id] == types.Universe.Lookup("recover"))
		return !isOther
	})
	return found
}

// hasDefer reports whether the body of a function has a defer statement.
func hasDefer(body *ast.BlockStmt) (found bool) {
	ast.Inspect(body, func(n ast.Node) bool {
		_, isDefer := n.(*ast.DeferStmt)
		_, isOther := n.(*ast.FuncLit)
		found = found || isDefer
		return !isOther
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
func (s *stmtLowerer) returnStmt(x *ast.ReturnStmt) []ast.Stmt {
	pre, temps := s.l.spreadResults(x.Results, resultTypes(s.sig))
	if pre != nil {
		x.Results = temps
		return append(pre, x)
	}
	targets := resultTypes(s.sig)
	sharesResults := s.showsResults() && len(x.Results) == 1 && s.isFuncCall(x.Results[0])
	if sharesResults || s.convertsResults(x, targets) {
		return s.separateResults(x)
	}
	// several results, each with its own expression
	apart := len(x.Results) > 1 && len(targets) == len(x.Results)
	needsTemp := func(i int) bool {
		converts := len(targets) == len(x.Results) && isOperationToInterface(x.Results[i], targets[i])
		if converts || !apart {
			return converts
		}
		return s.needsEarlyEvaluation(x.Results[i]) || s.isStoredWrongly(x.Results[i])
	}
	// If a later result is computed early, or by a built-in function, evaluate all calls first, so
	// that they keep their order.
	for i := 1; apart && i < len(x.Results); i++ {
		r := x.Results[i]
		overtakesCalls := (needsTemp(i) && containsCall(r)) || receivesFromChan([]ast.Expr{r})
		if s.isBuiltinCall(r) || overtakesCalls {
			pre = s.evaluateCalls(x.Results)
			break
		}
	}
	for i, r := range x.Results {
		if needsTemp(i) {
			t := s.l.newTemp(r.Pos())
			pre = append(pre, define(t, r))
			x.Results[i] = copyIdent(t)
			continue
		}
		if id, ok := ast.Unparen(r).(*ast.Ident); ok {
			if f, ok := s.l.info.Uses[id].(*types.Func); ok {
				x.Results[i] = s.l.funcLiteralFor(id, f.Signature())
			}
		}
		if u, ok := ast.Unparen(r).(*ast.UnaryExpr); ok && u.Op == token.ARROW {
			t := s.l.newTemp(r.Pos())
			pre = append(pre, define(t, u))
			x.Results[i] = copyIdent(t)
		}
	}
	return append(pre, x)
}

// showsResults reports whether other code can see the results before the function has returned:
// through a closure or a pointer, or after a recovered panic. In yaegi, the call in a return
// statement uses them for its own results.
func (s *stmtLowerer) showsResults() bool {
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
		return s.showsResults() || s.l.isCellInterface(s.sig.Results().At(0).Type())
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
			values[i] = s.evaluateNow(&pre, v)
		}
	}
	return pre
}

// needsEarlyEvaluation reports whether an expression must be evaluated before any result is set,
// because it uses a named result or may panic.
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
				found = found || r.Name() != "" && s.l.info.Uses[id] == r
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
