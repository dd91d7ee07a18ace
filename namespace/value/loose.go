package value

import (
	"bytes"
	"cmp"
	"go/token"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// This file chooses the types of values that nobody has declared: of new variables, and of the contents of interfaces.
// A value gets the type of its JSON if that type holds it.

var bytesPlan = planOfReflect(reflect.TypeFor[[]byte]())

// InferUnit is Infer of the zero Mode.
func InferUnit(unit []byte) (data []byte, typ string, err error) { return unstated.Infer(unit) }

// Infer converts the first root of a unit to the type that InferJSON would choose. But whole floats stay floats, and bytes
// stay bytes. It returns the errors of Convert.
func (m Mode) Infer(unit []byte) (data []byte, typ string, err error) {
	defer recoverError(&err)
	p := openRoot(unit, 0, MarshalOptions{})
	p.mode = m
	to := p.resolved().variableType()
	if to == anyPlan {
		return nil, "", &MismatchError{Reason: "the value has no type in JSON"}
	}
	if p.resolved().kind() == kStruct {
		p.mode = unstated
		exported := p.resolved().variableType()
		hasNumbers := exported == mapPlans[intPlan] || exported == mapPlans[floatPlan]
		if hasNumbers && to != exported { // unexported fields need a wider type; see Widen
			to = anyPlan
		}
	}
	return m.convert(p, to), strings.Replace(to.id, "uint8", "byte", 1), nil
}

// Widen converts a struct for a variable with a type such as map[string]int, which Infer has chosen for an earlier value of
// the struct. It returns no data for other values and types, and the errors of Convert.
//
// The new type is any, and holds a map[string]any. With the type map[string]any, a cell such as x["n"] == 1 would still
// compile, but would always be false.
func (m Mode) Widen(typ string, unit []byte) (data []byte, wider string, err error) {
	ok := false
	for _, narrow := range mapPlans {
		ok = ok || (narrow.id == typ && narrow.elem.kind != kInterface)
	}
	err = caught(func() {
		if p := openRoot(unit, 0, MarshalOptions{}); ok && p.resolved().kind() == kStruct && !p.hasGoForm() {
			data = m.convert(p, anyPlan)
		}
	})
	return data, anyPlan.id, err
}

// isText reports whether a part is converted through its JSON, as a time is.
func (p part) isText() bool {
	return p.desc().holdsJSON() || (p.kind() == kOpaque && p.survivesJSON())
}

// variableType returns the type of a new variable for a resolved part, or any if there is none.
func (p part) variableType() *plan {
	var common commonScalar
	switch {
	case p.isNil():
		return anyPlan
	case p.isText():
		return parseGoJSON(p.json()).inferType(0)
	case p.isBytes():
		return bytesPlan
	case p.isList():
		first, n := p.span()
		if first.kind() <= kString && !first.isText() {
			n = min(n, 1) // all elements have the same type
		}
		for _, x := range first.run(n) {
			common.add(x.resolved().scalarType())
			if common.found == anyPlan {
				break
			}
		}
		return slicePlans[common.plan()]
	case p.hasNames():
		for _, x := range p.named() {
			common.add(x.value.resolved().scalarType())
		}
		return mapPlans[common.plan()]
	}
	pl, _ := p.scalarType()
	return pl
}

// scalarType is jsonTree.scalarType for a resolved part. fitsFloat is false for an integer that a float64 cannot hold.
func (p part) scalarType() (pl *plan, fitsFloat bool) {
	switch k := p.kind(); {
	case p.isText():
		t := parseGoJSON(p.json())
		return t.scalarType(0), !t.isNumber(0) || t.fitsFloat(0)
	case isIntegerKind(k):
		_, fitsFloat = p.asFloat()
		return intPlan, fitsFloat
	case isFloatKind(k):
		return floatPlan, true
	case k == kComplex64 || k == kComplex128:
		return complexPlan, true
	case k == kString:
		return stringPlan, true
	case k == kBool:
		return boolPlan, true
	}
	return anyPlan, true
}

// looseType returns the type that a resolved part gets in an empty interface. It returns nil for nil.
func (p part) looseType() *plan {
	switch {
	case p.isNil():
		return nil
	case p.isText():
		t := parseGoJSON(p.json())
		if t.isNull(0) {
			return nil
		}
		return t.interfaceType(0)
	case p.isBytes():
		return bytesPlan
	case p.isList():
		return slicePlans[anyPlan]
	case p.hasNames():
		return mapPlans[anyPlan]
	}
	switch pl, fitsFloat := p.scalarType(); {
	case !fitsFloat:
		return numberPlan
	case pl == intPlan:
		return floatPlan
	case pl != anyPlan:
		return pl
	}
	return p.plan()
}

// keepsType reports whether a part keeps its own type in an empty interface.
func (m Mode) keepsType(p part) bool {
	x := p.content()
	switch {
	case m == Exact || m == Argument:
		return isKnown(x.plan()) && (p.kind() == kInterface || m == Exact || p.isRoot())
	case x.resolved().isStdState():
		return isKnown(x.plan())
	}
	isOwn := func(pl *plan) bool { return pl.kind == kOpaque && stdTypes[pl.id] != nil }
	return m != Plain && p.kind() == kInterface && consistsOf(x.plan(), isOwn, false)
}

// isStdState reports whether a resolved part is a struct of the standard library with unexported fields, such as an error.
func (p part) isStdState() bool {
	isPrivate := func(f fieldDesc) bool { return !token.IsExported(f.name) }
	return isStdPackage(p.desc().pkg) && slices.ContainsFunc(p.desc().fields, isPrivate)
}

// isKnown reports whether every process can decode a value of a type in an interface.
func isKnown(pl *plan) bool {
	return consistsOf(pl, func(pl *plan) bool { return pl.id == "error" || stdType(pl) != nil }, true)
}

// stdType returns the Go type of a named type that Decode finds without an engine, or nil.
func stdType(pl *plan) reflect.Type { return cmp.Or(stdTypes[pl.id], errorTypes()[pl.id]) }

// consistsOf reports whether a type consists of predeclared types and accepted named ones, and perhaps of structs.
func consistsOf(pl *plan, accept func(*plan) bool, structs bool) bool {
	switch {
	case pl == nil:
		return true
	case pl.name != "":
		return accept(pl)
	case pl.elem != nil:
		return consistsOf(pl.key, accept, structs) && consistsOf(pl.elem, accept, structs)
	case pl.kind == kStruct:
		return structs && !slices.ContainsFunc(pl.fields, func(f field) bool {
			return f.embedded || !token.IsExported(f.name) || !consistsOf(f.plan, accept, structs)
		})
	}
	return pl.kind <= kString || pl.id == "any"
}

// implementsInterface reports whether a part is known to fit an interface with methods.
func implementsInterface(p part, to *plan) bool {
	if p.plan().id == to.id {
		return true
	}
	held := p.content().plan()
	rt := stdType(held)
	if held.kind == kPointer && stdType(held.elem) != nil {
		rt = reflect.PointerTo(stdType(held.elem))
	}
	return to.id == "error" && rt != nil && rt.Implements(errorType)
}

// survivesJSON reports whether the value can be read back from its JSON. For a time, the instant and the offset count.
// For a big.Float, the digits count, and the precision only in the mode Exact.
func (p part) survivesJSON() bool {
	if p.kind() != kOpaque || p.desc().isMarshaled() {
		return p.lostInJSON(map[identity]bool{}, 0) == nil
	}
	pl := p.plan()
	if pl.opaque == nil || !p.isSpecial(p.typ) {
		return false
	}
	back := reflect.New(pl.rt)
	if pl.opaque.fromJSON(back.UnsafePointer(), p.json()) != nil {
		return false
	}
	if pl.rt == reflect.TypeFor[big.Rat]() || (pl.rt == reflect.TypeFor[big.Float]() && p.mode != Exact) {
		return true
	}
	encoded := []byte(p.read().string())
	if t, isTime := back.Interface().(*time.Time); isTime {
		was, err := parseClock(encoded)
		return err == nil && was.Equal(*t)
	}
	again, err := pl.opaque.encode(back.UnsafePointer())
	return err == nil && bytes.Equal(again, encoded)
}

// CheckJSON returns a *MismatchError if the JSON of a root would lack the value of an unexported field, or would change a text.
func CheckJSON(unit []byte, index int) (err error) {
	defer recoverError(&err)
	if lost := openRoot(unit, index, MarshalOptions{}).lostInJSON(map[identity]bool{}, 0); lost != nil {
		return lost
	}
	return nil
}

func (p part) lostInJSON(seen map[identity]bool, depth int) *MismatchError {
	p = p.resolved()
	switch {
	case p.kind() == kString && !utf8.ValidString(p.read().string()):
		return &MismatchError{Reason: "JSON cannot carry text that is not valid UTF-8"}
	case p.kind() <= kString, p.isNil(), p.isBytes(), seen[p.identityAs(nil)]:
		return nil
	case depth > maxMarshalDepth:
		panic(&CycleError{})
	}
	seen[p.identityAs(nil)] = true
	var lost *MismatchError
	check := func(s pathStep, x part) {
		if lost != nil {
			return
		}
		lost = x.lostInJSON(seen, depth+1)
		if lost != nil {
			lost.Path = s.String() + lost.Path
		}
	}
	switch p.kind() {
	case kSlice, kArray:
		first, n := p.span()
		for i, x := range first.run(n) {
			check(pathStep{index: i}, x)
		}
	case kMap:
		for key, x := range p.entries() {
			check(pathStep{key: key}, key)
			check(pathStep{key: key}, x)
		}
	case kStruct:
		for _, x := range p.named() {
			if x.hidden && !x.value.isZero() {
				return &MismatchError{pathStep{name: x.name}.String(), "JSON cannot carry an unexported field"}
			}
			check(pathStep{name: x.name}, x.value)
		}
	}
	return lost
}

// HasStructure reports whether the type of a variable differs from that of a unit with one root only in names of types,
// in tags, in the order of fields, and by further fields.
func HasStructure(unit []byte, v Root) (has bool) {
	err := caught(func() {
		p := openRoot(unit, 0, MarshalOptions{})
		has = p.isRoot() && p.fitsStructure(p.typ, extendedPlanOf(v.Type, v.Value.Type()), map[typePair]bool{})
	})
	return has && err == nil
}

// fitsStructure is HasStructure for a type of the unit. A nil plan stands for a component that neither type has.
func (u *openUnit) fitsStructure(typ int, to *plan, seen map[typePair]bool) bool {
	if to == nil || seen[typePair{typ, to}] {
		return true
	}
	seen[typePair{typ, to}] = true
	p := u.part(typ, 0)
	switch d := p.desc(); {
	case d.kind != to.kind, d.len != to.len, d.kind == kFunc:
		return false
	case d.kind == kOpaque:
		return p.copiesTo(to)
	case d.kind == kInterface:
		return d.text == to.id
	case d.kind != kStruct:
		return u.fitsStructure(d.key, to.key, seen) && u.fitsStructure(d.elem, to.elem, seen)
	}
	for i, target := range p.match(to).targets {
		if target < 0 || !u.fitsStructure(p.desc().fields[i].typ, to.fields[target].plan, seen) {
			return false
		}
	}
	return true
}

// SharesUnexported reports whether the root of a unit and a variable have an unexported field at the same place, which a
// conversion through JSON can lose. A struct that has UnmarshalJSON and further fields does not count: the method fills it.
func SharesUnexported(unit []byte, v Root) (shares bool) {
	err := caught(func() {
		p := openRoot(unit, 0, MarshalOptions{})
		shares = p.sharesUnexported(p.typ, extendedPlanOf(v.Type, v.Value.Type()), map[typePair]bool{})
	})
	return shares && err == nil
}

func (u *openUnit) sharesUnexported(typ int, to *plan, seen map[typePair]bool) bool {
	if to == nil || seen[typePair{typ, to}] {
		return false
	}
	seen[typePair{typ, to}] = true
	p := u.part(typ, 0)
	switch {
	case p.kind() == kPointer:
		return u.sharesUnexported(p.desc().elem, to, seen)
	case to.kind == kPointer:
		return u.sharesUnexported(typ, to.elem, seen)
	case p.isList(), p.kind() == kMap:
		return u.sharesUnexported(p.desc().elem, to.elem, seen)
	}
	shares, filled := false, 0
	for i, target := range p.match(to).targets {
		if target >= 0 {
			f := to.fields[target]
			isHidden := !token.IsExported(f.name) && !f.embedded && f.plan.pkg != "sync"
			shares = shares || isHidden || u.sharesUnexported(p.desc().fields[i].typ, f.plan, seen)
			filled++
		}
	}
	return shares && (filled == len(to.fields) || !implementsUnmarshaler(to.rt))
}
