package random

import (
	"fmt"
	"slices"
	"strings"
)

// Limits of a program.
const (
	maxStmtDepth = 2   // nested statements
	initialFuel  = 100 // loop iterations and calls of a run
	maxAttempts  = 8   // choices of a type that must pass a test
)

// generator generates one program.
type generator struct {
	*choices
	scope
	statement
	out       strings.Builder
	depth     int // indentation of the current line
	id        int // number of the program
	lastTag   int // number of the last name or tag
	leafDepth int // number of enclosing leaf expressions
	funcs     []function
	pureFuncs strings.Builder // declarations of functions without effects
}

// scope is what the code at some point may use.
type scope struct {
	vars      []variable
	types     []*goType // declared types
	inFuncLit bool      // inside a function value or method, which must not call function values and methods
	branches  []string  // statements that leave or continue the enclosing loops
	returns   *function // the function that a return statement leaves, or nil if there must be none
	outermost bool      // whether new variables become variables of the namespace
}

// statement is what the expressions of the current statement may do.
type statement struct {
	panicAllowed bool     // one of them may panic; Go does not define the order of several panics
	tracing      bool     // they may print
	guarding     bool     // they may add to guards
	guards       []string // conditions of the if statement around the statement; see writeGuarded
}

type variable struct {
	name  string
	typ   *goType
	fixed bool // whether the program must not assign to it; such a pointer is not nil
}

func (v variable) place() place {
	return place{text: v.name, operand: v.name, typ: v.typ, addressable: !v.fixed, direct: true}
}

// function is a declared function. It can have any effect.
type function struct {
	name         string
	params       []*goType
	variadic     bool // whether the last parameter, a slice, is variadic
	results      []*goType
	namedResults bool
}

// newProgram generates program number i: some types and functions, and then the function that runs
// the program. Its calls of cut mark where Program.Cells splits it.
func newProgram(c *choices, i int) Program {
	g := &generator{choices: c, id: i}
	for range 2 + g.intN(3) {
		g.declareType()
	}
	for range g.intN(3) {
		g.declareFunction()
	}
	g.line("func p%d() {", i)
	g.block(func() {
		g.outermost = true
		for range 2 + g.intN(2) {
			g.defineVar()
		}
		for range 2 + g.intN(4) {
			if g.oneIn(3) {
				g.line("cut()")
			}
			g.stmt()
		}
		g.line("cut()")
	})
	g.line("}")
	return Program(g.pureFuncs.String() + g.out.String())
}

// line writes an indented line of the program.
func (g *generator) line(format string, args ...any) {
	g.out.WriteString(strings.Repeat("\t", g.depth))
	fmt.Fprintf(&g.out, format+"\n", args...)
}

func (g *generator) newName(prefix string) string { return fmt.Sprint(prefix, g.nextTag()) }

// globalName returns a name that no other program of the file has.
func (g *generator) globalName(prefix string) string {
	return g.newName(fmt.Sprint(prefix, g.id, "_"))
}

// nextTag returns a new number, which makes a name unique or marks a line of the output.
func (g *generator) nextTag() int {
	g.lastTag++
	return g.lastTag
}

// useRefusedByYaegi decides whether the program gets a construct that yaegi refuses. It is seldom
// true, so that most programs also run there.
func (g *generator) useRefusedByYaegi() bool { return g.oneIn(16) }

// beginStmt decides what the expressions of the next statement may do.
func (g *generator) beginStmt() {
	panics := g.oneIn(10)
	g.statement = statement{panicAllowed: panics, tracing: !panics && g.oneIn(4)}
}

// mayPanic decides whether the next expression may panic. It returns true at most once for each
// statement.
func (g *generator) mayPanic() bool {
	allowed := g.panicAllowed
	g.panicAllowed = false
	return allowed
}

// indented calls body with more indentation, and then undoes the changes that body has made to the
// scope.
func (g *generator) indented(body func()) {
	outer := g.scope
	g.vars, g.types, g.branches = slices.Clip(g.vars), slices.Clip(g.types), slices.Clip(g.branches)
	g.outermost = false
	g.depth++
	body()
	g.depth--
	g.scope = outer
}

// block is like indented, but ends with code that prints the variables which body has declared.
func (g *generator) block(body func()) {
	g.indented(func() {
		outerVars := len(g.vars)
		body()
		for _, v := range g.vars[outerVars:] {
			g.printVar(v)
		}
	})
}

// newType declares a type without methods.
func (g *generator) newType(name string) *goType {
	if g.oneIn(3) {
		t := definedFrom(name, g.typeWith(1, func(t *goType) bool {
			return t.base == nil && t.kind != kStruct && t.kind != kPointer && !t.isInterface()
		}))
		g.line("type %s %s", name, t.base.text)
		return t
	}
	t := &goType{kind: kStruct, text: name}
	if g.oneIn(8) {
		g.line("type %s struct{}", name)
		return t
	}
	g.line("type %s struct {", name)
	for range 1 + g.intN(3) {
		f := structField{name: g.newName(pick(g.choices, "F", "F", "f")), typ: g.anyType(2)}
		if g.oneIn(8) {
			f.typ = pick(g.choices, pointerTo(t), sliceOf(pointerTo(t)), mapOf(tString, pointerTo(t)))
		}
		t.fields = append(t.fields, f)
		g.line("\t%s %s", f.name, f.typ.text)
	}
	// Perhaps embed a declared struct. declaredType returns tInt if there is none.
	if embedded := g.declaredType(func(t *goType) bool { return t.kind == kStruct }); embedded != tInt && g.oneIn(2) {
		f := structField{name: embedded.text, typ: pick(g.choices, embedded, embedded, pointerTo(embedded)), embedded: true}
		t.fields = append(t.fields, f)
		g.line("\t%s", f.typ.text)
	}
	g.line("}")
	return t
}

// declareType declares a type of the package, mostly with methods.
func (g *generator) declareType() {
	t := g.newType(g.globalName("T"))
	embeddedAt := slices.IndexFunc(t.fields, func(f structField) bool { return f.embedded && f.typ.kind == kStruct })
	switch {
	case embeddedAt >= 0 && g.oneIn(2): // the type gets M from its embedded struct
		t.receiver = t.fields[embeddedAt].typ.receiver
	case !g.oneIn(4):
		g.declareMethods(t)
	}
	g.types = append(g.types, t)
}

// declareMethods declares M, which reads its receiver, Set, which changes it, and With, which
// changes a copy.
func (g *generator) declareMethods(t *goType) {
	t.receiver = pick(g.choices, byValue, byPointer)
	self := variable{name: "r", typ: t}
	if t.receiver == byPointer {
		self = variable{name: "r", typ: pointerTo(t), fixed: true}
		t.acceptsNil = true
	}
	g.line("func (r %s) M(a int) int {", self.typ.text)
	g.indented(func() {
		g.vars = []variable{{name: "a", typ: tInt}, self}
		g.inFuncLit = true
		g.statement = statement{}
		if t.acceptsNil {
			g.line("if r == nil { return -1 }")
		}
		g.line("total := a + %d", g.nextTag())
		for _, p := range g.placesOf(self) {
			if len(p.guards) == 0 && p.typ.printable() && p.typ.kind != kStruct {
				g.line("for _, c := range fmt.Sprint(%s) { total = total*3 + int(c) }", forHeader(p.text))
			}
		}
		g.line("return total + %s", g.expr(tInt, 1))
	})
	g.line("}")
	if t.isEmpty() {
		return
	}
	// Set and With assign the first field of a struct, and the whole value of other types.
	t.setterParam = t
	setTarget, withTarget := "*r", "r"
	if t.kind == kStruct {
		t.setterParam = t.fields[0].typ
		setTarget, withTarget = "r."+t.fields[0].name, "r."+t.fields[0].name
	}
	g.line("func (r *%s) Set(x %s) { %s = x }", t.text, t.setterParam.text, setTarget)
	g.line("func (r %[1]s) With(x %[2]s) %[1]s { %[3]s = x; return r }", t.text, t.setterParam.text, withTarget)
}

// declareFunction declares a function. It can only call earlier ones, so there is no recursion.
func (g *generator) declareFunction() {
	f := function{name: g.globalName("f")}
	for range g.intN(4) {
		f.params = append(f.params, g.anyType(2))
	}
	if g.oneIn(4) {
		f.params, f.variadic = append(f.params, sliceOf(g.anyType(1))), true
	}
	g.writeFunction("func "+f.name, &f)
	g.funcs = append(g.funcs, f)
}

// writeFunction chooses the results of f, and writes its signature after prefix, and its body.
func (g *generator) writeFunction(prefix string, f *function) {
	var vars []variable
	var params, results []string
	for i, t := range f.params {
		v, text := variable{name: g.newName("a"), typ: t}, t.text
		if f.variadic && i == len(f.params)-1 {
			text = "..." + t.elem.text
		}
		vars = append(vars, v)
		params = append(params, v.name+" "+text)
	}
	f.namedResults = g.oneIn(2)
	for range 1 + g.intN(3) {
		t := g.anyType(1)
		if len(f.params) > 0 && g.oneIn(2) {
			t = pick(g.choices, f.params...)
		}
		text := t.text
		if f.namedResults {
			v := variable{name: g.newName("r"), typ: t}
			vars = append(vars, v)
			text = v.name + " " + text
		}
		f.results = append(f.results, t)
		results = append(results, text)
	}
	g.line("%s(%s) (%s) {", prefix, strings.Join(params, ", "), strings.Join(results, ", "))
	g.indented(func() {
		g.vars = append(g.vars, vars...)
		g.branches, g.returns = nil, f
		if f.variadic {
			g.line("%s", g.printStmt(vars[len(f.params)-1].name+" == nil"))
		}
		g.functionBody(f)
	})
	g.line("}")
}

func (g *generator) functionBody(f *function) {
	if g.oneIn(2) {
		g.deferStmt()
	}
	for range 1 + g.intN(3) {
		g.stmt()
	}
	if len(g.vars) > 0 {
		g.printVar(pick(g.choices, g.vars...))
	}
	g.beginStmt()
	g.line("%s", g.returnStmt(f))
}

// pureFunc declares a function without effects that has the type t, and returns its name.
func (g *generator) pureFunc(t *goType) (name string) {
	g.indented(func() {
		g.vars, g.types = nil, filter(g.types, (*goType).isGlobal)
		name = g.globalName("g")
		literal := g.closure(t)
		g.pureFuncs.WriteString("func " + name + strings.TrimPrefix(literal, "func") + "\n")
	})
	return name
}
