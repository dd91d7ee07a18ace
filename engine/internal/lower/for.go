package lower

import (
	"go/ast"
	"go/token"
	"slices"

	"farm/engine/internal/gosrc"
)

// forStmt gives each iteration its own copy of captured loop variables.
func (s *stmtLowerer) forStmt(x *ast.ForStmt) []ast.Stmt {
	s.funcLiterals(x.Init)
	s.funcLiterals(x.Cond)
	s.funcLiterals(x.Post)
	var vars []*ast.Ident
	var before []ast.Stmt
	if a, ok := x.Init.(*ast.AssignStmt); ok && a.Tok == token.DEFINE {
		before = s.evaluateFirst(a.Rhs)
		for _, lhs := range a.Lhs {
			if id, ok := lhs.(*ast.Ident); ok && s.l.info.Defs[id] != nil && s.captured[s.l.info.Defs[id]] {
				vars = append(vars, id)
			}
		}
	}
	s.loopDepth++
	x.Body.List = s.list(x.Body.List)
	s.loopDepth--
	for _, id := range vars {
		s.copyPerIteration(x, id)
	}
	return append(before, x)
}

func (s *stmtLowerer) copyPerIteration(x *ast.ForStmt, id *ast.Ident) {
	o := s.l.info.Defs[id]
	outer := s.l.newTemp(id.Pos())
	inner := ident(id.Name, id.Pos())
	for _, part := range []ast.Node{x.Init, x.Cond, x.Post} {
		if part == nil || part == ast.Expr(nil) {
			continue
		}
		ast.Inspect(part, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncLit:
				if gosrc.Mentions(n)[inner.Name] {
					s.l.refuse(n.Pos(), "a function literal in a for clause that captures the loop variable", "the engine yaegi does not support it")
				}
				return false
			case *ast.Ident:
				if n != id && s.l.info.Uses[n] == o {
					n.Name = outer.Name
				}
			}
			return true
		})
	}
	id.Name = outer.Name
	back := func() ast.Stmt { return assign(copyIdent(outer), copyIdent(inner)) }
	x.Body.List = slices.Concat([]ast.Stmt{define(copyIdent(inner), copyIdent(outer))},
		insertBeforeContinue(x.Body.List, s.labels[x], back), []ast.Stmt{back()})
}

// insertBeforeContinue inserts a statement before each continue statement of the loop with the
// given body.
func insertBeforeContinue(list []ast.Stmt, label string, newStmt func() ast.Stmt) []ast.Stmt {
	var walk func(st ast.Stmt, nested bool) ast.Stmt
	lists := func(in []ast.Stmt, nested bool) {
		for i := range in {
			in[i] = walk(in[i], nested)
		}
	}
	walk = func(st ast.Stmt, nested bool) ast.Stmt {
		switch x := st.(type) {
		case *ast.BranchStmt:
			if x.Tok == token.CONTINUE && (x.Label == nil && !nested || x.Label != nil && x.Label.Name == label) {
				return &ast.BlockStmt{Lbrace: x.Pos(), List: []ast.Stmt{newStmt(), x}, Rbrace: x.End()}
			}
		case *ast.BlockStmt:
			lists(x.List, nested)
		case *ast.IfStmt:
			lists(x.Body.List, nested)
			if x.Else != nil {
				x.Else = walk(x.Else, nested)
			}
		case *ast.LabeledStmt:
			x.Stmt = walk(x.Stmt, nested)
		case *ast.ForStmt:
			lists(x.Body.List, true)
		case *ast.RangeStmt:
			lists(x.Body.List, true)
		case *ast.SwitchStmt:
			lists(x.Body.List, nested)
		case *ast.TypeSwitchStmt:
			lists(x.Body.List, nested)
		case *ast.SelectStmt:
			lists(x.Body.List, nested)
		case *ast.CaseClause:
			lists(x.Body, nested)
		case *ast.CommClause:
			lists(x.Body, nested)
		}
		return st
	}
	lists(list, false)
	return list
}
