package random

import (
	"fmt"
	"slices"
	"strings"
)

// typeKind is the kind of a generated type. isSimple and isInterface depend on the order.
type typeKind int

const (
	kInt typeKind = iota // signed and unsigned
	kFloat
	kComplex
	kString
	kBool
	kSlice
	kArray
	kMap
	kStruct
	kPointer
	kFunc // function with one result
	kAny
	kIface // interface with the method M
	kError
)

// receiver tells whether a type has the method M, and with which kind of receiver.
type receiver int

const (
	noMethod receiver = iota
	byValue
	byPointer
)

// goType is a type in a generated program.
type goType struct {
	kind        typeKind
	text        string
	bits        int  // size of an integer or floating-point number
	signed      bool // whether an integer is signed
	length      int  // length of an array
	key         *goType
	elem        *goType // element type, or the result type of a function
	params      []*goType
	fields      []structField
	base        *goType // the type from which a declared type other than a struct is defined
	local       bool    // whether a function declares the type
	receiver    receiver
	acceptsNil  bool    // whether M accepts a nil pointer
	setterParam *goType // parameter of the methods Set and With, or nil if the type lacks them
}

type structField struct {
	name     string
	typ      *goType
	embedded bool
}

var (
	tInt    = &goType{kind: kInt, text: "int", bits: 64, signed: true}
	tByte   = &goType{kind: kInt, text: "uint8", bits: 8}
	tRune   = &goType{kind: kInt, text: "int32", bits: 32, signed: true}
	tString = &goType{kind: kString, text: "string"}
	tBool   = &goType{kind: kBool, text: "bool"}
	tAny    = &goType{kind: kAny, text: "any"}
	tIface  = &goType{kind: kIface, text: "Iface"}
	tError  = &goType{kind: kError, text: "error"}

	// A type that occurs several times in a list is chosen more often.
	ints = []*goType{
		tInt, tInt, tInt, tByte, tRune,
		{kind: kInt, text: "int8", bits: 8, signed: true}, {kind: kInt, text: "int16", bits: 16, signed: true},
		{kind: kInt, text: "int64", bits: 64, signed: true},
		{kind: kInt, text: "uint16", bits: 16}, {kind: kInt, text: "uint32", bits: 32},
		{kind: kInt, text: "uint64", bits: 64}, {kind: kInt, text: "uint", bits: 64},
	}
	floats           = []*goType{{kind: kFloat, text: "float64", bits: 64}, {kind: kFloat, text: "float32", bits: 32}}
	otherSimpleTypes = []*goType{tString, tString, tString, tBool, tBool, {kind: kComplex, text: "complex128"}}
)

func sliceOf(t *goType) *goType { return &goType{kind: kSlice, text: "[]" + t.text, elem: t} }

func arrayOf(n int, t *goType) *goType {
	return &goType{kind: kArray, text: fmt.Sprintf("[%d]%s", n, t.text), elem: t, length: n}
}

func mapOf(k, t *goType) *goType {
	return &goType{kind: kMap, text: "map[" + k.text + "]" + t.text, key: k, elem: t}
}

func pointerTo(t *goType) *goType { return &goType{kind: kPointer, text: "*" + t.text, elem: t} }

func funcOf(result, param *goType) *goType {
	return &goType{kind: kFunc, text: "func(" + param.text + ") " + result.text, elem: result, params: []*goType{param}}
}

func pairOf(a, b *goType) *goType {
	fields := []structField{{name: "First", typ: a}, {name: "Second", typ: b}}
	return &goType{kind: kStruct, text: "Pair[" + a.text + ", " + b.text + "]", fields: fields, receiver: byValue}
}

func unnamedStruct(a, b *goType) *goType {
	fields := []structField{{name: "A", typ: a}, {name: "B", typ: b}}
	return &goType{kind: kStruct, text: "struct{ A " + a.text + "; B " + b.text + " }", fields: fields}
}

// definedFrom returns a declared type without methods.
func definedFrom(name string, base *goType) *goType {
	t := *base
	t.text, t.base = name, base
	t.receiver, t.setterParam = noMethod, nil
	return &t
}

// convert returns the conversion of an expression to the type.
func (t *goType) convert(x string) string {
	if strings.HasPrefix(t.text, "*") || strings.Contains(t.text, "func(") {
		return "(" + t.text + ")(" + unparen(x) + ")"
	}
	return t.text + "(" + unparen(x) + ")"
}

// isSimple reports whether t is a number, string or bool.
func (t *goType) isSimple() bool { return t.kind <= kBool }

func (t *goType) isInterface() bool { return t.kind >= kAny }

func (t *goType) isEmpty() bool { return t.kind == kStruct && len(t.fields) == 0 }

func (t *goType) hasNil() bool { return !t.isSimple() && t.kind != kArray && t.kind != kStruct }

// mentions reports whether the type or one of its parts passes a test.
func (t *goType) mentions(test func(*goType) bool) bool {
	var seen []*goType
	var search func(*goType) bool
	search = func(t *goType) bool {
		if t == nil || slices.Contains(seen, t) {
			return false
		}
		seen = append(seen, t)
		inField := slices.ContainsFunc(t.fields, func(f structField) bool { return search(f.typ) })
		return test(t) || inField || slices.ContainsFunc(t.params, search) || search(t.key) || search(t.elem)
	}
	return search(t)
}

// has reports whether the type or one of its parts is of one of the kinds.
func (t *goType) has(kinds ...typeKind) bool {
	return t.mentions(func(part *goType) bool { return slices.Contains(kinds, part.kind) })
}

// isGlobal reports whether the type mentions no local type. Only such types are type arguments,
// because yaegi refuses others.
func (t *goType) isGlobal() bool { return !t.mentions(func(part *goType) bool { return part.local }) }

// comparable reports whether == accepts values of the type and cannot panic.
// Pointers to empty structs may or may not be equal.
func (t *goType) comparable() bool {
	isUnspecified := t.has(kPointer) && t.mentions((*goType).isEmpty)
	return !isUnspecified && !t.has(kSlice, kMap, kFunc, kAny, kIface, kError)
}

// printable reports whether fmt prints values of the type without memory addresses.
func (t *goType) printable() bool { return !t.has(kFunc, kAny, kIface, kError, kPointer) }

// simpleType returns a number, string or bool type.
func (g *generator) simpleType() *goType {
	switch g.intN(6) {
	case 0:
		return pick(g.choices, floats...)
	case 1, 2:
		return pick(g.choices, otherSimpleTypes...)
	case 3:
		return g.declaredType((*goType).isSimple)
	}
	return pick(g.choices, ints...)
}

// declaredType returns a declared type that passes a test, or int if there is none.
func (g *generator) declaredType(test func(*goType) bool) *goType {
	if list := filter(g.types, test); len(list) > 0 {
		return pick(g.choices, list...)
	}
	return tInt
}

// anyType returns a type whose constructors nest at most to the given depth. It prefers the types
// of variables and their parts.
func (g *generator) anyType(depth int) *goType {
	if list := g.places(); len(list) > 0 && g.oneIn(3) {
		return pick(g.choices, list...).typ
	}
	if depth == 0 || g.oneIn(4) {
		return g.simpleType()
	}
	switch g.intN(16) {
	case 0, 1:
		return sliceOf(g.anyType(depth - 1))
	case 2, 3:
		return arrayOf(1+g.intN(3), g.anyType(depth-1))
	case 4:
		return mapOf(g.keyType(), g.anyType(depth-1))
	case 5, 6:
		return pointerTo(g.anyType(depth - 1))
	case 7:
		return tIface
	case 8:
		return pick(g.choices, tAny, tAny, tError)
	case 9:
		return funcOf(g.anyType(depth-1), g.simpleType())
	case 10:
		a, b := g.anyType(depth-1), g.simpleType()
		if a.isGlobal() && b.isGlobal() && g.oneIn(2) {
			return pairOf(a, b)
		}
		return unnamedStruct(a, b)
	}
	return g.declaredType(func(*goType) bool { return true })
}

// typeWith returns a type that passes a test, or int if it finds none in maxAttempts.
func (g *generator) typeWith(depth int, test func(*goType) bool) *goType {
	for range maxAttempts {
		if t := g.anyType(depth); test(t) {
			return t
		}
	}
	return tInt
}

// boxedType returns the type of a value in an empty interface, which the function describe can
// print.
func (g *generator) boxedType() *goType {
	return g.typeWith(1, func(t *goType) bool { return t.printable() || (t.kind == kPointer && t.elem.printable()) })
}

// keyType returns a type for the keys of a map, of which mapKey can write two different values.
func (g *generator) keyType() *goType {
	if g.oneIn(3) {
		return g.declaredType(func(t *goType) bool {
			return t.comparable() && !t.has(kPointer, kFloat, kComplex) && !t.mentions((*goType).isEmpty)
		})
	}
	return pick(g.choices, tString, tInt, tByte, tBool)
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return !keep(x) })
}
