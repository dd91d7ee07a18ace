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

func (l *lowerer) lowerBuiltin(cur *astutil.Cursor, call *ast.CallExpr, name string) {
	switch name {
	case "min", "max":
		l.refuseTupleArgs(call, name)
		l.lowerMinMax(cur, call, name)
	case "append":
		l.lowerAppend(cur, call)
	case "len", "cap":
		l.lowerLen(cur, call)
	case "delete":
		l.lowerDelete(call)
	case "copy":
		l.refuseTupleArgs(call, name)
	case "complex", "real", "imag":
		l.refuseTupleArgs(call, name)
		l.keepPrecision(cur, call)
	case "new":
		l.lowerNew(cur, call)
	case "make":
		l.lowerMake(cur, call)
	case "print", "println":
		l.lowerPrint(cur, call, name)
	case "panic":
		l.copyPanicValue(&call.Args[0])
		isDelayed := cur.Name() == "Call" // only defer and go statements have a field Call
		l.checkPanicValue(&call.Args[0], isDelayed)
	case "clear":
		cur.Replace(hostCall("Clear", call.Args[0]))
	case "recover":
		x := hostCall("Recover", call)
		l.setType(x, l.info.TypeOf(call))
		cur.Replace(x)
	}
}

// copyPanicValue copies the operand of panic if it is a variable or a part of one, which a deferred
// call can change.
func (l *lowerer) copyPanicValue(x *ast.Expr) {
	t := l.typeOf(*x)
	if !l.info.Types[*x].Addressable() || hasNoState(t) {
		return // nothing can change the operand
	}
	if l.hasSource(t) {
		*x = l.copyOf(*x, t)
		return
	}
	// Generated code cannot name the type, so the host makes the copy.
	*x = hostCall("Load", &ast.UnaryExpr{OpPos: (*x).Pos(), Op: token.AND, X: *x})
}

// checkPanicValue replaces a nil operand of panic by the run-time error that Go has for it. A defer
// or go statement delays the panic, so its operand must be able to hold that error. Otherwise the
// cell is refused.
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
	*x = callFunc(l.generateFunc("panicValue", code, t), *x, (*x).Pos())
	l.setType(*x, t)
}

// keepPrecision converts a result of complex, real or imag with single precision, which yaegi would
// give double precision.
func (l *lowerer) keepPrecision(cur *astutil.Cursor, call *ast.CallExpr) {
	t, ok := l.typeOf(call).(*types.Basic)
	if ok && (t.Kind() == types.Float32 || t.Kind() == types.Complex64) {
		cur.Replace(l.convert(call, t))
	}
}

// lowerAppend calls a generated function in three cases where yaegi would append wrongly:
//
//   - It cannot append a declared function.
//   - It writes the first value before it reads the next, possibly from the same array.
//   - It treats append(s, x) as append(s, x...) if x is itself a list of such elements.
func (l *lowerer) lowerAppend(cur *astutil.Cursor, call *ast.CallExpr) {
	l.refuseTupleArgs(call, "append")
	slice, ok := l.info.TypeOf(call).Underlying().(*types.Slice)
	if !ok || len(call.Args) < 2 {
		return
	}
	if call.Ellipsis.IsValid() {
		l.giveNilType(&call.Args[1], slice)
		return
	}
	namesFunc := slices.ContainsFunc(call.Args[1:], func(a ast.Expr) bool { return l.declaredFunc(a) != nil })
	laterMayRead := slices.ContainsFunc(call.Args[2:], gosrc.MayHaveEffects)
	list, isList := l.underlying(call.Args[1]).(interface{ Elem() types.Type })
	looksSpread := isList && types.Identical(list.Elem(), slice.Elem())
	for i := 1; i < len(call.Args); i++ {
		l.giveNilType(&call.Args[i], slice.Elem())
	}
	if !laterMayRead && !looksSpread && !namesFunc {
		return
	}
	t := l.info.TypeOf(call)
	code := fmt.Sprintf("(s %[1]s, e ...%[2]s) %[1]s { return append(s, e...) }", l.typeSource(t), l.typeSource(slice.Elem()))
	l.callHelper(cur, call, l.generateFunc("append", code, t))
}

// giveNilType converts an operand to the type t if it is nil and t is no interface.
func (l *lowerer) giveNilType(x *ast.Expr, t types.Type) {
	if l.info.Types[*x].IsNil() && !types.IsInterface(t) {
		*x = l.nilOf(t, (*x).Pos())
	}
}

// nilOf returns an expression for the nil of a type.
func (l *lowerer) nilOf(t types.Type, pos token.Pos) ast.Expr {
	fn := l.generateFunc("nil", fmt.Sprintf("() %[1]s { var v %[1]s; return v }", l.typeSource(t)), t)
	x := &ast.CallExpr{Fun: ident(fn, pos), Lparen: pos, Rparen: pos}
	l.setType(x, t)
	return x
}

// lowerDelete converts a constant key or nil to its type, because yaegi would use the default type.
func (l *lowerer) lowerDelete(call *ast.CallExpr) {
	l.refuseTupleArgs(call, "delete")
	key := &call.Args[len(call.Args)-1]
	if tv := l.info.Types[*key]; tv.Value != nil {
		*key = l.constantLiteral(tv.Type, tv.Value, call.Pos())
	}
	if m, ok := l.underlying(call.Args[0]).(*types.Map); ok {
		l.giveNilType(key, m.Key())
	}
}

// lowerNew replaces new(value) by a call of a generated function. It does the same for new(I) with
// an interface of the cell, which yaegi would initialise with a value that is not nil.
func (l *lowerer) lowerNew(cur *astutil.Cursor, call *ast.CallExpr) {
	t := l.info.TypeOf(call).(*types.Pointer).Elem()
	switch {
	case !l.info.Types[call.Args[0]].IsType():
		text := l.typeSource(t)
		param, start := exactParam(t, text)
		l.callHelper(cur, call, l.generateFunc("new", fmt.Sprintf("(%s) *%s { %sreturn &v }", param, text, start), t))
	case l.isCellInterface(t):
		call.Args = nil
		l.callHelper(cur, call, l.generateFunc("new", fmt.Sprintf("() *%[1]s { var v %[1]s; return &v }", l.typeSource(t)), t))
	}
}

// lowerMake rewrites make for some slices, and for a one-directional channel, which it creates by
// converting a bidirectional one.
func (l *lowerer) lowerMake(cur *astutil.Cursor, call *ast.CallExpr) {
	t := l.info.TypeOf(call)
	// A slice whose capacity is not constant needs a check at run time.
	if slice, ok := t.Underlying().(*types.Slice); ok && len(call.Args) == 3 && l.info.Types[call.Args[2]].Value == nil {
		l.lowerMakeSlice(cur, call, slice)
		return
	}
	channel, ok := t.Underlying().(*types.Chan)
	if !ok || channel.Dir() == types.SendRecv {
		return
	}
	elem, text := l.typeSource(channel.Elem()), l.typeSource(t)
	call.Args[0] = gosrc.MustParseExpr("chan ("+elem+")", call.Pos())
	out := &ast.CallExpr{Fun: &ast.ParenExpr{X: gosrc.MustParseExpr(text, call.Pos())}, Lparen: call.Pos(), Args: []ast.Expr{call}, Rparen: call.Pos()}
	l.setType(out, t)
	cur.Replace(out)
}

// lowerMakeSlice checks length and capacity first, to report the errors of Go.
func (l *lowerer) lowerMakeSlice(cur *astutil.Cursor, call *ast.CallExpr, slice *types.Slice) {
	t := l.info.TypeOf(call)
	size := types.SizesFor("gc", runtime.GOARCH).Sizeof(slice.Elem())
	name := l.generateFunc("make", fmt.Sprintf("(n, c int) %[1]s { %[2]s.CheckMake(n, c, %[3]d); return make(%[1]s, n, c) }", l.typeSource(t), hostName, size), t)
	pos := call.Pos()
	out := &ast.CallExpr{Fun: ident(name, pos), Lparen: pos, Rparen: pos,
		Args: []ast.Expr{callFunc("int", call.Args[1], pos), callFunc("int", call.Args[2], pos)}}
	l.setType(out, l.info.TypeOf(call))
	cur.Replace(out)
}

// lowerLen rewrites len or cap of a pointer to an array so that it does not read the array, because
// the pointer may be nil.
func (l *lowerer) lowerLen(cur *astutil.Cursor, call *ast.CallExpr) {
	t := l.typeOf(call.Args[0])
	p, ok := t.Underlying().(*types.Pointer)
	if !ok {
		return
	}
	l.callHelper(cur, call, l.generateFunc("len", fmt.Sprintf("(%s) int { return %d }", l.typeSource(t), p.Elem().Underlying().(*types.Array).Len()), t))
}

// lowerPrint replaces the built-in print functions. They write to the cell's standard error and
// print an interface as two words.
func (l *lowerer) lowerPrint(cur *astutil.Cursor, call *ast.CallExpr, name string) {
	l.refuseTupleArgs(call, name)
	hostFunc := map[string]string{"print": "Print", "println": "Println"}[name]
	var args []ast.Expr
	for _, a := range call.Args {
		t := l.typeOf(a)
		if t != nil && types.IsInterface(t) && !l.info.Types[a].IsNil() {
			a = hostCall("Words", a)
		}
		args = append(args, a)
	}
	out := hostCall(hostFunc, args...)
	out.Lparen, out.Rparen = call.Lparen, call.Rparen
	cur.Replace(out)
}

// lowerMinMax replaces min(a, b, c) by f(f(a, b), c), and min(a) by a conversion.
func (l *lowerer) lowerMinMax(cur *astutil.Cursor, call *ast.CallExpr, name string) {
	t := l.info.TypeOf(call)
	text := l.typeSource(t)
	fn := l.minMaxFunc(name, t, text)
	out := call.Args[0]
	for _, arg := range call.Args[1:] {
		out = callAt(call.Pos(), fn, out, arg)
	}
	if len(call.Args) == 1 {
		out = callFunc(text, out, call.Pos())
	}
	l.setType(out, t)
	cur.Replace(out)
}

// minMaxFunc returns a generated function for min or max.
func (l *lowerer) minMaxFunc(name string, t types.Type, text string) string {
	op := map[string]string{"min": "<", "max": ">"}[name]
	code := fmt.Sprintf("(a, b %[1]s) %[1]s { if b %[2]s a { return b }; return a }", text, op)
	if holdsFloat(t) {
		// If one operand is NaN, so is the result. A negative zero is less than zero, which shows
		// in 1/a < 1/b. The parameter is variadic to keep that sign (see exactParam).
		code = fmt.Sprintf("(list ...%[1]s) %[1]s { a := list[0]; b := list[1]; if a != a { return a }; "+
			"if b != b || b %[2]s a { return b }; if a == b { one := %[1]s(1); x := one / a; y := one / b; if y %[2]s x { return b } }; return a }", text, op)
	}
	return l.generateFunc(name, code, t)
}
