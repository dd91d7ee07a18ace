package gotypes

import (
	"cmp"
	"reflect"
	"slices"
	"unsafe"

	"farm/internal/value/codec"
)

// A type that stores itself, for example with MarshalBinary, gets new memory when it is loaded.
// So a pointer that is both inside such a value and elsewhere in the receiver or the declared
// variable leads to two copies afterwards. An example is a tree that stores itself, beside a map of
// the same items. This file warns of such pointers.

// pointerOwner is the part of a receiver or variable that holds a value.
type pointerOwner struct {
	field          string       // for warnings, such as "the field Index"
	selfStoredID   int          // identifies the enclosing value that stores itself, from 1; 0 outside such values
	selfStoredType reflect.Type // of that value
}

// sharingCheck finds the pointers that have two owners.
type sharingCheck struct {
	storesItself func(reflect.Type) bool
	ownPackage   string // of the receiver or variable
	warn         func(message string)

	owners          map[typedPointer]pointerOwner
	selfStoredCount int // values that store themselves
}

type typedPointer struct {
	address unsafe.Pointer
	typ     reflect.Type
}

// checkSharing searches up to maxVisitedValues values of each field for pointers with two owners.
// It does nothing unless some type stores itself.
func (r *Receiver) checkSharing() {
	if !r.types.hasSelfStored() {
		return
	}
	c := sharingCheck{ownPackage: r.plan.Type.PkgPath(), warn: r.types.Warn, owners: map[typedPointer]pointerOwner{}}
	c.storesItself = func(rt reflect.Type) bool { return codec.StoresItself(r.types.plans[rt]) }
	for _, root := range r.Roots {
		c.search("the field "+root.Name, root.Value)
	}
}

// hasSelfStored reports whether some used type stores itself.
func (t *programTypes) hasSelfStored() bool {
	for p := range t.used {
		if codec.StoresItself(p) {
			return true
		}
	}
	return false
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
	c := sharingCheck{ownPackage: v.Type().PkgPath(), warn: warn, owners: map[typedPointer]pointerOwner{}}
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

// search visits a value breadth first, and checks the owner of each pointer. name describes the
// value in warnings.
func (c *sharingCheck) search(name string, root reflect.Value) {
	type heldValue struct {
		reflect.Value
		owner pointerOwner
	}
	queue := []heldValue{{root, pointerOwner{field: name}}}
	for i := 0; i < len(queue); i++ {
		v, owner := queue[i].Value, queue[i].owner
		if owner.selfStoredID == 0 && c.storesItself(v.Type()) {
			c.selfStoredCount++
			owner.selfStoredID, owner.selfStoredType = c.selfStoredCount, v.Type()
		}
		add := func(inner reflect.Value) bool {
			if len(queue) < maxVisitedValues && inner.IsValid() {
				queue = append(queue, heldValue{inner, owner})
			}
			return len(queue) < maxVisitedValues
		}
		switch {
		case v.Kind() == reflect.Pointer:
			if c.checkOwner(v, owner) {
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

// checkOwner warns if a pointer has another owner. It reports whether the pointer is new.
func (c *sharingCheck) checkOwner(pointer reflect.Value, owner pointerOwner) bool {
	target := pointer.Type().Elem()
	if pointer.IsNil() || target.Size() == 0 || codec.IsStdPackage(target.PkgPath()) {
		return false
	}
	key := typedPointer{pointer.UnsafePointer(), target}
	other, known := c.owners[key]
	if !known {
		c.owners[key] = owner
		return true
	}
	if other.selfStoredID == owner.selfStoredID || c.storesItself(target) {
		return false
	}
	// Two values of a library that store themselves can share the tables of that library without
	// harm.
	bothSelfStored := owner.selfStoredID > 0 && other.selfStoredID > 0
	if bothSelfStored && target.PkgPath() != c.ownPackage {
		return false
	}
	c.warn("a *" + target.String() + " in " + owner.field + " is also in " + other.field + ", but " +
		cmp.Or(owner.selfStoredType, other.selfStoredType).String() + " stores itself. Another process gets two copies, and a change reaches only one of them: " +
		"keep a key instead of the second pointer, or put both into the type that stores itself")
	return false
}
