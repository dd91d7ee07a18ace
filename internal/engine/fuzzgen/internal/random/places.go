package random

import (
	"fmt"
	"slices"
	"strings"
)

// maxPlaceDepth limits the selectors, indexes and indirections of a place.
const maxPlaceDepth = 3

// place is a variable, or a part of a variable, or something that it points to.
type place struct {
	text        string
	operand     string // a shorter text for selectors and indexes, which omits an indirection or an embedded field
	typ         *goType
	addressable bool
	direct      bool     // whether the place is the same memory, whatever a call changes
	guards      []string // conditions under which reading it does not panic
	inMap       string   // the map of which it is an element, or ""
}

func (p place) settable() bool { return p.addressable || p.inMap != "" }

// receiver returns the operand for a method of the place: p instead of (*p), because the vm does
// not check that indirection for nil.
func (p place) receiver() string { return strings.TrimPrefix(unparen(p.text), "*") }

// places lists the places of all variables in scope.
func (g *generator) places() (list []place) {
	for _, v := range g.vars {
		list = append(list, g.placesOf(v)...)
	}
	return list
}

// placesOf lists the variable itself, and then its parts.
func (g *generator) placesOf(v variable) (list []place) {
	var walk func(p place, depth int)
	walk = func(p place, depth int) {
		list = append(list, p)
		if depth < maxPlaceDepth {
			for _, part := range g.parts(p) {
				walk(part, depth+1)
			}
		}
	}
	walk(v.place(), 0)
	if v.fixed && v.typ.kind == kPointer { // it is not nil, so its parts lose the guard "v != nil"
		for i := 1; i < len(list); i++ {
			list[i].guards = list[i].guards[1:]
		}
	}
	return list
}

// parts returns the fields of a place, one of its elements, or the value to which it points.
func (g *generator) parts(p place) (list []place) {
	t := p.typ
	guarded := func(condition string) []string { return append(slices.Clip(p.guards), condition) }
	switch t.kind {
	case kStruct:
		for _, f := range t.fields {
			part := place{text: p.operand + "." + f.name, typ: f.typ, addressable: p.addressable, direct: p.direct, guards: p.guards}
			if f.embedded && g.oneIn(2) { // select its fields as promoted ones
				part.operand = p.operand
			}
			list = append(list, part)
		}
	case kPointer:
		part := place{text: "(*" + p.text + ")", typ: t.elem, addressable: true, guards: guarded(p.text + " != nil")}
		if t.elem.kind == kStruct || t.elem.kind == kArray { // p.f and p[i] need no (*p)
			part.operand = p.operand
		}
		list = append(list, part)
	case kArray:
		index, isConstant := g.index(t.length)
		list = append(list, place{text: p.operand + "[" + index + "]", typ: t.elem, addressable: p.addressable, direct: p.direct && isConstant, guards: p.guards})
	case kSlice:
		n := 1 + g.intN(2)
		index, _ := g.index(n)
		list = append(list, place{text: p.text + "[" + index + "]", typ: t.elem, addressable: true, guards: guarded(fmt.Sprintf("len(%s) >= %d", unparen(p.text), n))})
	case kMap:
		list = append(list, place{text: p.text + "[" + g.mapKey(t.key, g.intN(2)) + "]", typ: t.elem, guards: p.guards, inMap: p.text})
	}
	for i := range list {
		if list[i].operand == "" {
			list[i].operand = list[i].text
		}
	}
	return list
}

// index returns an index below n.
func (g *generator) index(n int) (text string, isConstant bool) {
	numbers := filter(g.vars, func(v variable) bool { return v.typ == tInt })
	if len(numbers) > 0 && g.oneIn(3) {
		return fmt.Sprintf("uint(%s)%%%d", pick(g.choices, numbers...).name, n), false
	}
	return fmt.Sprint(g.intN(n)), true
}

// mapKey returns one of two different constant keys of a type. i is 0 or 1.
func (g *generator) mapKey(t *goType, i int) string {
	switch t.kind {
	case kInt:
		return fmt.Sprint(i)
	case kBool:
		return fmt.Sprint(i == 0)
	case kString:
		return fmt.Sprintf("%q", strings.Repeat("a", i))
	case kArray:
		return t.text + "{" + g.mapKey(t.elem, i) + "}"
	}
	return t.text + "{" + t.fields[0].name + ": " + g.mapKey(t.fields[0].typ, i) + "}"
}

// findPlace returns a place that passes a test and that the current statement can read.
func (g *generator) findPlace(test func(place) bool) (p place, ok bool) {
	list := filter(g.places(), func(p place) bool {
		if !test(p) {
			return false
		}
		return len(p.guards) == 0 || g.guarding || g.panicAllowed
	})
	if len(list) == 0 {
		return p, false
	}
	p = pick(g.choices, list...)
	g.require(p.guards...)
	return p, true
}

// findTarget returns a place that passes a test and that the current statement can set. The
// statement must be guarded.
func (g *generator) findTarget(test func(place) bool) (p place, ok bool) {
	p, ok = g.findPlace(func(p place) bool { return p.settable() && test(p) })
	if ok && p.inMap != "" {
		g.require(p.inMap + " != nil")
	}
	return p, ok
}

// require makes the conditions guards of the current statement. If the statement may still panic,
// it uses up that permission instead, and adds no guards.
func (g *generator) require(conditions ...string) {
	if len(conditions) > 0 && !g.mayPanic() {
		g.guards = append(g.guards, conditions...)
	}
}

// writeGuarded writes the statement that stmt returns, inside an if statement with the guards that
// its places need. It writes nothing for "".
func (g *generator) writeGuarded(stmt func() string) {
	if text := g.guardedText(stmt); text != "" {
		g.line("%s", text)
	}
}

func (g *generator) guardedText(stmt func() string) string {
	g.guarding, g.guards = true, nil
	text := stmt()
	g.guarding = false
	if text == "" || len(g.guards) == 0 {
		return text
	}
	return "if " + forHeader(strings.Join(g.guards, " && ")) + " { " + text + " }"
}

// directTarget returns a test for the places of a type that can be assigned and are direct.
func directTarget(t *goType) func(place) bool {
	return func(p place) bool { return p.direct && p.addressable && p.typ.text == t.text }
}

func ofType(t *goType) func(place) bool { return func(p place) bool { return p.typ.text == t.text } }

func anyPlace(place) bool { return true }

// printVar generates code that prints a variable, and the values that it refers to. Values with the
// same guards share a statement.
func (g *generator) printVar(v variable) {
	if v.typ.printable() {
		g.line("%s", g.printStmt(v.name))
		return
	}
	var guards []string
	valuesByGuard := map[string][]string{}
	for _, p := range g.placesOf(v) {
		guard := strings.Join(p.guards, " && ")
		if text := g.summary(p); text != "" {
			if valuesByGuard[guard] == nil {
				guards = append(guards, guard)
			}
			valuesByGuard[guard] = append(valuesByGuard[guard], text)
		}
	}
	for _, guard := range guards {
		if guard == "" {
			g.line("%s", g.printStmt(valuesByGuard[guard]...))
		} else {
			g.line("if %s { %s }", forHeader(guard), g.printStmt(valuesByGuard[guard]...))
		}
	}
}

// summary returns a printable expression about a place, or "" if its parts say everything.
func (g *generator) summary(p place) string {
	text := unparen(p.text)
	switch {
	case p.typ.printable():
		return text
	case p.typ.kind == kAny:
		return "describe(" + text + ")"
	case p.typ.kind == kError:
		return "text(" + text + ")"
	case p.typ.kind == kIface:
		return "callM(" + text + ", 1)"
	case p.typ.kind == kSlice || p.typ.kind == kMap:
		return "len(" + text + ")"
	case p.typ.hasNil():
		return text + " == nil"
	}
	return ""
}

// printStmt returns a statement that prints values.
func (g *generator) printStmt(values ...string) string {
	return fmt.Sprintf("%s(%d, %s)", pick(g.choices, "say", "fmt.Println"), g.nextTag(), strings.Join(values, ", "))
}
