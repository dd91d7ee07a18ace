package lower

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"strconv"
	"strings"

	"golang.org/x/tools/go/ast/astutil"
)

// This file replaces constant expressions by literals. A parameter cur is the position of
// astutil.Apply in the tree, and cur.Name() is the field of the parent that holds the node.

// foldConstant replaces constant expressions by literals, because yaegi has no constants beyond 64
// bits and gives some constants the wrong type. It runs before the children of a node are visited,
// and reports whether they must be visited.
func (l *lowerer) foldConstant(cur *astutil.Cursor) bool {
	x, ok := cur.Node().(ast.Expr)
	if !ok {
		return true
	}
	l.pos = x.Pos()
	switch x.(type) {
	case *ast.BasicLit, *ast.ParenExpr: // these can stay in most places
		if !getsDefaultType(cur) && !isShiftCount(cur) {
			return true
		}
	}
	// The name after a dot, and the name of a field in a literal, are no operands.
	isFieldKey := cur.Name() == "Key" && isStructKey(cur.Parent(), l.info)
	if cur.Name() == "Sel" || isFieldKey {
		return true
	}
	tv, ok := l.info.Types[x]
	// The type checker records some names of constants only as uses.
	if id, isIdent := x.(*ast.Ident); isIdent && !ok {
		c, isConst := l.info.Uses[id].(*types.Const)
		if !isConst || c.Val() == nil {
			return true
		}
		tv = types.TypeAndValue{Type: c.Type(), Value: c.Val()}
	}
	if tv.Value == nil || tv.Type == nil {
		return true
	}
	if _, isBasic := tv.Type.Underlying().(*types.Basic); !isBasic { // a constant in an interface
		return true
	}
	if isShiftCount(cur) { // the count may be written as a floating-point constant
		tv.Type, tv.Value = types.Typ[types.Uint], constant.ToInt(tv.Value)
	}
	// Yaegi knows the value and the type of an imported constant such as time.Second.
	if sel, ok := x.(*ast.SelectorExpr); ok && isTypedConstant(l.info.Uses[sel.Sel]) && !isShiftCount(cur) {
		return true
	}
	lit := l.constantLiteral(tv.Type, tv.Value, x.Pos())
	_, isOperand := cur.Parent().(*ast.BinaryExpr)
	if number, ok := lit.(*ast.BasicLit); ok && isOperand && number.Value[0] == '-' { // x - -1 would be printed as x--1
		lit = &ast.ParenExpr{Lparen: x.Pos(), X: lit, Rparen: x.Pos()}
	}
	l.setType(lit, tv.Type)
	cur.Replace(lit)
	return false
}

// isTypedConstant reports whether a constant has a named type, such as time.Duration. A basic type
// such as int64 does not count.
func isTypedConstant(o types.Object) bool {
	_, named := types.Unalias(o.Type()).(*types.Named)
	return named
}

// getsDefaultType reports whether yaegi would give a literal its default type first, which it
// does for a result, a sent value or a case. The function also returns true for an integer literal
// that does not fit into an int64.
func getsDefaultType(cur *astutil.Cursor) bool {
	switch cur.Parent().(type) {
	case *ast.ReturnStmt, *ast.SendStmt, *ast.CaseClause:
		return true
	}
	lit, ok := cur.Node().(*ast.BasicLit)
	if !ok || lit.Kind != token.INT {
		return false
	}
	_, fits := constant.Int64Val(constant.MakeFromLiteral(lit.Value, lit.Kind, 0))
	return !fits
}

func isShiftCount(cur *astutil.Cursor) bool {
	b, ok := cur.Parent().(*ast.BinaryExpr)
	return ok && (b.Op == token.SHL || b.Op == token.SHR) && cur.Name() == "Y"
}

func isStructKey(parent ast.Node, info *types.Info) bool {
	kv, ok := parent.(*ast.KeyValueExpr)
	if !ok {
		return false
	}
	id, ok := kv.Key.(*ast.Ident)
	if !ok {
		return false
	}
	v, ok := info.Uses[id].(*types.Var)
	return ok && v.IsField()
}

// constantLiteral returns a literal for a constant of a basic type, or of a type that is defined
// from one.
func (l *lowerer) constantLiteral(t types.Type, v constant.Value, pos token.Pos) ast.Expr {
	basic := t.Underlying().(*types.Basic)
	var lit ast.Expr
	switch info := basic.Info(); {
	case info&types.IsBoolean != 0:
		lit = ident(strconv.FormatBool(constant.BoolVal(v)), pos)
	case info&types.IsString != 0:
		lit = stringLiteral(constant.StringVal(v), pos)
	case info&types.IsInteger != 0:
		lit = &ast.BasicLit{Kind: token.INT, ValuePos: pos, Value: constant.ToInt(v).ExactString()}
	case info&types.IsFloat != 0:
		lit = floatLiteral(v, pos)
	default: // complex
		parts := []ast.Expr{floatLiteral(constant.Real(v), pos), floatLiteral(constant.Imag(v), pos)}
		lit = &ast.CallExpr{Fun: ident("complex", pos), Lparen: pos, Args: parts, Rparen: pos}
	}
	// Convert the literal unless it has the type by default, or the constant is untyped.
	if _, named := types.Unalias(t).(*types.Named); named {
		if basic.Kind() == types.Complex64 {
			lit = callFunc("complex64", lit, pos)
		}
		return callFunc(l.typeSource(t), lit, pos)
	}
	switch basic.Kind() {
	case types.Bool, types.String, types.Int, types.Float64, types.Complex128: // default types
		return lit
	case types.UntypedRune:
		return callFunc("rune", lit, pos)
	}
	if basic.Info()&types.IsUntyped != 0 {
		return lit
	}
	return callFunc(basic.Name(), lit, pos)
}

func floatLiteral(v constant.Value, pos token.Pos) ast.Expr {
	f, _ := constant.Float64Val(constant.ToFloat(v))
	s := strconv.FormatFloat(f, 'g', -1, 64)
	if !strings.ContainsAny(s, ".e") {
		s += ".0"
	}
	return &ast.BasicLit{Kind: token.FLOAT, ValuePos: pos, Value: s}
}
