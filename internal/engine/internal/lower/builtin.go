package lower

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"runtime"
	"slices"

	"golang.org/x/tools/go/ast/astutil"

	"farm/internal/engine/internal/gosrc"
)

// This file rewrites the calls of built-in functions that yaegi lacks or executes wrongly. Most
// become calls of a generated function or of the host.

func (l *lowerer) lowerBuiltin(cur *astutil.Cursor, n *ast.CallExpr, name string) {
	switch name {
	case "min", "max":
		t := l.info.TypeOf(n)
		text := l.typeSource(t)
		fn := l.minMaxFunc(name, t, text)
		out := n.Args[0]
		for _, a := range n.Args[1:] {
			out = &ast.CallExpr{Fun: ident(fn, n.Pos()), Lparen: n.Pos(), Args: []ast.Expr{out, a}, Rparen: n.Pos()}
		}
		if len(n.Args) == 1 {
			out = callFunc(text, out, n.Pos())
		}
		l.setType(out, t)
		cur.Replace(out)
	case "append":
		l.lowerAppend(cur, n)
	case "len", "cap":
		l.lowerLen(cur, n)
	case "delete":
		l.lowerDelete(n)
	case "copy":
		l.refuseTupleArgs(n, name)
	case "complex", "real", "imag":
		l.refuseTupleArgs(n, name)
		l.keepPrecision(cur, n)
	case "new":
		l.lowerNew(cur, n)
	case "make":
		l.lowerMake(cur, n)
	case "print", "println":
		l.lowerPrint(cur, n, name)
	case "panic":
		l.copyPanicValue(&n.Args[0])
		l.checkPanicValue(&n.Args[0], cur.Name() == "Call") // the field Call of a defer or go
	case "clear":
		cur.Replace(hostCall("Clear", n.Args[0]))
	case "recover":
		x := hostCall("Recover", n)
		l.setType(x, l.info.TypeOf(n))
		cur.Replace(x)
	}
}

// copyPanicValue copies the operand of panic if it is a variable or a part of one, which a deferred
// call can change.
func (l *lowerer) copyPanicValue(x *ast.Expr) {
	switch t := l.typeOf(*x); {
	case !l.info.Types[*x].Addressable() || hasNoState(t): // nothing can change it
	case l.hasSource(t): // generated code can name the type
		*x = l.copied(*x, t)
	default:
		*x = hostCall("Load", &ast.UnaryExpr{OpPos: (*x).Pos(), Op: token.AND, X: *x})
	}
}

// checkPanicValue replaces a nil operand of panic by the run-time error that Go has for it. A defer
// or go statement delays the panic, so its operand must be able to hold that error.
func (l *lowerer) checkPanicValue(x *ast.Expr, isDelayed bool) {
	t := l.typeOf(*x)
	if l.info.Types[*x].IsNil() {
		*x = hostCall("NilPanic")
		return
	}
	if t == nil || !types.IsInterface(t) || !l.hasSource(t) {
		return
	}
	ifNil := "panic(" + hostName + ".NilPanic())"
	if isDelayed {
		if !types.AssignableTo(types.Universe.Lookup("error").Type(), t) {
			l.refuseAtStart(*x, "RefuseResult", "the value of this panic", "takes a nil interface for no panic")
			return
		}
		ifNil = "return " + hostName + ".NilPanic()"
	}
	code := fmt.Sprintf("(v %[1]s) %[1]s { if v == nil { %[2]s }; return v }", l.typeSource(t), ifNil)
	*x = callFunc(l.generate("panicValue", code, t), *x, (*x).Pos())
	l.setType(*x, t)
}

// keepPrecision converts a result of complex, real or imag with single precision, which yaegi would
// give double precision.
func (l *lowerer) keepPrecision(cur *astutil.Cursor, n *ast.CallExpr) {
	t, ok := l.typeOf(n).(*types.Basic)
	if ok && (t.Kind() == types.Float32 || t.Kind() == types.Complex64) {
		cur.Replace(l.convert(n, t))
	}
}

// lowerAppend calls a generated function in three cases where yaegi would append wrongly. Yaegi
// writes the first value before it reads the next, possibly from the same array. It treats
// append(s, x) as append(s, x...) if x is itself a list of such elements. And it cannot append a
// declared function.
func (l *lowerer) lowerAppend(cur *astutil.Cursor, n *ast.CallExpr) {
	l.refuseTupleArgs(n, "append")
	s, ok := l.info.TypeOf(n).Underlying().(*types.Slice)
	if !ok || len(n.Args) < 2 {
		return
	}
	if n.Ellipsis.IsValid() {
		l.typeNil(&n.Args[1], s)
		return
	}
	namesFunc := slices.ContainsFunc(n.Args[1:], func(a ast.Expr) bool { return l.declaredFunc(a) != nil })
	reads := slices.ContainsFunc(n.Args[2:], gosrc.MayHaveEffects)
	list, isList := l.underlying(n.Args[1]).(interface{ Elem() types.Type })
	looksSpread := isList && types.Identical(list.Elem(), s.Elem())
	for i := 1; i < len(n.Args); i++ {
		l.typeNil(&n.Args[i], s.Elem())
	}
	if !reads && !looksSpread && !namesFunc {
		return
	}
	t := l.info.TypeOf(n)
	code := fmt.Sprintf("(s %[1]s, e ...%[2]s) %[1]s { return append(s, e...) }", l.typeSource(t), l.typeSource(s.Elem()))
	l.callHelper(cur, n, l.generate("append", code, t))
}

// typeNil converts an operand to the type t if it is nil and t is no interface.
func (l *lowerer) typeNil(x *ast.Expr, t types.Type) {
	if l.info.Types[*x].IsNil() && !types.IsInterface(t) {
		*x = l.nilOf(t, (*x).Pos())
	}
}

// nilOf returns an expression for the nil of a type.
func (l *lowerer) nilOf(t types.Type, pos token.Pos) ast.Expr {
	fn := l.generate("nil", fmt.Sprintf("() %[1]s { var v %[1]s; return v }", l.typeSource(t)), t)
	x := &ast.CallExpr{Fun: ident(fn, pos), Lparen: pos, Rparen: pos}
	l.setType(x, t)
	return x
}

// lowerDelete converts a constant key or nil to its type, because yaegi would use the default type.
func (l *lowerer) lowerDelete(n *ast.CallExpr) {
	l.refuseTupleArgs(n, "delete")
	key := &n.Args[len(n.Args)-1]
	if tv := l.info.Types[*key]; tv.Value != nil {
		*key = l.constantLiteral(tv.Type, tv.Value, n.Pos())
	}
	if m, ok := l.underlying(n.Args[0]).(*types.Map); ok {
		l.typeNil(key, m.Key())
	}
}

// lowerNew replaces new(value) by a call of a generated function. It does the same for an interface
// of the cell, which yaegi would initialise with a value that is not nil.
func (l *lowerer) lowerNew(cur *astutil.Cursor, n *ast.CallExpr) {
	t := l.info.TypeOf(n).(*types.Pointer).Elem()
	switch {
	case !l.info.Types[n.Args[0]].IsType():
		text := l.typeSource(t)
		param, start := exactParam(t, text)
		l.callHelper(cur, n, l.generate("new", fmt.Sprintf("(%s) *%s { %sreturn &v }", param, text, start), t))
	case l.isCellInterface(t):
		n.Args = nil
		l.callHelper(cur, n, l.generate("new", fmt.Sprintf("() *%[1]s { var v %[1]s; return &v }", l.typeSource(t)), t))
	}
}

// lowerMake rewrites make for some slices, and for a one-directional channel, which it creates by
// converting a bidirectional one.
func (l *lowerer) lowerMake(cur *astutil.Cursor, n *ast.CallExpr) {
	t := l.info.TypeOf(n)
	// A slice whose capacity is not constant needs a check at run time.
	if slice, ok := t.Underlying().(*types.Slice); ok && len(n.Args) == 3 && l.info.Types[n.Args[2]].Value == nil {
		l.lowerMakeSlice(cur, n, slice)
		return
	}
	c, ok := t.Underlying().(*types.Chan)
	if !ok || c.Dir() == types.SendRecv {
		return
	}
	elem, text := l.typeSource(c.Elem()), l.typeSource(t)
	n.Args[0] = gosrc.MustParseExpr("chan ("+elem+")", n.Pos())
	out := &ast.CallExpr{Fun: &ast.ParenExpr{X: gosrc.MustParseExpr(text, n.Pos())}, Lparen: n.Pos(), Args: []ast.Expr{n}, Rparen: n.Pos()}
	l.setType(out, t)
	cur.Replace(out)
}

// lowerMakeSlice checks length and capacity first, to report the errors of Go.
func (l *lowerer) lowerMakeSlice(cur *astutil.Cursor, n *ast.CallExpr, slice *types.Slice) {
	t := l.info.TypeOf(n)
	size := types.SizesFor("gc", runtime.GOARCH).Sizeof(slice.Elem())
	name := l.generate("make", fmt.Sprintf("(n, c int) %[1]s { %[2]s.CheckMake(n, c, %[3]d); return make(%[1]s, n, c) }", l.typeSource(t), hostName, size), t)
	pos := n.Pos()
	out := &ast.CallExpr{Fun: ident(name, pos), Lparen: pos, Rparen: pos,
		Args: []ast.Expr{callFunc("int", n.Args[1], pos), callFunc("int", n.Args[2], pos)}}
	l.setType(out, l.info.TypeOf(n))
	cur.Replace(out)
}

// lowerLen rewrites len or cap of a pointer to an array so that it does not read the array, because
// the pointer may be nil.
func (l *lowerer) lowerLen(cur *astutil.Cursor, n *ast.CallExpr) {
	t := l.typeOf(n.Args[0])
	p, ok := t.Underlying().(*types.Pointer)
	if !ok {
		return
	}
	l.callHelper(cur, n, l.generate("len", fmt.Sprintf("(%s) int { return %d }", l.typeSource(t), p.Elem().Underlying().(*types.Array).Len()), t))
}

// lowerPrint replaces the built-in print functions. They write to the cell's standard error and
// print an interface as two words.
func (l *lowerer) lowerPrint(cur *astutil.Cursor, n *ast.CallExpr, name string) {
	l.refuseTupleArgs(n, name)
	host := map[string]string{"print": "Print", "println": "Println"}[name]
	var args []ast.Expr
	for _, a := range n.Args {
		t := l.typeOf(a)
		if t != nil && types.IsInterface(t) && !l.info.Types[a].IsNil() {
			a = hostCall("Words", a)
		}
		args = append(args, a)
	}
	out := hostCall(host, args...)
	out.Lparen, out.Rparen = n.Lparen, n.Rparen
	cur.Replace(out)
}

// minMaxFunc returns a generated function for min or max.
func (l *lowerer) minMaxFunc(name string, t types.Type, text string) string {
	op := map[string]string{"min": "<", "max": ">"}[name]
	code := fmt.Sprintf("(a, b %[1]s) %[1]s { if b %[2]s a { return b }; return a }", text, op)
	if holdsFloat(t) { // if one operand is NaN, so is the result, and a negative zero is less than zero
		code = fmt.Sprintf("(list ...%[1]s) %[1]s { a := list[0]; b := list[1]; if a != a { return a }; "+
			"if b != b || b %[2]s a { return b }; if a == b { one := %[1]s(1); x := one / a; y := one / b; if y %[2]s x { return b } }; return a }", text, op)
	}
	return l.generate(name, code, t)
}
