package value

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
)

// Mode selects the rules by which a Go value travels to another type. The numbers are part of farm's API.
type Mode uint32

// The modes.
const (
	// Loose lets JSON methods and tags define the form of a value. An empty interface receives a struct as a map, a slice
	// as a []any and a number as a float64, unless the value comes from an interface and has a predeclared type.
	Loose Mode = 4
	// Plain is Loose without the exception for values from interfaces.
	Plain Mode = 1
	// Exact ignores JSON methods, and keeps the types in interfaces. Only this mode refuses to round a float.
	Exact Mode = 2
	// Argument is for the arguments of messages. The receiver's type must have all exported fields.
	Argument Mode = 3
	// unstated is Loose for clients that name no mode. They rely on two rules of JSON: a struct ignores unknown fields, and
	// a map lacks the unexported fields of a struct that also has exported ones.
	unstated Mode = 0
)

// maxSentBytes limits a value on its way from Go to Go, in bytes. It is the limit of a variable; messages have a lower limit.
const maxSentBytes = 513 << 20

var sentLimits = CodecLimits{MaxBytes: maxSentBytes}.withDefaults()

// FromGo encodes a plain Go value as a unit with a single root. It encodes structs of any package by their
// fields, so interfaces can contain types that Decode cannot find. A slice loses the capacity beyond its length.
// The error is an *UnserializableError or a *LimitError.
func FromGo(v any) (data []byte, err error) { return Argument.Encode(reflect.ValueOf(v)) }

// Encode is FromGo for a mode. All modes except Argument leave out the fields that are no data, see leavesOut.
// The mode Exact encodes an argument or a result; a declared variable needs EncodeAndWarn.
func (m Mode) Encode(v reflect.Value) ([]byte, error) {
	if m == Exact {
		return encodeByFields(v)
	}
	return m.encode(v, m.sentPlan)
}

// encode is Encode with a function in place of sentPlan.
func (m Mode) encode(v reflect.Value, adapt func(*plan) *plan) ([]byte, error) {
	return encodeSingle(v, singleOptions{limits: sentLimits, adapt: adapt, allowUnfindable: m != Exact})
}

// sentPlan returns the plan with which the mode encodes a Go type.
func (m Mode) sentPlan(pl *plan) *plan {
	cache := &pl.sentLoosely
	switch m {
	case Argument:
		return withNamedStructs(pl)
	case Exact:
		cache = &pl.sentExactly
	}
	if cache.Load() == nil {
		cache.Store((&sentPlanner{exact: m == Exact}).finished(pl))
	}
	return cache.Load()
}

// sentPlanner derives the plans of sentPlan.
type sentPlanner struct {
	exact     bool
	onlyPlain bool // leave out the unexported fields that can have values which cannot be stored
	made      map[sentKey]*plan

	byFields func(*plan) bool // see planByFields; can be nil
}

// finished returns the finished plan for a type.
func (s *sentPlanner) finished(pl *plan) *plan {
	s.made = map[sentKey]*plan{}
	sent := s.plan(pl, false)
	finishAll(s.made)
	for _, made := range s.made {
		if made.minSize == 0 { // without the fields that stay behind, the receiver's type has no memory
			made.size = 0
		}
	}
	return sent
}

type sentKey struct {
	from    *plan
	byValue bool // the type has JSON methods that need a pointer, and there is none
}

// plan returns the plan for a type. As in encoding/json, only the values behind pointers and in slices are addressable.
func (s *sentPlanner) plan(from *plan, addressable bool) *plan {
	key := sentKey{from, !s.exact && !addressable && containsPointerMarshaler(from)}
	switch marshal := s.marshaler(from, addressable); {
	case s.made[key] != nil:
		return s.made[key]
	case marshal != nil:
		return marshaledPlan(from, marshal)
	case isLibrary(from.pkg):
		return from
	}
	if own := s.selfStoredPlan(from); own != nil {
		return own
	}
	hasMethods := s.exact && from.name != "" && (implementsMarshaler(from.rt) || implementsUnmarshaler(from.rt))
	if from.elem == nil && from.kind != kStruct && !hasMethods {
		return from
	}
	to := &plan{kind: from.kind, id: from.id, pkg: from.pkg, name: from.name, rt: from.rt, len: from.len}
	s.made[key] = to
	if key.byValue {
		to.id += " by value"
	}
	if hasMethods {
		to.pkg = bypassedPath(from)
	}
	if from.key != nil {
		to.key = s.key(from.key)
	}
	if from.elem != nil {
		to.elem = s.plan(from.elem, from.kind == kPointer || from.kind == kSlice || (from.kind == kArray && addressable))
	}
	for _, f := range from.fields {
		if isOwnTime(from) || !s.leavesOut(f) {
			to.fields = append(to.fields, s.field(f, addressable))
		}
	}
	return to
}

// marshaler returns the function that writes the JSON of a type, or nil if the type travels without JSON.
func (s *sentPlanner) marshaler(pl *plan, addressable bool) func(reflect.Value) ([]byte, error) {
	switch {
	case s.exact || !travelsAsJSON(pl):
		return nil
	case addressable || !isPointerMarshaler(pl):
		return marshalWhole
	case implementsUnmarshaler(pl.rt):
		return marshalByValue
	}
	return nil
}

// isPointerMarshaler reports whether only a pointer to a type has its JSON method. A struct without exported fields does
// not count, because its JSON would be empty without the method.
func isPointerMarshaler(pl *plan) bool {
	if !travelsAsJSON(pl) || pl.rt.Implements(methodTypes["MarshalJSON"]) || pl.rt.Implements(methodTypes["MarshalText"]) {
		return false
	}
	return pl.rt.Kind() != reflect.Struct || len(jsonFields(pl, planShape)) > 0
}

// containsPointerMarshaler is isPointerMarshaler for a type, its fields and the elements of its arrays.
func containsPointerMarshaler(pl *plan) bool {
	if isPointerMarshaler(pl) || (pl.kind == kArray && containsPointerMarshaler(pl.elem)) {
		return true
	}
	return slices.ContainsFunc(pl.fields, func(f field) bool { return containsPointerMarshaler(f.plan) })
}

// marshalByValue returns the JSON of a value without the method of its pointer. It refuses JSON from which the type's
// UnmarshalJSON would read another value without an error.
func marshalByValue(v reflect.Value) ([]byte, error) {
	j, err := plainjson.MarshalExact(v.Interface())
	if err != nil {
		return nil, err
	}
	read := func(j []byte) (any, bool) {
		back := reflect.New(v.Type()).Interface()
		return back, json.Unmarshal(j, back) == nil
	}
	own, _ := marshalWhole(v) // after an error, hasWant is false
	got, hasGot := read(j)
	want, hasWant := read(own)
	if hasGot && hasWant && !reflect.DeepEqual(got, want) && !reflect.DeepEqual(got, v.Addr().Interface()) {
		return nil, fmt.Errorf("only *%v writes the JSON that its UnmarshalJSON expects: pass a pointer", v.Type())
	}
	return j, nil
}

// key returns the plan of a map's keys, for which encoding/json calls only MarshalText.
func (s *sentPlanner) key(from *plan) *plan {
	if s.exact || !travelsAsJSON(from) {
		return s.plan(from, false)
	}
	if from.kind == kString || !from.rt.Implements(methodTypes["MarshalText"]) {
		return from
	}
	return marshaledPlan(from, func(v reflect.Value) ([]byte, error) { return v.Interface().(encoding.TextMarshaler).MarshalText() })
}

func (s *sentPlanner) field(f field, addressable bool) field {
	marshal := s.marshaler(f.plan, addressable || !token.IsExported(f.name))
	if marshal == nil {
		f.plan = s.plan(f.plan, addressable)
		return f
	}
	if !token.IsExported(f.name) && !implementsUnmarshaler(f.plan.rt) { // its JSON could not be read back
		return f
	}
	options := strings.Split(reflect.StructTag(f.tag).Get("json"), ",")[1:]
	f.embedded = false
	f.plan = marshaledPlan(f.plan, func(v reflect.Value) ([]byte, error) {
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

// leavesOut reports whether a field stays behind, as locks and fields with the tag `farm:"-"` always do. The mode Exact also leaves
// out resources with the tag `json:"-"`. The other modes leave out all fields with that tag, and unexported resources.
func (s *sentPlanner) leavesOut(f field) bool {
	in := f.plan
	if in.kind == kPointer {
		in = in.elem
	}
	tagged := reflect.StructTag(f.tag).Get("json") == "-"
	switch {
	case f.name == "_", isNeverStored(reflect.StructTag(f.tag)), in.pkg == "sync" && in.kind == kOpaque:
		return true
	case s.exact:
		return tagged && isResource(f.plan)
	case f.embedded && in.kind == kStruct: // the outer struct has its fields
		return tagged
	case s.onlyPlain && !token.IsExported(f.name):
		return tagged || !isPlainData(f.plan, map[*plan]bool{})
	}
	return tagged || (!token.IsExported(f.name) && isResource(f.plan))
}

// isResource reports whether a type belongs to its process and is no data: a function, channel, context, stream or
// connection, the internal state of a protocol buffer, or a collection of these.
func isResource(pl *plan) bool {
	for range DefaultMaxDepth { // a type can be its own element
		switch {
		case pl.kind == kFunc, pl.kind == kChan, pl.kind == kUnsafePointer, pl.kind == kRefused:
			return true
		case pl.pkg == "context", pl.pkg == "io", strings.HasPrefix(pl.pkg, "google.golang.org/protobuf/internal/"):
			return true
		case pl.pkg == "net/http" && pl.name == "Client", isConnection(pl):
			return true
		case pl.elem == nil:
			return false
		}
		pl = pl.elem
	}
	return false
}

// isConnection reports whether a type can be closed, and has more than plain data.
func isConnection(pl *plan) bool {
	if !pl.rt.Implements(reflect.TypeFor[io.Closer]()) {
		return false
	}
	seen := map[*plan]bool{nil: true}
	var isActive func(*plan) bool
	isActive = func(pl *plan) bool {
		if seen[pl] {
			return false
		}
		seen[pl] = true
		if pl.kind == kFunc || pl.kind == kChan || pl.kind == kRefused {
			return true
		}
		return isActive(pl.elem) || slices.ContainsFunc(pl.fields, func(f field) bool { return isActive(f.plan) })
	}
	return pl.kind == kInterface || isActive(pl)
}

// travelsAsJSON reports whether a type has a JSON method that nodes cannot call.
func travelsAsJSON(pl *plan) bool {
	if pl.kind == kOpaque && stdTypes[pl.id] != nil {
		return false
	}
	return implementsMarshaler(pl.rt)
}

func implementsMarshaler(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(methodTypes["MarshalJSON"]) || p.Implements(methodTypes["MarshalText"])
}

// The name of the opaque type whose bytes are the JSON that a method has written. As the key of a map, it has the text
// without quotes. It has no bytes in a field whose tag omits it. No variable has this type.
const (
	jsonPath      = "encoding/json"
	marshaledName = "marshaled"
)

func (d *typeDesc) isMarshaled() bool {
	return d.kind == kOpaque && d.pkg == jsonPath && d.name == marshaledName
}

// holdsJSON reports whether the values of a type are JSON text.
func (d *typeDesc) holdsJSON() bool {
	return d.isMarshaled() || (d.pkg == jsonPath && (d.name == "Number" || d.name == "RawMessage"))
}

// marshaledPlan returns a plan that encodes the values of a type with a function.
func marshaledPlan(from *plan, marshal func(reflect.Value) ([]byte, error)) *plan {
	encode := func(p unsafe.Pointer) ([]byte, error) { return marshal(reflect.NewAt(from.rt, p).Elem()) }
	pl := &plan{kind: kOpaque, id: from.id + " with a JSON method", pkg: jsonPath, name: marshaledName, rt: from.rt, opaque: &opaque{encode: encode}}
	pl.finish()
	return pl
}

// marshalWhole returns the JSON of an addressable value. It refuses a struct that has only inherited its method from an
// embedded field, and would lose another field.
func marshalWhole(v reflect.Value) ([]byte, error) {
	j, err := plainjson.MarshalExact(v.Addr().Interface())
	if err != nil || v.Kind() != reflect.Struct {
		return j, err
	}
	inherited, other := "", ""
	for f, x := range v.Fields() {
		if f.Anonymous && implementsMarshaler(f.Type) {
			own, err := plainjson.MarshalExact(settable(x).Addr().Interface())
			if err == nil && bytes.Equal(own, j) {
				inherited = f.Name
			}
		} else if !x.IsZero() && f.Tag.Get("json") != "-" {
			other = f.Name
		}
	}
	if inherited == "" || other == "" {
		return j, nil
	}
	back := reflect.New(v.Type())
	if json.Unmarshal(j, back.Interface()) != nil || back.Elem().FieldByName(other).IsZero() {
		return nil, fmt.Errorf("the JSON method of the embedded %s leaves out the field %s", inherited, other)
	}
	return j, nil
}

// settable returns an addressable value in a form that can be used although it is an unexported field.
func settable(v reflect.Value) reflect.Value {
	if v.CanSet() {
		return v
	}
	return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()
}
