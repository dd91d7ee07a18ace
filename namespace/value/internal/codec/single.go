package codec

import (
	"reflect"
	"unsafe"
)

// SingleOptions are the options of EncodeSingle.
type SingleOptions struct {
	Limits          Limits            // with their defaults
	Adapt           func(*Plan) *Plan // returns the plan that encodes the value, or the content of one of its interfaces
	AllowUnfindable bool              // interfaces may hold types that a decoder cannot find
}

// EncodeSingle encodes a value without a static type as a unit with one root. Slices lose the capacity beyond their length.
func EncodeSingle(v reflect.Value, opt SingleOptions) ([]byte, error) {
	if !v.IsValid() {
		v = reflect.Zero(AnyType)
	}
	root := reflect.New(v.Type())
	root.Elem().Set(v)
	pl := opt.Adapt(PlanOfReflect(v.Type()))
	if data, ok := encodeFlat(pl, root.UnsafePointer(), opt.Limits); ok {
		return data, nil
	}
	g := newGraph(Codec{Limits: opt.Limits, ClipSlices: true}, nil, nil)
	g.allowUnfindable, g.adapt = opt.AllowUnfindable, opt.Adapt
	g.roots = []*region{{addr: root.UnsafePointer(), plan: pl, count: 1, id: -1, isRoot: true}}
	g.names, g.groups = []string{""}, NewGroups(1)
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
func encodeFlat(pl *Plan, p unsafe.Pointer, lim Limits) ([]byte, bool) {
	const framing = 64 // more than the bytes between the header and the elements
	elem, s := pl, sliceLayout{data: p, len: 1}
	if pl.Kind == Slice {
		elem, s = pl.Elem, *(*sliceLayout)(p)
	}
	if elem.HasRefs || elem.Size == 0 || s.len == 0 {
		return nil, false
	}
	table := pl.SingleTable()
	size := min(s.len*int(elem.Size), lim.MaxBytes)
	w := writer{lim: lim, out: make([]byte, 0, len(table.Header)+framing+size+size/4)} // integers can grow by a quarter
	w.out = append(w.out, table.Header...)
	w.uint(0) // types in interfaces
	if pl.Kind == Slice {
		w.uint(1)
		w.out = AppendObject(w.out, table, elem, FormArray, s.len)
		w.sliceExtent(TagWhole, sliceLayout{len: s.len, cap: s.len})
		w.uint(1)
	} else {
		w.uint(0)
	}
	err := w.elements(elem, s.data, s.len, 0)
	return w.out, err == nil && len(w.out) <= lim.MaxBytes
}
