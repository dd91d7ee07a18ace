package value

import (
	"fmt"
	"reflect"
	"sync"
)

// This file finds data that an argument or a result of a method leaves behind, because its field
// has the tag `farm:"-"`. Clients and programs warn of it, since the author may have meant the tag
// only for the stored state.

// UnsentWarning returns a text that names a tagged field which is not zero, or "". what describes
// the value, as in "an argument".
func UnsentWarning(what string, v reflect.Value) string {
	s := search{seen: map[reference]bool{}}
	s.push(v)
	for len(s.stack) > 0 {
		last := len(s.stack) - 1
		v = s.stack[last]
		s.stack = s.stack[:last]
		if field := s.visit(v); field != "" {
			const text = "the field %s of %v has the tag `farm:\"-\"`, so it arrives empty in %s of a method: " +
				"to send its value, use a type without the tag. If it is a cache, clear it first"
			return fmt.Sprintf(text, field, v.Type(), what)
		}
	}
	return ""
}

// search walks through a value depth first. It visits each pointer, slice and map once, because
// values can have cycles.
type search struct {
	stack []reflect.Value
	seen  map[reference]bool
}

// reference identifies a pointer, slice or map.
type reference struct {
	address uintptr
	length  int
	typ     reflect.Type
}

func (s *search) push(v reflect.Value) {
	if v.IsValid() && mayHaveTaggedData(v.Type()) {
		s.stack = append(s.stack, v)
	}
}

// visit returns the name of a tagged field with data, or else pushes the components of a value.
func (s *search) visit(v reflect.Value) string {
	switch {
	case v.Kind() == reflect.Struct:
		for f, field := range v.Fields() {
			switch {
			case !isTagged(f):
				s.push(field)
			case isData(f.Type) && !field.IsZero():
				return f.Name
			}
		}
	case v.Kind() == reflect.Pointer:
		if s.markSeen(v, 1) {
			s.push(v.Elem())
		}
	case v.Kind() == reflect.Array, s.markSeen(v, v.Len()): // an array, or a new slice or map
		for key, element := range v.Seq2() {
			s.push(key)
			s.push(element)
		}
	}
	return ""
}

// markSeen records a pointer, slice or map, and reports whether this is its first visit.
func (s *search) markSeen(v reflect.Value, length int) (isFirst bool) {
	r := reference{address: v.Pointer(), length: length, typ: v.Type()}
	known := s.seen[r]
	s.seen[r] = true
	return !known
}

func isTagged(f reflect.StructField) bool { return f.Tag.Get("farm") == "-" }

// isData reports whether a type is more than a lock, a function, a channel or an empty struct,
// which marks a removed field.
func isData(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Size() > 0 && t.PkgPath() != "sync" && t.Kind() != reflect.Func && t.Kind() != reflect.Chan
}

// taggedDataCache has the results of mayHaveTaggedData by their types.
var taggedDataCache sync.Map

// mayHaveTaggedData reports whether the values of a type can have a tagged field with data. Most
// types cannot, and their values need no search.
func mayHaveTaggedData(t reflect.Type) bool {
	result, known := taggedDataCache.Load(t)
	if !known {
		result = hasTaggedData(t, map[reflect.Type]bool{})
		taggedDataCache.Store(t, result)
	}
	return result.(bool)
}

// hasTaggedData is mayHaveTaggedData without the cache. It ignores interfaces, because a struct of
// a program cannot be sent in one.
func hasTaggedData(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return hasTaggedData(t.Elem(), seen)
	case reflect.Map:
		return hasTaggedData(t.Key(), seen) || hasTaggedData(t.Elem(), seen)
	case reflect.Struct:
		if storesItself(t) {
			return false
		}
		for f := range t.Fields() {
			if isTagged(f) && isData(f.Type) {
				return true
			}
			if !isTagged(f) && hasTaggedData(f.Type, seen) {
				return true
			}
		}
		return false
	default:
		return false
	}
}

// storesItself reports whether a struct asks for its method MarshalBinary, which then decides what
// travels.
func storesItself(t reflect.Type) bool {
	for f := range t.Fields() {
		if f.Tag.Get("farm") == "binary" {
			return true
		}
	}
	return false
}
