package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"strconv"

	"farm/internal/engine/internal/gosrc"
)

// Yaegi has one piece of memory for each expression in a call of a function, and reuses it in every
// iteration of a loop. This file corrects the expressions that need new memory when they run again.

// renewLiterals replaces &T{…} by &[]T{T{…}}[0] under a node, so that each evaluation gets new
// memory. Yaegi does that itself if T is a struct.
func (l *lowerer) renewLiterals(root ast.Node) {
	for n := range ast.Preorder(root) {
		address, ok := n.(*ast.UnaryExpr)
		if !ok || address.Op != token.AND {
			continue
		}
		lit, ok := ast.Unparen(address.X).(*ast.CompositeLit)
		if _, isStruct := l.underlying(address.X).(*types.Struct); !ok || isStruct {
			continue
		}
		pos := lit.Pos()
		number := func(i int64) ast.Expr {
			return &ast.BasicLit{Kind: token.INT, ValuePos: pos, Value: strconv.FormatInt(i, 10)}
		}
		if written, ok := lit.Type.(*ast.ArrayType); ok && written.Len != nil { // the length may be "..."
			written.Len = number(l.underlying(lit).(*types.Array).Len())
		}
		list := &ast.CompositeLit{Type: &ast.ArrayType{Lbrack: pos, Elt: gosrc.CopyTree(lit.Type, nil)}, Lbrace: pos, Elts: []ast.Expr{lit}, Rbrace: pos}
		address.X = &ast.IndexExpr{X: list, Lbrack: pos, Index: number(0), Rbrack: pos}
	}
}

// zeroFailedLookups adds "if !ok { v = zero }" after each "v, ok := m[k]" or "v, ok := x.(T)" in a
// list. Yaegi would leave the value of an earlier iteration in v.
func (s *stmtLowerer) zeroFailedLookups(list []ast.Stmt) (out []ast.Stmt) {
	if !s.mayRepeat() {
		return list
	}
	for _, stmt := range list {
		out = append(out, stmt)
		value, found, source := commaOK(stmt)
		results, isTuple := s.l.typeOf(source).(*types.Tuple)
		if !isTuple || value.Name == "_" { // for other statements, source is nil and no tuple
			continue
		}
		if found.Name == "_" { // the test needs a variable
			found.Name = s.l.newTemp(found.Pos()).Name
		}
		var zero ast.Stmt = &ast.ExprStmt{X: hostCall("Zero", addressOf(value))}
		if lit := zeroLiteral(results.At(0).Type(), value.Pos()); lit != nil {
			zero = assign(copyIdent(value), lit)
		}
		out = append(out, ifThen(not(copyIdent(found)), zero))
	}
	return out
}

// commaOK returns the parts of a statement that defines two variables by an index or an assertion.
// They are nil for other statements.
func commaOK(stmt ast.Stmt) (value, found *ast.Ident, source ast.Expr) {
	switch x := stmt.(type) {
	case *ast.AssignStmt:
		if x.Tok == token.DEFINE && len(x.Lhs) == 2 && len(x.Rhs) == 1 {
			value, found, source = x.Lhs[0].(*ast.Ident), x.Lhs[1].(*ast.Ident), x.Rhs[0]
		}
	case *ast.DeclStmt:
		for _, spec := range x.Decl.(*ast.GenDecl).Specs {
			if vs, ok := spec.(*ast.ValueSpec); ok && len(vs.Names) == 2 && len(vs.Values) == 1 {
				value, found, source = vs.Names[0], vs.Names[1], vs.Values[0]
			}
		}
	}
	switch ast.Unparen(source).(type) {
	case *ast.IndexExpr, *ast.TypeAssertExpr:
		return value, found, source
	}
	return nil, nil, nil
}
