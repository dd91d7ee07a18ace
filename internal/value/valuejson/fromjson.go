package valuejson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/types"
	"reflect"
	"slices"
	"strconv"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// InferJSON encodes a JSON value as a Go value whose type follows from the JSON. typ is this type
// as Go source. Integers are int and other numbers float64. Arrays and objects with elements of
// one kind are []int, []float64, []string, []bool, or maps from string to these element types.
// Other arrays and objects are []any and map[string]any.
//
// It returns a *JSONError for null and for an integer that does not fit an int.
func InferJSON(text []byte) (data []byte, typ string, err error) {
	defer codec.RecoverError(&err)
	doc := Parse(text)
	if doc.IsNull(doc.Root) {
		return nil, "", &codec.JSONError{Path: "$", Reason: "null has no type"}
	}
	plan := doc.InferType(doc.Root)
	b := Builder{JSON: doc}
	return b.Unit(plan.SingleTable()), plan.ID, nil
}

// FromJSON encodes a JSON value as a unit with a single root. sample is another unit, and the value
// gets the type of the sample's root with the given index. FromJSON reads the JSON as encoding/json
// does: field names come from tags and match in any case, unknown names are ignored, and null gives
// the zero value. At the top, null is accepted only if the type has the value nil. FromJSON also
// reads the notation that Marshal uses for values that encoding/json refuses. A number in an
// interface is a float64, or a json.Number if an integer would lose digits.
//
// The error is a *JSONError, or a *codec.CorruptError for sample.
func FromJSON(sample []byte, index int, text []byte) (data []byte, err error) {
	return ReadOptions{}.FromJSON(sample, index, text)
}

// ReadOptions are the options for reading JSON. The zero value reads it as encoding/json does.
type ReadOptions struct {
	// Strict refuses unknown names, and arrays of another length than the type's.
	Strict bool
	// Methods reports whether a type that the namespace declares has the method UnmarshalJSON or
	// UnmarshalText, which encoding/json calls. FromJSON cannot call them. It returns a
	// *codec.MethodError if the value's type mentions such a type. If Methods is nil, no type has
	// such methods.
	Methods func(name, method string) bool
	// Unexported lets keys fill the unexported fields that MarshalOptions.Unexported writes.
	Unexported bool
	// Gaps, unless it is nil, records the parts that become zero because the JSON says nothing
	// about them. An exported field without a key is no gap.
	Gaps Gaps
}

// FromJSON is the function FromJSON with options.
func (opt ReadOptions) FromJSON(sample []byte, index int, text []byte) (data []byte, err error) {
	defer codec.RecoverError(&err)
	doc := Parse(text)
	plan, err := PlanOfSample(opt, sample, index)
	if err != nil {
		return nil, err
	}
	if doc.IsNull(doc.Root) && !AcceptsNull(plan.Kind) {
		jsonFail("$", "null does not fit %s", DescribeType(plan))
	}
	b := Builder{JSON: doc, Options: opt}
	data = b.Unit(plan.SingleTable())
	// The builder compares keys by their bytes. Only the codec finds the keys that no Go map could
	// hold: NaN, or 0 together with -0.
	if b.hasFloatKeys {
		err = codec.Check(len(data), func() ([]byte, error) { return data, nil })
	}
	if corrupt, ok := errors.AsType[*codec.CorruptError](err); ok {
		jsonFail("$", "%s", corrupt.Reason)
	}
	return data, err
}

// Header returns the header that FromJSON and gotypes.Mode.Convert give the units that they make
// for the first root of a sample. It describes the type of that root. Header returns a
// *codec.MethodError if those functions would.
func (opt ReadOptions) Header(sample []byte) (header []byte, err error) {
	defer codec.RecoverError(&err)
	plan, err := PlanOfSample(opt, sample, 0)
	if err != nil {
		return nil, err
	}
	return plan.SingleTable().Header, nil
}

// PlanOfSample returns the type of a root. It reads only the header of the unit.
func PlanOfSample(opt ReadOptions, sample []byte, index int) (*codec.Plan, error) {
	r := codec.Reader{Data: sample}
	descs, roots := r.ReadHeader()
	if index < 0 || index >= len(roots) {
		return nil, fmt.Errorf("value: root %d of %d", index, len(roots))
	}
	if err := opt.checkMethods(descs); err != nil {
		return nil, err
	}
	planner := codec.NewDescPlanner(&r, descs)
	return planner.PlanOf(roots[index]), nil
}

// checkMethods returns a *codec.MethodError if one of the types has a method that reads its JSON.
func (opt ReadOptions) checkMethods(descs []codec.TypeDesc) error {
	for _, desc := range descs {
		if opt.Methods == nil || desc.Name == "" || desc.Pkg == "" || codec.IsStdPackage(desc.Pkg) {
			continue
		}
		name := withoutTypeArguments(desc.Name)
		for _, method := range []string{"UnmarshalJSON", "UnmarshalText"} {
			if opt.Methods(name, method) {
				return &codec.MethodError{Type: desc.Name, Method: method}
			}
		}
	}
	return nil
}

// DecodeJSON sets v, an addressable value of static type typ, from JSON. It reads the JSON as
// FromJSON does. The error is a *JSONError. After an error, v is unchanged.
func DecodeJSON(typ types.Type, v reflect.Value, text []byte) error {
	return ReadOptions{}.DecodeJSON(typ, v, text)
}

// DecodeJSON is the function DecodeJSON with options.
func (opt ReadOptions) DecodeJSON(typ types.Type, v reflect.Value, text []byte) (err error) {
	if !v.CanAddr() {
		return errors.New("value: DecodeJSON needs an addressable value")
	}
	defer codec.RecoverError(&err)
	plan := codec.PlanOf(typ, v.Type())
	if isPredeclared(plan) && setBasic(v, text) {
		return nil
	}
	return opt.decodeThroughUnit(plan, typ, v, text)
}

// decodeThroughUnit encodes JSON as a unit of the plan's type, and decodes that into v. It panics
// with a *JSONError.
func (opt ReadOptions) decodeThroughUnit(plan *codec.Plan, typ types.Type, v reflect.Value, text []byte) error {
	b := Builder{JSON: Parse(text), Options: opt}
	data := b.Unit(plan.SingleTable())
	// The unit is already in memory, so the limit only has to admit it.
	lim := codec.Limits{MaxBytes: len(data) + 1}
	return codec.Decode(data, []codec.Root{{Type: typ, Value: v}}, lim)
}

// AcceptsNull reports whether types of kind k have the value nil.
func AcceptsNull(k codec.Kind) bool {
	switch k {
	case codec.Pointer, codec.Slice, codec.Map, codec.Interface, codec.Function, codec.Chan, codec.UnsafePointer:
		return true
	}
	return false
}

// jsonFail panics with a *JSONError.
func jsonFail(path, format string, args ...any) {
	panic(&codec.JSONError{Path: path, Reason: fmt.Sprintf(format, args...)})
}

// Plans of the types that a value without a declared type can get. SlicePlans and MapPlans have the
// plans of []T and map[string]T by the plan of T.
var (
	AnyPlan     = codec.PlanOfReflect(codec.AnyType)
	IntPlan     = codec.PlanOfReflect(reflect.TypeFor[int]())
	FloatPlan   = codec.PlanOfReflect(reflect.TypeFor[float64]())
	ComplexPlan = codec.PlanOfReflect(reflect.TypeFor[complex128]())
	StringPlan  = codec.PlanOfReflect(reflect.TypeFor[string]())
	BoolPlan    = codec.PlanOfReflect(reflect.TypeFor[bool]())
	NumberPlan  = codec.PlanOfReflect(reflect.TypeFor[json.Number]())

	SlicePlans = map[*codec.Plan]*codec.Plan{
		AnyPlan: codec.PlanOfReflect(reflect.TypeFor[[]any]()), IntPlan: codec.PlanOfReflect(reflect.TypeFor[[]int]()),
		FloatPlan: codec.PlanOfReflect(reflect.TypeFor[[]float64]()), StringPlan: codec.PlanOfReflect(reflect.TypeFor[[]string]()),
		BoolPlan: codec.PlanOfReflect(reflect.TypeFor[[]bool]()),
	}
	MapPlans = map[*codec.Plan]*codec.Plan{
		AnyPlan: codec.PlanOfReflect(reflect.TypeFor[map[string]any]()), IntPlan: codec.PlanOfReflect(reflect.TypeFor[map[string]int]()),
		FloatPlan: codec.PlanOfReflect(reflect.TypeFor[map[string]float64]()), StringPlan: codec.PlanOfReflect(reflect.TypeFor[map[string]string]()),
		BoolPlan: codec.PlanOfReflect(reflect.TypeFor[map[string]bool]()),
	}
)

// InferType returns the type of a variable for a JSON value.
func (d *Document) InferType(node Node) *codec.Plan {
	switch d.FirstByte(node) {
	case '[':
		return SlicePlans[d.commonType(node)]
	case '{':
		return MapPlans[d.commonType(node)]
	}
	return d.ScalarType(node)
}

// ScalarType returns the type for a value that is not an array or object. It returns any for
// null, arrays and objects.
func (d *Document) ScalarType(node Node) *codec.Plan {
	switch d.FirstByte(node) {
	case 't', 'f':
		return BoolPlan
	case '"':
		return StringPlan
	case 'n', '[', '{':
		return AnyPlan
	}
	if isInteger(d.raw(node)) {
		return IntPlan
	}
	return FloatPlan
}

func isExponent(c byte) bool { return c == 'e' || c == 'E' }

// isInteger reports whether a JSON number has neither a fraction nor an exponent.
func isInteger(number []byte) bool {
	for _, c := range number {
		if c == '.' || isExponent(c) {
			return false
		}
	}
	return true
}

// commonType returns the type of the elements of an array, or of the values of an object.
func (d *Document) commonType(node Node) *codec.Plan {
	var common CommonScalar
	isObject := d.FirstByte(node) == '{'
	for i, child := range d.each(node) {
		if isObject && i%2 == 0 { // a key
			continue
		}
		plan := d.ScalarType(child)
		fitsFloat := plan != IntPlan || d.FitsFloat(child)
		common.Add(plan, fitsFloat)
		if common.Found == AnyPlan {
			break
		}
	}
	return common.Plan()
}

// CommonScalar finds the scalar type that all elements of a list have, or any. Integers and other
// numbers together are float64 if that represents all integers exactly.
type CommonScalar struct {
	Found       *codec.Plan // the common type so far; nil before the first element
	losesDigits bool        // a float64 cannot hold some element
}

// Add records the type of an element, and whether a float64 holds its value.
func (c *CommonScalar) Add(plan *codec.Plan, fitsFloat bool) {
	isNumber := func(plan *codec.Plan) bool { return plan == IntPlan || plan == FloatPlan }
	c.losesDigits = c.losesDigits || !fitsFloat
	switch {
	case c.Found == nil || c.Found == plan:
		c.Found = plan
	case isNumber(c.Found) && isNumber(plan):
		c.Found = FloatPlan
	default:
		c.Found = AnyPlan
	}
}

// Plan returns the type that holds all added elements.
func (c *CommonScalar) Plan() *codec.Plan {
	// SlicePlans has no entry for an empty list, whose Found is nil, or for complex numbers.
	if SlicePlans[c.Found] == nil || (c.Found == FloatPlan && c.losesDigits) {
		return AnyPlan
	}
	return c.Found
}

// FitsFloat reports whether a number can be stored as a float64. An integer can if the float64 has
// exactly its value. The rule is stricter for a text from ParseFromGo, which a JSON method will
// read again: the float's JSON must also have the same digits. 2⁶⁰ is an exact float64, but its
// JSON is rounded to 17 digits.
func (d *Document) FitsFloat(node Node) bool {
	text := d.raw(node)
	if !d.fromGo || !isInteger(text) {
		return exactFloat(text)
	}
	f, _ := strconv.ParseFloat(string(text), 64) // exactFloat notices an error
	return exactFloat(text) && bytes.Equal(plainjson.AppendFloat(nil, f, 64), text)
}

// floatDigits is the number of digits up to which a float64 holds each integer.
const floatDigits = 15

// exactFloat reports whether a float64 represents an integer exactly. It also reports true for
// numbers that are not integers.
func exactFloat(number []byte) bool {
	if !isInteger(number) || len(number) <= floatDigits {
		return true
	}
	f, err := strconv.ParseFloat(string(number), 64)
	return err == nil && strconv.FormatFloat(f, 'f', 0, 64) == string(number)
}

// InterfaceType returns the type of a value in an interface. It is the type that encoding/json
// chooses, or json.Number for a number that a float64 cannot represent.
func (d *Document) InterfaceType(node Node) *codec.Plan {
	switch c := d.FirstByte(node); {
	case c == '[':
		return SlicePlans[AnyPlan]
	case c == '{':
		return MapPlans[AnyPlan]
	case !d.IsNumber(node):
		return d.ScalarType(node)
	}
	// A short number needs no parsing, except for the stricter rule of FitsFloat.
	if raw := d.raw(node); len(raw) <= floatDigits && !slices.ContainsFunc(raw, isExponent) && !d.fromGo {
		return FloatPlan
	}
	if _, err := strconv.ParseFloat(string(d.raw(node)), 64); err != nil || !d.FitsFloat(node) {
		return NumberPlan
	}
	return FloatPlan
}
