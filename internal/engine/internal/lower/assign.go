package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// This file rewrites assignments and declarations of variables. Its usual remedy is a temporary:
// "x = f()" becomes "t := f(); x = t", because yaegi would write the result straight into x.

// needsOwnCopy reports whether each iteration needs a new copy of the variable that id defines: the
// statement can run again, and a closure or a pointer keeps the variable.
func (s *stmtLowerer) needsOwnCopy(id *ast.Ident) bool {
	o := s.l.info.Defs[id]
	return s.mayRepeat() && o != nil && id.Name != "_" && s.captured[o]
}

// assignStmt returns the statements that replace an assignment or a definition.
func (s *stmtLowerer) assignStmt(stmt *ast.AssignStmt) []ast.Stmt {
	switch {
	case stmt.Tok == token.DEFINE:
		return s.defineStmt(stmt)
	case stmt.Tok != token.ASSIGN: // an operation such as +=
		pre := s.callInTargetFirst(stmt)
		if callsFuncLit(stmt.Rhs[0]) { // yaegi would read the target before the call
			stmt.Rhs[0] = s.evaluateToTemp(&pre, stmt.Rhs[0])
		}
		return append(pre, stmt)
	case len(stmt.Lhs) == 1:
		return append(s.callInTargetFirst(stmt), s.assignThroughTemps(stmt)...)
	case len(stmt.Rhs) == 1: // a, b = f()
		return append(s.evaluateTargets(stmt), s.assignThroughTemps(stmt)...)
	case s.isPlainAssignment(stmt):
		return []ast.Stmt{stmt}
	}
	return s.assignOneByOne(stmt)
}

// defineStmt gives each iteration new copies of the captured variables in a loop body. In yaegi,
// only a simple definition (x := y) creates one.
func (s *stmtLowerer) defineStmt(stmt *ast.AssignStmt) []ast.Stmt {
	if list := s.l.assignSpread(stmt); list != nil {
		return list
	}
	if slices.ContainsFunc(stmt.Lhs, s.isRedeclared) {
		return s.redeclare(stmt)
	}
	before := s.evaluateIfSkipped(stmt.Rhs)
	var after []ast.Stmt
	for i, lhs := range stmt.Lhs {
		id, ok := lhs.(*ast.Ident)
		isNew := ok && id.Name != "_" && s.l.info.Defs[id] != nil
		if isNew && (s.needsOwnCopy(id) || receivesFromChan(stmt.Rhs)) {
			// "v := <-c" becomes "temp := <-c; v := temp".
			temp := s.l.newTemp(id.Pos())
			after = append(after, define(copyIdent(id), copyIdent(temp)))
			stmt.Lhs[i] = temp
		}
	}
	return append(append(before, stmt), after...)
}

// isRedeclared reports whether the left side of a definition names a variable that exists already.
func (s *stmtLowerer) isRedeclared(x ast.Expr) bool { return s.l.info.Uses[x.(*ast.Ident)] != nil }

// redeclare replaces a definition by one statement for each variable. Yaegi would make a second
// variable for one that exists already, such as a named result.
func (s *stmtLowerer) redeclare(stmt *ast.AssignStmt) (list []ast.Stmt) {
	values := stmt.Rhs
	if len(values) == 1 {
		definition := &ast.AssignStmt{TokPos: stmt.TokPos, Tok: token.DEFINE, Rhs: stmt.Rhs}
		list = []ast.Stmt{definition}
		values = nil
		for _, lhs := range stmt.Lhs {
			temp := s.l.newTemp(lhs.Pos())
			definition.Lhs = append(definition.Lhs, temp)
			values = append(values, copyIdent(temp))
		}
	} else {
		list = s.evaluateValues(values)
	}
	for i, lhs := range stmt.Lhs {
		switch {
		case isBlank(lhs): // nothing to assign
		case s.isRedeclared(lhs):
			list = append(list, assign(lhs, values[i]))
		default:
			list = append(list, define(lhs.(*ast.Ident), values[i]))
		}
	}
	return list
}

func (s *stmtLowerer) declStmt(stmt *ast.DeclStmt) []ast.Stmt {
	decl := stmt.Decl.(*ast.GenDecl)
	switch decl.Tok {
	case token.CONST:
		return nil // constants have been replaced by their values
	case token.TYPE:
		return append([]ast.Stmt{stmt}, s.l.localFirstUses(decl)...)
	}
	var list []ast.Stmt
	for _, spec := range decl.Specs {
		list = append(list, s.varSpec(spec.(*ast.ValueSpec))...)
	}
	return list
}

// varSpec returns the statements for one line of a declaration of variables.
func (s *stmtLowerer) varSpec(spec *ast.ValueSpec) []ast.Stmt {
	var after, before []ast.Stmt
	switch {
	case spec.Type == nil:
		before = s.evaluateIfSkipped(spec.Values)
	case len(spec.Names) > 1 && len(spec.Values) == 1:
		before = s.separateValues(spec)
	case s.skipsValues(spec.Values): // declare a temporary of the same type for each value
		for i, v := range spec.Values {
			temp := s.l.newTemp(v.Pos())
			before = append(before, declareVars(&ast.ValueSpec{Names: []*ast.Ident{temp}, Type: gosrc.CopyTree(spec.Type, nil), Values: []ast.Expr{v}}))
			spec.Values[i] = copyIdent(temp)
		}
	}
	for i, id := range spec.Names {
		if id.Name == "_" && len(spec.Values) == 0 { // yaegi would take the blank for a value
			spec.Names[i] = s.l.newTemp(id.Pos())
		}
		// As in defineStmt, some variables are defined from a temporary after the statement.
		receives := id.Name != "_" && receivesFromChan(spec.Values)
		if !s.needsOwnCopy(id) && !receives {
			continue
		}
		temp := s.l.newTemp(id.Pos())
		after = append(after, define(copyIdent(id), copyIdent(temp)))
		spec.Names[i] = temp
	}
	return append(append(before, declareVars(spec)), after...)
}

// skipsValues reports whether yaegi would skip some values of a definition. It stores a call's
// result, a composite literal or a received value directly, and then drops the whole statement.
func (s *stmtLowerer) skipsValues(values []ast.Expr) bool {
	storesDirectly := slices.ContainsFunc(values, s.isFuncCall) || slices.ContainsFunc(values, isLitOrDereference) || receivesFromChan(values)
	return len(values) > 1 && storesDirectly
}

// evaluateIfSkipped evaluates the values of a definition with several variables in separate
// statements if yaegi would skip some of them.
func (s *stmtLowerer) evaluateIfSkipped(values []ast.Expr) []ast.Stmt {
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
		temp := s.l.newTemp(v.Pos())
		before = append(before, define(temp, v))
		values[i] = copyIdent(temp)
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
func (s *stmtLowerer) assignThroughTemps(stmt *ast.AssignStmt) []ast.Stmt {
	if spread := s.l.assignSpread(stmt); spread != nil {
		return spread
	}
	if allBlank(stmt.Lhs) {
		return s.assignToBlanks(stmt)
	}
	if !s.needsTemps(stmt) {
		return []ast.Stmt{stmt}
	}
	temps := make([]ast.Expr, len(stmt.Lhs))
	var after []ast.Stmt
	for i, lhs := range stmt.Lhs {
		if isBlank(lhs) {
			temps[i] = lhs
			continue
		}
		temp := s.l.newTemp(lhs.Pos())
		temps[i] = temp
		after = append(after, assign(lhs, copyIdent(temp)))
	}
	definition := *stmt
	definition.Lhs, definition.Tok = temps, token.DEFINE
	return append([]ast.Stmt{&definition}, after...)
}

// assignToBlanks lowers an assignment of one expression whose targets are all blank.
func (s *stmtLowerer) assignToBlanks(stmt *ast.AssignStmt) (list []ast.Stmt) {
	value := stmt.Rhs[0]
	if _, isCall := ast.Unparen(value).(*ast.CallExpr); isCall {
		return []ast.Stmt{stmt}
	}
	if len(stmt.Lhs) == 2 { // "_, _ = m[k]" becomes "t, _ := m[k]"
		stmt.Lhs[0] = s.l.newTemp(stmt.Pos())
		stmt.Tok = token.DEFINE
		return []ast.Stmt{stmt}
	}
	// Yaegi would compute an operation in the blank. And Go evaluates even a discarded value, so a
	// nil pointer must still panic.
	if isOperation(value) || gosrc.MayHaveEffects(value) {
		stmt.Rhs[0] = s.evaluateToTemp(&list, value)
	}
	return append(list, stmt)
}

// evaluateToTemp appends "temp := x" to pre, the statements that precede the current statement, and
// returns the temporary. It returns an untyped nil as it is.
func (s *stmtLowerer) evaluateToTemp(pre *[]ast.Stmt, x ast.Expr) ast.Expr {
	if s.l.info.Types[x].IsNil() {
		return x
	}
	t := s.l.newTemp(x.Pos())
	*pre = append(*pre, define(t, x))
	return copyIdent(t)
}

// evaluateValues replaces the values that can change by new variables, and returns their
// definitions.
func (s *stmtLowerer) evaluateValues(values []ast.Expr) (pre []ast.Stmt) {
	for i, value := range values {
		if !s.l.isConstant(value) && s.l.declaredFunc(value) == nil {
			values[i] = s.evaluateToTemp(&pre, value)
		}
	}
	return pre
}

func (s *stmtLowerer) isNil(x ast.Expr) bool { return s.l.info.Types[x].IsNil() }

// needsTemps reports whether an assignment with one value must use new variables, because yaegi
// would write that value directly into the target (see assignThroughTemps).
func (s *stmtLowerer) needsTemps(stmt *ast.AssignStmt) bool {
	if len(stmt.Lhs) > 1 || isOperationToInterface(stmt.Rhs[0], s.l.typeOf(stmt.Lhs[0])) {
		return true
	}
	switch value := ast.Unparen(stmt.Rhs[0]).(type) {
	case *ast.StarExpr:
		_, toElement := ast.Unparen(stmt.Lhs[0]).(*ast.IndexExpr)
		return toElement
	case *ast.CallExpr:
		tv := s.l.info.Types[value.Fun]
		if tv.IsType() || tv.IsBuiltin() {
			return false
		}
		return s.mayHaveDeferred() || s.l.mayNameResult(value) || s.calleeMaySee(stmt.Lhs[0])
	case *ast.UnaryExpr:
		return value.Op == token.ARROW
	case *ast.CompositeLit, *ast.FuncLit:
		return true
	case *ast.TypeAssertExpr:
		return types.IsInterface(s.l.typeOf(value))
	}
	return false
}

// calleeMaySee reports whether a called function could see the target of an assignment, which is
// true for anything but a local variable that nothing captures.
func (s *stmtLowerer) calleeMaySee(target ast.Expr) bool {
	id, ok := target.(*ast.Ident)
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
	// Only an expression that the lowering has generated can be a folded constant.
	if s.l.generatedTypes[a] == nil {
		return false
	}
	c, ok := a.(*ast.CallExpr)
	if !ok || len(c.Args) != 1 {
		return false
	}
	_, lit := c.Args[0].(*ast.BasicLit)
	return lit
}
