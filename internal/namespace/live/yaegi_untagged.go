package live

import (
	"reflect"
	"unsafe"
)

// The run-time types of yaegi have no names, so a value in an empty interface gets a tag with the
// name of its type (see tagged). The value loses its tag when a variable is stored, unless its type
// has methods. A later cell sees only its form, the run-time type. A new value with a tag would not
// equal the stored one, so no value of that form gets a tag in such a run. This file finds these
// forms.

// untaggedValues describes the values in the empty interfaces of the variables at the beginning of
// a run.
type untaggedValues struct {
	forms    map[reflect.Type]bool // types of the values without tags
	keyForms map[reflect.Type]bool // the same for keys of maps
	keys     map[any]bool          // these keys
	keyTags  map[*tag]bool         // tags of the other keys
}

// maxSearchedValues limits the values that a run searches for empty interfaces. If the variables
// have more, it omits all tags.
const maxSearchedValues = 20_000

// findUntagged records the values without tags in the variables of the run. Lowered code calls it.
func (h *interpreterHost) findUntagged() {
	found := untaggedValues{forms: map[reflect.Type]bool{}, keyForms: map[reflect.Type]bool{}, keys: map[any]bool{}, keyTags: map[*tag]bool{}}
	s := interfaceSearch{visit: func(slot reflect.Value, isKey bool) {
		t, hasTag := slot.Interface().(tagged)
		switch {
		case !hasTag:
			form := slot.Elem().Type()
			found.forms[form] = true
			found.keyForms[form] = found.keyForms[form] || isKey
			if isKey {
				found.keys[slot.Interface()] = true
			}
		case isKey:
			found.keyTags[t.tag] = true
		}
	}}
	for _, v := range h.variables() {
		s.searchValue(v)
	}
	h.withTags(func(t *tagTable) {
		t.existing = found
		t.omitted[allTypes] = t.omitted[allTypes] || s.count > maxSearchedValues
	})
}

// untagPointers removes the tags from the pointers in the interfaces of a value, because package
// json decodes into them.
func (h *interpreterHost) untagPointers(v any) {
	s := interfaceSearch{visit: func(slot reflect.Value, _ bool) {
		t, ok := slot.Interface().(tagged)
		if ok && slot.CanSet() && reflect.TypeOf(t.value).Kind() == reflect.Pointer {
			slot.Set(reflect.ValueOf(t.value))
			h.withTags(func(table *tagTable) {
				table.removed[t.tag.name] = true
				clear(table.typesInDoubt)
			})
		}
	}}
	s.searchValue(reflect.ValueOf(v))
}

// interfaceSearch visits the empty interfaces in values, unless they are nil.
type interfaceSearch struct {
	visit      func(slot reflect.Value, isKey bool)
	count      int // number of visited values; above maxSearchedValues the search is incomplete
	seen       map[reference]bool
	holdsCache map[reflect.Type]bool // results of holdsInterface
}

// reference identifies a pointer.
type reference struct {
	typ     reflect.Type
	address unsafe.Pointer
}

// searchValue searches a value that is not the key of a map.
func (s *interfaceSearch) searchValue(v reflect.Value) { s.search(v, false) }

// search visits the empty interfaces in v. isKey tells whether v is part of the key of a map.
func (s *interfaceSearch) search(v reflect.Value, isKey bool) {
	if !v.IsValid() || !s.holdsInterface(v.Type()) {
		return
	}
	s.count++
	if s.count > maxSearchedValues {
		return
	}
	switch v.Kind() {
	case reflect.Interface:
		if !v.IsNil() && v.NumMethod() == 0 {
			s.visit(v, isKey)
		}
		s.search(v.Elem(), isKey)
	case reflect.Pointer:
		if s.isNew(v) {
			s.searchValue(v.Elem())
		}
	case reflect.Map:
		for entry := v.MapRange(); s.count <= maxSearchedValues && entry.Next(); {
			const isMapKey = true
			s.search(entry.Key(), isMapKey)
			s.searchValue(entry.Value())
		}
	case reflect.Struct:
		s.searchStruct(v, isKey)
	default: // a slice or an array
		for i := 0; i < v.Len() && s.count <= maxSearchedValues; i++ {
			s.search(v.Index(i), isKey)
		}
	}
}

func (s *interfaceSearch) searchStruct(v reflect.Value, isKey bool) {
	if isBox(v.Type()) {
		s.search(reflect.ValueOf(untagged(v.Interface())), isKey)
		return
	}
	if isWrapped(v.Interface()) {
		s.search(reflect.ValueOf(unwrapValue(v.Interface())), isKey)
		return
	}
	// Reflection can read an unexported field only through its address.
	if !v.CanAddr() {
		c := reflect.New(v.Type()).Elem()
		c.Set(v)
		v = c
	}
	for i := range v.NumField() {
		f := v.Field(i)
		s.search(reflect.NewAt(f.Type(), unsafe.Pointer(f.UnsafeAddr())).Elem(), isKey)
	}
}

// isNew reports whether the search meets a pointer for the first time.
func (s *interfaceSearch) isNew(pointer reflect.Value) bool {
	if s.seen == nil {
		s.seen = map[reference]bool{}
	}
	r := reference{typ: pointer.Type(), address: pointer.UnsafePointer()}
	isNew := !s.seen[r]
	s.seen[r] = true
	return isNew
}

// holdsInterface reports whether a value of a type can contain an interface.
func (s *interfaceSearch) holdsInterface(rt reflect.Type) bool {
	if s.holdsCache == nil {
		s.holdsCache = map[reflect.Type]bool{}
	}
	holds, known := s.holdsCache[rt]
	if !known {
		holds = reachesInterface(rt, map[reflect.Type]bool{})
		s.holdsCache[rt] = holds
	}
	return holds
}

func reachesInterface(rt reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[rt] {
		return false
	}
	seen[rt] = true
	switch rt.Kind() {
	case reflect.Map:
		return reachesInterface(rt.Key(), seen) || reachesInterface(rt.Elem(), seen)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return reachesInterface(rt.Elem(), seen)
	case reflect.Struct:
		for f := range rt.Fields() {
			if reachesInterface(f.Type, seen) {
				return true
			}
		}
	}
	return rt.Kind() == reflect.Interface
}
