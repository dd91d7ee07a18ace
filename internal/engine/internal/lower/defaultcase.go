package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strconv"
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

// lastStmt returns the place of the last statement that is not empty, behind its labels. It returns
// nil if there is none.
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

// numberClauses replaces the value of a switch by the call of a function literal that tests the
// cases, and returns the index of a clause. Each clause becomes the case for its index.
func (l *lowerer) numberClauses(s *ast.SwitchStmt, defaultIndex int) {
	pos, intType := s.Body.Lbrace, types.Typ[types.Int]
	if s.Tag != nil {
		pos = s.Tag.Pos()
	}
	number := func(i int, pos token.Pos) []ast.Expr {
		x := &ast.BasicLit{Kind: token.INT, ValuePos: pos, Value: strconv.Itoa(i)}
		l.setType(x, intType)
		return []ast.Expr{x}
	}
	tests := &ast.SwitchStmt{Switch: pos, Tag: s.Tag, Body: &ast.BlockStmt{Lbrace: pos, Rbrace: pos}}
	for i, c := range s.Body.List {
		c := c.(*ast.CaseClause)
		if i != defaultIndex {
			found := &ast.ReturnStmt{Return: c.Colon, Results: number(i, c.Colon)}
			tests.Body.List = append(tests.Body.List, &ast.CaseClause{Case: c.Case, List: c.List, Colon: c.Colon, Body: []ast.Stmt{found}})
		}
		c.List = number(i, c.Case)
	}
	otherwise := &ast.ReturnStmt{Return: pos, Results: number(defaultIndex, pos)}
	results := &ast.FieldList{List: []*ast.Field{{Type: ident("int", pos)}}}
	choose := &ast.FuncLit{
		Type: &ast.FuncType{Func: pos, Params: &ast.FieldList{}, Results: results},
		Body: &ast.BlockStmt{Lbrace: pos, List: []ast.Stmt{tests, otherwise}, Rbrace: pos},
	}
	l.setType(choose, types.NewSignatureType(nil, nil, nil, nil, types.NewTuple(types.NewParam(token.NoPos, l.pkg, "", intType)), false))
	s.Tag = &ast.CallExpr{Fun: choose, Lparen: pos, Rparen: pos}
	l.setType(s.Tag, intType)
}
