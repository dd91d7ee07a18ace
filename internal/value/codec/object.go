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

// minObjectEntryBytes is the least size of an entry in a unit's table of objects: form and type.
const minObjectEntryBytes = 2

// Size returns the bytes of memory that an object occupies in an ObjectIndex. A map occupies only
// the first byte of its header.
func (o *Object) Size() uintptr {
	if o.Form == FormMap {
		return 1
	}
	return o.Plan.Size * uintptr(o.Count)
}

func (o *Object) region() *region {
	return &region{addr: o.Addr, plan: o.Plan, form: o.Form, count: o.Count}
}

func (r *region) object() Object {
	return Object{Addr: r.addr, Plan: r.plan, Form: r.form, Count: r.count}
}

// AppendObject appends an entry of a unit's table of objects. The given table must have the type.
func AppendObject(b []byte, table *TypeTable, pl *Plan, form Form, count int) []byte {
	number, _ := table.Lookup(pl)
	b = binary.AppendUvarint(append(b, byte(form)), uint64(number))
	if form != FormSingle {
		b = binary.AppendUvarint(b, uint64(count))
	}
	return b
}
