package value

import (
	"encoding"
	"encoding/binary"
	"encoding/json"
	"math"
	"reflect"
)

// valueLinks has the information about a value that its JSON cannot represent: references to a
// common target, the types in interfaces, and numbers such as NaN, which are strings in JSON.
//
// It is needed when a Go program sets a variable to a Go value. The types of the value and of the
// variable have different names and perhaps other differences, so the value is read like JSON.
type valueLinks struct {
	same map[int]int   // offset of a null → offset of the value that it replaces
	held map[int]*plan // offset of a value in an interface → its type
	odd  map[int]*plan // offset of a string that represents a number → type of the number

	wholeFloats []int // offsets of floats whose JSON can look like an integer

	began map[valueKey]int // offsets of the targets of references that were written so far
	plans descPlanner
}

// link writes null for the target of a reference that was written before or is being written. It
// reports false for a new target.
func (w *jsonWriter) link(r valueKey) bool {
	from, there := w.links.began[r]
	if !there {
		w.links.began[r] = len(w.out)
		return false
	}
	w.links.same[len(w.out)] = from
	w.put("null")
	return true
}

// holds records the type of a value in an interface, if every process can find that type.
func (w *jsonWriter) holds(t int) {
	if w.findable(t, 0) {
		w.links.held[len(w.out)] = w.links.plans.plan(t, 0)
	}
}

// findable reports whether a type consists of predeclared types and of types of the standard library
// that variables can have.
func (w *jsonWriter) findable(t, depth int) bool {
	d := &w.descs[t]
	switch {
	case depth > maxTypeDepth:
		return false
	case d.name != "" && d.pkg != "":
		return d.kind == kOpaque && stdTypes[d.pkg+"."+d.name] != nil
	case d.name != "":
		return false
	case d.kind <= kString:
		return true
	case d.kind == kInterface:
		return d.text == "any"
	case d.kind == kSlice || d.kind == kPointer || d.kind == kArray:
		return w.findable(d.elem, depth+1)
	case d.kind == kMap:
		return w.findable(d.key, depth+1) && w.findable(d.elem, depth+1)
	}
	return false
}

// unitTree returns the first root of a unit as parsed JSON with its valueLinks.
func unitTree(unit []byte) *jsonTree {
	w := &jsonWriter{opt: MarshalOptions{}.withDefaults(), open: map[valueKey]int{}}
	w.links = &valueLinks{same: map[int]int{}, held: map[int]*plan{}, odd: map[int]*plan{}, began: map[valueKey]int{}}
	j, err := w.write(unit, 0)
	if err != nil {
		panic(err)
	}
	t := parseJSON(j)
	at := make(map[int]int, len(t.nodes))
	for n := range t.nodes {
		at[t.nodes[n].start] = n
	}
	t.same, t.held, t.odd = map[int]int{}, map[int]*plan{}, map[int]*plan{}
	for from, to := range w.links.same {
		t.same[at[from]] = at[to]
	}
	for from, pl := range w.links.held {
		t.held[at[from]] = pl
	}
	for from, pl := range w.links.odd {
		t.odd[at[from]] = pl
	}
	for _, from := range w.links.wholeFloats {
		if n, ok := at[from]; ok && t.isNumber(n) { // not a map key, and not in quotes
			t.odd[n] = floatPlan
		}
	}
	return t
}

// oddNumber records a float whose JSON does not show that it is one.
func (w *jsonWriter) oddNumber(pl *plan, f float64) {
	switch {
	case w.links == nil:
	case math.IsNaN(f) || math.IsInf(f, 0):
		w.links.odd[len(w.out)] = pl
	case f == math.Trunc(f):
		w.links.wholeFloats = append(w.links.wholeFloats, len(w.out))
	}
}

// madeNode identifies an object that was made from a JSON node.
type madeNode struct {
	pl   *plan
	node int
}

// again writes the number of the object of type pl that was made from node n. If there is none, it
// reports false, and the caller must make the object next.
func (b *jsonBuilder) again(pl *plan, n int) bool {
	if b.json.same == nil {
		return false
	}
	if i, there := b.made[madeNode{pl, n}]; there {
		b.out = binary.AppendUvarint(b.out, uint64(i))
		return true
	}
	if b.made == nil {
		b.made = map[madeNode]int{}
	}
	b.made[madeNode{pl, n}] = len(b.objs) + 1
	return false
}

// FromUnit is FromJSON for the first root of a unit that FromGo returned. It keeps references to a
// common target, cycles, types in interfaces, and NaN. If the types differ, it converts the value as
// FromJSON converts the JSON of the value.
func (opt ReadOptions) FromUnit(sample []byte, index int, unit []byte) (data []byte, err error) {
	defer recoverError(&err)
	return opt.fromTree(sample, index, unitTree(unit))
}

// InferUnit is InferJSON for the first root of a unit that FromGo returned.
func InferUnit(unit []byte) (data []byte, typ string, err error) {
	defer recoverError(&err)
	return inferTree(unitTree(unit))
}

// ReadsJSON reports whether encoding/json would call a method to write or read a Go value. Methods of
// the standard library do not count. Such a value must be sent as JSON, because the method defines it.
func ReadsJSON(v any) bool {
	o := ownJSON{types: map[reflect.Type]bool{}, seen: map[visit]bool{}}
	return v != nil && o.value(reflect.ValueOf(v), 0)
}

// ownJSON searches a value for types with JSON methods.
type ownJSON struct {
	types map[reflect.Type]bool // visited type → whether its values can hold interfaces
	seen  map[visit]bool
}

type visit struct {
	p   uintptr
	typ reflect.Type
}

var jsonMethodTypes = []reflect.Type{reflect.TypeFor[json.Marshaler](), reflect.TypeFor[encoding.TextMarshaler](),
	reflect.TypeFor[json.Unmarshaler](), reflect.TypeFor[encoding.TextUnmarshaler]()}

// value reports whether v, or any value inside it, has a JSON method.
func (o *ownJSON) value(v reflect.Value, depth int) bool {
	t := v.Type()
	if depth > DefaultMaxDepth {
		return true
	}
	if own, held := o.typ(t); own || !held {
		return own
	}
	switch v.Kind() {
	case reflect.Interface:
		return !v.IsNil() && o.value(v.Elem(), depth+1)
	case reflect.Pointer, reflect.Map, reflect.Slice:
		at := visit{v.Pointer(), t}
		if v.IsNil() || o.seen[at] {
			return false
		}
		o.seen[at] = true
	}
	switch v.Kind() {
	case reflect.Pointer:
		return o.value(v.Elem(), depth+1)
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if o.value(v.Index(i), depth+1) {
				return true
			}
		}
	case reflect.Map:
		for it := v.MapRange(); it.Next(); {
			if o.value(it.Key(), depth+1) || o.value(it.Value(), depth+1) {
				return true
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if o.value(v.Field(i), depth+1) {
				return true
			}
		}
	}
	return false
}

// typ examines a type. own reports whether t or a type inside it has a JSON method. held reports
// whether values of t can contain interfaces.
func (o *ownJSON) typ(t reflect.Type) (own, held bool) {
	if pkg, _ := storedName(t); isStdPackage(pkg) {
		return false, false
	}
	if t.Name() != "" && t.Kind() != reflect.Interface {
		for _, m := range jsonMethodTypes {
			if t.Implements(m) || reflect.PointerTo(t).Implements(m) {
				return true, false
			}
		}
	}
	if held, known := o.types[t]; known {
		return false, held
	}
	o.types[t] = true // until its components have been visited
	var parts []reflect.Type
	switch t.Kind() {
	case reflect.Interface:
		return false, true
	case reflect.Pointer, reflect.Slice, reflect.Array:
		parts = []reflect.Type{t.Elem()}
	case reflect.Map:
		parts = []reflect.Type{t.Key(), t.Elem()}
	case reflect.Struct:
		for f := range t.Fields() {
			parts = append(parts, f.Type)
		}
	}
	for _, p := range parts {
		own, in := o.typ(p)
		if own {
			return true, false
		}
		held = held || in
	}
	o.types[t] = held
	return false, held
}
