package gobuild

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// A new value of Shipped changes the meaning of stored orders. A new value of Fee is meant to apply
// from now on, and numStates grows with each appended state. The declarations alone do not tell these
// apart: a new line above a last constant is harmless for numStates, and wrong for Shipped. So this
// file also looks at what the code does with each constant.

// constantUse is a set of the ways in which the code uses a constant.
type constantUse int

const (
	asTest  constantUse = 1 << iota // s == C, case C, m[C], flags&C
	asRank                          // s >= C
	asValue                         // s = C, return C, f(C)
	asSize                          // [C]T, make([]T, C), range C, n % C
	asEnd                           // for …; s < C; …
)

// visit records the uses of constants, and the types with which the code computes.
func (f *constantFinder) visit(n ast.Node, stack []ast.Node) bool {
	switch n := n.(type) {
	case *ast.Ident:
		if m := f.members[f.Uses[n]]; m != nil {
			f.recordUse(m, n, stack)
		}
	case *ast.BinaryExpr:
		if f.Types[n].Value == nil {
			f.recordOperation(n.Op, n.X, n.Y)
		}
	case *ast.AssignStmt:
		f.recordOperation(n.Tok, slices.Concat(n.Lhs, n.Rhs)...)
	}
	return true
}

var arithmetic = []token.Token{token.ADD, token.SUB, token.MUL, token.QUO, token.ADD_ASSIGN, token.SUB_ASSIGN, token.MUL_ASSIGN, token.QUO_ASSIGN}

func (f *constantFinder) recordOperation(op token.Token, operands ...ast.Expr) {
	if !slices.Contains(arithmetic, op) {
		return
	}
	for _, operand := range operands {
		named, isNamed := types.Unalias(f.TypeOf(f.withoutConversions(operand))).(*types.Named)
		if isNamed && f.byType[named.String()] != nil && !isString(named) {
			f.byType[named.String()].computes = true
		}
	}
}

func isString(t types.Type) bool {
	basic, isBasic := t.Underlying().(*types.Basic)
	return isBasic && basic.Info()&types.IsString != 0
}

// recordUse records one mention of a constant. stack has the nodes around it.
func (f *constantFinder) recordUse(m *member, e ast.Expr, stack []ast.Node) {
	for f.passesOn(stack[len(stack)-1]) {
		e, stack = stack[len(stack)-1].(ast.Expr), stack[:len(stack)-1]
	}
	use, partner := useOf(e, stack)
	if t := f.TypeOf(e); use == asValue && m.list.typeName != "" && t != nil && !types.Identical(t, m.Type()) {
		use = 0 // as in return int(numStates)
	}
	m.uses |= use
	field, isField := f.fieldIn(partner)
	if isField && m.list.typeName == "" && !slices.Contains(m.list.fields, field) {
		m.list.fields = append(m.list.fields, field)
	}
}

// passesOn reports whether a node only wraps the constant in it, as in (shop.Read | Write) or int(Paid).
func (f *constantFinder) passesOn(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.ParenExpr, *ast.SelectorExpr:
		return true
	case *ast.BinaryExpr:
		return n.Op == token.OR && f.Types[n].Value != nil
	case *ast.CallExpr:
		return f.Types[n.Fun].IsType()
	}
	return false
}

// useOf returns the use of an expression, and the expression that gets it or is compared with it. That can be nil.
func useOf(e ast.Expr, stack []ast.Node) (use constantUse, partner ast.Expr) {
	switch parent := stack[len(stack)-1].(type) {
	case *ast.BinaryExpr:
		return useAsOperand(e, parent, stack[len(stack)-2])
	case *ast.CaseClause:
		const switchDepth = 3 // the clause, its block and the statement
		if s, hasTag := stack[len(stack)-switchDepth].(*ast.SwitchStmt); hasTag {
			return asTest, s.Tag
		}
	case *ast.IndexExpr:
		return asTest, parent.X
	case *ast.KeyValueExpr:
		if parent.Key == e {
			return asTest, nil
		}
		return asValue, parent.Key
	case *ast.AssignStmt:
		return asValue, parent.Lhs[min(max(slices.Index(parent.Rhs, e), 0), len(parent.Lhs)-1)]
	case *ast.CallExpr:
		switch name := nameCalledBy(parent); {
		case name == "make":
			return asSize, nil
		case name == "append", name == "Contains" && len(parent.Args) > 0:
			return asValue, parent.Args[0]
		}
		return asValue, nil
	case *ast.ReturnStmt, *ast.CompositeLit:
		return asValue, nil
	case *ast.ArrayType, *ast.RangeStmt:
		return asSize, nil
	}
	return 0, nil
}

// useAsOperand is useOf for an operand. outer is the node around the operation.
func useAsOperand(e ast.Expr, operation *ast.BinaryExpr, outer ast.Node) (use constantUse, partner ast.Expr) {
	isRight := operation.Y == e
	partner = operation.Y
	if isRight {
		partner = operation.X
	}
	_, isInLoop := outer.(*ast.ForStmt)
	switch operation.Op {
	case token.EQL, token.NEQ, token.AND, token.AND_NOT, token.OR:
		return asTest, partner
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		if isInLoop && isRight && operation.Op == token.LSS {
			return asEnd, nil
		}
		return asRank, partner
	case token.REM:
		return asSize, nil
	default:
		return 0, nil
	}
}

// isEnumeration reports whether the constants of a type are labels, although they may lack iota.
func (l *constantList) isEnumeration() bool {
	const fewestRanks = 3 // two constants can be a minimum and a maximum
	var uses constantUse
	var numbers []int64
	own := slices.DeleteFunc(slices.Clone(l.members), func(m *member) bool { return m.isDerived && !m.hasIota })
	for _, m := range own {
		uses |= m.uses
		if n, isInteger := constant.Int64Val(constant.ToInt(m.Val())); isInteger {
			numbers = append(numbers, n)
		}
	}
	if l.computes || len(own) == 0 {
		return false
	}
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	isTested := uses&asTest != 0 && (len(own) > 1 || isString(own[0].Type()))
	isRanked := uses&asRank != 0 && len(own) >= fewestRanks
	isNumbered := len(numbers) > 1 && numbers[0] <= 1 && numbers[len(numbers)-1]-numbers[0] == int64(len(numbers)-1)
	return isTested || isRanked || isNumbered || slices.ContainsFunc(own, func(m *member) bool { return m.hasIota })
}

var (
	wordOfName = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)
	// endWords are the words that the name of a counting constant often has, but a label can have them too.
	endWords = []string{"n", "count", "max", "last", "end", "total", "sentinel", "limit", "len", "size"}
)

// countsOthers reports whether a constant only marks the end of a list with iota.
func (m *member) countsOthers() bool {
	words := wordOfName.FindAllString(m.Name(), -1)
	isNumber := len(words) > 1 && slices.ContainsFunc([]string{"num", "number"}, func(w string) bool { return strings.EqualFold(words[0], w) })
	isEndWord := func(word string) bool { return slices.Contains(endWords, strings.ToLower(word)) }
	seemsToEnd := m.uses&asEnd != 0 || slices.ContainsFunc(words, isEndWord)
	isStoredOrTested := m.uses&(asValue|asTest) != 0
	return m.endsGroup && (m.uses&asSize != 0 || isNumber || (seemsToEnd && !isStoredOrTested))
}
