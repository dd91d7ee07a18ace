package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// The host needs the format of a call to prepare each operand. This file lets lowered code read a
// format again without evaluating it twice.

// printerOf returns the entry of printers for the function of a call.
func (l *lowerer) printerOf(n *ast.CallExpr) (at [2]int, ok bool) {
	sel, ok := n.Fun.(*ast.SelectorExpr)
	if !ok {
		return at, false
	}
	f, ok := l.info.Uses[sel.Sel].(*types.Func)
	if !ok || f.Pkg() == nil || f.Signature().Recv() != nil {
		return at, false
	}
	at, ok = printers[f.Name()]
	return at, ok && slices.Contains([]string{"fmt", "log", "farm"}, f.Pkg().Path())
}

// keepFormat copies a format with effects to a new variable of the innermost of the functions
// around the call.
func (l *lowerer) keepFormat(n *ast.CallExpr, around []ast.Node) {
	at, ok := l.printerOf(n)
	if !ok || at[0] < 0 || len(n.Args) <= at[1] {
		return
	}
	format, body := &n.Args[at[0]], enclosingBody(around)
	if body == nil || l.info.Types[*format].Value != nil || !gosrc.MayHaveEffects(*format) {
		return
	}
	kept, pos := l.newTemp(body.Lbrace), (*format).Pos()
	body.List = slices.Concat([]ast.Stmt{define(kept, stringLiteral("", body.Lbrace))}, body.List)
	name, h := helperName("keepFormat")
	l.addHelper(name, h, "func "+name+"(format string, kept *string) string { *kept = format; return format }")
	address := &ast.UnaryExpr{OpPos: pos, Op: token.AND, X: ident(kept.Name, pos)}
	*format = &ast.CallExpr{Fun: ident(name, pos), Lparen: pos, Args: []ast.Expr{*format, address}, Rparen: pos}
	l.setType(*format, types.Typ[types.String])
	l.keptFormats[*format] = kept.Name
}

// enclosingBody returns the body of the innermost of the functions around a node, or nil.
func enclosingBody(around []ast.Node) *ast.BlockStmt {
	for _, n := range slices.Backward(around) {
		switch n := n.(type) {
		case *ast.FuncLit:
			return n.Body
		case *ast.FuncDecl:
			return n.Body
		}
	}
	return nil
}

// formatAgain returns an expression without effects for the value of a format.
func (l *lowerer) formatAgain(format ast.Expr) ast.Expr {
	if name, ok := l.keptFormats[format]; ok {
		return ident(name, format.Pos())
	}
	return gosrc.CopyTree(format, nil)
}
