package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// This file rewrites assignments and declarations of variables. Its usual remedy is a temporary: "x
// = f()" becomes "t := f(); x = t", because yaegi would write the result straight into x.

// needsOwnCopy reports whether each iteration needs a new copy of the variable that id defines: the
// statement can run again, and a closure or a pointer keeps the variable.
func (s *stmtLowerer) needsOwnCopy(id *ast.Ident) bool {
	o := s.l.info.Defs[id]
	return s.mayRepeat() && o != nil && id.Name != "_" && s.captured[o]
}

func (s *stmtLowerer) assignStmt(x *ast.AssignStmt) []ast.Stmt {
	switch {
	case x.Tok == token.DEFINE:
		return s.defineStmt(x)
	case x.Tok != token.ASSIGN: // an operation such as +=
		pre := s.callInTargetFirst(x)
		if callsFuncLit(x.Rhs[0]) { // yaegi would read the target before the call
			x.Rhs[0] = s.evaluateNow(&pre, x.Rhs[0])
		}
		return append(pre, x)
	case len(x.Lhs) == 1:
		return append(s.callInTargetFirst(x), s.assignThroughTemps(x)...)
	case len(x.Rhs) == 1:
		return append(s.fixTargets(x), s.assignThroughTemps(x)...)
	case s.isPlainAssignment(x):
		return []ast.Stmt{x}
	}
	return s.assignOneByOne(x)
}

// defineStmt gives each iteration new copies of the captured variables in a loop body. In yaegi,
// only a simple definition (x := y) creates one.
func (s *stmtLowerer) defineStmt(x *ast.AssignStmt) []ast.Stmt {
	if list := s.l.assignSpread(x); list != nil {
		return list
	}
	if slices.ContainsFunc(x.Lhs, s.isRedeclared) {
		return s.redeclare(x)
	}
	before := s.evaluateFirst(x.Rhs)
	var after []ast.Stmt
	for i, lhs := range x.Lhs {
		id, ok := lhs.(*ast.Ident)
		// A new variable that needs its own copy, or that receives from a channel, is defined from
		// a temporary after the statement.
		if !ok || id.Name == "_" || s.l.info.Defs[id] == nil || !s.needsOwnCopy(id) && !receivesFromChan(x.Rhs) {
			continue
		}
		t := s.l.newTemp(id.Pos())
		after = append(after, define(copyIdent(id), copyIdent(t)))
		x.Lhs[i] = t
	}
	return append(append(before, x), after...)
}

// isRedeclared reports whether the left side of a definition names a variable that exists already.
func (s *stmtLowerer) isRedeclared(x ast.Expr) bool { return s.l.info.Uses[x.(*ast.Ident)] != nil }

// redeclare replaces a definition by one statement for each variable. Yaegi would make a second
// variable for one that exists already, such as a named result.
func (s *stmtLowerer) redeclare(x *ast.AssignStmt) (list []ast.Stmt) {
	values := x.Rhs
	if len(values) == 1 {
		all := &ast.AssignStmt{TokPos: x.TokPos, Tok: token.DEFINE, Rhs: x.Rhs}
		list, values = []ast.Stmt{all}, nil
		for _, lhs := range x.Lhs {
			t := s.l.newTemp(lhs.Pos())
			all.Lhs, values = append(all.Lhs, t), append(values, copyIdent(t))
		}
	} else {
		list = s.evaluateValues(values)
	}
	for i, lhs := range x.Lhs {
		switch {
		case allBlank(x.Lhs[i : i+1]): // nothing to assign
		case s.isRedeclared(lhs):
			list = append(list, assign(lhs, values[i]))
		default:
			list = append(list, define(lhs.(*ast.Ident), values[i]))
		}
	}
	return list
}

func (s *stmtLowerer) declStmt(x *ast.DeclStmt) []ast.Stmt {
	g := x.Decl.(*ast.GenDecl)
	switch g.Tok {
	case token.CONST:
		return nil // constants have been replaced by their values
	case token.TYPE:
		return append([]ast.Stmt{x}, s.l.localFirstUses(g)...)
	}
	var list []ast.Stmt
	for _, spec := range g.Specs {
		list = append(list, s.varSpec(spec.(*ast.ValueSpec))...)
	}
	return list
}

// varSpec returns the statements for one line of a declaration of variables.
func (s *stmtLowerer) varSpec(vs *ast.ValueSpec) []ast.Stmt {
	var after, before []ast.Stmt
	switch {
	case vs.Type == nil:
		before = s.evaluateFirst(vs.Values)
	case len(vs.Names) > 1 && len(vs.Values) == 1:
		before = s.separateValues(vs)
	case s.skipsValues(vs.Values):
		for i, v := range vs.Values {
			t := s.l.newTemp(v.Pos())
			before = append(before, declareVars(&ast.ValueSpec{Names: []*ast.Ident{t}, Type: gosrc.CopyTree(vs.Type, nil), Values: []ast.Expr{v}}))
			vs.Values[i] = copyIdent(t)
		}
	}
	for i, id := range vs.Names {
		if id.Name == "_" && len(vs.Values) == 0 { // yaegi would take the blank for a value
			vs.Names[i] = s.l.newTemp(id.Pos())
		}
		if !s.needsOwnCopy(id) && (id.Name == "_" || !receivesFromChan(vs.Values)) {
			continue
		}
		t := s.l.newTemp(id.Pos())
		after = append(after, define(copyIdent(id), copyIdent(t)))
		vs.Names[i] = t
	}
	return append(append(before, declareVars(vs)), after...)
}

func declareVars(vs *ast.ValueSpec) ast.Stmt {
	return &ast.DeclStmt{Decl: &ast.GenDecl{TokPos: vs.Pos(), Tok: token.VAR, Specs: []ast.Spec{vs}}}
}

// skipsValues reports whether yaegi would skip some values of a definition. It stores a call's
// result, a composite literal or a received value directly, and then drops the whole statement.
func (s *stmtLowerer) skipsValues(values []ast.Expr) bool {
	storesDirectly := slices.ContainsFunc(values, s.isFuncCall) || slices.ContainsFunc(values, isLitOrDereference) || receivesFromChan(values)
	return len(values) > 1 && storesDirectly
}

// evaluateFirst evaluates the values of a definition with several variables in separate statements
// if yaegi would skip some of them.
func (s *stmtLowerer) evaluateFirst(values []ast.Expr) []ast.Stmt {
	if !s.skipsValues(values) {
		return nil
	}
	var before []ast.Stmt
	for i, v := range values {
		if tv := s.l.info.Types[v]; tv.Value != nil || tv.IsNil() || s.isFoldedConstant(v) {
			continue
		}
		if _, lit := v.(*ast.BasicLit); lit {
			continue
		}
		t := s.l.newTemp(v.Pos())
		before = append(before, define(t, v))
		values[i] = copyIdent(t)
	}
	return before
}

// receivesFromChan reports whether a definition receives a value from a channel. In yaegi, the new
// variable could not be modified.
func receivesFromChan(values []ast.Expr) bool {
	return slices.ContainsFunc(values, func(x ast.Expr) bool {
		u, ok := ast.Unparen(x).(*ast.UnaryExpr)
		return ok && u.Op == token.ARROW
	})
}

func callsFuncLit(x ast.Expr) bool {
	found := false
	ast.Inspect(x, func(n ast.Node) bool {
		if c, ok := n.(*ast.CallExpr); ok {
			_, lit := ast.Unparen(c.Fun).(*ast.FuncLit)
			found = found || lit
		}
		return !found
	})
	return found
}

// assignThroughTemps stores some values in new variables before it assigns them, such as results of
// calls and received values. Yaegi writes such a value directly into the variable. That can be too
// early, so that the called function already sees its own result, or it can replace the variable,
// so that pointers to it become stale. The assignment has one expression on its right side.
func (s *stmtLowerer) assignThroughTemps(x *ast.AssignStmt) (list []ast.Stmt) {
	if spread := s.l.assignSpread(x); spread != nil {
		return spread
	}
	if allBlank(x.Lhs) {
		_, isCall := ast.Unparen(x.Rhs[0]).(*ast.CallExpr)
		switch {
		case isCall: // "_ = f()" stays
		case len(x.Lhs) == 2: // "_, _ = m[k]" becomes "t, _ := m[k]"
			x.Lhs[0], x.Tok = s.l.newTemp(x.Pos()), token.DEFINE
		case isOperation(x.Rhs[0]): // yaegi would compute it in the blank
			x.Rhs[0] = s.evaluateNow(&list, x.Rhs[0])
		case gosrc.MayHaveEffects(x.Rhs[0]): // Go evaluates a value even if it is assigned to _, so a nil pointer must still panic
			x.Rhs[0] = s.evaluateNow(&list, x.Rhs[0])
		}
		return append(list, x)
	}
	if !s.needsTemps(x) {
		return []ast.Stmt{x}
	}
	temps := make([]ast.Expr, len(x.Lhs))
	var after []ast.Stmt
	for i, lhs := range x.Lhs {
		if id, ok := lhs.(*ast.Ident); ok && id.Name == "_" {
			temps[i] = lhs
			continue
		}
		t := s.l.newTemp(lhs.Pos())
		temps[i] = t
		after = append(after, assign(lhs, copyIdent(t)))
	}
	y := *x
	y.Lhs, y.Tok = temps, token.DEFINE
	return append(append(list, &y), after...)
}

// evaluateValues replaces the values that can change by new variables, and returns their
// definitions.
func (s *stmtLowerer) evaluateValues(values []ast.Expr) (pre []ast.Stmt) {
	for i, r := range values {
		if !s.l.isConstant(r) && s.l.declaredFunc(r) == nil {
			values[i] = s.evaluateNow(&pre, r)
		}
	}
	return pre
}

func (s *stmtLowerer) isNil(x ast.Expr) bool { return s.l.info.Types[x].IsNil() }

// needsTemps reports whether an assignment with one value must use new variables.
func (s *stmtLowerer) needsTemps(x *ast.AssignStmt) bool {
	if len(x.Lhs) > 1 || isOperationToInterface(x.Rhs[0], s.l.typeOf(x.Lhs[0])) {
		return true
	}
	switch r := ast.Unparen(x.Rhs[0]).(type) {
	case *ast.StarExpr:
		_, index := ast.Unparen(x.Lhs[0]).(*ast.IndexExpr)
		return index
	case *ast.CallExpr:
		tv := s.l.info.Types[r.Fun]
		if tv.IsType() || tv.IsBuiltin() {
			return false
		}
		if s.mayHaveDeferred() || s.l.mayNameResult(r) {
			return true
		}
	case *ast.UnaryExpr:
		return r.Op == token.ARROW
	case *ast.CompositeLit, *ast.FuncLit:
		return true
	case *ast.TypeAssertExpr:
		return types.IsInterface(s.l.typeOf(r))
	default:
		return false
	}
	// Only a call gets here. It needs a temporary if the callee could see the target: anything but
	// a local variable that nothing captures.
	id, ok := x.Lhs[0].(*ast.Ident)
	if !ok {
		return true
	}
	v, ok := s.l.info.Uses[id].(*types.Var)
	return !ok || s.captured[v] || v.Parent() == s.l.pkg.Scope()
}

// mayNameResult reports whether the called function can have a named result. In yaegi, such a
// result shares its memory with the target of the assignment, even after the call.
func (l *lowerer) mayNameResult(call *ast.CallExpr) bool {
	f := l.namedFunc(call.Fun)
	if f == nil {
		return l.info.Types[call.Fun].IsValue() // generated functions keep no pointers
	}
	receiver := f.Signature().Recv()
	isDynamic := receiver != nil && types.IsInterface(receiver.Type())
	return f.Pkg() == l.pkg && (isDynamic || f.Signature().Results().At(0).Name() != "")
}

// isLitOrDereference reports whether an expression creates a composite value or reads one through a
// pointer.
func isLitOrDereference(x ast.Expr) bool {
	switch ast.Unparen(x).(type) {
	case *ast.CompositeLit, *ast.StarExpr:
		return true
	}
	return false
}

// containsCall reports whether an expression contains a call.
func containsCall(x ast.Expr) bool {
	found := false
	ast.Inspect(x, func(n ast.Node) bool {
		_, call := n.(*ast.CallExpr)
		found = found || call
		return !found
	})
	return found
}

// isFuncCall reports whether an expression calls a function. Conversions do not count.
func (s *stmtLowerer) isFuncCall(x ast.Expr) bool {
	c, ok := ast.Unparen(x).(*ast.CallExpr)
	return ok && !s.isFoldedConstant(c) && !s.l.info.Types[c.Fun].IsType()
}

// isFoldedConstant reports whether an argument is a constant that foldConstant has replaced by a
// converted literal.
func (s *stmtLowerer) isFoldedConstant(a ast.Expr) bool {
	// l.types has the types of generated expressions only.
	if s.l.types[a] == nil {
		return false
	}
	c, ok := a.(*ast.CallExpr)
	if !ok || len(c.Args) != 1 {
		return false
	}
	_, lit := c.Args[0].(*ast.BasicLit)
	return lit
}

func allBlank(list []ast.Expr) bool {
	for _, x := range list {
		if id, ok := x.(*ast.Ident); !ok || id.Name != "_" {
			return false
		}
	}
	return true
}
