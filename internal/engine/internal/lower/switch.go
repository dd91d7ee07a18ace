package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// This file rewrites switches and type switches in which yaegi would choose the wrong clause. A
// switch becomes a switch without a value, whose cases are comparisons. A type switch becomes a
// switch on the number of its clause. The field Tag of ast.SwitchStmt is the value of the switch,
// and has nothing to do with the tag of a type.

// switchStmt lowers a switch, and replaces its value by comparisons where yaegi would find no
// match.
func (s *stmtLowerer) switchStmt(stmt *ast.SwitchStmt) []ast.Stmt {
	s.lowerFuncLits(stmt.Tag)
	s.lowerClauses(stmt.Body)
	if id, ok := stmt.Tag.(*ast.Ident); ok && id.Name == "true" && s.l.typeOf(id) == types.Typ[types.Bool] {
		stmt.Tag = nil // "switch true" needs no value
	}
	if stmt.Tag == nil {
		for _, clause := range stmt.Body.List {
			s.lowerConditions(clause.(*ast.CaseClause))
		}
		return s.liftInit(&stmt.Init, stmt)
	}
	valueType := s.l.typeOf(stmt.Tag)
	compares := valueType != nil && (s.needsComparisons(valueType) || s.l.skipsOperands[stmt])
	if !compares {
		return s.liftInit(&stmt.Init, stmt)
	}

	// "switch x { case a, b: }" becomes "value := x; switch { case value == a || value == b: }".
	value := s.l.newTemp(stmt.Tag.Pos())
	for _, clause := range stmt.Body.List {
		clause := clause.(*ast.CaseClause)
		for i, x := range clause.List {
			clause.List[i] = s.compareWithCase(value, valueType, x)
		}
		joinConditions(clause)
	}
	var pre []ast.Stmt
	if stmt.Init != nil {
		pre = s.stmt(stmt.Init)
	}
	pre = append(pre, define(value, stmt.Tag))
	stmt.Init, stmt.Tag = nil, nil
	return blockWith(pre, stmt)
}

// lowerConditions leaves one boolean condition in a case of a switch without a value.
func (s *stmtLowerer) lowerConditions(clause *ast.CaseClause) {
	for i, x := range clause.List {
		if types.IsInterface(s.l.typeOf(x)) { // Go compares it with true
			pos := x.Pos()
			clause.List[i] = &ast.BinaryExpr{X: x, OpPos: pos, Op: token.EQL, Y: callFunc("any", ident("true", pos), pos)}
		}
	}
	joinConditions(clause)
}

// joinConditions joins the conditions of a case with ||, because yaegi evaluates only the first.
func joinConditions(clause *ast.CaseClause) {
	if len(clause.List) < 2 {
		return
	}
	joined := clause.List[0]
	for _, x := range clause.List[1:] {
		joined = &ast.BinaryExpr{X: joined, OpPos: x.Pos(), Op: token.LOR, Y: x}
	}
	clause.List = []ast.Expr{joined}
}

// compareWithCase returns the lowered comparison "value == x" for the expression x of a case.
func (s *stmtLowerer) compareWithCase(value *ast.Ident, valueType types.Type, x ast.Expr) ast.Expr {
	caseType := s.l.typeOf(x)
	isConcrete := caseType != nil && !types.IsInterface(caseType) && caseType != types.Typ[types.UntypedNil]
	if types.IsInterface(valueType) && isConcrete {
		x = callFunc("any", x, x.Pos())
		s.l.setType(x, anyType)
	}
	if _, isLiteral := x.(*ast.CompositeLit); isLiteral {
		x = &ast.ParenExpr{Lparen: x.Pos(), X: x, Rparen: x.End()}
		s.l.setType(x, caseType)
	}
	left := copyIdent(value)
	s.l.setType(left, valueType)
	comparison := &ast.BinaryExpr{X: left, OpPos: x.Pos(), Op: token.EQL, Y: x}
	s.l.compareParts(comparison)
	s.l.unifyOperandTypes(comparison)
	s.l.compareBoxes(comparison)
	return comparison
}

// needsComparisons reports whether a switch on a value of type t must become a series of
// comparisons. Yaegi matches only strings, and integers that fit in 63 bits.
func (s *stmtLowerer) needsComparisons(t types.Type) bool {
	b, ok := t.Underlying().(*types.Basic)
	if !ok || b.Info()&(types.IsInteger|types.IsString) == 0 {
		return true
	}
	return b.Kind() == types.Uint64 || b.Kind() == types.Uint || b.Kind() == types.Uintptr
}

// skipsOperand reports whether yaegi would use an operand of a switch without computing it: the
// value after an init statement, or a later value of a case. It would also read the value again
// after a call in a case has changed it. skipsOperand must see the constants before foldConstant
// does.
func (l *lowerer) skipsOperand(stmt *ast.SwitchStmt) bool {
	isComputed := func(e ast.Expr) bool {
		_, isName := e.(*ast.Ident)
		return !isName && l.info.Types[e].Value == nil
	}
	mayChangeValue := func(e ast.Expr) bool { return isComputed(e) && containsCall(e) }
	if stmt.Init != nil && isComputed(stmt.Tag) {
		return true
	}
	return slices.ContainsFunc(stmt.Body.List, func(c ast.Stmt) bool {
		list := c.(*ast.CaseClause).List
		computesLater := len(list) > 1 && slices.ContainsFunc(list[1:], isComputed)
		return computesLater || slices.ContainsFunc(list, mayChangeValue)
	})
}

// typeSwitch lowers a type switch. If the type switch can stay, only its variable needs
// corrections.
func (s *stmtLowerer) typeSwitch(stmt *ast.TypeSwitchStmt) []ast.Stmt {
	if list := s.replaceTypeSwitch(stmt); list != nil {
		return list
	}
	if guard, ok := stmt.Assign.(*ast.AssignStmt); ok {
		for _, clause := range stmt.Body.List {
			clause := clause.(*ast.CaseClause)
			variable := s.l.info.Implicits[clause]
			// A closure or a pointer keeps the clause's variable, so each iteration needs a new
			// copy.
			if variable != nil && s.mayRepeat() && s.captured[variable] {
				id := guard.Lhs[0].(*ast.Ident)
				temp := s.l.newTemp(id.Pos())
				// The body becomes "temp := v; { v := temp; body }".
				body := append([]ast.Stmt{define(copyIdent(id), copyIdent(temp))}, clause.Body...)
				block := &ast.BlockStmt{Lbrace: clause.Pos(), List: body, Rbrace: clause.End()}
				clause.Body = []ast.Stmt{define(temp, copyIdent(id)), block}
			}
		}
	}
	s.lowerClauses(stmt.Body)
	if guard, ok := stmt.Assign.(*ast.AssignStmt); ok && s.mayRepeat() {
		return s.bindWholeValue(stmt, guard)
	}
	return s.liftInit(&stmt.Init, stmt)
}

// bindWholeValue defines the variable of a type switch again in each clause where it can be nil.
// Yaegi would leave the last value that was not nil.
func (s *stmtLowerer) bindWholeValue(stmt *ast.TypeSwitchStmt, guard *ast.AssignStmt) []ast.Stmt {
	var pre []ast.Stmt
	if stmt.Init != nil {
		pre = s.stmt(stmt.Init)
		stmt.Init = nil
	}
	assertion := ast.Unparen(guard.Rhs[0]).(*ast.TypeAssertExpr)
	whole := s.l.newTemp(stmt.Pos())
	pre = append(pre, define(whole, assertion.X))
	assertion.X = copyIdent(whole)
	for _, c := range stmt.Body.List {
		c := c.(*ast.CaseClause)
		if len(c.List) != 1 || s.isNil(c.List[0]) {
			c.Body = slices.Insert(c.Body, 0, define(copyIdent(guard.Lhs[0].(*ast.Ident)), copyIdent(whole)))
		}
	}
	return blockWith(pre, stmt)
}

// replaceTypeSwitch replaces a type switch in which yaegi could choose the wrong case, and
// otherwise returns nil. A generated function finds the number of the clause by assertions, which
// yaegi gets right more often, and an ordinary switch selects the clause:
//
//	operand := x; number := which(operand); switch number { case 0: v := operand.(T); … }
func (s *stmtLowerer) replaceTypeSwitch(stmt *ast.TypeSwitchStmt) []ast.Stmt {
	variable, assertion := splitTypeSwitch(stmt)
	value := assertion.X
	from := s.l.typeOf(value)
	hasDoubtfulCase := false // whether a case has an interface or a type of the cell
	mentioned := []types.Type{from}
	for _, x := range caseTypes(stmt) {
		t := s.l.typeOf(x)
		if s.l.isCellInterface(t) || isEmptyInterface(t) || s.l.needsTag(t) || s.l.assertsToStandard(from, t) {
			hasDoubtfulCase = true
		}
		if !s.isNil(x) {
			mentioned = append(mentioned, t)
		}
	}
	if !hasDoubtfulCase && s.yaegiFindsCase(stmt, from) {
		return nil
	}

	pos := stmt.Pos()
	var pre []ast.Stmt
	if stmt.Init != nil {
		pre = s.stmt(stmt.Init)
	}
	var original ast.Expr // the operand in its original type
	// Yaegi takes some assertions from a standard interface for impossible, so the host moves the
	// value into an empty interface.
	if s.l.isStandardInterface(from) {
		temp := s.l.newTemp(pos)
		pre = append(pre, define(temp, value))
		original = copyIdent(temp)
		value = callFunc(s.l.hostOperandFunc("Any"), copyIdent(temp), pos)
		from = anyType
	}
	operand, number := s.l.newTemp(pos), s.l.newTemp(pos)
	if original == nil {
		original = copyIdent(operand)
	}

	body := &ast.BlockStmt{Lbrace: stmt.Body.Lbrace, Rbrace: stmt.Body.Rbrace}
	finder := caseFinder{l: s.l, from: from}
	for i, clause := range stmt.Body.List {
		clause := clause.(*ast.CaseClause)
		numbered := &ast.CaseClause{Case: clause.Case, Colon: clause.Colon, Body: s.stmtList(clause.Body)}
		if variable != nil && s.l.info.Implicits[clause] != nil {
			temp := s.l.newTemp(clause.Pos())
			typed := s.clauseValue(clause, copyIdent(operand), original, from)
			numbered.Body = append([]ast.Stmt{define(temp, typed), define(copyIdent(variable), copyIdent(temp))}, numbered.Body...)
		}
		if clause.List != nil { // not the default clause
			numbered.List = []ast.Expr{intLiteral(i, clause.Pos())}
			finder.addCase(i, clause.List)
		}
		body.List = append(body.List, numbered)
	}
	findNumber := callFunc(finder.function(mentioned), copyIdent(operand), pos)
	pre = append(pre, define(operand, value), define(number, findNumber))
	return blockWith(pre, &ast.SwitchStmt{Switch: stmt.Switch, Tag: copyIdent(number), Body: body})
}

// yaegiFindsCase reports whether yaegi is right about a type switch without types of the cell. It
// misses nil in an interface with methods. Without a variable, it misses most composite types.
// Without a case, it skips the value.
func (s *stmtLowerer) yaegiFindsCase(stmt *ast.TypeSwitchStmt, from types.Type) bool {
	_, hasVariable := stmt.Assign.(*ast.AssignStmt)
	isMissed := func(e ast.Expr) bool {
		if s.isNil(e) {
			return !isEmptyInterface(from)
		}
		_, isBasic := types.Unalias(s.l.typeOf(e)).(*types.Basic)
		return !hasVariable && !isBasic
	}
	cases := caseTypes(stmt)
	return cases != nil && !slices.ContainsFunc(cases, isMissed)
}

// clauseValue returns the value that the variable of a type switch has in a clause. A clause with
// one type asserts the value to that type. Any other clause gets the operand in its original type.
func (s *stmtLowerer) clauseValue(clause *ast.CaseClause, value, original ast.Expr, from types.Type) ast.Expr {
	if len(clause.List) != 1 || s.l.info.Types[clause.List[0]].IsNil() {
		return original
	}
	t := s.l.typeOf(clause.List[0])
	if isEmptyInterface(t) {
		return callFunc(s.l.identityFunc(t), s.l.convertGenerated(value, from, t), clause.Pos())
	}
	if s.l.isCellInterface(t) || s.l.assertsToStandard(from, t) {
		fn, _ := s.l.assertFunc(assertOrPanic, from, t, clause.Pos())
		return callFunc(fn, value, clause.Pos())
	}
	if s.l.needsTag(t) {
		value = callFunc(s.l.tagFilterFunc(t, nil), value, clause.Pos())
	}
	return &ast.TypeAssertExpr{X: value, Lparen: clause.Pos(), Type: gosrc.CopyTree(clause.List[0], nil), Rparen: clause.Pos()}
}

// caseFinder generates the function that finds the case of a type switch.
type caseFinder struct {
	l       *lowerer
	from    types.Type      // type of the operand, which generated code calls __x
	tests   strings.Builder // code for the cases, in their order
	nilCase string          // code for a nil value
}

// addCase adds a test for each type in the list of a clause. A test that succeeds returns the index
// of the clause.
func (f *caseFinder) addCase(index int, list []ast.Expr) {
	for _, typeExpr := range list {
		t := f.l.typeOf(typeExpr)
		okName := fmt.Sprintf("__ok%d", f.tests.Len()) // the length of the code so far makes the name unique
		switch {
		case f.l.info.Types[typeExpr].IsNil():
			f.nilCase = fmt.Sprintf("\tif __x == nil { return %d }\n", index)
		case isEmptyInterface(t):
			fmt.Fprintf(&f.tests, "\tif __x != nil { return %d }\n", index)
		case f.l.isCellInterface(t) || f.l.assertsToStandard(f.from, t):
			fn, _ := f.l.assertFunc(assertCommaOK, f.from, t, typeExpr.Pos())
			fmt.Fprintf(&f.tests, "\t_, %[1]s := %[2]s(__x)\n\tif %[1]s { return %[3]d }\n", okName, fn, index)
		case f.l.needsTag(t):
			fmt.Fprintf(&f.tests, "\t_, %[1]s := %[2]s.(%[3]s)\n\tif %[1]s { return %[4]d }\n", okName, f.l.assertedOperand("__x", t), f.l.typeSource(t), index)
		default: // yaegi accepts each type that is assignable
			fmt.Fprintf(&f.tests, "\t%[1]sv, %[1]s := __x.(%[2]s)\n\tif %[1]s && %[3]s.SameType(__x, %[1]sv) { return %[4]d }\n", okName, f.l.typeSource(t), hostName, index)
		}
	}
}

// function generates the function, and returns its name or literal. mentioned has the types of the
// value and the cases.
func (f *caseFinder) function(mentioned []types.Type) string {
	code := fmt.Sprintf("(__x %s) int {\n%s%s\treturn -1\n}", f.l.typeSource(f.from), f.nilCase, f.tests.String())
	return f.l.generateFunc("which", code, mentioned...)
}
