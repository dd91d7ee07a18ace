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
		v, s.stack = s.stack[last], s.stack[:last]
		if field := s.visit(v); field != "" {
			const text = "the field %s of %v has the tag `farm:\"-\"`, so it arrives empty in %s of a method: " +
				"to send its value, use a type without the tag. If it is a cache, clear it first"
			return fmt.Sprintf(text, field, v.Type(), what)
		}
	}
	return ""
}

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
	if v.IsValid() && isSuspect(v.Type()) {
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
		if s.isNew(v, 1) {
			s.push(v.Elem())
		}
	case v.Kind() == reflect.Array, s.isNew(v, v.Len()): // an array, or a new slice or map
		for key, element := range v.Seq2() {
			s.push(key)
			s.push(element)
		}
	}
	return ""
}

func (s *search) isNew(v reflect.Value, length int) bool {
	r := reference{v.Pointer(), length, v.Type()}
	known := s.seen[r]
	s.seen[r] = true
	return !known
}

func isTagged(f reflect.StructField) bool { return f.Tag.Get("farm") == "-" }

// isData reports whether a type is more than a lock, a function, a channel or the mark of a removed
// field.
func isData(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Size() > 0 && t.PkgPath() != "sync" && t.Kind() != reflect.Func && t.Kind() != reflect.Chan
}

// suspects has the results of isSuspect by their types.
var suspects sync.Map

// isSuspect reports whether the values of a type can have a tagged field with data. Most types
// cannot, and their values need no search.
func isSuspect(t reflect.Type) bool {
	is, known := suspects.Load(t)
	if !known {
		is = hasTaggedData(t, map[reflect.Type]bool{})
		suspects.Store(t, is)
	}
	return is.(bool)
}

// hasTaggedData is isSuspect without the cache. It ignores interfaces, because a struct of a
// program cannot be sent in one.
func hasTaggedData(t reflect.Type, seen map[reflect.Type]bool) (has bool) {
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
			if isTagged(f) {
				has = has || isData(f.Type)
			} else {
				has = has || hasTaggedData(f.Type, seen)
			}
		}
	default:
	}
	return has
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
