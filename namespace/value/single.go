package value

import (
	"reflect"
	"unsafe"
)

// singleOptions are the options of encodeSingle.
type singleOptions struct {
	limits          CodecLimits       // with their defaults
	adapt           func(*plan) *plan // returns the plan that encodes the value, or the content of one of its interfaces
	allowUnfindable bool              // interfaces may hold types that a decoder cannot find
}

// encodeSingle encodes a value without a static type as a unit with one root. Slices lose the capacity beyond their length.
func encodeSingle(v reflect.Value, opt singleOptions) ([]byte, error) {
	if !v.IsValid() {
		v = reflect.Zero(anyType)
	}
	root := reflect.New(v.Type())
	root.Elem().Set(v)
	pl := opt.adapt(planOfReflect(v.Type()))
	if data, ok := encodeFlat(pl, root.UnsafePointer(), opt.limits); ok {
		return data, nil
	}
	g := newGraph(Codec{Limits: opt.limits, ClipSlices: true}, nil, nil)
	g.allowUnfindable, g.adapt = opt.allowUnfindable, opt.adapt
	g.roots = []*region{{addr: root.UnsafePointer(), plan: pl, count: 1, id: -1, isRoot: true}}
	g.names, g.groups = []string{""}, newGroups(1)
	if err := g.walk(); err != nil {
		return nil, err
	}
	units, err := g.units()
	if err != nil {
		return nil, err
	}
	return units[0].Data, nil
}

// encodeFlat encodes a value without references, or a slice of such values, in a single buffer. It reports false for
// other values and after an error.
func encodeFlat(pl *plan, p unsafe.Pointer, lim CodecLimits) ([]byte, bool) {
	const framing = 64 // more than the bytes between the header and the elements
	elem, s := pl, sliceLayout{data: p, len: 1}
	if pl.kind == kSlice {
		elem, s = pl.elem, *(*sliceLayout)(p)
	}
	if elem.refs || elem.size == 0 || s.len == 0 {
		return nil, false
	}
	table := pl.singleTable()
	size := min(s.len*int(elem.size), lim.MaxBytes)
	w := writer{lim: lim, out: make([]byte, 0, len(table.header)+framing+size+size/4)} // integers can grow by a quarter
	w.out = append(w.out, table.header...)
	w.uint(0) // types in interfaces
	if pl.kind == kSlice {
		w.uint(1)
		w.out = appendObject(w.out, table, elem, formArray, s.len)
		w.sliceExtent(tagWhole, sliceLayout{len: s.len, cap: s.len})
		w.uint(1)
	} else {
		w.uint(0)
	}
	err := w.elements(elem, s.data, s.len, 0)
	return w.out, err == nil && len(w.out) <= lim.MaxBytes
}
