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

// goStmt calls the engine's host to start a goroutine. The host counts goroutines, and turns a
// panic into an error of the cell instead of the end of the process. The goroutine's operands are
// arguments of a function literal:
//
//	func(a A) { __host.Go(func() { f(a) }) }(x)
//
// When a function literal returns, yaegi writes to the stack frame that created it. That frame must
// belong to this call, not to a loop that continues.
func (s *stmtLowerer) goStmt(x *ast.GoStmt) []ast.Stmt {
	pos := x.Pos()
	c := x.Call
	params := &ast.FieldList{Opening: pos, Closing: pos}
	var args []ast.Expr
	// pass makes e an argument of the outer literal, and returns the parameter that stands for it.
	pass := func(e ast.Expr, t types.Type) ast.Expr {
		if t == nil {
			s.l.refuse(e.Pos(), "a go statement with an operand of this type", "the engine yaegi does not support it: use a function literal")
			return e
		}
		// A value such as binary.BigEndian needs no copy, and its type has no name to write.
		if hasNoState(t) && !s.l.hasSource(t) && !containsCall(e) {
			return e
		}
		text := s.l.typeSource(types.Default(t))
		p := s.l.newTemp(pos)
		params.List = append(params.List, &ast.Field{Names: []*ast.Ident{p}, Type: gosrc.MustParseExpr(text, pos)})
		args = append(args, e)
		return copyIdent(p)
	}
	switch f := ast.Unparen(c.Fun).(type) {
	case *ast.FuncLit: // stays inside the goroutine
	case *ast.SelectorExpr:
		if sel := s.l.info.Selections[f]; sel == nil {
			break // a function of a package
		} else if sel.Kind() == types.MethodVal {
			r, t := s.l.boundReceiver(f, sel)
			c.Fun = &ast.SelectorExpr{X: pass(r, t), Sel: f.Sel}
		} else {
			c.Fun = pass(f, s.l.typeOf(f))
		}
	case *ast.Ident:
		if _, isVar := s.l.info.Uses[f].(*types.Var); isVar {
			c.Fun = pass(f, s.l.typeOf(f))
		}
	default:
		c.Fun = pass(f, s.l.typeOf(f))
	}
	for i, a := range c.Args {
		tv := s.l.info.Types[a]
		if _, lit := a.(*ast.BasicLit); lit || tv.IsNil() || tv.IsType() || tv.Value != nil || s.isFoldedConstant(a) {
			continue
		}
		c.Args[i] = pass(a, s.l.typeOf(a))
	}
	inner := newFuncLit(pos, nil, &ast.ExprStmt{X: c})
	outer := newFuncLit(pos, params, &ast.ExprStmt{X: hostCall("Go", inner)})
	return []ast.Stmt{&ast.ExprStmt{X: &ast.CallExpr{Fun: outer, Lparen: pos, Args: args, Rparen: pos}}}
}

// deferStmt evaluates the arguments of a deferred call at the defer statement. Yaegi would read
// them when it makes the call.
func (s *stmtLowerer) deferStmt(x *ast.DeferStmt) []ast.Stmt {
	// recoverers has the variables that hold a function literal which calls recover.
	recoversInVain := s.l.recoverers[s.l.namedVar(x.Call.Fun)]
	pre := s.evaluateCallParts(x.Call)
	after := s.restoreReceiver(x.Call)
	return slices.Concat(pre, s.deferEvaluated(x, recoversInVain), after)
}

// restoreReceiver returns the statement that must follow a deferred call of a cell's method, or
// nil. In a loop, yaegi would give each call the receiver of the last iteration, so the statement
// defers another call, which runs first and restores the right receiver.
func (s *stmtLowerer) restoreReceiver(c *ast.CallExpr) []ast.Stmt {
	method := s.l.namedFunc(c.Fun)
	if !s.mayRepeat() || method == nil || method.Pkg() != s.l.pkg {
		return nil
	}
	if r := method.Signature().Recv(); r == nil || types.IsInterface(r.Type()) {
		return nil
	}
	pos := c.Pos()
	receiver, ok := ast.Unparen(c.Fun).(*ast.SelectorExpr).X.(*ast.Ident)
	if !ok {
		return nil
	}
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
func (s *stmtLowerer) deferEvaluated(x *ast.DeferStmt, recoversInVain bool) (pre []ast.Stmt) {
	if x.Call.Ellipsis.IsValid() {
		pre = append(pre, s.deferWithList(x)...)
	}
	if recoversInVain {
		pre = append(pre, deferCheck("CheckRecovered", x.Pos()))
	}
	lit, ok := ast.Unparen(x.Call.Fun).(*ast.FuncLit)
	recovers := ok && gosrc.Mentions(lit)["recover"]
	// Other deferred calls of this function may have to run after this one.
	othersWait := s.hasDeferred || s.loopDepth > 0 || s.jumpsBackOver(x.Pos())
	s.hasDeferred = true
	switch {
	case othersWait && ok:
		refusePanics(lit)
	case othersWait: // a literal around the call would keep it from recovering, so the host counts skipped calls
		pre = append(pre, &ast.ExprStmt{X: hostCall("ExpectDeferred")}, &ast.DeferStmt{Defer: x.Pos(), Call: hostCall("RanDeferred")})
	}
	if !ok || !s.mayRepeat() {
		return append(pre, x)
	}
	// Yaegi also creates a deferred function literal only when it calls it, so the literal would
	// see the variables of the last iteration. A literal that is created here sees the right ones,
	// but then recover returns nil in it.
	if recovers {
		if s.usesLoopVars(lit) {
			s.l.refuse(x.Pos(), "a deferred function literal that calls recover and uses variables of a loop", "the engine yaegi does not support it: pass them as arguments")
		}
		return append(pre, x)
	}
	t := s.l.newTemp(x.Pos())
	x.Call.Fun = copyIdent(t)
	return append(pre, define(t, lit), x)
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
		_, isOther := n.(*ast.FuncLit)
		return !isOther && !l.onlyPanicsAgain(n)
	})
}

// onlyPanicsAgain reports whether a node has the form "if r := recover(); r != nil { panic(r) }",
// which stops no panic.
func (l *lowerer) onlyPanicsAgain(n ast.Node) bool {
	x, ok := n.(*ast.IfStmt)
	if !ok || x.Else != nil || len(x.Body.List) != 1 {
		return false
	}
	first, isAssignment := x.Init.(*ast.AssignStmt)
	body, isExpr := x.Body.List[0].(*ast.ExprStmt)
	if !isAssignment || !isExpr || first.Tok != token.DEFINE || len(first.Lhs) != 1 {
		return false
	}
	r := types.ExprString(first.Lhs[0])
	written := []string{types.ExprString(first.Rhs[0]), types.ExprString(x.Cond), types.ExprString(body.X)}
	if !slices.Equal(written, []string{"recover()", r + " != nil", "panic(" + r + ")"}) {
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
func (s *stmtLowerer) evaluateCallParts(c *ast.CallExpr) []ast.Stmt {
	var pre []ast.Stmt
	// now evaluates x before the statement. It takes two definitions, because only a simple one (u
	// := t) makes new memory in a loop.
	now := func(x ast.Expr) ast.Expr {
		t, u := s.l.newTemp(x.Pos()), s.l.newTemp(x.Pos())
		pre = append(pre, define(t, x), define(u, copyIdent(t)))
		return copyIdent(u)
	}
	switch n := ast.Unparen(c.Fun).(type) {
	case *ast.SelectorExpr:
		if sel := s.l.info.Selections[n]; sel != nil && sel.Kind() == types.MethodVal {
			x, _ := s.l.boundReceiver(n, sel)
			c.Fun = &ast.SelectorExpr{X: now(x), Sel: n.Sel}
		}
	case *ast.IndexExpr, *ast.StarExpr:
		c.Fun = now(n)
	}
	if s.l.namedVar(c.Fun) != nil {
		c.Fun = now(c.Fun)
	}
	for i, a := range c.Args {
		tv := s.l.info.Types[a]
		_, lit := a.(*ast.BasicLit)
		switch {
		case tv.IsNil() || tv.IsType() || tv.Value != nil || lit: // cannot change
		default:
			c.Args[i] = now(a)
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
	astutil.Apply(n, nil, func(c *astutil.Cursor) bool {
		lit, ok := c.Node().(*ast.FuncLit)
		if !ok {
			return true
		}
		if call, ok := c.Parent().(*ast.CallExpr); ok && call.Fun == ast.Expr(lit) {
			return true
		}
		pos := lit.Pos()
		made := &ast.FuncLit{
			Type: &ast.FuncType{Func: pos, Params: &ast.FieldList{Opening: pos, Closing: pos},
				Results: &ast.FieldList{List: []*ast.Field{{Type: gosrc.CopyTree(lit.Type, nil)}}}},
			Body: &ast.BlockStmt{Lbrace: pos, List: []ast.Stmt{&ast.ReturnStmt{Return: pos, Results: []ast.Expr{lit}}}, Rbrace: pos},
		}
		c.Replace(&ast.CallExpr{Fun: made, Lparen: pos, Rparen: pos})
		return true
	})
}

func newFuncLit(pos token.Pos, params *ast.FieldList, body ...ast.Stmt) *ast.FuncLit {
	if params == nil {
		params = &ast.FieldList{Opening: pos, Closing: pos}
	}
	return &ast.FuncLit{Type: &ast.FuncType{Func: pos, Params: params}, Body: &ast.BlockStmt{Lbrace: pos, List: body, Rbrace: pos}}
}
