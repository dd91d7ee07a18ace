package codec

import (
	"reflect"
	"unsafe"
)

// The rows of a table or of a JSON file are values of the type map[string]any, here called records.
// This file decodes them without reflection.

// maxSharedKeys limits the keys whose strings a record reuses from the record before it.
const maxSharedKeys = 256

// record decodes the entries of a map[string]any. It reports false, and reads nothing, if the map
// must be decoded by reflection.
func (d *decoder) record(o *Object, m map[string]any) bool {
	elem := o.Plan.Elem
	if elem.Kind != Interface || o.Plan.Key.Encoding != nil || d.typesChanged {
		return false
	}
	lastKey := ""
	for i := range o.Count {
		key := d.recordKey(i)
		if i > 0 && compareStrings(lastKey, key) >= 0 {
			d.Fail("map keys out of order")
		}
		lastKey = key
		if v, isScalar := d.jsonScalar(); isScalar {
			m[key] = v
			continue
		}
		v := new(any)
		fixupsBefore := len(d.fixups)
		d.value(elem, unsafe.Pointer(v), entryDepth)
		m[key] = *v
		// The map has a copy of the value, so set it again after the fixups of the value.
		if len(d.fixups) > fixupsBefore {
			d.fixups = append(d.fixups, func(*decoder) { m[key] = *v })
		}
	}
	return true
}

// recordKey reads key i of a record. Records with the same keys share their memory.
func (d *decoder) recordKey(i int) string {
	text := d.Bytes(d.Count(1)) // a length, and that many elements of 1 byte
	if i >= maxSharedKeys {
		return string(text)
	}
	if i == len(d.recordKeys) {
		d.recordKeys = append(d.recordKeys, "")
	}
	if d.recordKeys[i] != string(text) {
		d.recordKeys[i] = string(text)
	}
	return d.recordKeys[i]
}

// jsonScalar reads a value of type any if it holds a string, a float64 or a bool. Otherwise it
// reads nothing.
func (d *decoder) jsonScalar() (v any, isScalar bool) {
	start := d.Offset
	// A plain value in an interface is encoded as TagWhole, the index of its type, and the value.
	if d.Byte() == TagWhole {
		if i := d.Int(); i < len(d.plans) && d.plans[i].Name == "" {
			switch d.plans[i].Type {
			case reflect.TypeFor[string]():
				return d.Text(), true
			case reflect.TypeFor[float64]():
				return d.Float(Float64), true
			case reflect.TypeFor[bool]():
				return d.Bool(), true
			}
		}
	}
	d.Offset = start
	return nil, false
}
