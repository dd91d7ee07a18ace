package random

import (
	"fmt"
	"strings"
)

// This file generates the operands of expressions: constants, literals, addresses and closures. The
// generated code uses declarations of sharedCode, such as id and the constants huge and seven.

// maxLeafDepth limits how deeply leaf expressions can be nested.
const maxLeafDepth = 3

// unparen removes the parentheses around an expression.
func unparen(x string) string {
	open := 0
	for i, c := range x {
		switch c {
		case '(':
			open++
		case ')':
			open--
		}
		if open == 0 {
			// The first parenthesis must close at the end, unlike in "(a) + (b)".
			if i == len(x)-1 && c == ')' {
				return x[1:i]
			}
			break
		}
	}
	return x
}

// forHeader returns an expression in a form that is valid in the header of an if, for or switch
// statement, where a composite literal needs parentheses.
func forHeader(x string) string {
	if strings.Contains(x, "{") {
		return "(" + unparen(x) + ")"
	}
	return unparen(x)
}

// assignable returns an expression that is assignable to a type. It can be constant, nil or of
// another type.
func (g *generator) assignable(t *goType, depth int) string {
	switch {
	case t.isSimple() && g.oneIn(4):
		return g.untyped(t)
	case t.hasNil() && g.oneIn(10):
		return "nil"
	case t.isInterface() && g.oneIn(2):
		return unparen(g.concreteValue(t, depth))
	case t.base != nil && !t.isSimple() && g.oneIn(4):
		return unparen(g.expr(t.base, depth))
	}
	return unparen(g.expr(t, depth))
}

func (g *generator) assignables(list []*goType, depth int) string {
	var parts []string
	for _, t := range list {
		parts = append(parts, g.assignable(t, depth))
	}
	return strings.Join(parts, ", ")
}

// concreteValue returns an expression of a type that implements an interface.
func (g *generator) concreteValue(iface *goType, depth int) string {
	switch iface.kind {
	case kAny:
		if g.oneIn(6) {
			return g.untyped(pick(g.choices, tInt, tString, tBool, floats[0]))
		}
		return g.expr(g.boxedType(), depth-1)
	case kError:
		return pick(g.choices, "newError(\"new\")", "(*Fault)(nil)", "(&Fault{"+g.assignable(tInt, 0)+"})")
	}
	t := g.declaredType(func(t *goType) bool { return t.receiver != noMethod })
	switch {
	case t == tInt: // declaredType has found no type with the interface's method M; Pair has it
		return g.expr(pairOf(tInt, tBool), depth-1)
	case t.acceptsNil:
		return g.expr(pointerTo(t), depth-1)
	case t.receiver == byPointer || g.oneIn(3):
		return g.address(t)
	}
	return g.expr(t, depth-1)
}

// address returns a pointer to a value of a type. It is not nil.
func (g *generator) address(t *goType) string {
	if !g.oneIn(4) {
		if p, ok := g.findPlace(func(p place) bool { return p.addressable && p.typ.text == t.text }); ok {
			return "(&" + unparen(p.text) + ")"
		}
	}
	switch t.kind {
	case kStruct, kArray, kSlice, kMap:
		return "(&" + g.literal(t, 1) + ")"
	}
	return "new(" + t.text + ")"
}

// leaf returns an expression without operators: mostly a place, and otherwise a literal or a
// constant.
func (g *generator) leaf(t *goType) string {
	if !g.oneIn(6) {
		if p, ok := g.findPlace(ofType(t)); ok {
			return p.text
		}
	}
	g.leafDepth++
	defer func() { g.leafDepth-- }()
	switch {
	case t.isSimple() && t.base != nil:
		return t.convert(g.leaf(t.base))
	case t.isSimple():
		return "id(" + t.convert(g.constant(t)) + ")"
	case t.hasNil() && (g.leafDepth > maxLeafDepth || g.oneIn(10)):
		return t.convert("nil")
	case g.leafDepth > maxLeafDepth:
		return t.text + "{}"
	case t.isInterface():
		return t.convert(g.concreteValue(t, 1))
	case t.kind == kPointer:
		return g.address(t.elem)
	case t.kind == kFunc && t.base != nil:
		return t.convert(g.closure(t))
	case t.kind == kFunc && t.isGlobal() && g.oneIn(3):
		return g.pureFunc(t)
	case t.kind == kFunc:
		return g.closure(t)
	}
	return g.literal(t, 1)
}

// untyped returns a constant expression without a type, which fits a simple type.
func (g *generator) untyped(t *goType) string {
	switch {
	case t.kind == kInt && g.oneIn(3):
		return pick(g.choices, "huge >> 98", "seven / 2", "'a'", "3.0", "1e2", "seven", "1<<6 | 1", "0x7f")
	case t.kind == kFloat && g.oneIn(3):
		return pick(g.choices, "third", "seven / 2", "seven / 2.0", "huge * 1.0", "'a'", "1 << 3")
	case t.kind == kBool && g.oneIn(3):
		return pick(g.choices, "seven > 3", "huge < third")
	}
	return g.constant(t)
}

// constant returns a literal for a simple type.
func (g *generator) constant(t *goType) string {
	switch t.kind {
	case kInt:
		switch {
		case t.signed && g.oneIn(12):
			return fmt.Sprint(int64(-1) << (t.bits - 1)) // the minimum
		case t.signed && g.oneIn(12):
			return fmt.Sprint(uint64(1)<<(t.bits-1) - 1) // the maximum
		case t.signed && g.oneIn(6):
			return pick(g.choices, "-1", "-2", "-7", "-100")
		case !t.signed && g.oneIn(8):
			return fmt.Sprint(uint64(1)<<t.bits - 1) // the maximum
		}
		return fmt.Sprint(pick(g.choices, 0, 1, 2, 3, 5, 7, 10, 63, 100, 127))
	case kFloat:
		return pick(g.choices, "0.0", "1.0", "0.5", "-2.25", "1e10", "3", "1e-3", "16777217", "0.1")
	case kComplex:
		return pick(g.choices, "(1 + 2i)", "(0.5 - 1i)", "(3 + 0i)")
	case kBool:
		return pick(g.choices, "true", "false")
	}
	return pick(g.choices, `""`, `"a"`, `"bc"`, `"héllo"`, `"x\xffy"`, `"0123456789"`, `"日本"`)
}

// literal returns a composite literal.
func (g *generator) literal(t *goType, depth int) string { return t.text + g.elements(t, depth) }

// elements returns the braces of a composite literal.
func (g *generator) elements(t *goType, depth int) string {
	var parts []string
	switch t.kind {
	case kStruct:
		keyed := g.oneIn(2)
		for _, f := range t.fields {
			if !keyed {
				parts = append(parts, g.assignable(f.typ, depth-1))
			} else if !g.oneIn(4) {
				parts = append(parts, f.name+": "+g.assignable(f.typ, depth-1))
			}
		}
	case kArray:
		if g.oneIn(6) {
			return fmt.Sprintf("{%d: %s}", g.intN(t.length), g.element(t.elem, depth))
		}
		for range t.length - g.intN(2) {
			parts = append(parts, g.element(t.elem, depth))
		}
	case kSlice:
		for range g.intN(4) {
			parts = append(parts, g.element(t.elem, depth))
		}
	case kMap:
		for i := range g.intN(3) {
			parts = append(parts, g.mapKey(t.key, i)+": "+g.element(t.elem, depth))
		}
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// element returns an element of an array, slice or map. A literal may omit its type there.
func (g *generator) element(t *goType, depth int) string {
	literalType := t
	if t.kind == kPointer {
		literalType = t.elem
	}
	switch literalType.kind {
	case kStruct, kArray, kSlice, kMap:
		if depth > 0 && g.oneIn(3) {
			return g.elements(literalType, depth-1)
		}
	}
	return g.assignable(t, depth-1)
}

// closure returns a function literal without effects.
func (g *generator) closure(t *goType) (text string) {
	outer := g.statement
	g.indented(func() {
		param := variable{name: g.newName("a"), typ: t.params[0]}
		g.vars = append(g.vars, param)
		g.inFuncLit = true
		g.statement = statement{}
		text = fmt.Sprintf("func(%s %s) %s { return %s }", param.name, param.typ.text, t.elem.text, g.assignable(t.elem, 1))
	})
	g.statement = outer
	return text
}
