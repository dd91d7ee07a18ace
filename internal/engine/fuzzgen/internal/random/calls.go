package random

import (
	"fmt"
	"slices"
	"strings"
)

// This file generates calls, returns, deferred calls and function values. The generated code calls
// helpers from sharedCode, such as both, caught and turn.

// callText returns a call of a function.
func (g *generator) callText(f function) string {
	params, spread := f.params, ""
	if f.variadic && g.oneIn(3) {
		spread = "..."
	} else if f.variadic {
		last := len(params) - 1
		params = slices.Concat(params[:last], slices.Repeat([]*goType{params[last].elem}, g.intN(3)))
	}
	// both(a, b) passes two results on as the arguments. It is generic, so its types must not be
	// local.
	canUseBoth := len(params) == 2 && spread == "" && params[0].isGlobal() && params[1].isGlobal()
	if canUseBoth && g.oneIn(2) {
		return fmt.Sprintf("%s(both(%s, %s))", f.name, unparen(g.expr(params[0], 1)), unparen(g.expr(params[1], 1)))
	}
	return f.name + "(" + g.assignables(params, 2) + spread + ")"
}

// callStmt generates a call of a function whose results go to new variables or to places.
func (g *generator) callStmt(f function) {
	text := g.callText(f)
	assigns := g.oneIn(2)
	var targets []string
	var defined []variable
	for _, t := range f.results {
		target := "_"
		if assigns {
			// A direct place stays the same memory, whatever the call changes.
			if p, ok := g.findPlace(directTarget(t)); ok {
				target = p.text
			}
		} else if g.canDefine(t) {
			target = g.newName("v")
			defined = append(defined, variable{name: target, typ: t})
		}
		targets = append(targets, target)
	}
	operator := "="
	if len(defined) > 0 {
		operator = ":="
	}
	g.line("%s %s %s", strings.Join(targets, ", "), operator, text)
	for _, v := range defined {
		g.addVar(v.name, v.typ)
	}
}

// returnStmt returns a return statement of a function.
func (g *generator) returnStmt(f *function) string {
	results := f.results
	switch {
	case f.namedResults && g.oneIn(4):
		return "return"
	case len(results) == 2 && results[0].isGlobal() && results[1].isGlobal() && g.oneIn(3):
		return fmt.Sprintf("return both(%s, %s)", unparen(g.expr(results[0], 1)), unparen(g.expr(results[1], 1)))
	}
	return "return " + g.assignables(results, 2)
}

// deferStmt generates a deferred call, which may recover and may change variables.
func (g *generator) deferStmt() {
	g.beginStmt()
	switch g.intN(5) {
	case 0:
		g.line("defer %s", g.printStmt(unparen(g.expr(g.typeWith(1, (*goType).printable), 2))))
	case 1:
		if p, ok := g.findPlace(func(p place) bool { return p.addressable && p.typ.setterParam != nil }); ok {
			g.line("defer %s.Set(%s)", p.receiver(), g.assignable(p.typ.setterParam, 1))
		}
	default:
		g.deferLiteral()
	}
}

// deferLiteral generates a deferred function literal, which may recover, assign, and panic again.
func (g *generator) deferLiteral() {
	param := variable{name: g.newName("a"), typ: g.anyType(1)}
	argument := g.assignable(param.typ, 1)
	g.line("defer func(%s %s) {", param.name, param.typ.text)
	g.block(func() {
		g.vars = append(g.vars, param)
		if !g.oneIn(3) {
			g.line("caught(%d, recover())", g.nextTag())
		}
		for range 1 + g.intN(2) {
			g.statement = statement{panicAllowed: g.useRefusedByYaegi()} // yaegi refuses such a panic
			g.writeGuarded(g.assignment)
		}
		if g.useRefusedByYaegi() {
			g.line("if turn() { panic(\"again\") }")
		}
	})
	g.line("}(%s)", argument)
}

// recoveringFunc generates a function literal that recovers from panics.
func (g *generator) recoveringFunc() {
	g.line("func() {")
	g.block(func() {
		g.branches, g.returns = nil, nil // the literal cannot leave the code around it
		g.line("defer func() { caught(%d, recover()) }()", g.nextTag())
		for range g.intN(3) {
			g.deferStmt()
		}
		g.someStmts(3)
		g.statement = statement{}
		switch g.intN(4) {
		case 0:
			g.line("if turn() { panic(%s) }", unparen(g.expr(g.simpleType(), 2)))
		case 1:
			g.line("_ = %s.(interface{ Nope() })", g.expr(tAny, 1))
		case 2:
			g.panicAllowed = true
			g.writeGuarded(g.multipleAssignment)
		}
	})
	g.line("}()")
}

// localFunc generates a function value that can change variables, and calls it.
func (g *generator) localFunc() {
	g.line("{")
	g.block(func() {
		f := function{name: g.newName("f")}
		candidates := []*goType{g.anyType(1), g.anyType(1)}
		f.params = candidates[:g.intN(3)]
		if g.oneIn(3) {
			f.params, f.variadic = append(f.params, sliceOf(g.anyType(1))), true
		}
		g.writeFunction(f.name+" := func", &f)
		for range 1 + g.intN(2) {
			g.beginStmt()
			g.callStmt(f)
			g.writeGuarded(g.assignment)
		}
	})
	g.line("}")
}

// methodValue binds a method, changes variables, and then calls the method.
func (g *generator) methodValue() {
	p, ok := g.findPlace(hasMethod)
	if !ok {
		return
	}
	g.line("{")
	g.block(func() {
		name := g.newName("f")
		g.line("%s := %s.M", name, p.receiver())
		g.statement = statement{}
		if p.addressable && len(p.guards) == 0 {
			g.line("%s = %s", unparen(p.text), g.assignable(p.typ, 1))
		}
		g.someStmts(1)
		g.line("%s", g.printStmt(name+"(2)"))
	})
	g.line("}")
}

// captureLoopVars generates a loop that keeps its variables in function values, pointers or
// interfaces.
func (g *generator) captureLoopVars() {
	t := g.anyType(1)
	kept := pick(g.choices, t, pointerTo(t), funcOf(t, tInt))
	list, item := g.newName("k"), g.newName("v")
	g.line("{")
	g.block(func() {
		g.line("var %s []%s", list, kept.text)
		g.loopWith(func() {
			g.line("%s := %s", item, unparen(g.expr(t, 1)))
			g.addVar(item, t)
			g.line("%[1]s = append(%[1]s, %[2]s)", list, g.assignable(kept, 1))
			g.writeGuarded(g.assignment)
		})
		g.line("for _, %s := range %s {", item, list)
		g.block(func() {
			g.addVar(item, kept)
			if kept.kind == kFunc && kept != t { // call the function value to see what it has captured
				g.line("if %s == nil { continue }", item)
				g.line("%s_ := %[1]s(1)", item)
				g.addVar(item+"_", t)
			}
		})
		g.line("}")
	})
	g.line("}")
}
