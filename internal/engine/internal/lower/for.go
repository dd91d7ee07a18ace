package lower

import (
	"go/ast"
	"go/token"

	"farm/internal/engine/internal/gosrc"
)

// This file rewrites for statements with a clause. In Go, each iteration has its own loop
// variables, but in yaegi all iterations share them. And lowering can turn the init or post
// statement into several statements, which do not fit into the clause.

// forStmt lowers the parts of a for statement, and gives each iteration its own copy of captured
// loop variables.
func (s *stmtLowerer) forStmt(loop *ast.ForStmt) []ast.Stmt {
	s.lowerFuncLits(loop.Cond)
	s.loopDepth++
	loop.Body.List = s.stmtList(loop.Body.List)
	s.loopDepth--
	if init, ok := loop.Init.(*ast.AssignStmt); ok && init.Tok == token.DEFINE {
		for _, lhs := range init.Lhs {
			if id, ok := lhs.(*ast.Ident); ok && s.captured[s.l.info.Defs[id]] {
				s.copyPerIteration(loop, id)
			}
		}
	}
	var before []ast.Stmt
	if loop.Init != nil {
		before = s.stmt(loop.Init)
		loop.Init = nil
	}
	before = append(before, s.lowerPost(loop)...)
	// The header has room for one init statement. More go before the loop, in a block.
	if len(before) > 1 {
		return blockWith(before, loop)
	}
	if len(before) == 1 {
		loop.Init = before[0]
	}
	if loop.Init != nil && loop.Cond == nil { // yaegi would repeat the init statement of a loop that has no other part
		loop.Cond = ident("true", loop.Pos())
	}
	return []ast.Stmt{loop}
}

// lowerPost lowers the post statement. If that takes several statements, they move into the body
// with the condition, and lowerPost returns the definition of a variable:
//
//	for again := false; ; again = true { if again { post }; if !(cond) { break }; { body } }
func (s *stmtLowerer) lowerPost(loop *ast.ForStmt) []ast.Stmt {
	if loop.Post == nil {
		return nil
	}
	pos := loop.Post.Pos()
	s.loopDepth++
	post := s.stmt(loop.Post)
	s.loopDepth--
	if len(post) == 1 {
		loop.Post = post[0]
		return nil
	}
	again := s.l.newTemp(pos)
	list := []ast.Stmt{ifThen(copyIdent(again), post...)}
	if loop.Cond != nil {
		list = append(list, ifThen(not(loop.Cond), &ast.BranchStmt{TokPos: pos, Tok: token.BREAK}))
	}
	loop.Cond = nil
	loop.Post = assign(copyIdent(again), ident("true", pos))
	loop.Body = &ast.BlockStmt{Lbrace: loop.Body.Lbrace, List: append(list, loop.Body), Rbrace: loop.Body.Rbrace}
	return []ast.Stmt{define(again, ident("false", pos))}
}

// copyPerIteration renames a loop variable in the clause, and defines a copy with its old name in
// the body. At the end of an iteration, the value of the copy goes back to the loop variable. It
// does so through a pointer, because the body can hide the old name:
//
//	for outer := 0; outer < n; outer++ { i := outer; p := &i; { body }; outer = *p }
func (s *stmtLowerer) copyPerIteration(loop *ast.ForStmt, id *ast.Ident) {
	loopVar := s.l.info.Defs[id]
	outer := s.l.newTemp(id.Pos())
	inner := ident(id.Name, id.Pos())
	// Rename the uses in the clause.
	for _, part := range []ast.Node{loop.Init, loop.Cond, loop.Post} {
		if part == nil || part == ast.Expr(nil) { // the clause lacks this part
			continue
		}
		ast.Inspect(part, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncLit:
				if s.l.calledAtOnce[n] {
					return true
				}
				if gosrc.Mentions(n)[inner.Name] {
					s.l.refuse(n.Pos(), "a function literal in a for clause that captures the loop variable", "the engine yaegi does not support it")
				}
				return false
			case *ast.Ident:
				if n != id && s.l.info.Uses[n] == loopVar {
					n.Name = outer.Name
				}
			}
			return true
		})
	}
	id.Name = outer.Name
	pointer := s.l.newTemp(id.Pos())
	copyBack := func() ast.Stmt { return assign(copyIdent(outer), &ast.StarExpr{Star: id.Pos(), X: copyIdent(pointer)}) }
	body := &ast.BlockStmt{Lbrace: loop.Body.Lbrace, List: insertBeforeContinue(loop.Body.List, s.labels[loop], copyBack), Rbrace: loop.Body.Rbrace}
	loop.Body.List = []ast.Stmt{define(copyIdent(inner), copyIdent(outer)), define(pointer, addressOf(inner)), body, copyBack()}
}

// insertBeforeContinue inserts a new statement before each continue statement of a loop. It gets
// the statements of the body, and the label of the loop or "".
func insertBeforeContinue(list []ast.Stmt, label string, newStmt func() ast.Stmt) []ast.Stmt {
	var walk func(st ast.Stmt, inInnerLoop bool) ast.Stmt
	walkList := func(stmts []ast.Stmt, inInnerLoop bool) {
		for i := range stmts {
			stmts[i] = walk(stmts[i], inInnerLoop)
		}
	}
	walk = func(st ast.Stmt, inInnerLoop bool) ast.Stmt {
		switch x := st.(type) {
		case *ast.BranchStmt:
			namesLoop := x.Label != nil && x.Label.Name == label
			meansLoop := namesLoop || (x.Label == nil && !inInnerLoop)
			if x.Tok == token.CONTINUE && meansLoop {
				return &ast.BlockStmt{Lbrace: x.Pos(), List: []ast.Stmt{newStmt(), x}, Rbrace: x.End()}
			}
		case *ast.BlockStmt:
			walkList(x.List, inInnerLoop)
		case *ast.IfStmt:
			walkList(x.Body.List, inInnerLoop)
			if x.Else != nil {
				x.Else = walk(x.Else, inInnerLoop)
			}
		case *ast.LabeledStmt:
			x.Stmt = walk(x.Stmt, inInnerLoop)
		case *ast.ForStmt:
			walkList(x.Body.List, true)
		case *ast.RangeStmt:
			walkList(x.Body.List, true)
		case *ast.SwitchStmt:
			walkList(x.Body.List, inInnerLoop)
		case *ast.TypeSwitchStmt:
			walkList(x.Body.List, inInnerLoop)
		case *ast.SelectStmt:
			walkList(x.Body.List, inInnerLoop)
		case *ast.CaseClause:
			walkList(x.Body, inInnerLoop)
		case *ast.CommClause:
			walkList(x.Body, inInnerLoop)
		}
		return st
	}
	walkList(list, false)
	return list
}
