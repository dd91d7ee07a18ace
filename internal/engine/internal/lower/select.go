package lower

import (
	"go/ast"
	"go/token"
	"go/types"
)

// selectStmt calls the engine's host to execute a select, and replaces it by a switch on the number
// of the selected case:
//
//	switch __host.Select(blocks, c1, &sent, nil, c2, &received, &ok) { case 0: ...; case 1: ... }
//
// Yaegi itself stores the cases of a select once for all goroutines that execute it. The lowered
// code evaluates channels and sent values once, in order, before the call. It receives into new
// variables. The first argument tells whether the select blocks, and selectCase returns the three
// arguments for each case.
func (s *stmtLowerer) selectStmt(stmt *ast.SelectStmt) []ast.Stmt {
	var pre []ast.Stmt
	switchStmt := &ast.SwitchStmt{Switch: stmt.Pos(), Body: &ast.BlockStmt{Lbrace: stmt.Body.Lbrace, Rbrace: stmt.Body.Rbrace}}
	args := []ast.Expr{ident("true", stmt.Pos())} // the select blocks, unless it has a default
	caseCount := 0
	for _, commClause := range stmt.Body.List {
		commClause := commClause.(*ast.CommClause)
		clause := &ast.CaseClause{Case: commClause.Case, Colon: commClause.Colon}
		switchStmt.Body.List = append(switchStmt.Body.List, clause)
		if commClause.Comm == nil { // the default clause
			args[0] = ident("false", stmt.Pos())
			clause.Body = s.stmtList(commClause.Body)
			continue
		}
		ch, value, ok, head := s.selectCase(&pre, commClause.Comm)
		clause.Body = append(head, s.stmtList(commClause.Body)...)
		clause.List = []ast.Expr{intLiteral(caseCount, commClause.Pos())}
		args = append(args, ch, value, ok)
		caseCount++
	}
	call := hostCall("Select", args...)
	call.Lparen, call.Rparen = stmt.Pos(), stmt.Pos()
	if caseCount == 0 && len(switchStmt.Body.List) > 0 { // a select with only a default clause
		return []ast.Stmt{switchStmt}
	}
	selected := s.l.newTemp(stmt.Pos())
	switchStmt.Tag = copyIdent(selected)
	return append(pre, define(selected, call), switchStmt) // labeledStmt leaves a label at the last statement
}

// selectCase returns the host's arguments for one case: the channel, a pointer to the sent or
// received value, and a pointer to the ok of a receive. For a send, the constant true takes the
// place of that pointer. The statements head begin the body of the case. Code that must run before
// the select is appended to pre.
func (s *stmtLowerer) selectCase(pre *[]ast.Stmt, comm ast.Stmt) (ch, value, ok ast.Expr, head []ast.Stmt) {
	pos := comm.Pos()
	s.lowerFuncLits(comm)
	var channel ast.Expr
	switch c := comm.(type) {
	case *ast.SendStmt:
		channel = c.Chan
	case *ast.AssignStmt:
		channel = ast.Unparen(c.Rhs[0]).(*ast.UnaryExpr).X
	case *ast.ExprStmt:
		channel = ast.Unparen(c.X).(*ast.UnaryExpr).X
	}
	chanType, isChan := s.l.typeOf(channel).Underlying().(*types.Chan)
	if !isChan {
		s.l.refuse(pos, "a select with a channel of this type", cannotRun)
		return ident("nil", pos), ident("nil", pos), ident("nil", pos), nil
	}
	elemText := s.l.typeSource(chanType.Elem())
	ch = s.evaluateToTemp(pre, channel)
	valueVar := s.l.newTemp(pos)
	if send, isSend := comm.(*ast.SendStmt); isSend {
		// Yaegi mishandles a variable that is declared directly from a receive, as in c <- <-d.
		if receivesFromChan([]ast.Expr{send.Value}) {
			send.Value = s.evaluateToTemp(pre, send.Value)
		}
		*pre = append(*pre, declareVar(valueVar, elemText, send.Value))
		return ch, addressOf(valueVar), ident("true", pos), nil
	}
	okVar := s.l.newTemp(pos)
	*pre = append(*pre, declareVar(valueVar, elemText, nil), declareVar(okVar, "bool", nil))
	if receive, hasTargets := comm.(*ast.AssignStmt); hasTargets {
		temps := []*ast.Ident{valueVar, okVar}
		tempTypes := []types.Type{chanType.Elem(), nil} // ok needs no conversion
		for i, target := range receive.Lhs {
			if isBlank(target) {
				continue
			}
			temp := copyIdent(temps[i])
			if receive.Tok == token.DEFINE {
				head = append(head, define(copyIdent(target.(*ast.Ident)), temp))
			} else {
				head = append(head, assign(target, s.l.convertGenerated(temp, tempTypes[i], s.l.typeOf(target))))
			}
		}
	}
	return ch, addressOf(valueVar), addressOf(okVar), head
}
