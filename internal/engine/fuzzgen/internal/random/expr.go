package random

import "fmt"

// This file generates expressions. In a switch on intN, each case is one random form. A case whose
// form does not fit falls back to the return statement after the switch. The generated code calls
// helpers from sharedCode, such as tr, which prints a tag to trace the order of evaluation.

// expr returns a non-constant expression of exactly the given type, with at most depth nested
// expressions. It is a primary expression, so that any operator can apply to it.
func (g *generator) expr(t *goType, depth int) string {
	if g.tracing && t.isGlobal() && g.oneIn(4) {
		return fmt.Sprintf("tr[%s](%d, %s)", t.text, g.nextTag(), g.assignable(t, depth-1))
	}
	if depth <= 0 || g.oneIn(3) {
		return g.leaf(t)
	}
	if g.oneIn(4) {
		if s := g.indirect(t, depth); s != "" {
			return s
		}
	}
	switch {
	case t.kind == kInt:
		return g.intExpr(t, depth)
	case t.kind == kFloat:
		return g.floatExpr(t, depth)
	case t.base != nil && (t.isSimple() || g.oneIn(2)): // a declared type, defined from base
		return t.convert(g.expr(t.base, depth))
	}
	switch t.kind {
	case kComplex:
		return g.binary(t, depth, "+", "-", "*")
	case kString:
		return g.stringExpr(depth)
	case kBool:
		return g.boolExpr(depth)
	case kSlice:
		return g.sliceExpr(t, depth)
	case kStruct, kArray, kMap:
		return g.literal(t, depth)
	}
	return g.leaf(t)
}

// binary returns an operation on two operands of a simple type. One of them may be constant.
func (g *generator) binary(t *goType, depth int, operators ...string) string {
	x, op := g.expr(t, depth-1), pick(g.choices, operators...)
	switch g.intN(6) {
	case 0:
		return fmt.Sprintf("(%s %s (%s))", x, op, g.untyped(t))
	case 1:
		return fmt.Sprintf("(%s %s %s)", x, op, g.constant(t))
	case 2:
		return fmt.Sprintf("(%s %s %s)", g.constant(t), op, x)
	}
	return fmt.Sprintf("(%s %s %s)", x, op, g.expr(t, depth-1))
}

// indirect returns an expression that obtains its value through a call, an element or a type
// assertion, or "".
func (g *generator) indirect(t *goType, depth int) string {
	switch g.intN(12) {
	case 0:
		if !t.isInterface() || g.mayPanic() { // the assertion panics for a nil interface
			return fmt.Sprintf("any(%s).(%s)", unparen(g.expr(t, depth-1)), t.text)
		}
	case 8, 9:
		if t.isGlobal() {
			param := pick(g.choices, t, g.typeWith(1, (*goType).isGlobal))
			return fmt.Sprintf("%s(%s)", g.pureFunc(funcOf(t, param)), g.assignable(param, depth-1))
		}
	case 10:
		return t.convert(g.expr(t, depth-1))
	case 1:
		return fmt.Sprintf("func() %s { return %s }()", t.text, g.assignable(t, depth-1))
	case 2, 3:
		returnsT := func(p place) bool { return p.typ.kind == kFunc && p.typ.elem.text == t.text }
		if !g.guarding || g.inFuncLit { // the call of a function value needs a guard against nil
			break
		}
		if f, ok := g.findPlace(returnsT); ok {
			g.require(f.text + " != nil")
			return fmt.Sprintf("%s(%s)", f.text, g.assignables(f.typ.params, depth-1))
		}
	case 4:
		return g.literal(arrayOf(2, t), depth) + pick(g.choices, "[0]", "[1]")
	case 5:
		return g.literal(mapOf(tInt, t), depth) + pick(g.choices, "[0]", "[1]")
	case 6, 7:
		if t.setterParam != nil {
			return fmt.Sprintf("%s.With(%s)", g.expr(t, depth-1), g.assignable(t.setterParam, depth-1))
		}
	default:
		if t.isGlobal() {
			return g.genericCall(t, depth)
		}
	}
	return ""
}

// genericCall returns a call of a generic function or method of sharedCode.
func (g *generator) genericCall(t *goType, depth int) string {
	switch g.intN(3) {
	case 0:
		return fmt.Sprintf("choose[%s](%s)", t.text, g.assignables([]*goType{tBool, t, t}, depth-1))
	case 1:
		return fmt.Sprintf("at(%s, %s)", g.expr(sliceOf(t), depth-1), g.assignable(tInt, depth-1))
	}
	return fmt.Sprintf("(&stack[%s]{}).push(%s).push(%s).items[%d]", t.text, g.assignable(t, depth-1), g.assignable(t, depth-1), g.intN(2))
}

// shiftCount returns the count of a shift.
func (g *generator) shiftCount(depth int) string {
	switch {
	case g.oneIn(2):
		return fmt.Sprint(pick(g.choices, 0, 1, 3, 7, 8, 31, 32, 63, 64))
	case g.mayPanic():
		return g.expr(pick(g.choices, ints...), depth-1)
	}
	return fmt.Sprintf("(%s & 63)", g.expr(pick(g.choices, ints...), depth-1))
}

// divisor returns the right operand of an integer division.
func (g *generator) divisor(t *goType, depth int) string {
	switch {
	case g.oneIn(2):
		return fmt.Sprint(pick(g.choices, 1, 2, 3, 7, 8, 10, 100))
	case g.mayPanic():
		return g.expr(t, depth-1)
	}
	return fmt.Sprintf("(%s | 1)", g.expr(t, depth-1)) // never zero
}

func (g *generator) intExpr(t *goType, depth int) string {
	switch g.intN(16) {
	case 0:
		return fmt.Sprintf("(%s %s %s)", g.expr(t, depth-1), pick(g.choices, "/", "%"), g.divisor(t, depth))
	case 1:
		return fmt.Sprintf("(%s %s %s)", g.expr(t, depth-1), pick(g.choices, "<<", ">>"), g.shiftCount(depth))
	case 2: // the constant gets its type from the other operand
		return fmt.Sprintf("(%s + %s<<(%s&15))", g.expr(t, depth-1), pick(g.choices, "1", "seven", "3.0"), g.expr(tInt, depth-1))
	case 3:
		return fmt.Sprintf("(%s%s)", pick(g.choices, "-", "^", "+"), g.expr(t, depth-1))
	case 4, 5:
		return t.convert(g.expr(pick(g.choices, ints...), depth-1))
	case 6:
		list := g.expr(sliceOf(g.anyType(1)), depth-1)
		return t.convert(pick(g.choices, "len(", "cap(") + unparen(list) + ")")
	case 7:
		return g.minMaxOrSum(t, depth)
	case 8:
		return t.convert("toInt(float64(" + g.expr(pick(g.choices, floats...), depth-1) + "))")
	case 9, 10:
		if !g.inFuncLit {
			return t.convert(g.methodCall(depth))
		}
	case 11:
		if g.mayPanic() {
			return t.convert(g.expr(tString, depth-1) + "[" + g.expr(tInt, depth-1) + "]")
		}
	}
	return g.binary(t, depth, "+", "-", "*", "&", "|", "^", "&^")
}

// minMaxOrSum returns a call of min, max or the generic function sum.
func (g *generator) minMaxOrSum(t *goType, depth int) string {
	name := pick(g.choices, "min", "max")
	if t.isGlobal() && g.oneIn(3) {
		name = "sum"
	}
	return fmt.Sprintf("%s(%s, %s)", name, g.expr(t, depth-1), g.expr(t, depth-1))
}

// methodCall returns a call of the method M.
func (g *generator) methodCall(depth int) string {
	if g.oneIn(2) {
		if p, ok := g.findPlace(hasMethod); ok {
			return fmt.Sprintf("%s.M(%s)", p.receiver(), g.assignable(tInt, depth-1))
		}
	}
	t := g.declaredType(func(t *goType) bool { return t.receiver == byValue })
	switch {
	case t != tInt && g.oneIn(4): // tInt means that no declared type fits
		return fmt.Sprintf("%s.M(%s, %s)", t.text, g.assignable(t, depth-1), g.assignable(tInt, depth-1))
	case g.mayPanic():
		return fmt.Sprintf("%s.M(%s)", g.expr(tIface, depth-1), g.assignable(tInt, depth-1))
	case g.oneIn(2):
		return fmt.Sprintf("%s.M(%s)", g.concreteValue(tIface, depth), g.assignable(tInt, depth-1))
	}
	return fmt.Sprintf("callM(%s, %s)", g.assignable(tIface, depth-1), g.assignable(tInt, depth-1))
}

// hasMethod reports whether the method M can be called on a place.
func hasMethod(p place) bool {
	return p.typ.receiver == byValue || (p.typ.receiver == byPointer && p.addressable)
}

func (g *generator) floatExpr(t *goType, depth int) string {
	switch g.intN(8) {
	case 0:
		return t.convert(g.expr(pick(g.choices, ints...), depth-1))
	case 1:
		return t.convert(g.expr(pick(g.choices, floats...), depth-1))
	case 2:
		return fmt.Sprintf("%s(%s, %s)", pick(g.choices, "min", "max"), g.expr(t, depth-1), g.expr(t, depth-1))
	case 3:
		return "(-" + g.expr(t, depth-1) + ")"
	case 4: // the conversion forbids a fused multiplication and addition
		return t.convert(g.binary(t, depth, "*", "/"))
	}
	return g.binary(t, depth, "+", "-")
}

func (g *generator) stringExpr(depth int) string {
	switch g.intN(8) {
	case 0, 1:
		return "short" + g.binary(tString, depth, "+")
	case 2:
		return fmt.Sprintf("part(%s)", g.assignables([]*goType{tString, tInt, tInt}, depth-1))
	case 3:
		if g.mayPanic() {
			return fmt.Sprintf("%s[%s:]", g.expr(tString, depth-1), g.expr(tInt, depth-1))
		}
		return "text(" + g.assignable(tError, depth-1) + ")"
	case 4:
		return fmt.Sprintf("string(rune(%s%%1000))", g.expr(tInt, depth-1))
	case 5:
		return fmt.Sprintf("short(fmt.Sprint(%s))", unparen(g.expr(g.typeWith(1, (*goType).printable), depth-1)))
	case 6:
		return fmt.Sprintf("strconv.Itoa(%s)", g.assignable(tInt, depth-1))
	}
	return fmt.Sprintf("string(%s(%s))", pick(g.choices, "[]byte", "[]rune"), g.expr(tString, depth-1))
}

func (g *generator) boolExpr(depth int) string {
	equality := pick(g.choices, "==", "!=")
	switch g.intN(9) {
	case 0, 1:
		return g.binary(tBool, depth, "&&", "||", "&&", "||", equality)
	case 2:
		return "(!" + g.expr(tBool, depth-1) + ")"
	case 3, 4:
		t := g.typeWith(2, (*goType).comparable)
		return fmt.Sprintf("(%s %s %s)", g.expr(t, depth-1), equality, g.expr(t, depth-1))
	case 5:
		if t := g.anyType(2); t.hasNil() {
			return fmt.Sprintf(pick(g.choices, "(%s %s nil)", "(nil %[2]s %[1]s)"), g.expr(t, depth-1), equality)
		}
	case 6:
		if g.mayPanic() {
			t := tAny
			if g.useRefusedByYaegi() {
				t = tIface
			}
			return fmt.Sprintf("(%s %s %s)", g.expr(t, depth-1), equality, g.expr(t, depth-1))
		}
		t := g.typeWith(1, func(t *goType) bool { return t.comparable() && t.printable() })
		return fmt.Sprintf("(%s %s %s)", g.expr(tAny, depth-1), equality, g.expr(t, depth-1))
	}
	t := pick(g.choices, pick(g.choices, ints...), tInt, tString, pick(g.choices, floats...))
	return g.binary(t, depth, "<", "<=", ">", ">=", equality)
}

func (g *generator) sliceExpr(t *goType, depth int) string {
	generic := t.base == nil && t.isGlobal() // whether a generic helper can return the type
	switch g.intN(8) {
	case 0:
		if generic {
			return fmt.Sprintf("plus[%s](%s, %s)", t.elem.text, g.assignable(t, depth-1), g.assignable(t.elem, depth-1))
		}
	case 1:
		return fmt.Sprintf("make(%s, uint(%s)%%4, %s)", t.text, g.expr(tInt, depth-1), pick(g.choices, "4", "id(4)"))
	case 2:
		if g.mayPanic() {
			return fmt.Sprintf("%s[%s:]", g.expr(t, depth-1), g.expr(tInt, depth-1))
		}
		return g.expr(t, depth-1) + pick(g.choices, "[:0]", "[:]")
	case 3:
		if generic {
			from := pick(g.choices, tInt, tString)
			return fmt.Sprintf("mapped(%s, %s)", g.expr(sliceOf(from), depth-1), g.closure(funcOf(t.elem, from)))
		}
	case 4, 5, 6:
		holdsElements := func(p place) bool { return p.addressable && p.typ.kind == kArray && p.typ.elem.text == t.elem.text }
		if p, ok := g.findPlace(func(p place) bool { return t.base == nil && holdsElements(p) }); ok {
			return p.operand + pick(g.choices, "[:]", "[1:]", "[:1]", "[:0:1]")
		}
	}
	return g.literal(t, depth)
}
