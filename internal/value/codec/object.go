package codec

import (
	"encoding/binary"
	"unsafe"
)

// Object is the memory of one object of a unit: a root, the target of a pointer, the array behind
// slices, or a map. Plan is the type of an element or of the map, and Count is the number of
// elements or entries.
type Object struct {
	Plan  *Plan
	Form  Form
	Count int
	Addr  unsafe.Pointer
}

// Form is the layout of an object. The numbers are part of the format.
type Form uint8

// The forms: one value, the array behind slices, and a map.
const (
	FormSingle Form = 0
	FormArray  Form = 1
	FormMap    Form = 2
)

// Size returns the bytes of memory that an object occupies in an ObjectIndex. A map occupies only
// the first byte of its header.
func (x *Object) Size() uintptr {
	if x.Form == FormMap {
		return 1
	}
	return x.Plan.Size * uintptr(x.Count)
}

func (x *Object) region() *region {
	return &region{addr: x.Addr, plan: x.Plan, form: x.Form, count: x.Count}
}

func (r *region) object() Object {
	return Object{Addr: r.addr, Plan: r.plan, Form: r.form, Count: r.count}
}

// AppendObject appends the description of an object.
func AppendObject(b []byte, types *TypeTable, pl *Plan, f Form, count int) []byte {
	number, _ := types.Lookup(pl)
	b = binary.AppendUvarint(append(b, byte(f)), uint64(number))
	if f != FormSingle {
		b = binary.AppendUvarint(b, uint64(count))
	}
	return b
}
