package lower

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"

	"golang.org/x/tools/go/ast/astutil"

	"farm/internal/engine/internal/gosrc"
)

// This file corrects operators: shifts and divisions, comparisons, and the operators & and * of
// pointers. It also corrects nil keys of maps and conversions to interfaces.

// lowerBinary lowers shifts, divisions and comparisons.
func (l *lowerer) lowerBinary(binary *ast.BinaryExpr) {
	switch binary.Op {
	case token.SHL, token.SHR:
		l.typeShiftedConstant(binary)
		l.checkShiftCount(&binary.Y)
	case token.QUO:
		l.hideZeroDivisor(&binary.Y)
	case token.EQL, token.NEQ:
		if l.info.Types[binary.X].IsNil() { // yaegi expects it on the right
			binary.X, binary.Y = binary.Y, binary.X
		}
		l.compareParts(binary)
		l.unifyOperandTypes(binary)
		l.compareInHost(binary)
		l.compareBoxes(binary)
	}
}

// lowerIncDec replaces ++ and -- of a uintptr, at which yaegi would end the function silently.
func (l *lowerer) lowerIncDec(cur *astutil.Cursor, n *ast.IncDecStmt) {
	if l.underlying(n.X) != types.Typ[types.Uintptr] {
		return
	}
	op := token.ADD_ASSIGN
	if n.Tok == token.DEC {
		op = token.SUB_ASSIGN
	}
	one := &ast.BasicLit{Kind: token.INT, ValuePos: n.TokPos, Value: "1"}
	cur.Replace(&ast.AssignStmt{Lhs: []ast.Expr{n.X}, TokPos: n.TokPos, Tok: op, Rhs: []ast.Expr{one}})
}

// checkShiftCount lets the host panic if the count of a shift is negative. Yaegi would take it for
// a large one.
func (l *lowerer) checkShiftCount(count *ast.Expr) {
	b, ok := l.underlying(*count).(*types.Basic)
	if !ok || b.Info()&(types.IsUnsigned|types.IsUntyped) != 0 || l.isConstant(*count) {
		return
	}
	*count = hostCall("ShiftCount", callFunc("int64", *count, (*count).Pos()))
	l.setType(*count, types.Typ[types.Uint64])
}

// hideZeroDivisor passes a divisor through a function if it is a literal zero, because yaegi
// rejects such a division even for floating-point numbers.
func (l *lowerer) hideZeroDivisor(divisor *ast.Expr) {
	lit, ok := ast.Unparen(*divisor).(*ast.BasicLit)
	if !ok {
		return
	}
	if t := l.typeOf(lit); t != nil && constant.Sign(constant.MakeFromLiteral(lit.Value, lit.Kind, 0)) == 0 {
		*divisor = callFunc(l.identityFunc(t), lit, lit.Pos())
		l.setType(*divisor, t)
	}
}

// typeShiftedConstant writes the type of a shifted constant, because yaegi cannot infer it.
func (l *lowerer) typeShiftedConstant(binary *ast.BinaryExpr) {
	lit, ok := ast.Unparen(binary.X).(*ast.BasicLit)
	if !ok {
		return
	}
	t := types.Default(l.typeOf(binary))
	value := constant.ToInt(constant.MakeFromLiteral(lit.Value, lit.Kind, 0))
	binary.X = callFunc(l.typeSource(t), &ast.BasicLit{Kind: token.INT, ValuePos: lit.Pos(), Value: value.ExactString()}, lit.Pos())
	l.setType(binary.X, t)
}

// unifyOperandTypes converts an operand of a comparison so that both have the same type. It refuses
// to compare an interface of the cell with anything but nil.
func (l *lowerer) unifyOperandTypes(binary *ast.BinaryExpr) {
	x, y := l.typeOf(binary.X), l.typeOf(binary.Y)
	if x == nil || y == nil {
		return
	}
	leftIsNil, rightIsNil := l.info.Types[binary.X].IsNil(), l.info.Types[binary.Y].IsNil()
	if (l.isCellInterface(x) && !rightIsNil) || (l.isCellInterface(y) && !leftIsNil) {
		l.refuse(binary.OpPos, "comparing values of an interface with methods", "the engine yaegi does not support it: compare the values inside")
	}
	if types.Identical(x, y) {
		l.compareCallResults(binary, x)
		return
	}
	if types.IsInterface(x) || types.IsInterface(y) || x == types.Typ[types.UntypedNil] || y == types.Typ[types.UntypedNil] {
		return
	}
	// Only arrays and channels need a conversion. A bidirectional channel converts to the other
	// operand's type, and an unnamed array to the named one.
	var convertsLeft bool
	switch left := x.Underlying().(type) {
	case *types.Array:
		_, isNamed := x.(*types.Named)
		convertsLeft = !isNamed
	case *types.Chan:
		convertsLeft = left.Dir() == types.SendRecv
	default:
		return
	}
	if convertsLeft {
		binary.X = l.convert(binary.X, y)
	} else {
		binary.Y = l.convert(binary.Y, x)
	}
}

// convert returns the conversion of an expression to a type.
func (l *lowerer) convert(x ast.Expr, t types.Type) ast.Expr {
	pos := x.Pos()
	typ := &ast.ParenExpr{Lparen: pos, X: gosrc.MustParseExpr(l.typeSource(t), pos), Rparen: pos}
	c := &ast.CallExpr{Fun: typ, Lparen: pos, Args: []ast.Expr{x}, Rparen: pos}
	l.setType(c, t)
	return c
}

// compareCallResults compares arrays and structs that calls return in a generated function, because
// yaegi has no memory for the two results.
func (l *lowerer) compareCallResults(binary *ast.BinaryExpr, t types.Type) {
	_, isArray := t.Underlying().(*types.Array)
	_, isStruct := t.Underlying().(*types.Struct)
	hasCall := containsCall(binary.X) || containsCall(binary.Y)
	if (!isArray && !isStruct) || !hasCall {
		return
	}
	name := l.generateFunc("same", fmt.Sprintf("(a, b %s) bool { return a == b }", l.typeSource(t)), t)
	pos := binary.X.Pos()
	same := callAt(pos, name, binary.X, binary.Y)
	l.setType(same, types.Typ[types.Bool])
	// The operator stays, so a != b becomes same(a, b) != true.
	binary.X, binary.Y = same, ident("true", pos)
}

// lowerAddressOf replaces &*p by a call that checks p, because yaegi rejects many operands there.
func (l *lowerer) lowerAddressOf(cur *astutil.Cursor, n *ast.UnaryExpr) {
	// Without the name of the type, the operation stays. Yaegi runs it correctly or fails.
	if star, ok := ast.Unparen(n.X).(*ast.StarExpr); ok && n.Op == token.AND && l.hasSource(l.typeOf(n)) {
		cur.Replace(l.checkedPointer(star.X, l.typeOf(n)))
	}
}

// checkIndirection checks a pointer to a string or to an interface of the cell, which yaegi would
// read even if it is nil.
func (l *lowerer) checkIndirection(cur *astutil.Cursor, n *ast.StarExpr) {
	tv := l.info.Types[n]
	if !tv.IsValue() || cur.Name() == "Lhs" {
		return
	}
	if l.isCellInterface(tv.Type) || tv.Type.Underlying() == types.Typ[types.String] {
		n.X = l.checkedPointer(n.X, types.NewPointer(tv.Type))
	}
}

// checkedPointer returns an expression for the pointer p of type t that panics if p is nil.
func (l *lowerer) checkedPointer(p ast.Expr, t types.Type) ast.Expr {
	code := fmt.Sprintf("(p %[1]s) %[1]s { if p == nil { %[2]s.PanicNil() }; return p }", l.typeSource(t), hostName)
	call := callFunc(l.generateFunc("checked", code, t), p, p.Pos())
	l.setType(call, t)
	return call
}

// writeIndirection replaces p[i] by (*p)[i], because yaegi cannot take the address of the short
// form.
func (l *lowerer) writeIndirection(n *ast.IndexExpr) {
	if p, ok := l.underlying(n.X).(*types.Pointer); ok {
		n.X = &ast.ParenExpr{Lparen: n.X.Pos(), X: &ast.StarExpr{Star: n.X.Pos(), X: n.X}, Rparen: n.X.End()}
		l.setType(n.X, p.Elem())
	}
}

// checkMapValues passes the values *p of a map literal through a function. For a nil pointer, yaegi
// would omit the entry.
func (l *lowerer) checkMapValues(n *ast.CompositeLit) {
	m, ok := l.underlying(n).(*types.Map)
	if !ok || types.IsInterface(m.Elem()) {
		return
	}
	for _, element := range n.Elts {
		pair := element.(*ast.KeyValueExpr)
		if _, isIndirection := ast.Unparen(pair.Value).(*ast.StarExpr); isIndirection {
			pair.Value = l.copyOf(pair.Value, l.typeOf(pair.Value))
		}
	}
}

// writeAddressOf writes the omitted &T of an element of type *T, which yaegi understands only for
// structs.
func (l *lowerer) writeAddressOf(cur *astutil.Cursor, lit *ast.CompositeLit) {
	p, ok := l.underlying(lit).(*types.Pointer)
	if !ok {
		return
	}
	if _, isStruct := p.Elem().Underlying().(*types.Struct); isStruct {
		return
	}
	lit.Type = gosrc.MustParseExpr(l.typeSource(p.Elem()), lit.Pos())
	l.setType(lit, p.Elem())
	cur.Replace(&ast.UnaryExpr{OpPos: lit.Pos(), Op: token.AND, X: lit})
}

// typeNilKey converts a nil map key to the key type.
func (l *lowerer) typeNilKey(n *ast.IndexExpr) {
	if !l.info.Types[n.Index].IsNil() || l.typeOf(n.X) == nil {
		return
	}
	m, ok := l.typeOf(n.X).Underlying().(*types.Map)
	if !ok || types.IsInterface(m.Key()) {
		return
	}
	n.Index = l.convert(n.Index, m.Key())
}

// lowerInterfaceConversion converts a value to an interface by passing it to a generated function.
// Yaegi would skip the conversion, and use the value itself.
func (l *lowerer) lowerInterfaceConversion(cur *astutil.Cursor, call *ast.CallExpr) {
	tv, ok := l.info.Types[call.Fun]
	if !ok || !tv.IsType() || len(call.Args) != 1 || l.info.Types[call.Args[0]].IsNil() {
		return
	}
	changesNothing := isEmptyInterface(tv.Type) && isEmptyInterface(l.typeOf(call.Args[0]))
	if types.IsInterface(tv.Type) && !changesNothing {
		l.callHelper(cur, call, l.identityFunc(tv.Type))
	}
}

// compareInHost lets the host compare the values of a standard interface. Yaegi wraps the values of
// the cell's types in structs that cannot be compared.
func (l *lowerer) compareInHost(binary *ast.BinaryExpr) {
	iface := l.typeOf(binary.X)
	if !l.isStandardInterface(iface) {
		iface = l.typeOf(binary.Y)
	}
	if !l.isStandardInterface(iface) {
		return
	}
	operands := []ast.Expr{binary.X, binary.Y}
	for i, x := range operands {
		if l.isStandardInterface(l.typeOf(x)) {
			continue
		}
		converted, ok := l.toStandardInterface(x, l.typeOf(x), iface)
		if !ok {
			return
		}
		operands[i] = converted
	}
	l.compareByCall(binary, hostCall("Equal", operands...))
}

// compareByCall turns a == b into equal == true, and a != b into equal != true. The expression
// equal is a call that compares a and b.
func (l *lowerer) compareByCall(binary *ast.BinaryExpr, equal ast.Expr) {
	binary.X, binary.Y = equal, ident("true", binary.X.Pos())
	l.setType(binary.X, types.Typ[types.Bool])
}
