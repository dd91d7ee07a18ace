package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// switchStmt replaces a switch by comparisons where yaegi would find no match. Here a tag is the
// value of the switch, as in ast.SwitchStmt, and not the tag of a type.
func (s *stmtLowerer) switchStmt(x *ast.SwitchStmt) []ast.Stmt {
	s.funcLiterals(x.Tag)
	s.lowerClauses(x.Body)
	if id, ok := x.Tag.(*ast.Ident); ok && id.Name == "true" && s.l.typeOf(id) == types.Typ[types.Bool] {
		x.Tag = nil // foldConstant has written the implicit true
	}
	if x.Tag == nil { // yaegi evaluates only the first condition of a case
		for _, c := range x.Body.List {
			c := c.(*ast.CaseClause)
			for i, e := range c.List {
				if types.IsInterface(s.l.typeOf(e)) {
					c.List[i] = &ast.BinaryExpr{X: e, OpPos: e.Pos(), Op: token.EQL, Y: callFunc("any", ident("true", e.Pos()), e.Pos())}
				}
			}
			for _, e := range c.List[min(len(c.List), 1):] {
				c.List[0] = &ast.BinaryExpr{X: c.List[0], OpPos: e.Pos(), Op: token.LOR, Y: e}
			}
			c.List = c.List[:min(len(c.List), 1)]
		}
		return s.liftInit(&x.Init, x)
	}
	t := s.l.typeOf(x.Tag)
	// skipping marks the switches for which skipsOperand is true.
	compares := t != nil && (s.needsComparisons(t) || s.l.skipping[x])
	if !compares {
		return s.liftInit(&x.Init, x)
	}
	tag := s.l.newTemp(x.Tag.Pos())
	for _, c := range x.Body.List {
		c := c.(*ast.CaseClause)
		for i, e := range c.List {
			et := s.l.typeOf(e)
			if types.IsInterface(t) && et != nil && !types.IsInterface(et) && et != types.Typ[types.UntypedNil] {
				e = callFunc("any", e, e.Pos())
				s.l.setType(e, anyType)
			}
			if _, lit := e.(*ast.CompositeLit); lit {
				e = &ast.ParenExpr{Lparen: e.Pos(), X: e, Rparen: e.End()}
				s.l.setType(e, et)
			}
			value := copyIdent(tag)
			s.l.setType(value, t)
			is := &ast.BinaryExpr{X: value, OpPos: e.Pos(), Op: token.EQL, Y: e}
			s.l.compareParts(is)
			s.l.unifyOperandTypes(is)
			s.l.compareBoxes(is)
			e = is
			if i > 0 { // yaegi evaluates only the first condition of a case
				e = &ast.BinaryExpr{X: c.List[0], OpPos: e.Pos(), Op: token.LOR, Y: e}
			}
			c.List[0] = e
		}
		c.List = c.List[:min(len(c.List), 1)]
	}
	var pre []ast.Stmt
	if x.Init != nil {
		pre = s.stmt(x.Init)
	}
	pre = append(pre, define(tag, x.Tag))
	x.Init, x.Tag = nil, nil
	return inBlock(pre, x)
}

// needsComparisons reports whether a switch on a value of type t must become a series of
// comparisons. Yaegi matches only strings, and integers that fit in 63 bits.
func (s *stmtLowerer) needsComparisons(t types.Type) bool {
	b, ok := t.Underlying().(*types.Basic)
	return !ok || b.Info()&(types.IsInteger|types.IsString) == 0 || b.Kind() == types.Uint64 || b.Kind() == types.Uint || b.Kind() == types.Uintptr
}

// skipsOperand reports whether yaegi would use an operand of a switch without computing it: the
// value after an init statement, or a later value of a case. It would also read the value again
// after a call in a case has changed it. skipsOperand must see the constants before foldConstant
// does.
func (l *lowerer) skipsOperand(x *ast.SwitchStmt) bool {
	isComputed := func(e ast.Expr) bool {
		_, isName := e.(*ast.Ident)
		return !isName && l.info.Types[e].Value == nil
	}
	mayChangeValue := func(e ast.Expr) bool { return isComputed(e) && containsCall(e) }
	if x.Init != nil && isComputed(x.Tag) {
		return true
	}
	return slices.ContainsFunc(x.Body.List, func(c ast.Stmt) bool {
		list := c.(*ast.CaseClause).List
		computesLater := len(list) > 1 && slices.ContainsFunc(list[1:], isComputed)
		return computesLater || slices.ContainsFunc(list, mayChangeValue)
	})
}

// inBlock returns a block with statements and a switch or loop, so that the variables of its init
// statement end with it.
func inBlock(pre []ast.Stmt, x ast.Stmt) []ast.Stmt {
	return []ast.Stmt{&ast.BlockStmt{Lbrace: x.Pos(), List: append(pre, x), Rbrace: x.End()}}
}

func (s *stmtLowerer) typeSwitch(x *ast.TypeSwitchStmt) []ast.Stmt {
	if list := s.lowerTypeSwitch(x); list != nil {
		return list
	}
	if a, ok := x.Assign.(*ast.AssignStmt); ok {
		for _, c := range x.Body.List {
			c := c.(*ast.CaseClause)
			o := s.l.info.Implicits[c]
			// A closure or a pointer keeps the clause's variable, so each iteration needs a new
			// copy.
			if o != nil && s.mayRepeat() && s.captured[o] {
				id := a.Lhs[0].(*ast.Ident)
				t := s.l.newTemp(id.Pos())
				c.Body = []ast.Stmt{define(t, copyIdent(id)), &ast.BlockStmt{Lbrace: c.Pos(), Rbrace: c.End(),
					List: append([]ast.Stmt{define(copyIdent(id), copyIdent(t))}, c.Body...)}}
			}
		}
	}
	s.lowerClauses(x.Body)
	if a, ok := x.Assign.(*ast.AssignStmt); ok && s.mayRepeat() {
		return s.bindWholeValue(x, a)
	}
	return s.liftInit(&x.Init, x)
}

// bindWholeValue defines the variable of a type switch again in each clause where it can be nil.
// Yaegi would leave the last value that was not nil.
func (s *stmtLowerer) bindWholeValue(x *ast.TypeSwitchStmt, guard *ast.AssignStmt) []ast.Stmt {
	var pre []ast.Stmt
	if x.Init != nil {
		pre, x.Init = s.stmt(x.Init), nil
	}
	assertion := ast.Unparen(guard.Rhs[0]).(*ast.TypeAssertExpr)
	whole := s.l.newTemp(x.Pos())
	pre = append(pre, define(whole, assertion.X))
	assertion.X = copyIdent(whole)
	for _, c := range x.Body.List {
		c := c.(*ast.CaseClause)
		if len(c.List) != 1 || s.isNil(c.List[0]) {
			c.Body = slices.Insert(c.Body, 0, define(copyIdent(guard.Lhs[0].(*ast.Ident)), copyIdent(whole)))
		}
	}
	return inBlock(pre, x)
}

// lowerTypeSwitch replaces a type switch in which yaegi could choose the wrong case. A generated
// function finds the number of the case by assertions, which yaegi gets right more often, and an
// ordinary switch selects the case. It returns nil if the type switch can stay.
func (s *stmtLowerer) lowerTypeSwitch(x *ast.TypeSwitchStmt) []ast.Stmt {
	var v *ast.Ident
	var value ast.Expr
	switch a := x.Assign.(type) {
	case *ast.AssignStmt:
		v, value = a.Lhs[0].(*ast.Ident), ast.Unparen(a.Rhs[0]).(*ast.TypeAssertExpr).X
	case *ast.ExprStmt:
		value = ast.Unparen(a.X).(*ast.TypeAssertExpr).X
	}
	from := s.l.typeOf(value)
	// own becomes true if a case has an interface or a type of the cell, about which yaegi can be
	// wrong. standard is true if the value has a standard interface type.
	own, interfaces, standard := false, false, s.l.isStandardInterface(from)
	mentioned := []types.Type{from}
	for _, c := range x.Body.List {
		for _, e := range c.(*ast.CaseClause).List {
			t := s.l.typeOf(e)
			interfaces = interfaces || s.l.isCellInterface(t) || isEmptyInterface(t)
			own = own || interfaces || s.l.needsTag(t) || s.l.assertsToStandard(from, t)
			if !s.isNil(e) {
				mentioned = append(mentioned, t)
			}
		}
	}
	if !own && s.yaegiFindsCase(x, from) {
		return nil
	}
	all := value // the operand in its original type
	var pre []ast.Stmt
	if x.Init != nil {
		pre = s.stmt(x.Init)
	}
	if standard { // yaegi takes some assertions from a standard interface for impossible
		whole := s.l.newTemp(x.Pos())
		pre = append(pre, define(whole, value))
		all, value, from = copyIdent(whole), callFunc(s.l.operandFunc("Any"), copyIdent(whole), x.Pos()), anyType
	}
	t, k := s.l.newTemp(x.Pos()), s.l.newTemp(x.Pos()) // the operand, and the number of its case
	if !standard {
		all = copyIdent(t)
	}
	out := &ast.SwitchStmt{Switch: x.Switch, Tag: copyIdent(k), Body: &ast.BlockStmt{Lbrace: x.Body.Lbrace, Rbrace: x.Body.Rbrace}}
	which := caseFinder{l: s.l, from: from}
	for i, c := range x.Body.List {
		c := c.(*ast.CaseClause)
		clause := &ast.CaseClause{Case: c.Case, Colon: c.Colon, Body: s.list(c.Body)}
		if v != nil && s.l.info.Implicits[c] != nil {
			u := s.l.newTemp(c.Pos())
			clause.Body = append([]ast.Stmt{define(u, s.clauseValue(c, copyIdent(t), all, from)), define(copyIdent(v), copyIdent(u))}, clause.Body...)
		}
		if c.List != nil {
			clause.List = []ast.Expr{&ast.BasicLit{Kind: token.INT, ValuePos: c.Pos(), Value: strconv.Itoa(i)}}
			which.addCase(i, c.List)
		}
		out.Body.List = append(out.Body.List, clause)
	}
	find := &ast.CallExpr{Fun: ident(which.function(mentioned), x.Pos()), Lparen: x.Pos(), Args: []ast.Expr{copyIdent(t)}, Rparen: x.Pos()}
	return inBlock(append(pre, define(t, value), define(k, find)), out)
}

// yaegiFindsCase reports whether yaegi is right about a type switch without types of the cell. It
// misses nil in an interface with methods. Without a variable, it misses most composite types.
// Without a case, it skips the value.
func (s *stmtLowerer) yaegiFindsCase(x *ast.TypeSwitchStmt, from types.Type) bool {
	_, hasVariable := x.Assign.(*ast.AssignStmt)
	isMissed := func(e ast.Expr) bool {
		if s.isNil(e) {
			return !isEmptyInterface(from)
		}
		_, isBasic := types.Unalias(s.l.typeOf(e)).(*types.Basic)
		return !hasVariable && !isBasic
	}
	var cases []ast.Expr
	for _, c := range x.Body.List {
		cases = append(cases, c.(*ast.CaseClause).List...)
	}
	return cases != nil && !slices.ContainsFunc(cases, isMissed)
}

// clauseValue returns the value that the variable of a type switch has in a clause. A clause with
// one type asserts the parameter value to that type. Any other clause gets the parameter all, which
// is the operand in its original type.
func (s *stmtLowerer) clauseValue(c *ast.CaseClause, value, all ast.Expr, from types.Type) ast.Expr {
	if len(c.List) != 1 || s.l.info.Types[c.List[0]].IsNil() {
		return all
	}
	t := s.l.typeOf(c.List[0])
	if isEmptyInterface(t) {
		return callFunc(s.l.identityFunc(t), s.l.converted(value, from, t), c.Pos())
	}
	if s.l.isCellInterface(t) || s.l.assertsToStandard(from, t) {
		fn, _ := s.l.assertFunc("to", from, t, c.Pos())
		return callFunc(fn, value, c.Pos())
	}
	if s.l.needsTag(t) {
		value = callFunc(s.l.onlyFunc(t, nil), value, c.Pos())
	}
	return &ast.TypeAssertExpr{X: value, Lparen: c.Pos(), Type: gosrc.CopyTree(c.List[0], nil), Rparen: c.Pos()}
}

// caseFinder generates the function that finds the case of a type switch.
type caseFinder struct {
	l       *lowerer
	from    types.Type
	tests   strings.Builder
	nilCase string // code for a nil value
}

func (w *caseFinder) addCase(i int, list []ast.Expr) {
	for _, e := range list {
		// ok is the name of a generated variable, which the length of the code makes unique.
		t, ok := w.l.typeOf(e), fmt.Sprintf("__ok%d", w.tests.Len())
		switch {
		case w.l.info.Types[e].IsNil():
			w.nilCase = fmt.Sprintf("\tif __x == nil { return %d }\n", i)
		case isEmptyInterface(t):
			fmt.Fprintf(&w.tests, "\tif __x != nil { return %d }\n", i)
		case w.l.isCellInterface(t) || w.l.assertsToStandard(w.from, t):
			fn, _ := w.l.assertFunc("is", w.from, t, e.Pos())
			fmt.Fprintf(&w.tests, "\t_, %[1]s := %[2]s(__x)\n\tif %[1]s { return %[3]d }\n", ok, fn, i)
		case w.l.needsTag(t):
			fmt.Fprintf(&w.tests, "\t_, %[1]s := %[2]s.(%[3]s)\n\tif %[1]s { return %[4]d }\n", ok, w.l.assertedOperand("__x", t), w.l.typeSource(t), i)
		default: // yaegi accepts each type that is assignable
			fmt.Fprintf(&w.tests, "\t%[1]sv, %[1]s := __x.(%[2]s)\n\tif %[1]s && %[3]s.SameType(__x, %[1]sv) { return %[4]d }\n", ok, w.l.typeSource(t), hostName, i)
		}
	}
}

// function generates the function, and returns its name or literal. mentioned has the types of the
// value and the cases.
func (w *caseFinder) function(mentioned []types.Type) string {
	code := fmt.Sprintf("(__x %s) int {\n%s%s\treturn -1\n}", w.l.typeSource(w.from), w.nilCase, w.tests.String())
	return w.l.generate("which", code, mentioned...)
}
