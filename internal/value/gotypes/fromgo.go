package gotypes

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"go/token"
	"io"
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// This file encodes a Go value on the side of its sender. The Mode decides which fields travel, and
// whether JSON methods are called. A sentPlanner applies these decisions to the plan of the type,
// and the codec then encodes the value with that sent plan.

// Mode selects the rules by which a Go value travels to another type. The numbers are part of
// farm's API.
type Mode uint32

// The modes.
const (
	// Loose lets JSON methods and tags define the form of a value. An empty interface receives a
	// struct as a map, a slice as a []any and a number as a float64, unless the value comes from an
	// interface and has a predeclared type.
	Loose Mode = 4
	// Plain is Loose without the exception for values from interfaces. It also gives each reference
	// to a shared pointer or map its own copy.
	Plain Mode = 1
	// Exact ignores JSON methods, and keeps the types in interfaces. Only this mode refuses to
	// round a float.
	Exact Mode = 2
	// Argument is for the arguments of messages. The receiver's type must have all exported fields.
	Argument Mode = 3
	// onlyExported is no mode of a client. As in JSON, it hides the unexported fields of a struct
	// that also has exported ones.
	onlyExported Mode = 0
)

// maxSentBytes limits a value on its way from Go to Go, in bytes. It is the limit of a variable;
// messages have a lower limit.
const maxSentBytes = 513 << 20

var sentLimits = codec.WithDefaults(codec.Limits{MaxBytes: maxSentBytes})

// FromGo encodes a plain Go value as a unit with a single root. It encodes structs of any package
// by their fields, so interfaces can contain types that Decode cannot find. A slice loses the
// capacity beyond its length. The error is an *codec.UnserializableError or a *codec.LimitError.
func FromGo(v any) (data []byte, err error) { return Argument.Encode(reflect.ValueOf(v)) }

// Encode is FromGo for a mode. All modes except Argument leave out the fields that are no data,
// such as locks. With the mode Exact, it encodes an argument or a result; a declared variable needs
// EncodeAndWarn.
func (m Mode) Encode(v reflect.Value) ([]byte, error) {
	if m == Exact {
		return encodeByFields(v)
	}
	return m.encode(v, m.sentPlan)
}

// encode is Encode with a function in place of sentPlan.
func (m Mode) encode(v reflect.Value, adapt func(*codec.Plan) *codec.Plan) ([]byte, error) {
	return codec.EncodeSingle(v, codec.SingleOptions{Limits: sentLimits, Adapt: adapt, AllowUnfindable: m != Exact})
}

// sentPlan returns the plan with which the mode encodes a Go type.
func (m Mode) sentPlan(pl *codec.Plan) *codec.Plan {
	cache := &pl.SentLoosely
	switch m {
	case Argument:
		return codec.WithNamedStructs(pl)
	case Exact:
		cache = &pl.SentExactly
	}
	if cache.Load() == nil {
		cache.Store((&sentPlanner{exact: m == Exact}).finishedPlan(pl))
	}
	return cache.Load()
}

// sentPlanner derives the plan with which a Go type is sent from its ordinary plan. It drops the
// fields that stay behind, and replaces a type by its JSON if a method writes that.
type sentPlanner struct {
	exact     bool // for the mode Exact
	onlyPlain bool // leave out the unexported fields that can have values which cannot be stored
	made      map[sentKey]*codec.Plan

	byFields func(*codec.Plan) bool // chooses types that travel by their fields although they could store themselves; can be nil
}

// finishedPlan returns the finished plan for a type.
func (s *sentPlanner) finishedPlan(pl *codec.Plan) *codec.Plan {
	s.made = map[sentKey]*codec.Plan{}
	sent := s.plan(pl, false /* addressable */)
	codec.FinishAll(s.made)
	for _, made := range s.made {
		if made.MinSize == 0 { // without the fields that stay behind, the receiver's type has no memory
			made.Size = 0
		}
	}
	return sent
}

// sentKey identifies a plan in sentPlanner.made.
type sentKey struct {
	from    *codec.Plan
	byValue bool // the type has JSON methods that need a pointer, and there is none
}

// plan returns the plan for a type. As in encoding/json, only the values behind pointers and in
// slices are addressable.
func (s *sentPlanner) plan(from *codec.Plan, addressable bool) *codec.Plan {
	key := sentKey{from: from, byValue: !s.exact && !addressable && containsPointerMarshaler(from)}
	switch marshal := s.marshaler(from, addressable); {
	case s.made[key] != nil:
		return s.made[key]
	case marshal != nil:
		return marshaledPlan(from, marshal)
	case codec.IsLibrary(from.Pkg):
		return from
	}
	if selfStored := s.selfStoredPlan(from); selfStored != nil {
		return selfStored
	}
	hasMethods := s.exact && from.Name != "" && (valuejson.ImplementsMarshaler(from.Type) || valuejson.ImplementsUnmarshaler(from.Type))
	hasComponents := from.Elem != nil || from.Kind == codec.Struct
	if !hasComponents && !hasMethods {
		return from
	}
	to := &codec.Plan{Kind: from.Kind, ID: from.ID, Pkg: from.Pkg, Name: from.Name, Type: from.Type, Len: from.Len}
	s.made[key] = to
	if key.byValue {
		to.ID += " by value" // differs from the plan for an addressable value of the type
	}
	if hasMethods {
		// This package path tells the receiver that the type has JSON methods, which were not used.
		to.Pkg = bypassedPath(from)
	}
	if from.Key != nil {
		to.Key = s.keyPlan(from.Key)
	}
	if from.Elem != nil {
		elemAddressable := from.Kind == codec.Pointer || from.Kind == codec.Slice || (from.Kind == codec.Array && addressable)
		to.Elem = s.plan(from.Elem, elemAddressable)
	}
	for _, f := range from.Fields {
		isSizeCache := !s.exact && f.Name == codec.SizeField && codec.IsMessage(from.Type) // proto.Marshal fills it
		// A type such as "type Day time.Time" keeps all its fields.
		if isDefinedAsTime(from) || (!s.leavesOut(f) && !isSizeCache) {
			to.Fields = append(to.Fields, s.sentField(f, addressable))
		}
	}
	return to
}

// marshaler returns the function that writes the JSON of a type, or nil if the type travels without
// JSON.
func (s *sentPlanner) marshaler(pl *codec.Plan, addressable bool) func(reflect.Value) ([]byte, error) {
	switch {
	case s.exact || !travelsAsJSON(pl):
		return nil
	case addressable || !isPointerMarshaler(pl):
		return marshalWhole
	case valuejson.ImplementsUnmarshaler(pl.Type):
		return marshalByValue
	}
	return nil
}

// isPointerMarshaler reports whether only a pointer to a type has its JSON method. A struct without
// exported fields does not count, because its JSON would be empty without the method.
func isPointerMarshaler(pl *codec.Plan) bool {
	if !travelsAsJSON(pl) || plainjson.WritesItself(pl.Type) {
		return false
	}
	return pl.Type.Kind() != reflect.Struct || len(valuejson.Fields(pl, valuejson.PlanShape)) > 0
}

// containsPointerMarshaler is isPointerMarshaler for a type, its fields and the elements of its
// arrays.
func containsPointerMarshaler(pl *codec.Plan) bool {
	if isPointerMarshaler(pl) || (pl.Kind == codec.Array && containsPointerMarshaler(pl.Elem)) {
		return true
	}
	return slices.ContainsFunc(pl.Fields, func(f codec.Field) bool { return containsPointerMarshaler(f.Plan) })
}

// marshalByValue returns the JSON of a value without the method of its pointer. It refuses JSON
// from which the type's UnmarshalJSON would read another value without an error.
func marshalByValue(v reflect.Value) ([]byte, error) {
	text, err := plainjson.MarshalExact(v.Interface())
	if err != nil {
		return nil, err
	}
	decode := func(text []byte) (pointer any, ok bool) {
		pointer = reflect.New(v.Type()).Interface()
		return pointer, json.Unmarshal(text, pointer) == nil
	}
	// The text is right if it decodes to the same value as the JSON of the pointer's method, or to
	// the original value. After an error of marshalWhole, hasWant is false.
	pointerJSON, _ := marshalWhole(v)
	got, hasGot := decode(text)
	want, hasWant := decode(pointerJSON)
	if hasGot && hasWant && !reflect.DeepEqual(got, want) && !reflect.DeepEqual(got, v.Addr().Interface()) {
		return nil, fmt.Errorf("only *%v writes the JSON that its UnmarshalJSON expects: pass a pointer", v.Type())
	}
	return text, nil
}

// keyPlan returns the plan of a map's keys, for which encoding/json calls only MarshalText.
func (s *sentPlanner) keyPlan(from *codec.Plan) *codec.Plan {
	if s.exact || !travelsAsJSON(from) {
		return s.plan(from, false /* addressable */)
	}
	if from.Kind == codec.String || !from.Type.Implements(valuejson.MethodTypes["MarshalText"]) {
		return from
	}
	return marshaledPlan(from, func(v reflect.Value) ([]byte, error) { return v.Interface().(encoding.TextMarshaler).MarshalText() })
}

// sentField returns a field with its sent plan. If a method writes the JSON of the field, and the
// tag omits the value, that JSON is empty. An unexported field counts as addressable when its JSON
// method is chosen, but travels as JSON only if its type can also read that JSON.
func (s *sentPlanner) sentField(f codec.Field, addressable bool) codec.Field {
	marshal := s.marshaler(f.Plan, addressable || !token.IsExported(f.Name))
	if marshal == nil {
		f.Plan = s.plan(f.Plan, addressable)
		return f
	}
	if !token.IsExported(f.Name) && !valuejson.ImplementsUnmarshaler(f.Plan.Type) { // its JSON could not be read back
		return f
	}
	options := strings.Split(reflect.StructTag(f.Tag).Get("json"), ",")[1:]
	f.Embedded = false
	f.Plan = marshaledPlan(f.Plan, func(v reflect.Value) ([]byte, error) {
		if tagOmits(options, v) {
			return nil, nil
		}
		return marshal(v)
	})
	return f
}

// tagOmits reports whether the options of a field's json tag omit its value.
func tagOmits(options []string, v reflect.Value) bool {
	empty := v.IsZero() && v.Kind() != reflect.Struct && v.Kind() != reflect.Array
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		empty = v.Len() == 0
	}
	return (empty && slices.Contains(options, "omitempty")) || (v.IsZero() && slices.Contains(options, "omitzero"))
}

// leavesOut reports whether a field stays behind, as locks and fields with the tag `farm:"-"`
// always do. The mode Exact also leaves out resources with the tag `json:"-"`. The other modes
// leave out all fields with that tag, and unexported resources.
func (s *sentPlanner) leavesOut(f codec.Field) bool {
	base := behindPointer(f.Plan)
	skippedByJSON := reflect.StructTag(f.Tag).Get("json") == "-"
	switch {
	case f.Name == "_", isNeverStored(reflect.StructTag(f.Tag)), base.Pkg == "sync" && base.Kind == codec.Opaque:
		return true
	case s.exact:
		return skippedByJSON && isResource(f.Plan)
	case f.Embedded && base.Kind == codec.Struct: // the outer struct has its fields
		return skippedByJSON
	case s.onlyPlain && !token.IsExported(f.Name):
		return skippedByJSON || !isPlainData(f.Plan, map[*codec.Plan]bool{})
	}
	return skippedByJSON || (!token.IsExported(f.Name) && isResource(f.Plan))
}

// isResource reports whether a type belongs to its process and is no data: a function, channel,
// context, stream or connection, the internal state of a protocol buffer, or a collection of these.
func isResource(pl *codec.Plan) bool {
	for range codec.DefaultMaxDepth { // a type can be its own element
		switch {
		case pl.Kind == codec.Function, pl.Kind == codec.Chan, pl.Kind == codec.UnsafePointer, pl.Kind == codec.Refused:
			return true
		case pl.Pkg == "context", pl.Pkg == "io", strings.HasPrefix(pl.Pkg, "google.golang.org/protobuf/internal/"):
			return true
		case pl.Pkg == "net/http" && pl.Name == "Client", isConnection(pl):
			return true
		case pl.Elem == nil:
			return false
		}
		pl = pl.Elem
	}
	return false
}

// isConnection reports whether a type can be closed, and has more than plain data.
func isConnection(pl *codec.Plan) bool {
	if !pl.Type.Implements(reflect.TypeFor[io.Closer]()) {
		return false
	}
	seen := map[*codec.Plan]bool{nil: true} // nil is the Elem of a type without elements
	var isActive func(*codec.Plan) bool
	isActive = func(pl *codec.Plan) bool {
		if seen[pl] {
			return false
		}
		seen[pl] = true
		if pl.Kind == codec.Function || pl.Kind == codec.Chan || pl.Kind == codec.Refused {
			return true
		}
		return isActive(pl.Elem) || slices.ContainsFunc(pl.Fields, func(f codec.Field) bool { return isActive(f.Plan) })
	}
	return pl.Kind == codec.Interface || isActive(pl)
}

// travelsAsJSON reports whether a type has a JSON method that nodes cannot call.
func travelsAsJSON(pl *codec.Plan) bool {
	if pl.Kind == codec.Opaque && codec.StdTypes[pl.ID] != nil {
		return false
	}
	return valuejson.ImplementsMarshaler(pl.Type)
}

// marshaledPlan returns a plan that encodes the values of a type with a function.
func marshaledPlan(from *codec.Plan, marshal func(reflect.Value) ([]byte, error)) *codec.Plan {
	encode := func(p unsafe.Pointer) ([]byte, error) { return marshal(reflect.NewAt(from.Type, p).Elem()) }
	pl := &codec.Plan{
		Kind: codec.Opaque, ID: from.ID + " with a JSON method", Pkg: valuejson.StdPath, Name: valuejson.MarshaledName,
		Type: from.Type, Encoding: &codec.Encoding{Encode: encode},
	}
	pl.Finish()
	return pl
}

// marshalWhole returns the JSON of an addressable value. It refuses a struct that has only
// inherited its method from an embedded field, and would lose another field.
func marshalWhole(v reflect.Value) ([]byte, error) {
	text, err := plainjson.MarshalExact(v.Addr().Interface())
	if err != nil || v.Kind() != reflect.Struct {
		return text, err
	}
	// inherited names the embedded field whose JSON equals the whole JSON. other names a further
	// field with data.
	inherited, other := "", ""
	for f, field := range v.Fields() {
		if f.Anonymous && valuejson.ImplementsMarshaler(f.Type) {
			fieldJSON, err := plainjson.MarshalExact(settable(field).Addr().Interface())
			if err == nil && bytes.Equal(fieldJSON, text) {
				inherited = f.Name
			}
		} else if !field.IsZero() && f.Tag.Get("json") != "-" {
			other = f.Name
		}
	}
	if inherited == "" || other == "" {
		return text, nil
	}
	// The struct may have its own method after all, so test whether the other field comes back.
	decoded := reflect.New(v.Type())
	if json.Unmarshal(text, decoded.Interface()) != nil || decoded.Elem().FieldByName(other).IsZero() {
		return nil, fmt.Errorf("the JSON method of the embedded %s leaves out the field %s", inherited, other)
	}
	return text, nil
}

// settable returns an addressable value in a form that can be used although it is an unexported
// field.
func settable(v reflect.Value) reflect.Value {
	if v.CanSet() {
		return v
	}
	return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()
}
