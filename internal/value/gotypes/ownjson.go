package gotypes

import (
	"reflect"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// ReadsJSON reports whether encoding/json would call a method to write or read a Go value. Methods
// of the standard library do not count.
func ReadsJSON(v any) bool {
	o := ownJSON{types: map[reflect.Type]bool{}, seen: map[visit]bool{}}
	return v != nil && o.value(reflect.ValueOf(v), 0)
}

// ownJSON searches a value for types with JSON methods.
type ownJSON struct {
	types map[reflect.Type]bool // visited type → whether its values can hold interfaces
	seen  map[visit]bool
}

// visit identifies a pointer, slice or map that a search has followed.
type visit struct {
	p   uintptr
	typ reflect.Type
}

// value reports whether v, or any value inside it, has a JSON method.
func (o *ownJSON) value(v reflect.Value, depth int) bool {
	t := v.Type()
	if depth > codec.DefaultMaxDepth { // too deep to tell, so assume a method
		return true
	}
	// The type alone decides, unless the value can contain interfaces.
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
	if pkg, _ := codec.StoredName(t); codec.IsStdPackage(pkg) {
		return false, false
	}
	if t.Name() != "" && (plainjson.WritesItself(reflect.PointerTo(t)) || plainjson.ReadsItself(t)) {
		return true, false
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
