package value

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
)

// ToGo sets the Go variable that v points to from root index of a unit. The result is the same as
// if json.Unmarshal read the JSON of Marshal, with two additions: it sets NaN, infinities,
// complex numbers and maps with any keys, and pointers with the same target have the same target
// again, even in a cycle.
func ToGo(data []byte, index int, v any, opt MarshalOptions) error {
	j, w, err := marshal(data, index, opt)
	_, cycle := errors.AsType[*CycleError](err)
	if err != nil && !cycle {
		return err
	}
	if err == nil && !w.nonstandard && w.followedRefs < len(w.objs) {
		return json.Unmarshal(j, v)
	}
	to := reflect.ValueOf(v)
	if to.Kind() != reflect.Pointer || to.IsNil() {
		return &json.InvalidUnmarshalError{Type: reflect.TypeOf(v)}
	}
	g := goSetter{w: &jsonWriter{opt: opt.withDefaults()}, shared: map[sharedKey]reflect.Value{}, fields: map[reflect.Type][]jsonField[*plan]{}}
	return g.root(data, index, to.Elem())
}

// goSetter sets Go values from the values of a unit.
type goSetter struct {
	w      *jsonWriter
	shared map[sharedKey]reflect.Value // values that pointers and maps refer to
	fields map[reflect.Type][]jsonField[*plan]
	depth  int
}

// sharedKey identifies a value in the unit, and the Go type that it was converted to.
type sharedKey struct {
	off int
	typ reflect.Type
}

// root sets a Go value from root index of the unit.
func (g *goSetter) root(data []byte, index int, to reflect.Value) (err error) {
	defer recoverError(&err)
	g.w.data = data
	roots := g.w.indexObjects()
	g.w.types = make([]*jsonTypeInfo, len(g.w.descs))
	g.w.off = g.w.objs[index].offset
	return g.set(roots[index], to)
}

func mismatch(what string, to reflect.Value) error {
	return &json.UnmarshalTypeError{Value: what, Type: to.Type()}
}

// implementsUnmarshaler reports whether a type has methods that json.Unmarshal calls.
func implementsUnmarshaler(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// set sets a Go value from the value of type t at the current offset, and moves to its end.
func (g *goSetter) set(t int, to reflect.Value) error {
	d := &g.w.descs[t]
	g.depth++
	if g.depth > maxMarshalDepth {
		return &CycleError{}
	}
	defer func() { g.depth-- }()
	switch d.kind {
	case kInterface:
		if held, ok := g.w.interfaceType(); ok {
			return g.set(held, to)
		}
		setNull(to)
		return nil
	case kPointer:
		return g.pointer(d, to)
	}
	switch {
	case to.Kind() == reflect.Pointer:
		if d.kind == kMap {
			return g.pointerToMap(t, d, to)
		}
		to.Set(reflect.New(to.Type().Elem()))
		return g.set(t, to.Elem())
	case implementsUnmarshaler(to.Type()) || g.w.typeInfo(t).special:
		return g.viaJSON(t, to)
	case to.Kind() == reflect.Interface && to.NumMethod() == 0:
		return g.emptyInterface(t, d, to)
	}
	switch d.kind {
	case kFloat32, kFloat64, kComplex64, kComplex128, kInt, kInt16, kInt32, kInt64, kString:
		return g.basic(t, d, to)
	case kStruct:
		return g.structObject(t, to)
	case kSlice, kArray:
		return g.list(t, d, to)
	case kMap:
		return g.mapObject(d, to)
	}
	return g.viaJSON(t, to)
}

// setNull sets a value as json.Unmarshal does for null.
func setNull(to reflect.Value) {
	switch to.Kind() {
	case reflect.Interface, reflect.Pointer, reflect.Map, reflect.Slice:
		to.SetZero()
	}
}

// viaJSON writes a value as JSON and lets encoding/json read it.
func (g *goSetter) viaJSON(t int, to reflect.Value) error {
	from := len(g.w.out)
	g.w.value(t, true)
	err := json.Unmarshal(g.w.out[from:], to.Addr().Interface())
	g.w.out = g.w.out[:from]
	return err
}

func (g *goSetter) basic(t int, d *typeDesc, to reflect.Value) error {
	at := g.w.off
	switch {
	case d.kind == kString && to.Kind() == reflect.String:
		to.SetString(g.w.string())
		return nil
	case d.kind >= kInt && d.kind <= kInt64 && to.CanInt():
		if n := g.w.varint(); !to.OverflowInt(n) {
			to.SetInt(n)
			return nil
		}
	case (d.kind == kFloat32 || d.kind == kFloat64) && to.CanFloat():
		f := g.w.float(d.kind)
		// A float32 goes through its decimal text, so that 0.1 stays 0.1.
		short := d.kind == kFloat32 && to.Kind() == reflect.Float64 && !math.IsNaN(f) && !math.IsInf(f, 0)
		if !short && !to.OverflowFloat(f) {
			to.SetFloat(f)
			return nil
		}
	case (d.kind == kComplex64 || d.kind == kComplex128) && to.CanComplex():
		half := kFloat64
		if d.kind == kComplex64 {
			half = kFloat32
		}
		re := g.w.float(half)
		to.SetComplex(complex(re, g.w.float(half)))
		return nil
	}
	g.w.off = at
	return g.viaJSON(t, to)
}

func (g *goSetter) pointer(d *typeDesc, to reflect.Value) error {
	r := g.w.readRef(d)
	behind := g.w.off
	defer func() { g.w.off = behind }()
	switch r.tag {
	case tagNil:
		setNull(to)
		return nil
	case tagStd: // an error or a time zone
		return json.Unmarshal([]byte("{}"), to.Addr().Interface())
	case tagEmpty: // pointer to a value of size zero
		if to.Kind() == reflect.Pointer {
			to.Set(reflect.New(to.Type().Elem()))
			to = to.Elem()
		}
		return g.set(d.elem, to)
	}
	g.w.seekPointee(d, r)
	if to.Kind() != reflect.Pointer {
		return g.set(d.elem, to)
	}
	key := sharedKey{g.w.off, to.Type()}
	if was, there := g.shared[key]; there {
		to.Set(was)
		return nil
	}
	p := reflect.New(to.Type().Elem())
	g.shared[key] = p
	to.Set(p)
	return g.set(d.elem, p.Elem())
}

// pointerToMap sets a pointer from a map, which can represent a struct. References to the same map
// get the same pointer.
func (g *goSetter) pointerToMap(t int, d *typeDesc, to reflect.Value) error {
	begin := g.w.off
	if r := g.w.readRef(d); r.tag != tagNil {
		key := sharedKey{-r.object, to.Type()}
		if was, there := g.shared[key]; there {
			to.Set(was)
			return nil
		}
		g.shared[key] = reflect.New(to.Type().Elem())
		to.Set(g.shared[key])
	} else {
		to.Set(reflect.New(to.Type().Elem()))
	}
	g.w.off = begin
	return g.set(t, to.Elem())
}

// emptyInterface sets an empty interface to the value that json.Unmarshal would store in it.
func (g *goSetter) emptyInterface(t int, d *typeDesc, to reflect.Value) error {
	var v reflect.Value
	switch d.kind {
	case kStruct, kMap:
		v = reflect.ValueOf(map[string]any{})
		if d.kind == kMap {
			if _, ok := g.w.keyReader(d.key); !ok {
				return g.viaJSON(t, to)
			}
		}
	case kSlice, kArray:
		if g.w.descs[d.elem].kind == kUint8 && d.kind == kSlice {
			return g.viaJSON(t, to)
		}
		v = reflect.ValueOf([]any{})
	case kFloat32, kFloat64:
		v = reflect.ValueOf(0.0)
	default:
		return g.viaJSON(t, to)
	}
	x := reflect.New(v.Type()).Elem()
	if err := g.set(t, x); err != nil {
		return err
	}
	if k := x.Kind(); k != reflect.Float64 && x.IsNil() {
		to.SetZero()
		return nil
	}
	to.Set(x)
	return nil
}

// structObject sets a struct or map from a struct.
func (g *goSetter) structObject(t int, to reflect.Value) error {
	if k := to.Kind(); k != reflect.Struct && (k != reflect.Map || to.Type().Key().Kind() != reflect.String) {
		return mismatch("object", to)
	}
	if to.Kind() == reflect.Map && to.IsNil() {
		to.Set(reflect.MakeMap(to.Type()))
	}
	var err error
	g.w.eachField(t, func(f *jsonFieldInfo) bool {
		if err != nil || f.omitEmpty && g.w.omitsEmpty(f.typ) || f.omitZero && g.w.omitsZero(f.typ) {
			return false
		}
		at := g.w.off
		err = g.setMember(f.name, to, func(x reflect.Value) error {
			if f.quoted && x.Kind() == reflect.Interface {
				return g.quoted(f, x)
			}
			return g.set(f.typ, x)
		})
		g.w.off = at
		return false
	})
	return err
}

// quoted sets a value whose tag requires quotes.
func (g *goSetter) quoted(f *jsonFieldInfo, to reflect.Value) error {
	from := len(g.w.out)
	g.w.out = append(g.w.out, '{')
	g.w.field(f, true)
	err := json.Unmarshal(g.w.out[from+1+len(f.text):], to.Addr().Interface())
	g.w.out = g.w.out[:from]
	return err
}

// setMember sets the field or map entry with a JSON name.
func (g *goSetter) setMember(name string, to reflect.Value, set func(to reflect.Value) error) error {
	if to.Kind() == reflect.Map {
		x := reflect.New(to.Type().Elem()).Elem()
		err := set(x)
		to.SetMapIndex(reflect.ValueOf(name).Convert(to.Type().Key()), x)
		return err
	}
	fields, known := g.fields[to.Type()]
	if !known {
		fields = jsonFields(planOfReflect(to.Type()), planShape)
		g.fields[to.Type()] = fields
	}
	var found *jsonField[*plan]
	for i := range fields {
		if f := &fields[i]; f.name == name {
			found = f
			break
		} else if found == nil && strings.EqualFold(f.name, name) {
			found = f
		}
	}
	if found == nil {
		return nil
	}
	for _, i := range found.path {
		if to.Kind() == reflect.Pointer {
			if to.IsNil() {
				if !to.CanSet() {
					return fmt.Errorf("json: cannot set embedded pointer to unexported struct: %v", to.Type().Elem())
				}
				to.Set(reflect.New(to.Type().Elem()))
			}
			to = to.Elem()
		}
		to = to.Field(i)
	}
	if err := set(to); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// list sets a slice or array from a slice or array.
func (g *goSetter) list(t int, d *typeDesc, to reflect.Value) error {
	if to.Kind() != reflect.Slice && to.Kind() != reflect.Array {
		return mismatch("array", to)
	}
	if g.w.descs[d.elem].kind == kUint8 && to.Kind() == reflect.Slice && to.Type().Elem().Kind() == reflect.Uint8 {
		return g.viaJSON(t, to)
	}
	elem, n := d.elem, d.len
	if d.kind == kSlice {
		r := g.w.readRef(d)
		behind := g.w.off
		defer func() { g.w.off = behind }()
		if r.tag == tagNil {
			setNull(to)
			return nil
		}
		n = r.len
		if r.tag == tagEmpty && g.w.descs[elem].minSize > 0 {
			n = 0
		}
		if r.tag != tagEmpty {
			g.w.off = g.w.objs[r.object].offset
			room := g.w.objs[r.object].count
			if r.tag == tagInterior {
				_, room = g.w.seekRef(r)
			}
			if n > room {
				g.w.fail("a slice of %d elements where there are %d", n, room)
			}
		}
	}
	if to.Kind() == reflect.Slice {
		to.Set(reflect.MakeSlice(to.Type(), n, n))
	}
	for i := range n {
		if i >= to.Len() {
			g.w.skip(elem, 0)
			continue
		}
		if err := g.set(elem, to.Index(i)); err != nil {
			return fmt.Errorf("[%d]: %w", i, err)
		}
	}
	return nil
}

// mapObject sets a map or struct from a map.
func (g *goSetter) mapObject(d *typeDesc, to reflect.Value) error {
	if to.Kind() != reflect.Map && to.Kind() != reflect.Struct {
		return mismatch("object", to)
	}
	r := g.w.readRef(d)
	behind := g.w.off
	defer func() { g.w.off = behind }()
	if r.tag == tagNil {
		setNull(to)
		return nil
	}
	o := &g.w.objs[r.object]
	if to.Kind() == reflect.Map {
		key := sharedKey{-r.object, to.Type()} // negative, because an empty map has the same offset as the next object
		if was, there := g.shared[key]; there {
			to.Set(was)
			return nil
		}
		to.Set(reflect.MakeMapWithSize(to.Type(), o.count))
		g.shared[key] = reflect.ValueOf(to.Interface())
	}
	g.w.off = o.offset
	keys, text := g.w.keyReader(d.key)
	for range o.count {
		if to.Kind() == reflect.Map && to.Type().Key().Kind() != reflect.String {
			k := reflect.New(to.Type().Key()).Elem()
			x := reflect.New(to.Type().Elem()).Elem()
			if err := errors.Join(g.set(d.key, k), g.set(d.elem, x)); err != nil {
				return err
			}
			to.SetMapIndex(k, x)
			continue
		}
		if !text {
			return mismatch("map whose keys have no text", to)
		}
		if err := g.setMember(keys(d.key), to, func(x reflect.Value) error { return g.set(d.elem, x) }); err != nil {
			return err
		}
	}
	return nil
}
