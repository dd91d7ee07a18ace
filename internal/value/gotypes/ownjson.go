package gotypes

import (
	"reflect"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// ReadsJSON reports whether encoding/json would call a method to write or read a Go value. Methods
// of the standard library do not count.
func ReadsJSON(v any) bool {
	s := jsonMethodSearch{holdsInterfaces: map[reflect.Type]bool{}, seen: map[visitedRef]int{}}
	return v != nil && s.searchValue(reflect.ValueOf(v), 0)
}

// jsonMethodSearch searches a value for types with JSON methods.
type jsonMethodSearch struct {
	holdsInterfaces map[reflect.Type]bool // for each visited type, whether its values can contain interfaces
	seen            map[visitedRef]int
}

// visitedRef identifies a pointer, slice or map that a search has followed.
type visitedRef struct {
	addr uintptr
	typ  reflect.Type
}

// searchValue reports whether v, or any value inside it, has a JSON method.
func (s *jsonMethodSearch) searchValue(v reflect.Value, depth int) bool {
	t := v.Type()
	if depth > codec.DefaultMaxDepth { // too deep to tell, so assume a method
		return true
	}
	// The type alone decides, unless the value can contain interfaces.
	if hasMethod, holdsInterface := s.searchType(t); hasMethod || !holdsInterface {
		return hasMethod
	}
	switch v.Kind() {
	case reflect.Interface:
		return !v.IsNil() && s.searchValue(v.Elem(), depth+1)
	case reflect.Pointer:
		return !v.IsNil() && isFirstVisit(s.seen, v, 1) && s.searchValue(v.Elem(), depth+1)
	case reflect.Map, reflect.Slice:
		if !isFirstVisit(s.seen, v, v.Len()) {
			return false
		}
	}
	switch v.Kind() {
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if s.searchValue(v.Index(i), depth+1) {
				return true
			}
		}
	case reflect.Map:
		for it := v.MapRange(); it.Next(); {
			if s.searchValue(it.Key(), depth+1) || s.searchValue(it.Value(), depth+1) {
				return true
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if s.searchValue(v.Field(i), depth+1) {
				return true
			}
		}
	}
	return false
}

// searchType examines a type. hasMethod reports whether t or a type inside it has a JSON method.
// holdsInterface reports whether values of t can contain interfaces.
func (s *jsonMethodSearch) searchType(t reflect.Type) (hasMethod, holdsInterface bool) {
	if pkg, _ := codec.StoredName(t); codec.IsStdPackage(pkg) {
		return false, false
	}
	if t.Name() != "" && (plainjson.WritesItself(reflect.PointerTo(t)) || plainjson.ReadsItself(t)) {
		return true, false
	}
	if holdsInterface, known := s.holdsInterfaces[t]; known {
		return false, holdsInterface
	}
	s.holdsInterfaces[t] = true // assumed while its components, which can mention it, are searched
	var components []reflect.Type
	switch t.Kind() {
	case reflect.Interface:
		return false, true
	case reflect.Pointer, reflect.Slice, reflect.Array:
		components = []reflect.Type{t.Elem()}
	case reflect.Map:
		components = []reflect.Type{t.Key(), t.Elem()}
	case reflect.Struct:
		for f := range t.Fields() {
			components = append(components, f.Type)
		}
	}
	for _, component := range components {
		hasMethod, innerHolds := s.searchType(component)
		if hasMethod {
			return true, false
		}
		holdsInterface = holdsInterface || innerHolds
	}
	s.holdsInterfaces[t] = holdsInterface
	return false, holdsInterface
}
