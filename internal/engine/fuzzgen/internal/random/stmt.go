package random

import (
	"fmt"
	"slices"
	"strings"
)

// This file chooses statements, and generates those that declare or change variables. A method that
// returns its statement as text needs writeGuarded, which adds the checks for nil and for bounds.
// The other methods write their statements themselves. The small number that is passed to expr,
// assignable or typeWith limits the nesting of the generated expression or type.

// stmt generates a random statement. A generator that occurs several times is more likely.
func (g *generator) stmt() {
	g.beginStmt()
	if g.depth > maxStmtDepth || g.oneIn(2) {
		g.simpleStmt()
		return
	}
	pick(g.choices, g.ifStmt, g.ifStmt, g.loop, g.loop, g.loop, g.loop, g.gotoLoop, g.switchStmt, g.switchStmt, g.typeSwitch,
		g.recoveringFunc, g.localType, g.localFunc, g.methodValue, g.captureLoopVars, g.shadowVar, g.concurrentStmt)()
}

func (g *generator) simpleStmt() {
	switch g.intN(16) {
	case 0, 1:
		g.defineVar()
	case 2:
		g.defineVars()
	case 3, 4, 5:
		g.writeGuarded(g.assignment)
	case 6, 7:
		g.writeGuarded(g.multipleAssignment)
	case 8:
		g.commaOK()
	case 9, 10:
		g.writeGuarded(g.mutation)
	case 11, 12:
		if len(g.funcs) > 0 {
			g.callStmt(pick(g.choices, g.funcs...))
		}
	case 13:
		g.branchStmt()
	case 14:
		g.writeGuarded(func() string { return g.printStmt(unparen(g.expr(g.typeWith(2, (*goType).printable), 3))) })
	default:
		if len(g.vars) > 0 {
			g.printVar(pick(g.choices, g.vars...))
		}
	}
}

// stmtBlock generates a block with at most n statements.
func (g *generator) stmtBlock(n int) { g.block(func() { g.someStmts(n) }) }

func (g *generator) someStmts(n int) {
	for range 1 + g.intN(n) {
		g.stmt()
	}
}

// addVar brings a declared variable into scope, and uses it, so that the program compiles.
func (g *generator) addVar(name string, t *goType) {
	g.vars = append(g.vars, variable{name: name, typ: t})
	g.line("_ = %s", name)
}

// canDefine reports whether a new variable can have a type. An outermost variable becomes one of
// the namespace, and a namespace on yaegi stores no functions.
func (g *generator) canDefine(t *goType) bool { return !g.outermost || !t.has(kFunc) }

func (g *generator) defineVar() {
	g.beginStmt()
	t, name := g.typeWith(2, g.canDefine), g.newName("v")
	switch g.intN(8) {
	case 0:
		g.line("var %s %s", name, t.text)
	case 1, 2:
		g.line("var %s %s = %s", name, t.text, g.assignable(t, 2))
	case 3:
		g.line("%s := %s", name, unparen(g.address(t)))
		g.vars = append(g.vars, variable{name: name, typ: pointerTo(t), fixed: true})
		g.line("_ = %s", name)
		return
	default:
		g.line("%s := %s", name, unparen(g.expr(t, 2)))
	}
	g.addVar(name, t)
}

func (g *generator) defineVars() {
	name1, name2 := g.newName("v"), g.newName("v")
	type1, type2 := g.typeWith(2, g.canDefine), g.typeWith(1, g.canDefine)
	switch g.intN(4) {
	case 0:
		type2 = type1
		g.line("var %s, %s %s = %s, %s", name1, name2, type2.text, g.assignable(type2, 2), g.assignable(type2, 2))
	case 1:
		g.line("var %s %s", name1, type1.text)
		g.line("%s, %s := %s, %s", name1, name2, g.assignable(type1, 2), unparen(g.expr(type2, 2)))
	default:
		g.line("%s, %s := %s, %s", name1, name2, unparen(g.expr(type1, 2)), unparen(g.expr(type2, 2)))
	}
	g.addVar(name1, type1)
	g.addVar(name2, type2)
}

// shadowVar generates a block with a variable that has the name of an outer one.
func (g *generator) shadowVar() {
	list := filter(g.vars, func(v variable) bool { return !v.fixed && !strings.HasPrefix(v.name, "r") }) // named results begin with "r"
	if len(list) == 0 {
		return
	}
	v := pick(g.choices, list...)
	g.line("{")
	g.block(func() {
		g.line("%s := %s", v.name, pick(g.choices, v.name, unparen(g.expr(v.typ, 2))))
		g.someStmts(2)
		g.line("_ = %s", v.name)
		g.printVar(v)
	})
	g.line("}")
}

// localType generates a block with a type and a variable of that type.
func (g *generator) localType() {
	g.line("{")
	g.block(func() {
		t := g.newType(g.newName("L"))
		t.local = true
		g.types = append(g.types, t)
		name := g.newName("v")
		t = pick(g.choices, t, t, sliceOf(t), pointerTo(t), arrayOf(2, t))
		g.line("%s := %s", name, unparen(g.expr(t, 2)))
		g.addVar(name, t)
		g.someStmts(4)
	})
	g.line("}")
}

// assignment returns a statement that sets one place, or "".
func (g *generator) assignment() string {
	p, ok := g.findTarget(anyPlace)
	if !ok {
		return ""
	}
	t, target := p.typ, unparen(p.text)
	if isPlain := g.oneIn(2); !isPlain {
		switch t.kind {
		case kInt:
			return target + g.intOperation(t)
		case kFloat:
			return target + pick(g.choices, " += ", " -= ", " *= ") + g.assignable(t, 2)
		case kString:
			// The guard keeps the string small. It reads the place, so it needs the place's guards.
			g.guards = append(g.guards, slices.Concat(p.guards, []string{"len(" + target + ") < 100"})...)
			return target + " += " + g.assignable(t, 2)
		case kSlice:
			return g.appendTo(p)
		}
	}
	return target + " = " + g.assignable(t, 2)
}

// intOperation returns the rest of a statement that changes an integer.
func (g *generator) intOperation(t *goType) string {
	switch g.intN(6) {
	case 0:
		return pick(g.choices, "++", "--")
	case 1:
		return pick(g.choices, " <<= ", " >>= ") + unparen(g.shiftCount(1))
	case 2:
		return pick(g.choices, " /= ", " %= ") + unparen(g.divisor(t, 1))
	}
	return pick(g.choices, " += ", " -= ", " *= ", " &= ", " |= ", " ^= ", " &^= ") + g.assignable(t, 2)
}

// appendTo returns statements that append to a slice. They may overwrite the elements of another
// slice. They keep the slice short, and remove its spare capacity, which Go does not specify.
func (g *generator) appendTo(p place) string {
	t := p.typ
	g.guards = append(g.guards, slices.Concat(p.guards, []string{"len(" + p.text + ") < 20"})...)
	added := g.assignables(slices.Repeat([]*goType{t.elem}, 1+g.intN(2)), 1)
	if g.oneIn(4) {
		added = g.expr(t, 1) + "..."
	}
	if g.oneIn(2) && p.direct {
		return fmt.Sprintf("%[1]s = append(%[1]s, %[2]s); %[1]s = %[1]s[:len(%[1]s):len(%[1]s)]", p.text, added)
	}
	return fmt.Sprintf("{ s := append(%s%s, %s); %s = s[:len(s):len(s)] }", p.text, pick(g.choices, "", "[:0]"), added, unparen(p.text))
}

// multipleAssignment returns a statement that sets several places, or "".
func (g *generator) multipleAssignment() string {
	first, ok := g.findTarget(anyPlace)
	if !ok {
		return ""
	}
	if g.oneIn(3) {
		second, _ := g.findTarget(ofType(first.typ))
		return fmt.Sprintf("%[1]s, %[2]s = %[2]s, %[1]s", unparen(first.text), unparen(second.text))
	}
	targets, types := []string{unparen(first.text)}, []*goType{first.typ}
	for range 1 + g.intN(2) {
		p, _ := g.findTarget(anyPlace)
		targets = append(targets, unparen(p.text))
		types = append(types, p.typ)
	}
	if len(types) == 2 && types[0].isGlobal() && types[1].isGlobal() && g.oneIn(3) {
		return fmt.Sprintf("%s = both(%s, %s)", strings.Join(targets, ", "), unparen(g.expr(types[0], 1)), unparen(g.expr(types[1], 1)))
	}
	return strings.Join(targets, ", ") + " = " + g.assignables(types, 2)
}

// commaOK generates a type assertion or a map access with two results.
func (g *generator) commaOK() {
	t := g.typeWith(1, g.canDefine)
	var source string
	switch g.intN(4) {
	case 0:
		source = g.expr(tAny, 1) + ".(" + t.text + ")"
	case 1:
		// The dynamic type is often the asserted one.
		dynamic := g.typeWith(1, func(u *goType) bool { return u.text == t.text || g.oneIn(3) })
		source = "any(" + unparen(g.expr(dynamic, 1)) + ").(" + t.text + ")"
	default:
		source = g.expr(mapOf(tInt, t), 1) + "[" + g.expr(tInt, 0) + "&1]"
	}
	valueVar, okVar := g.newName("v"), g.newName("v")
	if p, ok := g.findPlace(directTarget(t)); ok && t.kind != kAny && g.oneIn(2) {
		g.line("var %s bool", okVar)
		g.line("%s, %s = %s", p.text, okVar, source)
		g.addVar(okVar, tBool)
		return
	}
	if t.kind == kAny { // its value could be one that describe cannot print
		valueVar = "_"
	}
	g.line("%s, %s := %s", valueVar, okVar, source)
	if valueVar != "_" {
		g.addVar(valueVar, t)
	}
	g.addVar(okVar, tBool)
}

// mutation returns a call that changes a place or its elements, or "".
func (g *generator) mutation() string {
	p, ok := g.findPlace(func(p place) bool {
		isCompositeVariable := p.addressable && !p.typ.isSimple()
		return p.typ.kind == kMap || p.typ.kind == kSlice || isCompositeVariable
	})
	if !ok {
		return ""
	}
	t := p.typ
	switch {
	case t.setterParam != nil && p.addressable:
		return fmt.Sprintf("%s.Set(%s)", p.receiver(), g.assignable(t.setterParam, 2))
	case (t.kind == kMap || t.kind == kSlice) && g.oneIn(4):
		return "clear(" + unparen(p.text) + ")"
	case t.kind == kMap && g.oneIn(2):
		return fmt.Sprintf("delete(%s, %s)", unparen(p.text), g.mapKey(t.key, g.intN(2)))
	case t.kind == kMap:
		g.require(p.text + " != nil")
		return fmt.Sprintf("%s[%s] = %s", p.text, g.assignable(t.key, 1), g.assignable(t.elem, 2))
	case t.kind == kSlice:
		return fmt.Sprintf("copy(%s, %s)", unparen(p.text), unparen(g.expr(t, 2)))
	case t.isGlobal():
		return fmt.Sprintf("exchange(&%s, %s)", unparen(p.text), unparen(g.address(t)))
	}
	return ""
}
