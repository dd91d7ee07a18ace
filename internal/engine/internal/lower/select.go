package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"strconv"

	"farm/internal/engine/internal/gosrc"
)

// selectStmt calls the engine's host to execute a select, and replaces it by a switch on the number
// of the selected case:
//
//	switch __host.Select(blocks, c1, &sent, nil, c2, &received, &ok) { case 0: ...; case 1: ... }
//
// Yaegi itself stores the cases of a select once for all goroutines that execute it. The lowered
// code evaluates channels and sent values once, in order, before the call. It receives into new
// variables.
func (s *stmtLowerer) selectStmt(x *ast.SelectStmt) []ast.Stmt {
	var pre []ast.Stmt
	out := &ast.SwitchStmt{Switch: x.Pos(), Body: &ast.BlockStmt{Lbrace: x.Body.Lbrace, Rbrace: x.Body.Rbrace}}
	args := []ast.Expr{ident("true", x.Pos())} // the select blocks, unless it has a default
	number := 0
	for _, c := range x.Body.List {
		c := c.(*ast.CommClause)
		clause := &ast.CaseClause{Case: c.Case, Colon: c.Colon}
		out.Body.List = append(out.Body.List, clause)
		if c.Comm == nil { // the default clause
			args[0] = ident("false", x.Pos())
			clause.Body = s.list(c.Body)
			continue
		}
		ch, value, ok, head := s.communication(&pre, c.Comm)
		clause.Body = append(head, s.list(c.Body)...)
		clause.List = []ast.Expr{&ast.BasicLit{Kind: token.INT, ValuePos: c.Pos(), Value: strconv.Itoa(number)}}
		args = append(args, ch, value, ok)
		number++
	}
	call := hostCall("Select", args...)
	call.Lparen, call.Rparen = x.Pos(), x.Pos()
	if number == 0 && len(out.Body.List) > 0 { // default alone
		return []ast.Stmt{out}
	}
	t := s.l.newTemp(x.Pos())
	out.Tag = copyIdent(t)
	return append(pre, define(t, call), out) // labeledStmt leaves a label at the last statement
}

// communication returns the host's arguments for one case: the channel, a pointer to the value, and
// a pointer to the second result. head begins the body of the case. Code that must run before the
// select is appended to pre.
func (s *stmtLowerer) communication(pre *[]ast.Stmt, comm ast.Stmt) (ch, value, ok ast.Expr, head []ast.Stmt) {
	none := func() ast.Expr { return ident("nil", comm.Pos()) }
	send, isSend := comm.(*ast.SendStmt)
	var from ast.Expr
	var lhs []ast.Expr
	tok := token.ASSIGN
	switch c := comm.(type) {
	case *ast.SendStmt:
		s.funcLiterals(c)
		from = c.Chan
	case *ast.AssignStmt:
		s.funcLiterals(c)
		from, lhs, tok = ast.Unparen(c.Rhs[0]).(*ast.UnaryExpr).X, c.Lhs, c.Tok
	case *ast.ExprStmt:
		s.funcLiterals(c)
		from = ast.Unparen(c.X).(*ast.UnaryExpr).X
	}
	t, isChan := s.l.typeOf(from).Underlying().(*types.Chan)
	if !isChan {
		s.l.refuse(comm.Pos(), "a select with a channel of this type", cannotRun)
		return none(), none(), none(), nil
	}
	text := s.l.typeSource(t.Elem())
	ch = s.evaluateNow(pre, from)
	v := s.l.newTemp(comm.Pos())
	if isSend {
		if receivesFromChan([]ast.Expr{send.Value}) {
			send.Value = s.evaluateNow(pre, send.Value)
		}
		*pre = append(*pre, declareVar(v, text, send.Value))
		return ch, addressOf(v), ident("true", comm.Pos()), nil // true in place of &ok marks a send
	}
	*pre = append(*pre, declareVar(v, text, nil))
	second := s.l.newTemp(comm.Pos())
	*pre = append(*pre, declareVar(second, "bool", nil))
	for i, l := range lhs {
		if id, is := l.(*ast.Ident); is && id.Name == "_" {
			continue
		}
		from := copyIdent([]*ast.Ident{v, second}[i])
		if tok == token.DEFINE {
			head = append(head, define(copyIdent(l.(*ast.Ident)), from))
		} else {
			head = append(head, assign(l, s.l.converted(from, []types.Type{t.Elem(), nil}[i], s.l.typeOf(l))))
		}
	}
	return ch, addressOf(v), addressOf(second), head
}

// evaluateNow stores the value of an expression in a new variable in front of the statement.
func (s *stmtLowerer) evaluateNow(pre *[]ast.Stmt, x ast.Expr) ast.Expr {
	if s.l.info.Types[x].IsNil() {
		return x
	}
	t := s.l.newTemp(x.Pos())
	*pre = append(*pre, define(t, x))
	return copyIdent(t)
}

// declareVar returns "var name T = value", or "var name T" if v is nil.
func declareVar(name *ast.Ident, typ string, v ast.Expr) ast.Stmt {
	x := gosrc.MustParseExpr(typ, name.Pos())
	spec := &ast.ValueSpec{Names: []*ast.Ident{name}, Type: x}
	if v != nil {
		spec.Values = []ast.Expr{v}
	}
	return &ast.DeclStmt{Decl: &ast.GenDecl{Tok: token.VAR, TokPos: name.Pos(), Specs: []ast.Spec{spec}}}
}
