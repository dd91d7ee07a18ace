package codec

import (
	"encoding/binary"
	"unsafe"
)

// Object is an object of the unit, in memory.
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

// Size returns the bytes of memory that an object has in the index.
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
