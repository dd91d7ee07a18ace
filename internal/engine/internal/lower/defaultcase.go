package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// Yaegi exchanges the default clause of a switch with the last clause. That changes the order in
// which it tests the cases, and the targets of fallthrough. This file leaves no default clause in
// front of another clause.

// earlyDefault returns the index of the default clause, or -1 if there is none or it is the last
// clause.
func earlyDefault(body *ast.BlockStmt) int {
	i := slices.IndexFunc(body.List, func(c ast.Stmt) bool { return c.(*ast.CaseClause).List == nil })
	if i == len(body.List)-1 {
		return -1
	}
	return i
}

// moveDefault makes the default clause the last one. No fallthrough may enter or leave that clause.
func moveDefault(body *ast.BlockStmt) {
	if i := earlyDefault(body); i >= 0 {
		body.List = slices.Concat(body.List[:i], body.List[i+1:], body.List[i:i+1])
	}
}

// placeDefault is moveDefault for a switch that can have fallthrough.
func (l *lowerer) placeDefault(s *ast.SwitchStmt) {
	i := earlyDefault(s.Body)
	// The default clause cannot move if it, or the clause before it, ends with fallthrough.
	if i >= 0 && slices.ContainsFunc(s.Body.List[max(i-1, 0):i+1], fallsThrough) {
		l.numberClauses(s, i)
		return
	}
	moveDefault(s.Body)
}

func fallsThrough(clause ast.Stmt) bool {
	last := lastStmt(clause.(*ast.CaseClause).Body)
	return last != nil && isFallthrough(*last)
}

// lastStmt returns a pointer to the last statement that is not empty, behind its labels. If all
// statements are empty, it points to the first. It returns nil for an empty list.
func lastStmt(list []ast.Stmt) (last *ast.Stmt) {
	for i := range slices.Backward(list) {
		last = &list[i]
		for isLabeled(*last) {
			last = &(*last).(*ast.LabeledStmt).Stmt
		}
		if _, empty := (*last).(*ast.EmptyStmt); !empty {
			break
		}
	}
	return last
}

func isFallthrough(s ast.Stmt) bool {
	branch, ok := s.(*ast.BranchStmt)
	return ok && branch.Tok == token.FALLTHROUGH
}

// numberClauses gets rid of a default clause that cannot move. A function literal tests the cases
// and returns the index of a clause, and each clause becomes the case for its index:
//
//	switch func() int { switch x { case a: return 0; case b: return 2 }; return 1 }() {
//	case 0: …; case 1: …; case 2: …
//	}
func (l *lowerer) numberClauses(stmt *ast.SwitchStmt, defaultIndex int) {
	intType := types.Typ[types.Int]
	pos := stmt.Body.Lbrace
	if stmt.Tag != nil {
		pos = stmt.Tag.Pos()
	}
	number := func(i int, pos token.Pos) []ast.Expr {
		x := intLiteral(i, pos)
		l.setType(x, intType)
		return []ast.Expr{x}
	}
	tests := &ast.SwitchStmt{Switch: pos, Tag: stmt.Tag, Body: &ast.BlockStmt{Lbrace: pos, Rbrace: pos}}
	for i, clause := range stmt.Body.List {
		clause := clause.(*ast.CaseClause)
		if i != defaultIndex {
			returnIndex := &ast.ReturnStmt{Return: clause.Colon, Results: number(i, clause.Colon)}
			tests.Body.List = append(tests.Body.List, &ast.CaseClause{Case: clause.Case, List: clause.List, Colon: clause.Colon, Body: []ast.Stmt{returnIndex}})
		}
		clause.List = number(i, clause.Case)
	}
	otherwise := &ast.ReturnStmt{Return: pos, Results: number(defaultIndex, pos)}
	results := &ast.FieldList{List: []*ast.Field{{Type: ident("int", pos)}}}
	choose := &ast.FuncLit{
		Type: &ast.FuncType{Func: pos, Params: &ast.FieldList{}, Results: results},
		Body: &ast.BlockStmt{Lbrace: pos, List: []ast.Stmt{tests, otherwise}, Rbrace: pos},
	}
	l.setType(choose, types.NewSignatureType(nil, nil, nil, nil, types.NewTuple(types.NewParam(token.NoPos, l.pkg, "", intType)), false))
	stmt.Tag = &ast.CallExpr{Fun: choose, Lparen: pos, Rparen: pos}
	l.setType(stmt.Tag, intType)
}
