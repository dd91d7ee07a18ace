package gotypes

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

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// This file chooses the types of values that nobody has declared: of new variables, and of the
// contents of interfaces. A value gets the type of its JSON if that type holds it. The second half
// of the file tells callers whether a value can take the way through JSON without a loss.

var bytesPlan = codec.PlanOfReflect(reflect.TypeFor[[]byte]())

// Infer converts the first root of a unit to the type that valuejson.InferJSON would choose. But
// whole floats stay floats, and bytes stay bytes. It returns the errors of Convert.
func (m Mode) Infer(unit []byte) (data []byte, typ string, err error) {
	defer codec.RecoverError(&err)
	p := openFirstRoot(unit)
	p.mode = m
	to := p.resolved().variableType()
	if to == valuejson.AnyPlan {
		return nil, "", &codec.MismatchError{Reason: "the value has no type in JSON"}
	}
	if p.resolved().kind() == codec.Struct {
		// If the exported fields alone would give a map of numbers, but the unexported fields do
		// not fit that map, the variable gets the type any, for the reason that Widen gives.
		p.mode = onlyExported
		exported := p.resolved().variableType()
		hasNumbers := exported == valuejson.MapPlans[valuejson.IntPlan] || exported == valuejson.MapPlans[valuejson.FloatPlan]
		if hasNumbers && to != exported {
			to = valuejson.AnyPlan
		}
	}
	return m.convert(p, to), strings.Replace(to.ID, "uint8", "byte", 1), nil
}

// Widen converts a struct for a variable with a type such as map[string]int, which Infer has chosen
// for an earlier value of the struct. It returns no data for other values and types, and the errors
// of Convert.
//
// The new type is any, and holds a map[string]any. With the type map[string]any, a cell such as
// x["n"] == 1 would still compile, but would always be false.
func (m Mode) Widen(typ string, unit []byte) (data []byte, wider string, err error) {
	// isInferredMap is set if typ is a map with scalar elements that Infer can choose.
	isInferredMap := false
	for _, narrow := range valuejson.MapPlans {
		isInferredMap = isInferredMap || (narrow.ID == typ && narrow.Elem.Kind != codec.Interface)
	}
	err = codec.Caught(func() {
		p := openFirstRoot(unit)
		if isInferredMap && p.resolved().kind() == codec.Struct && !p.hasGoForm() {
			data = m.convert(p, valuejson.AnyPlan)
		}
	})
	return data, valuejson.AnyPlan.ID, err
}

// isText reports whether a part is converted through its JSON, as a time is.
func (p part) isText() bool {
	return valuejson.HoldsJSON(p.desc()) || (p.kind() == codec.Opaque && p.survivesJSON())
}

// variableType returns the type of a new variable for a resolved part, or any if there is none.
func (p part) variableType() *codec.Plan {
	var common valuejson.CommonScalar
	switch {
	case p.isNil():
		return valuejson.AnyPlan
	case p.isText():
		doc := valuejson.ParseFromGo(p.json())
		return doc.InferType(doc.Root)
	case p.isBytes():
		return bytesPlan
	case p.isList():
		first, n := p.span()
		if isBasicKind(first.kind()) && !first.isText() {
			n = min(n, 1) // all elements have the same type
		}
		for _, elem := range first.consecutive(n) {
			common.Add(elem.resolved().scalarType())
			if common.Found == valuejson.AnyPlan {
				break
			}
		}
		return valuejson.SlicePlans[common.Plan()]
	case p.hasNames():
		for _, elem := range p.namedParts() {
			common.Add(elem.value.resolved().scalarType())
		}
		return valuejson.MapPlans[common.Plan()]
	}
	pl, _ := p.scalarType()
	return pl
}

// scalarType returns the predeclared type that a resolved part gets in a new variable, or any if it
// is no scalar. fitsFloat is false for an integer that a float64 cannot hold.
func (p part) scalarType() (pl *codec.Plan, fitsFloat bool) {
	switch k := p.kind(); {
	case p.isText():
		doc := valuejson.ParseFromGo(p.json())
		return doc.ScalarType(doc.Root), !doc.IsNumber(doc.Root) || doc.FitsFloat(doc.Root)
	case isIntegerKind(k):
		_, fitsFloat = p.asFloat()
		return valuejson.IntPlan, fitsFloat
	case isFloatKind(k):
		return valuejson.FloatPlan, true
	case isComplexKind(k):
		return valuejson.ComplexPlan, true
	case k == codec.String:
		return valuejson.StringPlan, true
	case k == codec.Bool:
		return valuejson.BoolPlan, true
	}
	return valuejson.AnyPlan, true
}

// looseType returns the type that a resolved part gets in an empty interface. It returns nil for
// nil.
func (p part) looseType() *codec.Plan {
	switch {
	case p.isNil():
		return nil
	case p.isText():
		doc := valuejson.ParseFromGo(p.json())
		if doc.IsNull(doc.Root) {
			return nil
		}
		return doc.InterfaceType(doc.Root)
	case p.isBytes():
		return bytesPlan
	case p.isList():
		return valuejson.SlicePlans[valuejson.AnyPlan]
	case p.hasNames():
		return valuejson.MapPlans[valuejson.AnyPlan]
	}
	switch pl, fitsFloat := p.scalarType(); {
	case !fitsFloat: // a json.Number keeps all digits
		return valuejson.NumberPlan
	case pl == valuejson.IntPlan:
		return valuejson.FloatPlan
	case pl != valuejson.AnyPlan:
		return pl
	}
	return p.plan()
}

// keepsType reports whether a part keeps its own type in an empty interface, instead of getting its
// looseType. Only a type that every process can decode is kept:
//
//   - The mode Exact keeps each such type. Argument keeps it for a value that comes from an
//     interface, or is the only root.
//   - The other modes keep a struct of the standard library with unexported fields. Except for
//     Plain, they also keep a value from an interface whose type consists of predeclared types and
//     opaque types of the standard library.
func (m Mode) keepsType(p part) bool {
	content := p.content()
	switch {
	case m == Exact || m == Argument:
		wantsOwnType := p.kind() == codec.Interface || m == Exact || p.isOnlyRoot()
		return isDecodableEverywhere(content.plan()) && wantsOwnType
	case content.resolved().isStdState():
		return isDecodableEverywhere(content.plan())
	}
	isStdOpaque := func(pl *codec.Plan) bool { return pl.Kind == codec.Opaque && codec.StdTypes[pl.ID] != nil }
	return m != Plain && p.kind() == codec.Interface && consistsOf(content.plan(), isStdOpaque, false /* allowStructs */)
}

// isStdState reports whether a resolved part is a struct of the standard library with unexported
// fields, such as an error.
func (p part) isStdState() bool {
	isPrivate := func(f codec.FieldDesc) bool { return !token.IsExported(f.Name) }
	return codec.IsStdPackage(p.desc().Pkg) && slices.ContainsFunc(p.desc().Fields, isPrivate)
}

// isDecodableEverywhere reports whether every process can decode a value of a type in an interface.
func isDecodableEverywhere(pl *codec.Plan) bool {
	isStd := func(pl *codec.Plan) bool { return pl.ID == "error" || stdType(pl) != nil }
	return consistsOf(pl, isStd, true /* allowStructs */)
}

// stdType returns the Go type of a named type that Decode finds without an engine, or nil.
func stdType(pl *codec.Plan) reflect.Type {
	return cmp.Or(codec.StdTypes[pl.ID], codec.ErrorTypes()[pl.ID])
}

// consistsOf reports whether a type consists of predeclared types, and of named types for which
// accept returns true. If allowStructs is set, unnamed structs with exported fields count too.
func consistsOf(pl *codec.Plan, accept func(*codec.Plan) bool, allowStructs bool) bool {
	switch {
	case pl == nil:
		return true
	case pl.Name != "":
		return accept(pl)
	case pl.Elem != nil:
		return consistsOf(pl.Key, accept, allowStructs) && consistsOf(pl.Elem, accept, allowStructs)
	case pl.Kind == codec.Struct:
		return allowStructs && !slices.ContainsFunc(pl.Fields, func(f codec.Field) bool {
			return f.Embedded || !token.IsExported(f.Name) || !consistsOf(f.Plan, accept, allowStructs)
		})
	}
	return isBasicKind(pl.Kind) || pl.ID == "any"
}

// implementsInterface reports whether a part is known to fit an interface with methods: the part
// has that very type, or the interface is error and the value is an error of the standard library.
func implementsInterface(p part, to *codec.Plan) bool {
	if p.plan().ID == to.ID {
		return true
	}
	held := p.content().plan()
	rt := stdType(held)
	if held.Kind == codec.Pointer && stdType(held.Elem) != nil {
		rt = reflect.PointerTo(stdType(held.Elem))
	}
	return to.ID == "error" && rt != nil && rt.Implements(codec.ErrorType)
}

// survivesJSON reports whether the value can be read back from its JSON. For a time, the instant
// and the offset count. For a big.Float, the digits count, and the precision only in the mode
// Exact.
func (p part) survivesJSON() bool {
	if p.kind() != codec.Opaque || valuejson.IsMarshaled(p.desc()) {
		return p.lostInJSON(map[identity]bool{}, 0) == nil
	}
	pl := p.plan()
	if pl.Encoding == nil || !p.IsSpecial(p.typ) { // no method writes its JSON
		return false
	}
	// The type is opaque, so decode its JSON and compare the result with the original.
	decoded := reflect.New(pl.Type)
	if pl.Encoding.FromJSON(decoded.UnsafePointer(), p.json()) != nil {
		return false
	}
	if pl.Type == reflect.TypeFor[big.Rat]() || (pl.Type == reflect.TypeFor[big.Float]() && p.mode != Exact) {
		return true
	}
	encoded := []byte(p.reader().Text())
	if t, isTime := decoded.Interface().(*time.Time); isTime {
		original, err := codec.ParseClock(encoded)
		return err == nil && original.Equal(*t)
	}
	reencoded, err := pl.Encoding.Encode(decoded.UnsafePointer())
	return err == nil && bytes.Equal(reencoded, encoded)
}

// CheckJSON returns a *codec.MismatchError if the JSON of a root would lack the value of an
// unexported field, or would change a text.
func CheckJSON(unit []byte, index int) (err error) {
	defer codec.RecoverError(&err)
	if lost := openRoot(unit, index, valuejson.MarshalOptions{}).lostInJSON(map[identity]bool{}, 0); lost != nil {
		return lost
	}
	return nil
}

// lostInJSON is the recursive part of CheckJSON.
func (p part) lostInJSON(seen map[identity]bool, depth int) *codec.MismatchError {
	p = p.resolved()
	switch {
	case p.kind() == codec.String && !utf8.ValidString(p.reader().Text()):
		return &codec.MismatchError{Reason: "JSON cannot carry text that is not valid UTF-8"}
	case isBasicKind(p.kind()), p.isNil(), p.isBytes(), seen[p.identityAs(nil)]:
		return nil
	case depth > codec.MaxJSONDepth:
		panic(&codec.CycleError{})
	}
	seen[p.identityAs(nil)] = true
	var lost *codec.MismatchError
	check := func(step pathStep, child part) {
		if lost != nil {
			return
		}
		lost = prependStep(step, child.lostInJSON(seen, depth+1))
	}
	switch p.kind() {
	case codec.Slice, codec.Array:
		first, n := p.span()
		for i, child := range first.consecutive(n) {
			check(pathStep{index: i}, child)
		}
	case codec.Map:
		for key, child := range p.entries() {
			check(pathStep{key: key}, key)
			check(pathStep{key: key}, child)
		}
	case codec.Struct:
		for _, child := range p.namedParts() {
			if child.hidden && !child.value.isZero() {
				return &codec.MismatchError{Path: pathStep{name: child.name}.String(), Reason: "JSON cannot carry an unexported field"}
			}
			check(pathStep{name: child.name}, child.value)
		}
	}
	return lost
}

// HasStructure reports whether the type of a variable differs from that of a unit with one root
// only in names of types, in tags, in the order of fields, and by further fields.
func HasStructure(unit []byte, v codec.Root) (has bool) {
	err := codec.Caught(func() {
		p := openFirstRoot(unit)
		has = p.isOnlyRoot() && p.fitsStructure(p.typ, codec.ExtendedPlanOf(v.Type, v.Value.Type()), map[typePair]bool{})
	})
	return has && err == nil
}

// fitsStructure is HasStructure for a type of the unit. A nil plan stands for a component that
// neither type has.
func (u *openUnit) fitsStructure(typ int, to *codec.Plan, seen map[typePair]bool) bool {
	if to == nil || seen[typePair{typ, to}] {
		return true
	}
	seen[typePair{typ, to}] = true
	p := u.typeOnly(typ)
	switch d := p.desc(); {
	case d.Kind != to.Kind, d.Len != to.Len, d.Kind == codec.Function:
		return false
	case d.Kind == codec.Opaque:
		return p.copiesBytewiseTo(to)
	case d.Kind == codec.Interface:
		return d.Text == to.ID
	case d.Kind != codec.Struct:
		return u.fitsStructure(d.Key, to.Key, seen) && u.fitsStructure(d.Elem, to.Elem, seen)
	}
	for i, target := range p.matchFields(to).targets {
		if target == noField || !u.fitsStructure(p.desc().Fields[i].Type, to.Fields[target].Plan, seen) {
			return false
		}
	}
	return true
}

// SharesUnexported reports whether the root of a unit and a variable have an unexported field at
// the same place, which a conversion through JSON can lose. A struct that has UnmarshalJSON and
// further fields does not count: the method fills it.
func SharesUnexported(unit []byte, v codec.Root) (shares bool) {
	err := codec.Caught(func() {
		p := openFirstRoot(unit)
		shares = p.sharesUnexported(p.typ, codec.ExtendedPlanOf(v.Type, v.Value.Type()), map[typePair]bool{})
	})
	return shares && err == nil
}

func (u *openUnit) sharesUnexported(typ int, to *codec.Plan, seen map[typePair]bool) bool {
	if to == nil || seen[typePair{typ, to}] {
		return false
	}
	seen[typePair{typ, to}] = true
	p := u.typeOnly(typ)
	switch {
	case p.kind() == codec.Pointer:
		return u.sharesUnexported(p.desc().Elem, to, seen)
	case to.Kind == codec.Pointer:
		return u.sharesUnexported(typ, to.Elem, seen)
	case p.isList(), p.kind() == codec.Map:
		return u.sharesUnexported(p.desc().Elem, to.Elem, seen)
	}
	shares := false
	matched := 0
	for i, target := range p.matchFields(to).targets {
		if target == noField {
			continue
		}
		f := to.Fields[target]
		isHidden := isPrivateField(f.Name, f.Embedded) && f.Plan.Pkg != "sync"
		shares = shares || isHidden || u.sharesUnexported(p.desc().Fields[i].Type, f.Plan, seen)
		matched++
	}
	hasFurtherFields := matched != len(to.Fields)
	return shares && (!hasFurtherFields || !valuejson.ImplementsUnmarshaler(to.Type))
}
