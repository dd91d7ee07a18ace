package gotypes

import (
	"reflect"
	"slices"
	"unsafe"

	"farm/internal/value/codec"
)

// A cache is a field with the tag `farm:"-"`, in a receiver or in any struct that its stored fields
// lead to. This file empties the caches without decoding the stored fields again. It visits only
// values whose types can lead to a cache, and leaves the inside of a type that stores itself to
// that type.

// Caches has the values that Receiver.TakeCaches has removed.
type Caches []takenCache

type takenCache struct{ field, value reflect.Value }

// Restore puts the values back. The caches of structs that a map or an interface holds by value
// stay empty, because such a struct has no address.
func (c Caches) Restore() {
	for _, cache := range c {
		cache.field.Set(cache.value)
	}
}

// HasCaches reports whether the receiver can have a cache.
func (r *Receiver) HasCaches() bool {
	return len(cachesOf(r.plan.Type)) > 0 || r.types.hasCacheBelow(r.plan)
}

// TakeCaches sets all caches to zero, and returns their values. The stored fields must be storable.
func (r *Receiver) TakeCaches() Caches {
	if !r.HasCaches() {
		return nil
	}
	sweep := cacheSweep{
		plans: r.types.plans, entersInterfaces: r.types.hasCacheBelow(r.plan),
		leadsMemo: map[reflect.Type]bool{}, structs: map[reflect.Type]sweptStruct{}, seen: map[sweptReference]bool{},
	}
	sweep.visitStruct(r.Pointer.Elem())
	for len(sweep.pending) > 0 {
		last := len(sweep.pending) - 1
		reference := sweep.pending[last]
		sweep.pending = sweep.pending[:last]
		sweep.follow(reference)
	}
	return sweep.taken
}

// cachesOf returns the caches among the fields of a struct.
func cachesOf(rt reflect.Type) (caches []reflect.StructField) {
	for f := range rt.Fields() {
		// A tagged field without a size only keeps the name of a removed field, and is no cache.
		if isNeverStored(f.Tag) && f.Type.Size() > 0 {
			caches = append(caches, f)
		}
	}
	return caches
}

// cacheSweep is the state of one call of TakeCaches.
type cacheSweep struct {
	plans            map[reflect.Type]*codec.Plan
	entersInterfaces bool                  // some type other than the receiver has a cache, so an interface can hold one
	leadsMemo        map[reflect.Type]bool // results of leadsToCache
	structs          map[reflect.Type]sweptStruct

	seen    map[sweptReference]bool
	pending []reflect.Value // pointers, slices and maps; recursion would overflow the stack in a long list
	taken   Caches
}

// sweptStruct divides the fields of a struct into caches and stored fields.
type sweptStruct struct{ caches, stored []reflect.StructField }

// sweptReference identifies a pointer, slice or map.
type sweptReference struct {
	typedPointer
	length int
}

// leadsToCache reports whether the values of a type can contain a cache, or refer to one.
func (s *cacheSweep) leadsToCache(rt reflect.Type) bool {
	return cached(&s.leadsMemo, rt, func() bool { return s.searchType(rt, map[reflect.Type]bool{}) })
}

// searchType is leadsToCache without the memo. searched ends the recursion of a recursive type.
func (s *cacheSweep) searchType(rt reflect.Type, searched map[reflect.Type]bool) bool {
	if searched[rt] || codec.StoresItself(s.plans[rt]) {
		return false
	}
	searched[rt] = true
	switch rt.Kind() {
	case reflect.Interface:
		return s.entersInterfaces
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return s.searchType(rt.Elem(), searched)
	case reflect.Map:
		return s.searchType(rt.Key(), searched) || s.searchType(rt.Elem(), searched)
	case reflect.Struct:
		fieldLeads := func(f reflect.StructField) bool { return s.searchType(f.Type, searched) }
		return len(cachesOf(rt)) > 0 || slices.ContainsFunc(keptFields(rt), fieldLeads)
	}
	return false
}

// visit empties the caches inside a settable value, and adds its references to s.pending.
func (s *cacheSweep) visit(v reflect.Value) {
	if !s.leadsToCache(v.Type()) {
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		s.visitStruct(v)
	case reflect.Array:
		s.visitElements(v)
	case reflect.Interface:
		if emptied := s.visitCopy(v.Elem()); emptied.IsValid() {
			v.Set(emptied)
		}
	default:
		// v is a pointer, a slice or a map.
		key := sweptReference{typedPointer: typedPointer{v.UnsafePointer(), v.Type()}}
		if v.Kind() == reflect.Slice {
			key.length = v.Len()
		}
		if !v.IsNil() && !s.seen[key] {
			s.seen[key] = true
			s.pending = append(s.pending, v)
		}
	}
}

func (s *cacheSweep) visitStruct(v reflect.Value) {
	rt := v.Type()
	fields := cached(&s.structs, rt, func() sweptStruct { return sweptStruct{caches: cachesOf(rt), stored: keptFields(rt)} })
	valueOf := func(f reflect.StructField) reflect.Value {
		return reflect.NewAt(f.Type, unsafe.Add(v.Addr().UnsafePointer(), f.Offset)).Elem()
	}
	for _, f := range fields.caches {
		if cache := valueOf(f); !cache.IsZero() {
			s.taken = append(s.taken, takenCache{field: cache, value: settableCopy(cache)})
			cache.SetZero()
		}
	}
	for _, f := range fields.stored {
		s.visit(valueOf(f))
	}
}

func (s *cacheSweep) visitElements(v reflect.Value) {
	for i := range v.Len() {
		s.visit(v.Index(i))
	}
}

// visitCopy is visit for a value without an address. If the value itself contains a filled cache,
// the result is a copy with empty caches. Otherwise the result is invalid.
func (s *cacheSweep) visitCopy(v reflect.Value) reflect.Value {
	if !v.IsValid() || !s.leadsToCache(v.Type()) {
		return reflect.Value{}
	}
	emptied := settableCopy(v)
	takenBefore := len(s.taken)
	s.visit(emptied)
	if len(s.taken) == takenBefore {
		return reflect.Value{}
	}
	return emptied
}

// follow visits the values behind a pointer, slice or map.
func (s *cacheSweep) follow(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		s.visit(v.Elem())
	case reflect.Slice:
		s.visitElements(v)
	default:
		for key, element := range v.Seq2() {
			s.visitCopy(key) // a key can point to a struct with a cache
			if emptied := s.visitCopy(element); emptied.IsValid() {
				v.SetMapIndex(key, emptied)
			}
		}
	}
}

func settableCopy(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}
