package lower

import (
	"go/ast"
	"go/token"
	"strconv"

	"farm/internal/engine/internal/gosrc"
)

// This file builds and inspects syntax nodes. A new node takes the position of the code that it
// replaces, so that yaegi's errors name the user's line.

func ident(name string, pos token.Pos) *ast.Ident { return &ast.Ident{Name: name, NamePos: pos} }

// define returns "lhs := rhs".
func define(lhs *ast.Ident, rhs ast.Expr) ast.Stmt {
	return &ast.AssignStmt{Lhs: []ast.Expr{lhs}, TokPos: lhs.Pos(), Tok: token.DEFINE, Rhs: []ast.Expr{rhs}}
}

// assign returns "lhs = rhs".
func assign(lhs, rhs ast.Expr) ast.Stmt {
	return &ast.AssignStmt{Lhs: []ast.Expr{lhs}, TokPos: lhs.Pos(), Tok: token.ASSIGN, Rhs: []ast.Expr{rhs}}
}

func copyIdent(id *ast.Ident) *ast.Ident { return &ast.Ident{Name: id.Name, NamePos: id.NamePos} }

// callFunc returns "fn(x)". The text fn is a name, or the source of a type or a function literal:
// the printer copies the name of an identifier without checking it.
func callFunc(fn string, x ast.Expr, pos token.Pos) ast.Expr { return callAt(pos, fn, x) }

// callAt is callFunc for any number of arguments.
func callAt(pos token.Pos, fn string, args ...ast.Expr) *ast.CallExpr {
	return &ast.CallExpr{Fun: ident(fn, pos), Lparen: pos, Args: args, Rparen: pos}
}

func ifThen(cond ast.Expr, body ...ast.Stmt) ast.Stmt {
	return &ast.IfStmt{If: cond.Pos(), Cond: cond, Body: &ast.BlockStmt{Lbrace: cond.Pos(), List: body, Rbrace: cond.Pos()}}
}

func not(x ast.Expr) ast.Expr {
	return &ast.UnaryExpr{OpPos: x.Pos(), Op: token.NOT, X: &ast.ParenExpr{Lparen: x.Pos(), X: x, Rparen: x.Pos()}}
}

func addressOf(id *ast.Ident) ast.Expr {
	return &ast.UnaryExpr{OpPos: id.Pos(), Op: token.AND, X: copyIdent(id)}
}

func intLiteral(n int, pos token.Pos) *ast.BasicLit {
	return &ast.BasicLit{Kind: token.INT, ValuePos: pos, Value: strconv.Itoa(n)}
}

func stringLiteral(text string, pos token.Pos) *ast.BasicLit {
	return &ast.BasicLit{Kind: token.STRING, ValuePos: pos, Value: strconv.Quote(text)}
}

func indexExpr(list, index *ast.Ident) ast.Expr {
	return &ast.IndexExpr{X: copyIdent(list), Lbrack: list.Pos(), Index: copyIdent(index), Rbrack: list.Pos()}
}

// declareVar returns "var name typ = v", or "var name typ" if v is nil.
func declareVar(name *ast.Ident, typ string, v ast.Expr) ast.Stmt {
	x := gosrc.MustParseExpr(typ, name.Pos())
	spec := &ast.ValueSpec{Names: []*ast.Ident{name}, Type: x}
	if v != nil {
		spec.Values = []ast.Expr{v}
	}
	return &ast.DeclStmt{Decl: &ast.GenDecl{Tok: token.VAR, TokPos: name.Pos(), Specs: []ast.Spec{spec}}}
}

func declareVars(spec *ast.ValueSpec) ast.Stmt {
	return &ast.DeclStmt{Decl: &ast.GenDecl{TokPos: spec.Pos(), Tok: token.VAR, Specs: []ast.Spec{spec}}}
}

func newFuncLit(pos token.Pos, params *ast.FieldList, body ...ast.Stmt) *ast.FuncLit {
	if params == nil {
		params = &ast.FieldList{Opening: pos, Closing: pos}
	}
	return &ast.FuncLit{Type: &ast.FuncType{Func: pos, Params: params}, Body: &ast.BlockStmt{Lbrace: pos, List: body, Rbrace: pos}}
}

// blockWith returns the block "{ pre; x }". The block ends the scope of an init statement that has
// moved from the switch or loop x into pre.
func blockWith(pre []ast.Stmt, x ast.Stmt) []ast.Stmt {
	return []ast.Stmt{&ast.BlockStmt{Lbrace: x.Pos(), List: append(pre, x), Rbrace: x.End()}}
}

// appendPair adds a target and its value to an assignment.
func appendPair(stmt *ast.AssignStmt, target, value ast.Expr) {
	stmt.Lhs = append(stmt.Lhs, target)
	stmt.Rhs = append(stmt.Rhs, value)
}

func isBlank(x ast.Expr) bool {
	id, ok := x.(*ast.Ident)
	return ok && id.Name == "_"
}

// isOmitted reports whether the key or value of a range statement is missing or blank.
func isOmitted(x ast.Expr) bool { return x == nil || isBlank(x) }

func allBlank(list []ast.Expr) bool {
	for _, x := range list {
		if !isBlank(x) {
			return false
		}
	}
	return true
}

// splitTypeSwitch returns the parts of "switch variable := x.(type)". The variable may be nil.
func splitTypeSwitch(s *ast.TypeSwitchStmt) (variable *ast.Ident, assertion *ast.TypeAssertExpr) {
	if guard, ok := s.Assign.(*ast.AssignStmt); ok {
		return guard.Lhs[0].(*ast.Ident), ast.Unparen(guard.Rhs[0]).(*ast.TypeAssertExpr)
	}
	return nil, ast.Unparen(s.Assign.(*ast.ExprStmt).X).(*ast.TypeAssertExpr)
}

// caseTypes returns the types that the cases of a type switch list, including nil.
func caseTypes(s *ast.TypeSwitchStmt) (list []ast.Expr) {
	for _, clause := range s.Body.List {
		list = append(list, clause.(*ast.CaseClause).List...)
	}
	return list
}
