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

// This file tells three sorts of constants apart, by their names and by how the code uses them:
//
//   - A label, such as the state Shipped. A new value changes the meaning of stored orders.
//   - An amount, such as Fee. A new value is meant to apply from now on.
//   - A counter at the end of a list, such as numStates. It grows with each appended state.
//
// The declarations alone do not suffice: a new line above the last constant of a list is harmless
// for numStates, and wrong for Shipped.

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
		if f.Types[n].Value == nil { // the operation is no constant expression
			f.recordOperation(n.Op, n.X, n.Y)
		}
	case *ast.AssignStmt:
		f.recordOperation(n.Tok, slices.Concat(n.Lhs, n.Rhs)...)
	}
	return true
}

var arithmetic = []token.Token{token.ADD, token.SUB, token.MUL, token.QUO, token.ADD_ASSIGN, token.SUB_ASSIGN, token.MUL_ASSIGN, token.QUO_ASSIGN}

// recordOperation marks the lists with whose types an operation does arithmetic.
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
func (f *constantFinder) recordUse(m *member, expr ast.Expr, stack []ast.Node) {
	// Climb to the outermost expression that only wraps the constant.
	for f.onlyWraps(stack[len(stack)-1]) {
		expr, stack = stack[len(stack)-1].(ast.Expr), stack[:len(stack)-1]
	}
	use := f.useOf(expr, stack)
	t := f.TypeOf(expr)
	isConverted := m.list.typeName != "" && t != nil && !types.Identical(t, m.Type())
	if isConverted && (use == asValue || use == asRank) {
		use = 0 // as in return int(numStates), or in len(items) > int(Quota)
	}
	m.uses |= use
}

// onlyWraps reports whether a node only wraps a constant, as in (shop.Read | Write) or int(Paid).
func (f *constantFinder) onlyWraps(n ast.Node) bool {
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

// useOf returns the use of an expression, or 0 if its surroundings reveal nothing.
func (f *constantFinder) useOf(expr ast.Expr, stack []ast.Node) constantUse {
	switch parent := stack[len(stack)-1].(type) {
	case *ast.BinaryExpr:
		return useAsOperand(expr, parent, stack[len(stack)-2])
	case *ast.CaseClause, *ast.IndexExpr:
		return asTest
	case *ast.KeyValueExpr:
		if parent.Key == expr {
			return asTest
		}
		return asValue
	case *ast.CallExpr:
		switch name := nameCalledBy(parent); {
		case name == "make":
			return asSize
		case name == "append", name == "Contains", f.ownCallee(parent) != nil: // unlike fmt.Errorf or rand.Intn
			return asValue
		}
	case *ast.AssignStmt, *ast.ReturnStmt, *ast.CompositeLit:
		return asValue
	case *ast.ArrayType, *ast.RangeStmt:
		return asSize
	}
	return 0
}

// useAsOperand is useOf for an operand. outer is the node around the operation.
func useAsOperand(e ast.Expr, operation *ast.BinaryExpr, outer ast.Node) constantUse {
	_, isInLoop := outer.(*ast.ForStmt)
	switch operation.Op {
	case token.EQL, token.NEQ, token.AND, token.AND_NOT, token.OR:
		return asTest
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		if isInLoop && operation.Y == e && operation.Op == token.LSS {
			return asEnd
		}
		return asRank
	case token.REM:
		return asSize
	default:
		return 0
	}
}

// isEnumeration reports whether the constants of a type name the cases of an enumeration, although
// they may lack iota.
func (l *constantList) isEnumeration() bool {
	const fewestRanks = 3 // two constants can be a minimum and a maximum
	var uses constantUse
	var numbers []int64
	// A constant that is only computed from others says nothing about the list.
	independent := slices.DeleteFunc(slices.Clone(l.members), func(m *member) bool { return m.isDerived && !m.hasIota })
	for _, m := range independent {
		if m.Val().ExactString() != "0" { // amounts are compared with zero too
			uses |= m.uses
		}
		if n, isInteger := constant.Int64Val(constant.ToInt(m.Val())); isInteger {
			numbers = append(numbers, n)
		}
	}
	if l.computes || len(independent) == 0 || independent[0].Val().Kind() == constant.Float {
		return false
	}
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	isTested := uses&asTest != 0 && (len(independent) > 1 || isString(independent[0].Type()))
	isRanked := uses&asRank != 0 && len(independent) >= fewestRanks
	// The values are consecutive, and the least one is at most 1.
	isNumbered := len(numbers) > 1 && numbers[0] <= 1 && numbers[len(numbers)-1]-numbers[0] == int64(len(numbers)-1)
	hasIota := slices.ContainsFunc(independent, func(m *member) bool { return m.hasIota })
	return isTested || isRanked || isNumbered || hasIota
}

var (
	wordOfName = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]{2,}\b|[A-Z]{2,}_|[A-Z]`)
	numberName = regexp.MustCompile(`^_?([nN]um|[nN]umber|NUM)[A-Z_]`)
	// These words are common in the name of a counting constant. Labels often have the vague ones,
	// as StageEnd does.
	countingWords = []string{"n", "count", "max", "sentinel", "len"}
	vagueWords    = []string{"last", "end", "total", "limit", "size"}
)

// distinctWords returns the words of a name in lower case, without the words of the list's first
// constant. So the word size in SizeSmall and SizeLarge does not count.
func (m *member) distinctWords() []string {
	wordsOf := func(of *member) (words []string) {
		for _, word := range wordOfName.FindAllString(of.Name(), -1) {
			words = append(words, strings.ToLower(strings.TrimSuffix(word, "_")))
		}
		return words
	}
	first := wordsOf(m.list.members[0])
	return slices.DeleteFunc(wordsOf(m), func(word string) bool { return slices.Contains(first, word) })
}

// countsOthers reports whether a constant only marks the end of a list with iota.
func (m *member) countsOthers() bool {
	words := m.distinctWords()
	hasWord := func(list ...string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(list, word) })
	}
	isPrivate := !m.Exported() && m.list.members[0].Exported() // no caller can name it, unlike the others
	isBound := m.uses&(asRank|asEnd) != 0
	hasEndWord := hasWord(countingWords...) || hasWord(vagueWords...)
	switch {
	case !m.endsGroup:
		return false
	case m.uses&asSize != 0, numberName.MatchString(m.Name()):
		return true
	case m.uses&asValue != 0: // the code may store it
		return false
	case m.uses&asTest != 0: // typical of a label, unless it is private and named like an end
		return isPrivate && hasEndWord
	}
	hasCountingName := hasWord(countingWords...) || (hasEndWord && (isBound || !m.Exported()))
	return isPrivate || m.uses&asEnd != 0 || hasCountingName
}
