package value

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/types"
	"reflect"
	"strconv"
	"strings"

	"farm/internal/base/text/plainjson"
)

// InferJSON encodes a JSON value as a Go value whose type follows from the JSON. typ is this type
// as Go source. Integers are int and other numbers float64. Arrays and objects with elements of
// one kind are []int, []float64, []string, []bool, or maps from string to these element types.
// Other arrays and objects are []any and map[string]any.
//
// It returns a *JSONError for null and for an integer that does not fit an int.
func InferJSON(j []byte) (data []byte, typ string, err error) {
	defer recoverError(&err)
	t := parseJSON(j)
	if t.isNull(0) {
		return nil, "", &JSONError{"$", "null has no type"}
	}
	pl := t.inferType(0)
	b := jsonBuilder{json: t}
	return b.unit(pl.singleTable()), pl.id, nil
}

// FromJSON encodes a JSON value as a single root with the type of root index in sample. It reads
// the JSON as encoding/json does: field names come from tags and match in any case, unknown names
// are ignored, and null gives the zero value. At the top, null is accepted only if the type has
// the value nil. FromJSON also reads the notation that Marshal uses for values that encoding/json
// refuses. A number in an interface is a float64, or a json.Number if an integer would lose
// digits.
//
// The error is a *JSONError, or a *CorruptError for sample.
func FromJSON(sample []byte, index int, j []byte) (data []byte, err error) {
	return ReadOptions{}.FromJSON(sample, index, j)
}

// ReadOptions are the options for reading JSON. The zero value reads it as encoding/json does.
type ReadOptions struct {
	// Strict refuses unknown names, and arrays of another length than the type's.
	Strict bool
	// Methods reports whether a type that the namespace declares has the method UnmarshalJSON or
	// UnmarshalText, which encoding/json calls. FromJSON cannot call them. It returns a
	// *MethodError if the value's type mentions such a type. If Methods is nil, no type has such
	// methods.
	Methods func(name, method string) bool
}

// FromJSON is the function FromJSON with options.
func (opt ReadOptions) FromJSON(sample []byte, index int, j []byte) (data []byte, err error) {
	defer recoverError(&err)
	t := parseJSON(j)
	pl, err := opt.planOfSample(sample, index)
	if err != nil {
		return nil, err
	}
	if t.isNull(0) && !acceptsNull(pl.kind) {
		jsonFail("$", "null does not fit %s", describeType(pl))
	}
	b := jsonBuilder{json: t, opt: opt}
	return b.unit(pl.singleTable()), nil
}

// planOfSample returns the type of a root. It reads only the header of the unit.
func (opt ReadOptions) planOfSample(sample []byte, index int) (*plan, error) {
	r := reader{data: sample}
	descs, roots := r.readHeader()
	if index < 0 || index >= len(roots) {
		return nil, fmt.Errorf("value: root %d of %d", index, len(roots))
	}
	if err := opt.checkMethods(descs); err != nil {
		return nil, err
	}
	m := newDescPlanner(&r, descs)
	return m.planOf(roots[index]), nil
}

// checkMethods returns a *MethodError if one of the types has a method that reads its JSON.
func (opt ReadOptions) checkMethods(descs []typeDesc) error {
	for _, d := range descs {
		if opt.Methods == nil || d.name == "" || d.pkg == "" || isStdPackage(d.pkg) {
			continue
		}
		name, _, _ := strings.Cut(d.name, "[")
		for _, method := range []string{"UnmarshalJSON", "UnmarshalText"} {
			if opt.Methods(name, method) {
				return &MethodError{d.name, method}
			}
		}
	}
	return nil
}

// DecodeJSON sets v, an addressable value of static type typ, from JSON. It reads the JSON as
// FromJSON does. The error is a *JSONError. After an error, v is unchanged.
func DecodeJSON(typ types.Type, v reflect.Value, j []byte) error {
	return ReadOptions{}.DecodeJSON(typ, v, j)
}

// DecodeJSON is the function DecodeJSON with options.
func (opt ReadOptions) DecodeJSON(typ types.Type, v reflect.Value, j []byte) (err error) {
	if !v.CanAddr() {
		return errors.New("value: DecodeJSON needs an addressable value")
	}
	defer recoverError(&err)
	pl := planOf(typ, v.Type())
	if pl.isPredeclared() && setBasic(v, j) {
		return nil
	}
	return opt.decodeThroughUnit(pl, typ, v, j)
}

// decodeThroughUnit encodes JSON as a unit of type pl, and decodes that into v. It panics with a *JSONError.
func (opt ReadOptions) decodeThroughUnit(pl *plan, typ types.Type, v reflect.Value, j []byte) error {
	b := jsonBuilder{json: parseJSON(j), opt: opt}
	data := b.unit(pl.singleTable())
	lim := CodecLimits{MaxBytes: len(data) + 1}
	return Decode(data, []Root{{Type: typ, Value: v}}, lim)
}

// acceptsNull reports whether types of kind k have the value nil.
func acceptsNull(k kind) bool {
	return k == kPointer || k == kSlice || k == kMap || k == kInterface || k == kFunc || k == kChan || k == kUnsafePointer
}

// jsonFail panics with a *JSONError.
func jsonFail(path, format string, args ...any) {
	panic(&JSONError{path, fmt.Sprintf(format, args...)})
}

// Plans of the types that InferJSON chooses from.
var (
	anyPlan     = planOfReflect(anyType)
	intPlan     = planOfReflect(reflect.TypeFor[int]())
	floatPlan   = planOfReflect(reflect.TypeFor[float64]())
	complexPlan = planOfReflect(reflect.TypeFor[complex128]())
	stringPlan  = planOfReflect(reflect.TypeFor[string]())
	boolPlan    = planOfReflect(reflect.TypeFor[bool]())
	numberPlan  = planOfReflect(reflect.TypeFor[json.Number]())

	slicePlans = map[*plan]*plan{
		anyPlan: planOfReflect(reflect.TypeFor[[]any]()), intPlan: planOfReflect(reflect.TypeFor[[]int]()),
		floatPlan: planOfReflect(reflect.TypeFor[[]float64]()), stringPlan: planOfReflect(reflect.TypeFor[[]string]()),
		boolPlan: planOfReflect(reflect.TypeFor[[]bool]()),
	}
	mapPlans = map[*plan]*plan{
		anyPlan: planOfReflect(reflect.TypeFor[map[string]any]()), intPlan: planOfReflect(reflect.TypeFor[map[string]int]()),
		floatPlan: planOfReflect(reflect.TypeFor[map[string]float64]()), stringPlan: planOfReflect(reflect.TypeFor[map[string]string]()),
		boolPlan: planOfReflect(reflect.TypeFor[map[string]bool]()),
	}
)

// inferType returns the type of a variable for a JSON value.
func (t *jsonTree) inferType(n int) *plan {
	switch t.firstByte(n) {
	case '[':
		return slicePlans[t.commonType(t.children(n))]
	case '{':
		var vals []int
		for i, v := range t.children(n) {
			if i%2 == 1 {
				vals = append(grow(vals, 1), v)
			}
		}
		return mapPlans[t.commonType(vals)]
	}
	return t.scalarType(n)
}

// scalarType returns the type for a value that is not an array or object. It returns any for
// null, arrays and objects.
func (t *jsonTree) scalarType(n int) *plan {
	switch t.firstByte(n) {
	case 't', 'f':
		return boolPlan
	case '"':
		return stringPlan
	case 'n', '[', '{':
		return anyPlan
	}
	if isInteger(t.raw(n)) {
		return intPlan
	}
	return floatPlan
}

func isInteger(n []byte) bool { return !bytes.ContainsAny(n, ".eE") }

// commonType returns the type of the elements of a list with the given nodes.
func (t *jsonTree) commonType(nodes []int) *plan {
	var common commonScalar
	for _, n := range nodes {
		pl := t.scalarType(n)
		common.add(pl, pl != intPlan || t.fitsFloat(n))
	}
	return common.plan()
}

// commonScalar finds the scalar type that all elements of a list have, or any. Integers and other numbers
// together are float64 if that represents all integers exactly.
type commonScalar struct {
	found       *plan
	losesDigits bool
}

func (c *commonScalar) add(pl *plan, fitsFloat bool) {
	isNumber := func(pl *plan) bool { return pl == intPlan || pl == floatPlan }
	c.losesDigits = c.losesDigits || !fitsFloat
	switch {
	case c.found == nil || c.found == pl:
		c.found = pl
	case isNumber(c.found) && isNumber(pl):
		c.found = floatPlan
	default:
		c.found = anyPlan
	}
}

func (c *commonScalar) plan() *plan {
	if slicePlans[c.found] == nil || (c.found == floatPlan && c.losesDigits) {
		return anyPlan
	}
	return c.found
}

// fitsFloat reports whether a float64 may keep a number. A JSON method also needs the same digits back, but the JSON of a
// large float has only 17 of them.
func (t *jsonTree) fitsFloat(n int) bool {
	text := t.raw(n)
	if !t.fromGo || !isInteger(text) {
		return exactFloat(text)
	}
	f, _ := strconv.ParseFloat(string(text), 64) // exactFloat notices an error
	return exactFloat(text) && bytes.Equal(plainjson.AppendFloat(nil, f, 64), text)
}

// exactFloat reports whether a float64 represents an integer exactly. It also reports true for
// numbers that are not integers.
func exactFloat(n []byte) bool {
	if !isInteger(n) || len(n) < 16 {
		return true
	}
	f, err := strconv.ParseFloat(string(n), 64)
	return err == nil && strconv.FormatFloat(f, 'f', 0, 64) == string(n)
}

// interfaceType returns the type of a value in an interface. It is the type that encoding/json
// chooses, or json.Number for a number that a float64 cannot represent.
func (t *jsonTree) interfaceType(n int) *plan {
	switch c := t.firstByte(n); {
	case c == '[':
		return slicePlans[anyPlan]
	case c == '{':
		return mapPlans[anyPlan]
	case !t.isNumber(n):
		return t.scalarType(n)
	}
	if _, err := strconv.ParseFloat(string(t.raw(n)), 64); err != nil || !t.fitsFloat(n) {
		return numberPlan
	}
	return floatPlan
}

// descPlanner makes plans from type descriptions. The plans have no Go types, so they can only
// encode values.
type descPlanner struct {
	r     *reader
	descs []typeDesc
	made  []*plan
}

// newDescPlanner returns a planner for the types that a reader has read.
func newDescPlanner(r *reader, descs []typeDesc) descPlanner {
	return descPlanner{r: r, descs: descs, made: make([]*plan, len(descs))}
}

// planOf returns the plan of the type with a number. It panics with a *CorruptError.
func (m *descPlanner) planOf(number int) *plan { return m.plan(number, 0) }

func (m *descPlanner) plan(i, depth int) *plan {
	if m.made[i] == nil && depth <= maxTypeDepth {
		if named := m.namedWithin(i); named != i { // first, because it can mention type i
			m.plan(named, depth+1)
		}
	}
	if p := m.made[i]; p != nil {
		if p.id == "" {
			m.r.fail("a type without a name that mentions itself")
		}
		return p
	}
	if depth > maxTypeDepth {
		m.r.fail("types nest too deeply")
	}
	d := &m.descs[i]
	p := &plan{kind: d.kind, pkg: d.pkg, name: d.name, len: d.len, reason: d.text, minSize: d.minSize}
	m.made[i] = p
	if d.name != "" {
		p.id = strings.TrimPrefix(d.pkg+"."+d.name, ".")
	}
	m.fillComponents(p, d, depth+1)
	if p.id == "" {
		checkID(m.r, p)
		p.id = unnamedID(p)
	}
	return p
}

// namedWithin returns the number of the named type behind a pointer, slice, array or map type i. It
// returns i if there is none.
func (m *descPlanner) namedWithin(i int) int {
	at := i
	for range maxTypeDepth {
		d := &m.descs[at]
		if d.name != "" {
			return at
		}
		if d.kind != kPointer && d.kind != kSlice && d.kind != kArray && d.kind != kMap {
			break
		}
		at = d.elem
	}
	return i
}

func (m *descPlanner) fillComponents(p *plan, d *typeDesc, depth int) {
	switch d.kind {
	case kInterface, kFunc, kChan, kRefused:
		p.id = d.text
	case kArray, kSlice, kPointer:
		p.elem = m.plan(d.elem, depth)
	case kMap:
		p.key, p.elem = m.plan(d.key, depth), m.plan(d.elem, depth)
	case kStruct:
		for _, f := range d.fields {
			p.fields = append(p.fields, field{name: f.name, tag: f.tag, embedded: f.embedded, plan: m.plan(f.typ, depth)})
		}
	case kOpaque:
		if rt := stdTypes[d.pkg+"."+d.name]; rt != nil {
			p.rt, p.opaque = rt, planOfReflect(rt).opaque
		}
	}
}
