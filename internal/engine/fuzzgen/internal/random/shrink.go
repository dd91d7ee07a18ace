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
	blankLines  = regexp.MustCompile(`\n[ \t;]*\n`)
	declaration = regexp.MustCompile(`^(func |type |var |[\w, ]+ := |[Ff]\d+ )`)
	// limit matches the conditions that end loops and keep values small.
	limit = regexp.MustCompile(`turn\(\)|\) < (20|100)\b`)
)

// Shrink returns a smaller program for which the callback fails is still true. The callback also
// gets programs that do not compile. Shrink applies the largest edit that keeps the failure, until
// none does. Before it gives up, it retries the removal of declarations, which may have lost their
// last use.
func Shrink(p Program, fails func(Program) bool) Program {
	tried := map[string]bool{} // an edit that has failed seldom works later, unless it removes a declaration
	for progress, mustRepeat := true, false; progress || mustRepeat; {
		if !progress {
			maps.DeleteFunc(tried, func(_ string, declares bool) bool { return declares })
			mustRepeat = false
		}
		progress = false
		for _, e := range edits(string(p)) {
			// Offsets move with each edit, so an edit is known by its text and the 20 bytes before
			// it.
			key := string(p[max(e.start-20, 0):e.end]) + e.text
			if _, ok := tried[key]; ok {
				continue
			}
			tried[key] = e.text == "" && declaration.MatchString(string(p[e.start:e.end]))
			smaller := Program(blankLines.ReplaceAllString(string(p[:e.start])+e.text+string(p[e.end:]), "\n"))
			if entryLine.MatchString(string(smaller)) && fails(smaller) {
				p, progress, mustRepeat = smaller, true, true
				break
			}
		}
	}
	return p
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
	// replace adds the edit that replaces n by the source between from and to. An empty range
	// deletes n.
	replace := func(n ast.Node, from, to token.Pos) {
		list = append(list, edit{offset(n.Pos()), offset(n.End()), src[offset(from):offset(to)]})
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if s, ok := n.(*ast.IfStmt); ok && limit.MatchString(src[offset(s.Cond.Pos()):offset(s.Cond.End())]) {
			// A limit may only go together with the code that it guards. The test that ends a loop
			// must stay.
			if !strings.HasPrefix(src[offset(s.Cond.Pos()):], "!turn()") {
				replace(s, s.Pos(), s.Pos())
			}
			return false
		}
		switch n := n.(type) {
		case ast.Decl, *ast.Field:
			replace(n, n.Pos(), n.Pos())
		case ast.Stmt:
			replace(n, n.Pos(), n.Pos())
			for _, inner := range innerStmts(n) {
				if len(inner) > 1 && strings.HasPrefix(src[offset(inner[0].Pos()):], "if !turn()") {
					inner = inner[1:]
				}
				if _, isBlock := n.(*ast.BlockStmt); !isBlock || src[offset(n.Pos())-1] == '\t' {
					replace(n, inner[0].Pos(), inner[len(inner)-1].End())
				}
			}
		case ast.Expr:
			for _, inner := range innerExprs(n) {
				replace(n, inner.Pos(), inner.End())
			}
			operands := operandList(n)
			for i, x := range operands {
				end := x.End()
				if i+1 < len(operands) {
					end = operands[i+1].Pos()
				}
				list = append(list, edit{offset(x.Pos()), offset(end), ""})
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
