package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ast/astutil"

	"farm/internal/engine/internal/gosrc"
)

// This file rewrites go and defer statements, and function literals that are stored. Go evaluates
// the operands of a go or defer statement at once, but yaegi reads them only when it makes the
// call.

// goStmt calls the engine's host to start a goroutine. The host counts goroutines, and turns a
// panic into an error of the cell instead of the end of the process. The goroutine's operands are
// arguments of a function literal:
//
//	func(a A) { __host.Go(func() { f(a) }) }(x)
//
// When a function literal returns, yaegi writes to the stack frame that created it. That frame must
// belong to this call, not to a loop that continues.
func (s *stmtLowerer) goStmt(stmt *ast.GoStmt) []ast.Stmt {
	pos := stmt.Pos()
	call := stmt.Call
	params := &ast.FieldList{Opening: pos, Closing: pos}
	var args []ast.Expr
	// pass makes operand an argument of the outer literal, and returns the parameter that stands
	// for it.
	pass := func(operand ast.Expr, t types.Type) ast.Expr {
		if t == nil {
			s.l.refuse(operand.Pos(), "a go statement with an operand of this type", "the engine yaegi does not support it: use a function literal")
			return operand
		}
		// A value such as binary.BigEndian needs no copy, and its type has no name to write.
		if hasNoState(t) && !s.l.hasSource(t) && !containsCall(operand) {
			return operand
		}
		text := s.l.typeSource(types.Default(t))
		param := s.l.newTemp(pos)
		params.List = append(params.List, &ast.Field{Names: []*ast.Ident{param}, Type: gosrc.MustParseExpr(text, pos)})
		args = append(args, operand)
		return copyIdent(param)
	}
	switch fun := ast.Unparen(call.Fun).(type) {
	case *ast.FuncLit: // stays inside the goroutine
	case *ast.SelectorExpr:
		sel := s.l.info.Selections[fun]
		if sel == nil {
			break // a function of a package
		}
		if sel.Kind() == types.MethodVal {
			receiver, t := s.l.boundReceiver(fun, sel)
			call.Fun = &ast.SelectorExpr{X: pass(receiver, t), Sel: fun.Sel}
		} else {
			call.Fun = pass(fun, s.l.typeOf(fun))
		}
	case *ast.Ident:
		if _, isVar := s.l.info.Uses[fun].(*types.Var); isVar {
			call.Fun = pass(fun, s.l.typeOf(fun))
		}
	default:
		call.Fun = pass(fun, s.l.typeOf(fun))
	}
	for i, arg := range call.Args {
		if s.l.canChange(arg) && !s.isFoldedConstant(arg) {
			call.Args[i] = pass(arg, s.l.typeOf(arg))
		}
	}
	inner := newFuncLit(pos, nil, &ast.ExprStmt{X: call})
	outer := newFuncLit(pos, params, &ast.ExprStmt{X: hostCall("Go", inner)})
	return []ast.Stmt{&ast.ExprStmt{X: &ast.CallExpr{Fun: outer, Lparen: pos, Args: args, Rparen: pos}}}
}

// canChange reports whether an argument is neither a constant, nor nil, nor a type.
func (l *lowerer) canChange(arg ast.Expr) bool {
	tv := l.info.Types[arg]
	return !l.isConstant(arg) && !tv.IsNil() && !tv.IsType()
}

// deferStmt evaluates the arguments of a deferred call at the defer statement. Yaegi would read
// them when it makes the call.
func (s *stmtLowerer) deferStmt(stmt *ast.DeferStmt) []ast.Stmt {
	// recoverers has the variables that hold a function literal which calls recover.
	recoversInVain := s.l.recoverers[s.l.namedVar(stmt.Call.Fun)]
	pre := s.evaluateCallParts(stmt.Call)
	after := s.restoreReceiver(stmt.Call)
	return slices.Concat(pre, s.deferEvaluated(stmt, recoversInVain), after)
}

// restoreReceiver returns the statement that must follow a deferred call of a cell's method, or
// nil. In a loop, yaegi would give each call the receiver of the last iteration, so the statement
// defers another call, which runs first and restores the right receiver.
func (s *stmtLowerer) restoreReceiver(call *ast.CallExpr) []ast.Stmt {
	method := s.l.namedFunc(call.Fun)
	if !s.mayRepeat() || method == nil || method.Pkg() != s.l.pkg {
		return nil
	}
	if r := method.Signature().Recv(); r == nil || types.IsInterface(r.Type()) {
		return nil
	}
	pos := call.Pos()
	receiver, ok := ast.Unparen(call.Fun).(*ast.SelectorExpr).X.(*ast.Ident)
	if !ok {
		return nil
	}
	// Only a simple definition makes new memory in a loop, so saved is a copy of loaded.
	saved := s.l.newTemp(pos)
	restore := fmt.Sprintf("func(v interface{}) { %s.Store(&%s, v) }(%s)", hostName, receiver.Name, saved.Name)
	loaded := s.l.newTemp(pos)
	return []ast.Stmt{
		define(loaded, hostCall("Load", addressOf(receiver))),
		define(saved, copyIdent(loaded)),
		&ast.DeferStmt{Defer: pos, Call: gosrc.MustParseExpr(restore, pos).(*ast.CallExpr)},
	}
}

// deferEvaluated lowers a defer statement whose operands are already evaluated. recoversInVain is
// true if it calls a stored function literal with recover, which has no effect in yaegi; the host
// then checks for a panic.
func (s *stmtLowerer) deferEvaluated(stmt *ast.DeferStmt, recoversInVain bool) (pre []ast.Stmt) {
	if stmt.Call.Ellipsis.IsValid() {
		pre = append(pre, s.deferWithList(stmt)...)
	}
	if recoversInVain {
		pre = append(pre, deferCheck("CheckRecovered", stmt.Pos()))
	}
	lit, isLiteral := ast.Unparen(stmt.Call.Fun).(*ast.FuncLit)
	recovers := isLiteral && gosrc.Mentions(lit)["recover"]
	// If a deferred call panics, yaegi skips the deferred calls that still wait. The host must
	// notice that.
	othersWait := s.seenDefer || s.loopDepth > 0 || s.jumpsBackOver(stmt.Pos())
	s.seenDefer = true
	switch {
	case othersWait && isLiteral:
		refusePanics(lit)
	case othersWait: // a literal around the call would keep it from recovering, so the host counts skipped calls
		pre = append(pre, &ast.ExprStmt{X: hostCall("ExpectDeferred")}, &ast.DeferStmt{Defer: stmt.Pos(), Call: hostCall("RanDeferred")})
	}
	if !isLiteral || !s.mayRepeat() {
		return append(pre, stmt)
	}
	// Yaegi also creates a deferred function literal only when it calls it, so the literal would
	// see the variables of the last iteration. A literal that is created here sees the right ones,
	// but then recover returns nil in it.
	if recovers {
		if s.usesLoopVars(lit) {
			s.l.refuse(stmt.Pos(), "a deferred function literal that calls recover and uses variables of a loop", "the engine yaegi does not support it: pass them as arguments")
		}
		return append(pre, stmt)
	}
	temp := s.l.newTemp(stmt.Pos())
	stmt.Call.Fun = copyIdent(temp)
	return append(pre, define(temp, lit), stmt)
}

// refusePanics lets the host refuse the cell if a deferred function literal panics. Yaegi would
// skip the remaining deferred calls.
func refusePanics(lit *ast.FuncLit) {
	lit.Body.List = slices.Insert(lit.Body.List, 0, deferCheck("CheckDeferred", lit.Pos()))
}

// deferCheck returns a defer statement that passes a panic to a function of the host.
func deferCheck(function string, pos token.Pos) ast.Stmt {
	check := gosrc.MustParseExpr("func() { "+hostName+"."+function+"(recover()) }()", pos)
	return &ast.DeferStmt{Defer: pos, Call: check.(*ast.CallExpr)}
}

// markRecoverers records the variables and fields that get a function literal which calls recover.
// In yaegi, that call returns nil unless the literal stands in the defer statement.
func (l *lowerer) markRecoverers(target, value ast.Expr) {
	lit, ok := ast.Unparen(value).(*ast.FuncLit)
	if !ok || l.namedVar(target) == nil {
		return
	}
	ast.Inspect(lit.Body, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && l.info.Uses[id] == types.Universe.Lookup("recover") {
			l.recoverers[l.namedVar(target)] = true
		}
		_, isFuncLit := n.(*ast.FuncLit)
		return !isFuncLit && !l.onlyPanicsAgain(n)
	})
}

// onlyPanicsAgain reports whether a node has the form "if r := recover(); r != nil { panic(r) }",
// which stops no panic.
func (l *lowerer) onlyPanicsAgain(n ast.Node) bool {
	ifStmt, ok := n.(*ast.IfStmt)
	if !ok || ifStmt.Else != nil || len(ifStmt.Body.List) != 1 {
		return false
	}
	init, isAssignment := ifStmt.Init.(*ast.AssignStmt)
	body, isExpr := ifStmt.Body.List[0].(*ast.ExprStmt)
	if !isAssignment || !isExpr || init.Tok != token.DEFINE || len(init.Lhs) != 1 {
		return false
	}
	name := types.ExprString(init.Lhs[0])
	written := []string{types.ExprString(init.Rhs[0]), types.ExprString(ifStmt.Cond), types.ExprString(body.X)}
	if !slices.Equal(written, []string{"recover()", name + " != nil", "panic(" + name + ")"}) {
		return false
	}
	return l.info.Types[body.X.(*ast.CallExpr).Fun].IsBuiltin()
}

// namedVar returns the variable or field that an expression names, or nil.
func (l *lowerer) namedVar(x ast.Expr) (v *types.Var) {
	switch x := ast.Unparen(x).(type) {
	case *ast.Ident:
		v, _ = l.info.ObjectOf(x).(*types.Var)
	case *ast.SelectorExpr:
		v = l.namedVar(x.Sel)
	}
	return v
}

// evaluateCallParts evaluates the function value, the receiver and the arguments of a call in front
// of a defer statement.
func (s *stmtLowerer) evaluateCallParts(call *ast.CallExpr) []ast.Stmt {
	var pre []ast.Stmt
	// evaluate computes x before the statement. It takes two definitions, because only a simple one
	// (fresh := temp) makes new memory in a loop.
	evaluate := func(x ast.Expr) ast.Expr {
		temp, fresh := s.l.newTemp(x.Pos()), s.l.newTemp(x.Pos())
		pre = append(pre, define(temp, x), define(fresh, copyIdent(temp)))
		return copyIdent(fresh)
	}
	switch fun := ast.Unparen(call.Fun).(type) {
	case *ast.SelectorExpr:
		if sel := s.l.info.Selections[fun]; sel != nil && sel.Kind() == types.MethodVal {
			receiver, _ := s.l.boundReceiver(fun, sel)
			call.Fun = &ast.SelectorExpr{X: evaluate(receiver), Sel: fun.Sel}
		}
	case *ast.IndexExpr, *ast.StarExpr:
		call.Fun = evaluate(fun)
	}
	if s.l.namedVar(call.Fun) != nil {
		call.Fun = evaluate(call.Fun)
	}
	for i, arg := range call.Args {
		if s.l.canChange(arg) {
			call.Args[i] = evaluate(arg)
		}
	}
	return pre
}

// usesLoopVars reports whether a literal uses a captured variable that is declared in a loop.
func (s *stmtLowerer) usesLoopVars(lit *ast.FuncLit) bool {
	found := false
	ast.Inspect(lit, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			if v, ok := s.l.info.Uses[id].(*types.Var); ok && s.captured[v] && s.inLoop[v] {
				found = true
			}
		}
		return !found
	})
	return found
}

// isolateFuncLits wraps each function literal that is stored in a call of its own:
//
//	func() func(A) R { return func(a A) R { ... } }()
//
// When a literal returns, yaegi locks the stack frame that created the literal and writes to it.
// That frame must not be running deferred calls, because it is locked then. It must not continue in
// another goroutine either.
func isolateFuncLits(n ast.Node) {
	astutil.Apply(n, nil, func(cur *astutil.Cursor) bool {
		lit, ok := cur.Node().(*ast.FuncLit)
		if !ok {
			return true
		}
		if call, ok := cur.Parent().(*ast.CallExpr); ok && call.Fun == ast.Expr(lit) {
			return true
		}
		pos := lit.Pos()
		wrapper := &ast.FuncLit{
			Type: &ast.FuncType{Func: pos, Params: &ast.FieldList{Opening: pos, Closing: pos},
				Results: &ast.FieldList{List: []*ast.Field{{Type: gosrc.CopyTree(lit.Type, nil)}}}},
			Body: &ast.BlockStmt{Lbrace: pos, List: []ast.Stmt{&ast.ReturnStmt{Return: pos, Results: []ast.Expr{lit}}}, Rbrace: pos},
		}
		cur.Replace(&ast.CallExpr{Fun: wrapper, Lparen: pos, Rparen: pos})
		return true
	})
}
