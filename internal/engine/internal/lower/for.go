package lower

import (
	"go/ast"
	"go/token"

	"farm/internal/engine/internal/gosrc"
)

// forStmt lowers the parts of a for statement, and gives each iteration its own copy of captured
// loop variables.
func (s *stmtLowerer) forStmt(x *ast.ForStmt) []ast.Stmt {
	s.funcLiterals(x.Cond)
	s.loopDepth++
	x.Body.List = s.list(x.Body.List)
	s.loopDepth--
	if a, ok := x.Init.(*ast.AssignStmt); ok && a.Tok == token.DEFINE {
		for _, lhs := range a.Lhs {
			if id, ok := lhs.(*ast.Ident); ok && s.captured[s.l.info.Defs[id]] {
				s.copyPerIteration(x, id)
			}
		}
	}
	var before []ast.Stmt
	if x.Init != nil {
		before, x.Init = s.stmt(x.Init), nil
	}
	before = append(before, s.lowerPost(x)...)
	// The header has room for one init statement. More go before the loop, in a block.
	if len(before) > 1 {
		return inBlock(before, x)
	}
	if len(before) == 1 {
		x.Init = before[0]
	}
	if x.Init != nil && x.Cond == nil { // yaegi would repeat the init statement of a loop that has no other part
		x.Cond = ident("true", x.Pos())
	}
	return []ast.Stmt{x}
}

// lowerPost lowers the post statement. If that takes several statements, they move into the body
// with the condition, and lowerPost returns the definition of a variable:
//
//	for again := false; ; again = true { if again { post }; if !(cond) { break }; { body } }
func (s *stmtLowerer) lowerPost(x *ast.ForStmt) []ast.Stmt {
	if x.Post == nil {
		return nil
	}
	pos := x.Post.Pos()
	s.loopDepth++
	post := s.stmt(x.Post)
	s.loopDepth--
	if len(post) == 1 {
		x.Post = post[0]
		return nil
	}
	again := s.l.newTemp(pos)
	list := []ast.Stmt{ifThen(copyIdent(again), post...)}
	if x.Cond != nil {
		list = append(list, ifThen(not(x.Cond), &ast.BranchStmt{TokPos: pos, Tok: token.BREAK}))
	}
	x.Cond, x.Post = nil, assign(copyIdent(again), ident("true", pos))
	x.Body = &ast.BlockStmt{Lbrace: x.Body.Lbrace, List: append(list, x.Body), Rbrace: x.Body.Rbrace}
	return []ast.Stmt{define(again, ident("false", pos))}
}

func ifThen(cond ast.Expr, body ...ast.Stmt) ast.Stmt {
	return &ast.IfStmt{If: cond.Pos(), Cond: cond, Body: &ast.BlockStmt{Lbrace: cond.Pos(), List: body, Rbrace: cond.Pos()}}
}

func not(x ast.Expr) ast.Expr {
	return &ast.UnaryExpr{OpPos: x.Pos(), Op: token.NOT, X: &ast.ParenExpr{Lparen: x.Pos(), X: x, Rparen: x.Pos()}}
}

// copyPerIteration renames a loop variable in the clause, and defines a copy with its old name in
// the body. At the end of an iteration, the value of the copy goes back to the loop variable. It
// does so through a pointer, because the body can hide the old name.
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
				if s.l.immediate[n] {
					return true
				}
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
	pointer := s.l.newTemp(id.Pos())
	back := func() ast.Stmt { return assign(copyIdent(outer), &ast.StarExpr{Star: id.Pos(), X: copyIdent(pointer)}) }
	body := &ast.BlockStmt{Lbrace: x.Body.Lbrace, List: insertBeforeContinue(x.Body.List, s.labels[x], back), Rbrace: x.Body.Rbrace}
	x.Body.List = []ast.Stmt{define(copyIdent(inner), copyIdent(outer)), define(pointer, addressOf(inner)), body, back()}
}

func addressOf(id *ast.Ident) ast.Expr {
	return &ast.UnaryExpr{OpPos: id.Pos(), Op: token.AND, X: copyIdent(id)}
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
