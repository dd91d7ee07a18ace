package random

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// edit replaces the bytes from start to end by text.
type edit struct {
	start, end int
	text       string
}

func (e edit) saving() int { return e.end - e.start - len(e.text) }

var (
	blankLines = regexp.MustCompile(`\n[ \t;]*\n`)
	// declaration matches the start of a declaration, or of a struct field such as "F12 int".
	declaration = regexp.MustCompile(`^(func |type |var |[\w, ]+ := |[Ff]\d+ )`)
	// limitCondition matches the conditions that end loops and keep values small. A generated loop
	// ends when turn() has used up the program's fuel, and a guard such as len(s) < 20 limits s.
	limitCondition = regexp.MustCompile(`turn\(\)|\) < (20|100)\b`)
)

// Shrink returns a smaller program for which the callback fails is still true. The callback also
// gets programs that do not compile. Shrink applies the largest edit that keeps the failure, until
// none does. Before it gives up, it retries the removal of declarations, which may have lost their
// last use.
func Shrink(p Program, fails func(Program) bool) Program {
	// An edit that has failed seldom works later, so it is tried only once. The value is true if
	// the edit removes a declaration.
	tried := map[string]bool{}
	for {
		hasShrunk := false
		for {
			smaller, ok := shrinkOnce(p, fails, tried)
			if !ok {
				break
			}
			p, hasShrunk = smaller, true
		}
		if !hasShrunk {
			return p
		}
		maps.DeleteFunc(tried, func(_ string, removesDecl bool) bool { return removesDecl })
	}
}

// shrinkOnce applies the largest edit that keeps the failure and is not in tried, and reports
// whether there is one. It adds each edit that it tries to that map.
func shrinkOnce(p Program, fails func(Program) bool, tried map[string]bool) (Program, bool) {
	// Offsets move with each edit, so an edit is known by its text and by some bytes before it.
	const contextBytes = 20
	src := string(p)
	for _, e := range edits(src) {
		key := src[max(e.start-contextBytes, 0):e.end] + e.text
		if _, ok := tried[key]; ok {
			continue
		}
		tried[key] = e.text == "" && declaration.MatchString(src[e.start:e.end])
		smaller := blankLines.ReplaceAllString(src[:e.start]+e.text+src[e.end:], "\n")
		// The edit must leave the function that runs the program.
		if entryLine.MatchString(smaller) && fails(Program(smaller)) {
			return Program(smaller), true
		}
	}
	return p, false
}

// edits lists the ways to make a source shorter, the best first.
func edits(src string) (list []edit) {
	const start = "package p;"
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "", start+src, parser.SkipObjectResolution)
	if err != nil {
		return nil
	}
	offset := func(pos token.Pos) int { return fset.Position(pos).Offset - len(start) }
	// replace adds the edit that replaces n by the source between from and to.
	replace := func(n ast.Node, from, to token.Pos) {
		list = append(list, edit{start: offset(n.Pos()), end: offset(n.End()), text: src[offset(from):offset(to)]})
	}
	remove := func(n ast.Node) { replace(n, n.Pos(), n.Pos()) }
	ast.Inspect(file, func(n ast.Node) bool {
		if s, ok := n.(*ast.IfStmt); ok && limitCondition.MatchString(src[offset(s.Cond.Pos()):offset(s.Cond.End())]) {
			// A limit may only go together with the code that it guards. The test that ends a loop
			// must stay.
			if !strings.HasPrefix(src[offset(s.Cond.Pos()):], "!turn()") {
				remove(s)
			}
			return false
		}
		switch n := n.(type) {
		case ast.Decl, *ast.Field:
			remove(n)
		case ast.Stmt:
			remove(n)
			// Replace the statement by its body, without the test that ends a loop.
			for _, inner := range innerStmts(n) {
				if len(inner) > 1 && strings.HasPrefix(src[offset(inner[0].Pos()):], "if !turn()") {
					inner = inner[1:]
				}
				// A block can lose its braces only if it is a statement of its own, which begins
				// its line.
				if _, isBlock := n.(*ast.BlockStmt); !isBlock || src[offset(n.Pos())-1] == '\t' {
					replace(n, inner[0].Pos(), inner[len(inner)-1].End())
				}
			}
		case ast.Expr:
			for _, inner := range innerExprs(n) {
				replace(n, inner.Pos(), inner.End())
			}
			// Remove one operand, together with its comma.
			operands := operandList(n)
			for i, x := range operands {
				end := x.End()
				if i+1 < len(operands) {
					end = operands[i+1].Pos()
				}
				list = append(list, edit{start: offset(x.Pos()), end: offset(end)})
			}
		}
		return true
	})
	list = filter(list, func(e edit) bool { return e.saving() > 0 })
	slices.SortStableFunc(list, func(a, b edit) int { return b.saving() - a.saving() })
	return list
}

// innerStmts returns the lists of statements that are directly inside a statement.
func innerStmts(s ast.Stmt) (lists [][]ast.Stmt) {
	ast.Inspect(s, func(n ast.Node) bool {
		var list []ast.Stmt
		switch n := n.(type) {
		case *ast.BlockStmt:
			list = n.List
		case *ast.CaseClause:
			list = n.Body
		}
		if len(list) == 0 {
			return true
		}
		lists = append(lists, list)
		_, hasClauses := list[0].(*ast.CaseClause)
		return hasClauses
	})
	return lists
}

// innerExprs returns the operands that can often replace an expression.
func innerExprs(x ast.Expr) []ast.Expr {
	switch x := x.(type) {
	case *ast.BinaryExpr:
		return []ast.Expr{x.X, x.Y}
	case *ast.ParenExpr:
		return []ast.Expr{x.X}
	case *ast.CallExpr:
		if method, ok := x.Fun.(*ast.SelectorExpr); ok {
			return append([]ast.Expr{method.X}, x.Args...)
		}
		return x.Args
	}
	return nil
}

// operandList returns the elements of a literal or the arguments of a call.
func operandList(x ast.Expr) []ast.Expr {
	switch x := x.(type) {
	case *ast.CompositeLit:
		return x.Elts
	case *ast.CallExpr:
		return x.Args
	}
	return nil
}
