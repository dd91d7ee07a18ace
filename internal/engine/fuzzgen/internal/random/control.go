package random

import (
	"fmt"
	"slices"
	"strings"
)

// This file generates if, for, switch and select statements. In a switch on intN, each case is one
// random form of the statement. The generated code calls helpers from sharedCode: say prints, and
// turn returns false when the program has run long enough.

// branchStmt generates a statement that may leave a loop, a switch or the function.
func (g *generator) branchStmt() {
	condition := forHeader(g.expr(tBool, 2))
	switch {
	case g.returns != nil && g.oneIn(2):
		g.line("if %s { %s }", condition, g.returnStmt(g.returns))
	case len(g.branches) > 0:
		g.line("if %s { %s }", condition, pick(g.choices, g.branches...))
	}
}

// initStmt returns "" or the init statement of an if or switch statement, and adds its variable.
func (g *generator) initStmt() string {
	if !g.oneIn(3) {
		return ""
	}
	v := variable{name: g.newName("v"), typ: g.anyType(1)}
	text := fmt.Sprintf("%s := %s; ", v.name, forHeader(g.expr(v.typ, 2)))
	g.vars = append(slices.Clip(g.vars), v)
	return text
}

// useLastVar uses the variable of an init statement, if there is one.
func (g *generator) useLastVar(init string) {
	if init != "" {
		g.line("\t_ = %s", g.vars[len(g.vars)-1].name)
	}
}

func (g *generator) ifStmt() {
	outer := g.scope
	init := g.initStmt()
	g.line("if %s%s {", init, forHeader(g.expr(tBool, 3)))
	g.useLastVar(init)
	g.stmtBlock(3)
	if g.oneIn(4) {
		g.beginStmt()
		g.line("} else if %s {", forHeader(g.expr(tBool, 2)))
		g.stmtBlock(2)
	}
	if g.oneIn(2) {
		g.line("} else {")
		g.stmtBlock(2)
	}
	g.line("}")
	g.scope = outer
}

func (g *generator) loop() { g.loopWith(func() { g.someStmts(3) }) }

// loopHead is the header of a for statement.
type loopHead struct {
	text     string
	vars     []variable // variables that the header declares
	overFunc bool       // whether the loop ranges over a function
}

// loopWith generates a loop with the statements of body.
func (g *generator) loopWith(body func()) {
	head, label := g.loopHead(), ""
	if g.oneIn(3) {
		label = g.newName("loop")
		g.line("%s:", label)
	}
	g.line("for %s {", head.text)
	g.block(func() {
		if head.overFunc && !g.useRefusedByYaegi() { // yaegi refuses a branch to an outer label here
			g.branches = nil
		}
		g.branches = append(g.branches, "break", "continue")
		if label != "" {
			g.branches = append(g.branches, "break "+label, "continue "+label)
		}
		g.line("if !turn() { break %s }", label)
		for _, v := range head.vars {
			g.addVar(v.name, v.typ)
		}
		g.beginStmt()
		body()
	})
	g.line("}")
}

func (g *generator) loopHead() loopHead {
	index, elem := g.newName("v"), g.newName("v")
	number := pick(g.choices, ints...)
	counter := []variable{{name: index, typ: number}}
	switch g.intN(9) {
	case 0: // a counter
		return loopHead{text: fmt.Sprintf("%[1]s := %[2]s; %[1]s < 3; %[1]s++", index, number.convert("0")), vars: counter}
	case 1: // a counter and a second variable
		t := g.anyType(1)
		first := forHeader(g.expr(t, 1))
		g.panicAllowed = false // the post statement, which is generated next, must not panic
		text := fmt.Sprintf("%[1]s, %[2]s := 0, %[3]s; %[1]s < 3; %[1]s, %[2]s = %[1]s+1, %[4]s", index, elem, first, forHeader(g.assignable(t, 1)))
		return loopHead{text: text, vars: []variable{{name: index, typ: tInt}, {name: elem, typ: t}}}
	case 2: // range over an integer
		return loopHead{text: fmt.Sprintf("%s := range %s", index, forHeader("("+g.expr(number, 1)+" % 4)")), vars: counter}
	case 3: // range over a string
		text := fmt.Sprintf("%s, %s := range %s", index, elem, forHeader("part("+g.expr(tString, 1)+", 0, 4)"))
		return loopHead{text: text, vars: []variable{{name: index, typ: tInt}, {name: elem, typ: tRune}}}
	case 4: // range over a function
		t := g.typeWith(1, (*goType).isGlobal)
		text := fmt.Sprintf("%s, %s := range %s", index, elem, forHeader("pairs("+g.expr(sliceOf(t), 1)+")"))
		return loopHead{text: text, vars: []variable{{name: index, typ: tInt}, {name: elem, typ: t}}, overFunc: true}
	case 5: // range over a map
		key, t := pick(g.choices, tInt, tString), g.anyType(1)
		source := fmt.Sprintf("%s{%s: %s}", mapOf(key, t).text, g.assignable(key, 1), g.assignable(t, 1)) // a single entry, because the order is random
		return loopHead{text: fmt.Sprintf("%s, %s := range %s", index, elem, source), vars: []variable{{name: index, typ: key}, {name: elem, typ: t}}}
	}
	return g.rangeOverList(index, elem)
}

// rangeOverList returns the header of a loop over a slice, an array or a pointer to an array.
func (g *generator) rangeOverList(index, elem string) loopHead {
	t := g.typeWith(2, func(t *goType) bool { return t.kind == kSlice || t.kind == kArray })
	if t == tInt { // typeWith has found no such type
		t = arrayOf(2, g.anyType(1))
	}
	g.tracing = g.tracing && t.kind == kSlice // only a slice may be traced here
	source := forHeader(g.expr(t, 1))
	if t.kind == kArray && g.oneIn(3) {
		source = forHeader(g.address(t))
	}
	target, ok := g.findPlace(directTarget(t.elem))
	if ok && g.oneIn(3) {
		return loopHead{text: fmt.Sprintf("_, %s = range %s", target.text, source)}
	}
	return loopHead{text: fmt.Sprintf("%s, %s := range %s", index, elem, source), vars: []variable{{name: index, typ: tInt}, {name: elem, typ: t.elem}}}
}

// gotoLoop generates a block that runs twice.
func (g *generator) gotoLoop() {
	label, count := g.newName("again"), g.newName("n")
	g.line("{")
	g.block(func() {
		g.line("%s := 0", count)
		g.line("%s:", label)
		g.line("%s++", count)
		g.someStmts(3)
		g.line("if %s < 2 && turn() { goto %s }", count, label)
	})
	g.line("}")
}

func (g *generator) switchStmt() {
	outer := g.scope
	g.branches = append(slices.Clip(g.branches), "break")
	init := g.initStmt()
	t, tag := tBool, "" // without a tag, the cases are conditions
	if !g.oneIn(3) {
		t = g.typeWith(1, (*goType).comparable)
		tag = forHeader(g.expr(t, 2))
	}
	g.line("switch %s%s {", init, tag)
	clauses := 1 + g.intN(3)
	defaultAt := g.intN(clauses + 2) // beyond the last clause means no default
	for i := range clauses {
		g.beginStmt()
		switch {
		case i == defaultAt:
			g.line("default:")
		case t.kind == kInt && g.oneIn(2):
			g.line("case %d, %d:", i, i+clauses)
		case g.oneIn(2):
			g.line("case %s, %s:", unparen(g.expr(t, 1)), unparen(g.expr(t, 1)))
		default:
			g.line("case %s:", unparen(g.expr(t, 2)))
		}
		g.useLastVar(init)
		g.line("\tsay(%d)", g.nextTag())
		g.stmtBlock(2)
		if i < clauses-1 && g.oneIn(3) {
			g.line("\tfallthrough")
		}
	}
	g.line("}")
	g.scope = outer
}

func (g *generator) typeSwitch() {
	outer := g.scope
	g.branches = append(slices.Clip(g.branches), "break")
	varName, iface := g.newName("v"), pick(g.choices, tAny, tAny, tIface)
	cases := g.caseTypes(iface)
	source := g.expr(iface, 2)
	if t := pick(g.choices, cases...); iface == tAny && t.printable() && g.oneIn(2) {
		source = iface.convert(g.expr(t, 1))
	}
	if strings.Contains(source, "{") {
		source = forHeader(source)
	}
	if g.oneIn(3) {
		g.bareTypeSwitch(source, cases)
		g.scope = outer
		return
	}
	g.line("switch %s := %s.(type) {", varName, source)
	for _, t := range cases {
		g.line("case %s:", t.text)
		g.block(func() {
			g.addVar(varName, t)
			g.stmt()
		})
	}
	g.line("%s:", pick(g.choices, "default", "case nil"))
	g.block(func() { g.addVar(varName, iface) })
	g.line("}")
	g.scope = outer
}

// bareTypeSwitch generates a type switch without a variable.
func (g *generator) bareTypeSwitch(source string, cases []*goType) {
	g.line("switch %s.(type) {", source)
	g.line("case %s%s:", cases[0].text, pick(g.choices, "", ", nil"))
	g.line("\tsay(%d)", g.nextTag())
	for _, t := range cases[1:] {
		g.line("case %s:", t.text)
		g.line("\tsay(%d)", g.nextTag())
	}
	g.line("}")
}

// caseTypes returns different types that an interface can hold.
func (g *generator) caseTypes(iface *goType) (list []*goType) {
	for range 1 + g.intN(3) {
		t := pick(g.choices, g.boxedType(), g.boxedType(), g.typeWith(2, func(t *goType) bool { return t.kind != kAny }), tIface, tError)
		if iface == tIface {
			t = g.declaredType(func(t *goType) bool { return t.receiver != noMethod })
			if t == tInt { // no declared type has the method M, but Pair has
				t = pairOf(tInt, tBool)
			} else if t.receiver == byPointer || g.oneIn(3) {
				t = pointerTo(t)
			}
		}
		if !slices.ContainsFunc(list, func(u *goType) bool { return u.text == t.text }) {
			list = append(list, t)
		}
	}
	return list
}

// concurrentStmt generates a block that sends values through a channel.
func (g *generator) concurrentStmt() {
	g.line("{")
	g.block(func() {
		elem := g.anyType(1)
		channel, name := g.newName("c"), g.newName("v")
		g.line("%s := make(chan %s, 2)", channel, elem.text)
		g.line("%s <- %s", channel, g.assignable(elem, 2))
		g.writeGuarded(g.assignment)
		switch g.intN(3) {
		case 0:
			g.selectStmt(channel, elem)
		case 1:
			g.line("%s := <-%s", name, channel)
			g.addVar(name, elem)
		default: // a goroutine sends a second value; the loop variable then shadows the WaitGroup
			g.line("%s := newGroup()", name)
			g.line("%s.Add(1)", name)
			g.line("go func(x %s) { defer %s.Done(); %s <- x; close(%[3]s) }(%s)", elem.text, name, channel, g.assignable(elem, 1))
			g.line("%s.Wait()", name)
			g.line("for %s := range %s {", name, channel)
			g.block(func() { g.addVar(name, elem) })
			g.line("}")
		}
	})
	g.line("}")
}

// selectStmt generates a select statement that receives from a channel with a value.
func (g *generator) selectStmt(channel string, elem *goType) {
	name := g.newName("v")
	g.branches = append(g.branches, "break")
	g.line("select {")
	g.line("case %s := <-%s:", name, channel)
	g.block(func() {
		g.addVar(name, elem)
		g.stmt()
	})
	g.beginStmt()
	g.line("case make(chan int) <- %s:", g.assignable(tInt, 2))
	g.line("default:")
	g.line("\tsay(%d)", g.nextTag())
	g.line("}")
}
