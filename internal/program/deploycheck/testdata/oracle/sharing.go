package main

import (
	"container/list"
	"hash/crc32"
	"math/rand/v2"
	"reflect"
)

// ordered has the references of an ordered map: a ring through one of its own fields, and an index.
type ordered[T any] struct {
	Index map[string]*entry[T]
	Root  entry[T]
}

type entry[T any] struct {
	After *entry[T]
	Owner *ordered[T]
	Value T
}

func (f *filler) fillOrdered(v reflect.Value, depth int) {
	root, index := v.FieldByName("Root"), v.FieldByName("Index")
	first := reflect.New(root.Type()).Elem()
	f.fill(first.FieldByName("Value"), depth)
	first.FieldByName("Owner").Set(v.Addr())
	first.FieldByName("After").Set(root.Addr())
	root.FieldByName("After").Set(first.Addr())
	index.Set(reflect.MakeMap(index.Type()))
	index.SetMapIndex(reflect.ValueOf("first"), first.Addr())
}

func (f *filler) fillList(l *list.List, depth int) {
	if !f.fillsLists {
		return
	}
	held := f.holds[0]
	for _, t := range []reflect.Type{held, reflect.PointerTo(held), reflect.SliceOf(held)} {
		x := reflect.New(t).Elem()
		f.fill(x, depth)
		l.PushBack(x.Interface())
	}
}

// share leads pointers, slices and maps of a value to other parts of it, which depend only on the seed.
func share(v reflect.Value, seed string) {
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(seed))), 0))
	parts := appendParts(nil, v, map[any]bool{})
	choices := map[reflect.Type][]reflect.Value{}
	offer := func(x reflect.Value) { choices[x.Type()] = append(choices[x.Type()], x) }
	for _, x := range parts {
		offer(x.Addr())
		switch x.Kind() {
		case reflect.Array:
			offer(x.Slice(random.IntN(x.Len()), x.Len()))
		case reflect.Slice, reflect.Map:
			offer(x)
		}
	}
	for _, x := range parts {
		if others := choices[x.Type()]; len(others) > 0 && random.IntN(3) > 0 {
			x.Set(others[random.IntN(len(others))])
		}
	}
}

// appendParts appends a value and all stored parts of it that can be set.
func appendParts(parts []reflect.Value, v reflect.Value, seen map[any]bool) []reflect.Value {
	if !v.CanSet() || seen[v.Addr().Interface()] {
		return parts
	}
	seen[v.Addr().Interface()] = true
	parts = append(parts, v)
	switch v.Kind() {
	case reflect.Pointer:
		return appendParts(parts, v.Elem(), seen)
	case reflect.Struct:
		for f, x := range v.Fields() {
			if f.Tag == "" {
				parts = appendParts(parts, x, seen)
			}
		}
	case reflect.Slice, reflect.Array:
		for _, x := range v.Seq2() {
			parts = appendParts(parts, x, seen)
		}
	}
	return parts
}
