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

// printerOf reports whether a call names a formatting function, and where its arguments are.
func (l *lowerer) printerOf(call *ast.CallExpr) (printer printerArgs, ok bool) {
	sel, ok := ast.Unparen(call.Fun).(*ast.SelectorExpr)
	if !ok {
		return printer, false
	}
	f, ok := l.info.Uses[sel.Sel].(*types.Func)
	if !ok || f.Pkg() == nil || f.Signature().Recv() != nil {
		return printer, false
	}
	printer, ok = printers[f.Name()]
	return printer, ok && slices.Contains([]string{"fmt", "log", "farm"}, f.Pkg().Path())
}

// keepFormat rewrites a call whose format has side effects, so that it also stores the format in a
// new variable. The variable belongs to the innermost function around the call.
func (l *lowerer) keepFormat(call *ast.CallExpr, ancestors []ast.Node) {
	printer, ok := l.printerOf(call)
	if !ok || printer.format == noFormat || len(call.Args) <= printer.firstOperand {
		return
	}
	format := &call.Args[printer.format]
	body := enclosingBody(ancestors)
	if body == nil || l.info.Types[*format].Value != nil || !gosrc.MayHaveEffects(*format) {
		return
	}
	// The function begins with kept := "", and the format becomes keepFormat(format, &kept).
	kept := l.newTemp(body.Lbrace)
	pos := (*format).Pos()
	body.List = slices.Concat([]ast.Stmt{define(kept, stringLiteral("", body.Lbrace))}, body.List)
	name, h := helperName("keepFormat")
	l.addHelper(name, h, "func "+name+"(format string, kept *string) string { *kept = format; return format }")
	address := &ast.UnaryExpr{OpPos: pos, Op: token.AND, X: ident(kept.Name, pos)}
	*format = callAt(pos, name, *format, address)
	l.setType(*format, types.Typ[types.String])
	l.keptFormats[*format] = kept.Name
}

// enclosingBody returns the body of the innermost of the functions around a node, or nil.
func enclosingBody(ancestors []ast.Node) *ast.BlockStmt {
	for _, n := range slices.Backward(ancestors) {
		switch n := n.(type) {
		case *ast.FuncLit:
			return n.Body
		case *ast.FuncDecl:
			return n.Body
		}
	}
	return nil
}

// repeatFormat returns an expression that gives the value of a format a second time, without side
// effects: the variable that keepFormat has made, or else a copy of the format.
func (l *lowerer) repeatFormat(format ast.Expr) ast.Expr {
	if name, ok := l.keptFormats[format]; ok {
		return ident(name, format.Pos())
	}
	return gosrc.CopyTree(format, nil)
}
