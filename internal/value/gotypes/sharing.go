package gotypes

import (
	"cmp"
	"reflect"
	"slices"
	"unsafe"

	"farm/internal/value/codec"
)

// A type that stores itself, for example with MarshalBinary, gets new memory when it is loaded.
// This file warns if the rest of a receiver or of a declared variable has a pointer that such a
// value has too, as a map beside a tree of the same items does.

// keeper is the part of a receiver or variable that holds a value.
type keeper struct {
	field  string
	number int          // identifies the enclosing value that stores itself, from 1; 0 outside such values
	typ    reflect.Type // of that value
}

// sharingCheck finds the pointers that have two keepers.
type sharingCheck struct {
	storesItself func(reflect.Type) bool
	ownPackage   string // of the receiver or variable
	warn         func(message string)

	keepers map[typedPointer]keeper
	count   int // values that store themselves
}

type typedPointer struct {
	address unsafe.Pointer
	typ     reflect.Type
}

// checkSharing searches up to maxSharedValues values of each field for pointers with two keepers.
// It does nothing unless some type stores itself.
func (r *Receiver) checkSharing() {
	for p := range r.types.used {
		if !codec.StoresItself(p) {
			continue
		}
		c := sharingCheck{ownPackage: r.plan.Type.PkgPath(), warn: r.types.Warn, keepers: map[typedPointer]keeper{}}
		c.storesItself = func(rt reflect.Type) bool { return codec.StoresItself(r.types.plans[rt]) }
		for _, root := range r.Roots {
			c.search("the field "+root.Name, root.Value)
		}
		return
	}
}

// encodeDeclared is EncodeAndWarn for the mode Exact.
func encodeDeclared(v reflect.Value, warn func(string)) ([]byte, error) {
	var sent []*codec.Plan // of the variable, and of the values in its interfaces
	data, err := Exact.encode(v, func(pl *codec.Plan) *codec.Plan {
		pl = Exact.sentPlan(pl)
		if !slices.Contains(sent, pl) {
			sent = append(sent, pl)
		}
		return pl
	})
	if err != nil {
		return nil, err
	}
	var selfStored []reflect.Type
	for _, pl := range sent {
		for _, inner := range pl.SingleTable().Plans {
			if codec.StoresItself(inner) {
				selfStored = append(selfStored, inner.Type)
			}
		}
	}
	if len(selfStored) > 0 {
		checkDeclaredSharing(v, selfStored, warn)
	}
	return data, nil
}

// checkDeclaredSharing is checkSharing for the value of a declared variable. selfStored has the
// types in it that store themselves.
func checkDeclaredSharing(v reflect.Value, selfStored []reflect.Type, warn func(string)) {
	v = reflect.Indirect(v)
	if !v.IsValid() || slices.Contains(selfStored, v.Type()) {
		return
	}
	c := sharingCheck{ownPackage: v.Type().PkgPath(), warn: warn, keepers: map[typedPointer]keeper{}}
	c.storesItself = func(rt reflect.Type) bool { return slices.Contains(selfStored, rt) }
	if v.Kind() != reflect.Struct {
		c.search("a "+v.Type().String(), v)
		return
	}
	for f, field := range v.Fields() {
		if !isLeftOut(f) {
			c.search("the field "+f.Name, field)
		}
	}
}

func (c *sharingCheck) search(name string, root reflect.Value) {
	type heldValue struct {
		reflect.Value
		by keeper
	}
	queue := []heldValue{{root, keeper{field: name}}}
	for i := 0; i < len(queue); i++ {
		v, by := queue[i].Value, queue[i].by
		if by.number == 0 && c.storesItself(v.Type()) {
			c.count++
			by.number, by.typ = c.count, v.Type()
		}
		add := func(inner reflect.Value) bool {
			if len(queue) < maxSharedValues && inner.IsValid() {
				queue = append(queue, heldValue{inner, by})
			}
			return len(queue) < maxSharedValues
		}
		switch {
		case v.Kind() == reflect.Pointer:
			if c.checkKeeper(v, by) {
				add(v.Elem())
			}
		case v.Kind() == reflect.Struct && !codec.IsStdPackage(v.Type().PkgPath()):
			for f, field := range v.Fields() {
				if !isLeftOut(f) && !codec.IsMessageState(f) {
					add(field)
				}
			}
		default:
			eachComponent(v, add)
		}
	}
}

// checkKeeper warns if a pointer has another keeper. It reports whether the pointer is new.
func (c *sharingCheck) checkKeeper(pointer reflect.Value, by keeper) bool {
	target := pointer.Type().Elem()
	if pointer.IsNil() || target.Size() == 0 || codec.IsStdPackage(target.PkgPath()) {
		return false
	}
	key := typedPointer{pointer.UnsafePointer(), target}
	other, known := c.keepers[key]
	if !known {
		c.keepers[key] = by
		return true
	}
	inBoth := by.number > 0 && other.number > 0
	switch {
	case other.number == by.number, c.storesItself(target): // no warning is needed
	case inBoth && target.PkgPath() != c.ownPackage: // the values of a library can share its tables
	default:
		c.warn("a *" + target.String() + " in " + by.field + " is also in " + other.field + ", but " +
			cmp.Or(by.typ, other.typ).String() + " stores itself. Another process gets two copies, and a change reaches only one of them: " +
			"keep a key instead of the second pointer, or put both into the type that stores itself")
	}
	return false
}
