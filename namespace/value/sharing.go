package value

import (
	"cmp"
	"reflect"
	"unsafe"
)

// A type that stores itself makes new memory when it is loaded. This file warns if the rest of a receiver has a pointer
// that such a value has too, as a map beside a tree of the same items does.

// storesItself reports whether a plan has the encoding of selfEncoding. The plan can be nil.
func storesItself(pl *plan) bool { return pl != nil && pl.kind == kString && pl.opaque != nil }

// keeper is the part of a receiver in which a value is.
type keeper struct {
	field  string
	number int          // of the value that stores itself; 0 outside such values
	typ    reflect.Type // of that value
}

// sharingCheck finds the pointers that have two keepers.
type sharingCheck struct {
	*Receiver
	keepers map[typedPointer]keeper
	count   int // values that store themselves
}

type typedPointer struct {
	address unsafe.Pointer
	typ     reflect.Type
}

// checkSharing searches the first values of each field. It does nothing unless some type stores itself.
func (r *Receiver) checkSharing() {
	for p := range r.types.used {
		if !storesItself(p) {
			continue
		}
		c := sharingCheck{Receiver: r, keepers: map[typedPointer]keeper{}}
		for _, root := range r.Roots {
			c.search(root)
		}
		return
	}
}

func (c *sharingCheck) search(root Root) {
	type heldValue struct {
		reflect.Value
		by keeper
	}
	queue := []heldValue{{root.Value, keeper{field: root.Name}}}
	for i := 0; i < len(queue); i++ {
		v, by := queue[i].Value, queue[i].by
		if by.number == 0 && storesItself(c.types.plans[v.Type()]) {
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
			if c.note(v, by) {
				add(v.Elem())
			}
		case v.Kind() == reflect.Struct && !isStdPackage(v.Type().PkgPath()):
			for f, field := range v.Fields() {
				if !isLeftOut(f) && !isMessageState(f) {
					add(field)
				}
			}
		default:
			eachComponent(v, add)
		}
	}
}

// note warns if a pointer has another keeper. It reports whether the pointer is new.
func (c *sharingCheck) note(pointer reflect.Value, by keeper) bool {
	target := pointer.Type().Elem()
	if pointer.IsNil() || target.Size() == 0 || isStdPackage(target.PkgPath()) {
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
	case other.number == by.number, storesItself(c.types.plans[target]):
	case inBoth && target.PkgPath() != c.plan.rt.PkgPath(): // the values of a library can share its tables
	default:
		c.types.warn("a *" + target.String() + " in the field " + by.field + " is also in the field " + other.field + ", but " +
			cmp.Or(by.typ, other.typ).String() + " stores itself. Another process gets two copies, and a change reaches only one of them: " +
			"keep a key instead of the second pointer, or put both into the type that stores itself")
	}
	return false
}
