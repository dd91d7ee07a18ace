package lower

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"farm/internal/engine/internal/gosrc"
)

// To prepare an operand of a call such as fmt.Printf, the host needs the format too. A format with
// side effects must not be evaluated twice, so this file keeps its value in a variable.

// printerOf looks up the function of a call in the table printers. It returns the argument indexes
// of the format (-1 if there is none) and of the first operand.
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

// keepFormat rewrites a call whose format has side effects, so that it also stores the format in a
// new variable. The variable belongs to the innermost function around the call.
func (l *lowerer) keepFormat(n *ast.CallExpr, around []ast.Node) {
	at, ok := l.printerOf(n)
	formatIndex, firstOperand := at[0], at[1]
	if !ok || formatIndex < 0 || len(n.Args) <= firstOperand {
		return
	}
	format, body := &n.Args[formatIndex], enclosingBody(around)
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

// formatAgain returns an expression that gives the value of a format a second time, without side
// effects: the variable that keepFormat has made, or else a copy of the format.
func (l *lowerer) formatAgain(format ast.Expr) ast.Expr {
	if name, ok := l.keptFormats[format]; ok {
		return ident(name, format.Pos())
	}
	return gosrc.CopyTree(format, nil)
}
